import java.util.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;

/**
 * Runs a push consumer for each consumer group until it is killed, and prints "consumed GROUP QUEUE OFFSET" for each message.
 * Arguments: the NameServers, the topic, and the groups. A group without a stored offset starts at the first message.
 */
public class Retained {
    @SuppressWarnings("deprecation")
    public static void main(String[] args) {
        try {
            List<DefaultMQPushConsumer> consumers = new ArrayList<>();
            for (int i = 2; i < args.length; i++) {
                consumers.add(consume(args[0], args[1], args[i]));
            }
            for (; ; Thread.sleep(500)) { // the client's own commits begin only after 10 s
                consumers.forEach(c -> c.getDefaultMQPushConsumerImpl().persistConsumerOffset());
            }
        } catch (Throwable e) { // the clients' threads would keep the program alive
            e.printStackTrace();
            System.exit(1);
        }
    }

    static DefaultMQPushConsumer consume(String nameServers, String topic, String group) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(nameServers);
        consumer.setMqClientApiTimeout(60_000);
        consumer.setHeartbeatBrokerInterval(2000);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(m -> System.out.println("consumed " + group + " " + m.getQueueId() + " " + m.getQueueOffset()));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        return consumer;
    }
}
