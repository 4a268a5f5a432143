import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.message.Message;

/** Sends the steps of one order to the same queue of the topic "orders". */
public class Ordered {
    public static void main(String[] args) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("shop");
        producer.setNamesrvAddr(args.length > 0 ? args[0] : "127.0.0.1:9876");
        producer.setSendMsgTimeout(30_000);
        producer.start();
        try {
            for (String step : List.of("created", "packed", "shipped")) {
                Message message = new Message("orders", step.getBytes(UTF_8));
                SendResult result = producer.send(message, new SelectMessageQueueByHash(), "order-1");
                if (result.getSendStatus() != SendStatus.SEND_OK) {
                    throw new IllegalStateException("not acknowledged: " + result);
                }
                System.out.println("sent " + step + " to queue " + result.getMessageQueue().getQueueId());
            }
        } finally {
            producer.shutdown();
        }
    }
}
