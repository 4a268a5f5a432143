import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/** Sends two timer messages to the topic "orders" and recalls one. */
public class Timer {
    public static void main(String[] args) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("shop");
        producer.setNamesrvAddr(args.length > 0 ? args[0] : "127.0.0.1:9876");
        producer.setSendMsgTimeout(30_000);
        producer.start();
        try {
            schedule(producer, "invoice", 1_500);
            String handle = schedule(producer, "cancel unpaid order", 30 * 60_000);
            System.out.println("recalled " + producer.recallMessage("orders", handle));
        } finally {
            producer.shutdown();
        }
    }

    /** Returns the recall handle. */
    static String schedule(DefaultMQProducer producer, String body, long delayMillis) throws Exception {
        Message message = new Message("orders", body.getBytes(UTF_8));
        message.putUserProperty("amount", "250");
        message.setDelayTimeMs(delayMillis); // Or setDeliverTimeMs for a point in time.
        SendResult result = producer.send(message);
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException("not acknowledged: " + result);
        }
        return result.getRecallHandle();
    }
}
