import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;

/** Sends three jobs to the priority topic "jobs", and receives the most urgent first. */
public class Priority {
    static final String TOPIC = "jobs";

    public static void main(String[] args) throws Exception {
        var provider = ClientServiceProvider.loadService();
        var config = ClientConfiguration.newBuilder().setEndpoints(args.length > 0 ? args[0] : "127.0.0.1:8081");
        if (System.getenv("ACCESS_KEY") != null) {
            config.setCredentialProvider(new StaticSessionCredentialsProvider(System.getenv("ACCESS_KEY"), System.getenv("SECRET_KEY")));
        }

        try (var producer = provider.newProducerBuilder().setClientConfiguration(config.build()).setTopics(TOPIC).build()) {
            for (int priority : new int[] {1, 3, 2}) {
                var body = ("job-" + priority).getBytes(UTF_8);
                producer.send(provider.newMessageBuilder().setTopic(TOPIC).setPriority(priority).setBody(body).build());
            }
        }
        try (var consumer = provider.newSimpleConsumerBuilder().setClientConfiguration(config.build())
                 .setConsumerGroup("workers").setAwaitDuration(Duration.ofSeconds(5))
                 .setSubscriptionExpressions(Map.of(TOPIC, FilterExpression.SUB_ALL)).build()) {
            for (int left = 3; left > 0; ) {
                for (var job : consumer.receive(1, Duration.ofSeconds(30))) {
                    System.out.println("received " + UTF_8.decode(job.getBody()));
                    consumer.ack(job);
                    left--;
                }
            }
        }
    }
}
