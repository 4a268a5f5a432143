import java.nio.charset.StandardCharsets;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.impl.MQClientManager;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** Usage: Relay NAMESERVER TOPIC OLD NEW. Consumes OLD messages from the start of a topic, sends NEW more, and prints each. */
public class Relay {
    private static final int TIMEOUT_MILLIS = 60_000;

    public static void main(String[] args) {
        try {
            int old = Integer.parseInt(args[2]);
            consume(args[0], args[1], old);
            send(args[0], args[1], old, Integer.parseInt(args[3]));
            System.exit(0);
        } catch (Exception e) { // the clients' threads would keep the program alive
            e.printStackTrace();
            System.exit(1);
        }
    }

    private static void consume(String nameServer, String topic, int count) throws Exception {
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer("relay-" + count);
        consumer.setNamesrvAddr(nameServer);
        consumer.setMqClientApiTimeout(TIMEOUT_MILLIS);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.start();
        MQClientManager.getInstance().getOrCreateMQClientInstance(consumer).getMQAdminImpl().setTimeoutMillis(TIMEOUT_MILLIS); // for queue lookups
        consumer.assign(consumer.fetchMessageQueues(topic));
        while (count > 0) {
            for (MessageExt m : consumer.poll()) {
                print("consumed", m.getMsgId(), m.getQueueId(), m.getQueueOffset(), m);
                count--;
            }
        }
        consumer.shutdown();
    }

    private static void send(String nameServer, String topic, int first, int count) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("relay");
        producer.setNamesrvAddr(nameServer);
        producer.setSendMsgTimeout(TIMEOUT_MILLIS);
        producer.setMqClientApiTimeout(TIMEOUT_MILLIS);
        producer.start();
        for (int i = first; i < first + count; i++) {
            Message m = new Message(topic, ("body-" + i).repeat(120).getBytes(StandardCharsets.UTF_8));
            SendResult r = producer.send(m);
            print("sent", r.getMsgId(), r.getMessageQueue().getQueueId(), r.getQueueOffset(), m);
        }
        producer.shutdown();
    }

    private static void print(String verb, String id, int queue, long offset, Message m) {
        System.out.println(verb + " " + id + " " + queue + " " + offset + " " + java.util.Arrays.hashCode(m.getBody()));
    }
}
