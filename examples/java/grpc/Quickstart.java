import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;

/** Sends a message to the topic "greetings" with RocketMQ 5's gRPC client, then receives and acknowledges it. */
public class Quickstart {
    static final String TOPIC = "greetings";

    public static void main(String[] args) throws Exception {
        var provider = ClientServiceProvider.loadService();
        var config = ClientConfiguration.newBuilder().setEndpoints(args.length > 0 ? args[0] : "127.0.0.1:8081");
        if (System.getenv("ACCESS_KEY") != null) {
            config.setCredentialProvider(new StaticSessionCredentialsProvider(System.getenv("ACCESS_KEY"), System.getenv("SECRET_KEY")));
        }

        try (var producer = provider.newProducerBuilder().setClientConfiguration(config.build()).setTopics(TOPIC).build();
             var consumer = provider.newSimpleConsumerBuilder().setClientConfiguration(config.build())
                 .setConsumerGroup("greeter-java").setAwaitDuration(Duration.ofSeconds(5))
                 .setSubscriptionExpressions(Map.of(TOPIC, FilterExpression.SUB_ALL)).build()) {
            var receipt = producer.send(provider.newMessageBuilder().setTopic(TOPIC).setBody("hello from java".getBytes(UTF_8)).build());
            System.out.println("sent " + receipt.getMessageId());

            for (boolean done = false; !done; ) {
                // A message that is not acknowledged within 30 seconds is delivered again.
                for (var message : consumer.receive(16, Duration.ofSeconds(30))) {
                    System.out.println("received " + UTF_8.decode(message.getBody()));
                    consumer.ack(message);
                    done |= message.getMessageId().equals(receipt.getMessageId());
                }
            }
        }
    }
}
