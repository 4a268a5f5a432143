import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Map;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.producer.Producer;

/** GrpcLoad ENDPOINTS USER PASSWORD: rocketmq-client-java with default settings. It runs until it is killed. */
public class GrpcLoad {
    static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();

    public static void main(String[] args) throws Exception {
        ClientConfiguration config = ClientConfiguration.newBuilder().setEndpoints(args[0])
            .setCredentialProvider(new StaticSessionCredentialsProvider(args[1], args[2])).build();
        consume(config, "shipping", "shipments");
        consume(config, "courier", "pickups");

        Producer producer = PROVIDER.newProducerBuilder().setClientConfiguration(config).setTopics("shipments", "pickups").build();
        Events.produce("grpc-ordered", 5, 200, (key, body) -> producer.send(
            PROVIDER.newMessageBuilder().setTopic("shipments").setMessageGroup("parcel-" + key).setBody(body).build()));
        Events.produce("grpc-timer", 1, 200, (key, body) -> producer.send(
            PROVIDER.newMessageBuilder().setTopic("pickups").setDeliveryTimestamp(System.currentTimeMillis() + 20_000).setBody(body).build()));
    }

    static void consume(ClientConfiguration config, String group, String topic) throws ClientException {
        PROVIDER.newPushConsumerBuilder().setClientConfiguration(config).setConsumerGroup(group)
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).setMessageListener(message -> {
                Events.consumed(UTF_8.decode(message.getBody()).toString());
                return ConsumeResult.SUCCESS;
            }).build();
    }
}
