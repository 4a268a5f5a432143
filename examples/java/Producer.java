import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/** Sends a tagged message, a batch and a delayed message to the topic "orders". */
public class Producer {
    public static void main(String[] args) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("shop");
        producer.setNamesrvAddr(args.length > 0 ? args[0] : "127.0.0.1:9876");
        producer.setSendMsgTimeout(30_000);
        producer.start();
        try {
            Message book = order("book");
            book.setTags("paid");
            book.setKeys("order-1");
            check(producer.send(book));

            check(producer.send(List.of(order("pen"), order("ink"))));

            Message reminder = order("reminder");
            reminder.setDelayTimeLevel(1); // Level 1 is one second.
            check(producer.send(reminder));
        } finally {
            producer.shutdown();
        }
    }

    static Message order(String body) {
        return new Message("orders", body.getBytes(UTF_8));
    }

    /** A flush or replication timeout is a status, not an exception. */
    static void check(SendResult result) {
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException("not acknowledged: " + result);
        }
        System.out.println("sent to queue " + result.getMessageQueue().getQueueId());
    }
}
