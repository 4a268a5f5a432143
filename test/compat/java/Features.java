import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.Consumer;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;

/**
 * Uses timers, recall, SQL92 and POP before and after a failover, and prints "TOPIC consumed MODE BODY". Arguments: NameServer,
 * topic, and more such pairs. The group TOPIC-pop must be in POP mode. The file "elected" signals the end of the failover.
 * The program runs until it is killed.
 */
public class Features {
    static final int TIMEOUT = 60_000;
    final String address, topic;
    final DefaultMQProducer producer;

    public static void main(String[] args) {
        for (int i = 0; i < args.length; i += 2) {
            Features features = new Features(args[i], args[i + 1]);
            new Thread(() -> {
                try {
                    features.run();
                } catch (Throwable e) {
                    e.printStackTrace();
                    System.exit(1);
                }
            }).start();
        }
    }

    Features(String address, String topic) {
        this.address = address;
        this.topic = topic;
        producer = configure(new DefaultMQProducer(topic));
    }

    void run() throws Exception {
        producer.setSendMsgTimeout(TIMEOUT);
        producer.start();
        DefaultMQPushConsumer invalid = consumer("invalid", "amount != 1");
        try {
            invalid.start();
        } catch (MQClientException e) {
            System.out.println(topic + " refused " + e.getResponseCode() + " " + e.getErrorMessage());
        }
        invalid.shutdown();
        consumer("pull", "amount > 10 AND TAGS IN ('paid')").start();
        consumer("pop", "amount BETWEEN 11 AND 99").start();

        send("small", 0, m -> m.putUserProperty("amount", "5"));
        send("retried", 0, m -> {});
        send("seconds", 1000, m -> m.setDelayTimeSec(1));
        send("millis", 1500, m -> m.setDelayTimeMs(1500));
        send("absolute", 1200, m -> m.setDeliverTimeMs(System.currentTimeMillis() + 1200));
        producer.recallMessage(topic, send("recalled", 0, m -> m.setDelayTimeSec(20)).getRecallHandle());
        send("pending", 21_000, m -> m.setDelayTimeSec(21));
        SendResult distant = send("distant", 0, m -> m.setDelayTimeSec(3600));
        System.out.println(topic + " sent");

        while (!Files.exists(Path.of("elected"))) {
            Thread.sleep(50);
        }
        retry(() -> send("small", 0, m -> m.putUserProperty("amount", "5")));
        retry(() -> send("after", 100, m -> m.setDelayTimeMs(100)));
        String recalled = retry(() -> producer.recallMessage(topic, distant.getRecallHandle()));
        System.out.println(topic + " recalled " + recalled.equals(distant.getMsgId()));
    }

    /** Waits for the route to the new master. */
    static <T> T retry(Callable<T> call) throws Exception {
        for (long deadline = System.currentTimeMillis() + TIMEOUT; ; Thread.sleep(100)) {
            try {
                return call.call();
            } catch (Exception e) {
                if (System.currentTimeMillis() > deadline) {
                    throw e;
                }
            }
        }
    }

    SendResult send(String body, long delay, Consumer<Message> change) throws Exception {
        Message message = new Message(topic, "paid", body.getBytes());
        message.putUserProperty("amount", "50");
        message.putUserProperty("earliest", Long.toString(System.currentTimeMillis() + delay));
        change.accept(message);
        SendResult result = producer.send(message);
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException(result.toString());
        }
        return result;
    }

    DefaultMQPushConsumer consumer(String name, String sql) throws Exception {
        DefaultMQPushConsumer consumer = configure(new DefaultMQPushConsumer(topic + "-" + name));
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setClientRebalance(!name.equals("pop"));
        consumer.setPopInvisibleTime(15_000);
        consumer.subscribe(topic, MessageSelector.bySql(sql));
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            MessageExt message = messages.get(0);
            String body = new String(message.getBody());
            boolean popped = message.getProperty(MessageConst.PROPERTY_POP_CK) != null;
            if (popped && body.equals("retried") && message.getReconsumeTimes() == 0) {
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
            boolean early = message.getStoreTimestamp() < Long.parseLong(message.getProperty("earliest"));
            System.out.println(topic + " consumed " + (popped ? "pop " : "pull ") + body + (early ? " early" : ""));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        return consumer;
    }

    <C extends ClientConfig> C configure(C client) {
        client.setNamesrvAddr(address);
        client.setMqClientApiTimeout(TIMEOUT);
        client.setPollNameServerInterval(1000);
        client.setHeartbeatBrokerInterval(2000);
        return client;
    }
}
