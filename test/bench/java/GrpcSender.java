import java.io.IOException;
import java.util.function.Consumer;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.producer.Producer;

/** A producer of rocketmq-client-java. It makes up to three attempts, and each has 3 s. */
public class GrpcSender implements Senders.Sender {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();

    private final Producer producer;
    private final String topic;

    public static void main(String[] args) {
        Senders.serve((_, endpoint, topic) -> new GrpcSender(endpoint, topic));
    }

    GrpcSender(String endpoint, String topic) throws ClientException {
        this.topic = topic;
        ClientConfiguration config = ClientConfiguration.newBuilder().setEndpoints(endpoint)
            .setCredentialProvider(new StaticSessionCredentialsProvider(Senders.USER, Senders.PASSWORD)).build();
        producer = PROVIDER.newProducerBuilder().setClientConfiguration(config).setTopics(topic).build();
    }

    @Override
    public void send(Consumer<Senders.Outcome> done) {
        producer.sendAsync(PROVIDER.newMessageBuilder().setTopic(topic).setBody(Senders.BODY).build())
            .whenComplete((_, failure) -> done.accept(Senders.outcomeOf(failure)));
    }

    @Override
    public void close() throws IOException {
        producer.close();
    }
}
