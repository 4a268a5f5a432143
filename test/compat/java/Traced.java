import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/**
 * Sends one traced, compressed message and rejects its first delivery into the dead-letter queue. Later deliveries succeed if
 * topic and body are intact. When standard input closes, it prints the trace with mqadmin. The argument is the NameServer.
 */
public class Traced {
    public static void main(String[] args) {
        try {
            run(args[0]);
            System.exit(0);
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1);
        }
    }

    private static void run(String nameServer) throws Exception {
        byte[] body = "order ".repeat(2000).getBytes();
        DefaultMQProducer producer = new DefaultMQProducer("shop", true, null);
        producer.setNamesrvAddr(nameServer);
        producer.setSendMsgTimeout(60000);
        producer.setMqClientApiTimeout(60000);
        producer.start();
        SendResult sent = producer.send(new Message("orders", "paid", "order-1", body));

        AtomicInteger deliveries = new AtomicInteger();
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("billing", true, null);
        consumer.setMqClientApiTimeout(60000);
        consumer.setNamesrvAddr(nameServer);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setMaxReconsumeTimes(0);
        consumer.subscribe("orders", "paid");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            boolean intact = messages.get(0).getTopic().equals("orders") && Arrays.equals(messages.get(0).getBody(), body);
            return deliveries.incrementAndGet() > 1 && intact
                ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER;
        });
        consumer.start();

        new BufferedReader(new InputStreamReader(System.in)).readLine();
        MQAdminStartup.main0(new String[] {"queryMsgTraceById", "-n", nameServer, "-i", sent.getMsgId()}, null);
    }
}
