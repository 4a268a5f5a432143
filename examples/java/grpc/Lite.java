import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.concurrent.CountDownLatch;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.consumer.OffsetOption;

/** Sends to two lite topics of "chat", and receives only the one to which it subscribes. */
public class Lite {
    static final String TOPIC = "chat";

    public static void main(String[] args) throws Exception {
        var provider = ClientServiceProvider.loadService();
        var config = ClientConfiguration.newBuilder().setEndpoints(args.length > 0 ? args[0] : "127.0.0.1:8081");
        if (System.getenv("ACCESS_KEY") != null) {
            config.setCredentialProvider(new StaticSessionCredentialsProvider(System.getenv("ACCESS_KEY"), System.getenv("SECRET_KEY")));
        }

        var done = new CountDownLatch(1);
        MessageListener listener = message -> {
            var text = UTF_8.decode(message.getBody()).toString();
            System.out.println("received " + message.getLiteTopic().orElseThrow() + " " + text);
            if (text.equals("bye")) {
                done.countDown();
            }
            return ConsumeResult.SUCCESS;
        };
        try (var producer = provider.newProducerBuilder().setClientConfiguration(config.build()).setTopics(TOPIC).build();
             var consumer = provider.newLitePushConsumerBuilder().setClientConfiguration(config.build())
                 .setConsumerGroup("agents").bindTopic(TOPIC).setMessageListener(listener).build()) {
            consumer.subscribeLite("ann", OffsetOption.MAX_OFFSET); // Without the option, it continues at the group's position.
            for (var line : new String[][] {{"ann", "hello"}, {"bob", "unheard"}, {"ann", "bye"}}) {
                producer.send(provider.newMessageBuilder().setTopic(TOPIC).setLiteTopic(line[0]).setBody(line[1].getBytes(UTF_8)).build());
            }
            done.await();
        }
    }
}
