import java.nio.file.*;
import java.util.*;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;

/**
 * Uses the topic "orders", whose messages have 1 KiB and begin with their key. Arguments: the NameServer, and one of
 *
 * <pre>
 * send PREFIX COUNT        prints "sent KEY MILLIS UNIQUE_ID OFFSET_ID" after each acknowledgement
 * consume GROUP PAUSE KEY  prints "consumed KEY RECONSUME_TIMES BORN_MILLIS" and refuses KEY once; after PAUSE messages, waits for
 *                          the file "resume"; runs until it is killed
 * find KIND VALUE ...      prints "found KIND KEY" for each key, unique id or offset id
 * </pre>
 */
public class Archived {
    static final String TOPIC = "orders";
    static final int TIMEOUT = 60_000;
    static String nameServer;

    public static void main(String[] args) {
        nameServer = args[0];
        try {
            switch (args[1]) {
                case "send" -> send(args[2], Integer.parseInt(args[3]));
                case "consume" -> consume(args[2], Integer.parseInt(args[3]), args[4]);
                default -> find(Arrays.copyOfRange(args, 2, args.length));
            }
            System.exit(0);
        } catch (Throwable e) { // the clients' threads would keep the program alive
            e.printStackTrace();
            System.exit(1);
        }
    }

    static String body(String key) {
        return String.format("%-1024s", key);
    }

    static String keyOf(MessageExt message) {
        return new String(message.getBody()).equals(body(message.getKeys())) ? message.getKeys() : "damaged";
    }

    static DefaultMQProducer producer() throws Exception {
        DefaultMQProducer producer = configure(new DefaultMQProducer("shop"));
        producer.setSendMsgTimeout(TIMEOUT);
        producer.start();
        return producer;
    }

    static void send(String prefix, int count) throws Exception {
        DefaultMQProducer producer = producer();
        for (int i = 0; i < count; i++, Thread.sleep(5)) {
            String key = prefix + i;
            SendResult result = producer.send(new Message(TOPIC, "paid", key, body(key).getBytes()));
            if (result.getSendStatus() != SendStatus.SEND_OK) {
                throw new IllegalStateException(result.toString());
            }
            System.out.println("sent " + key + " " + System.currentTimeMillis() + " " + result.getMsgId() + " " + result.getOffsetMsgId());
        }
    }

    static void consume(String group, int pause, String refused) throws Exception {
        DefaultMQPushConsumer consumer = configure(new DefaultMQPushConsumer(group));
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setPullThresholdForQueue(16); // so that a pause also stops the pulls
        consumer.subscribe(TOPIC, "paid");
        AtomicInteger count = new AtomicInteger();
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            for (boolean paused = count.incrementAndGet() > pause; paused && !Files.exists(Path.of("resume")); ) {
                LockSupport.parkNanos(50_000_000);
            }
            MessageExt message = messages.get(0);
            System.out.println("consumed " + keyOf(message) + " " + message.getReconsumeTimes() + " " + message.getBornTimestamp());
            boolean refuse = message.getKeys().equals(refused) && message.getReconsumeTimes() == 0;
            return refuse ? ConsumeConcurrentlyStatus.RECONSUME_LATER : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        Thread.currentThread().join();
    }

    @SuppressWarnings("deprecation")
    static void find(String[] pairs) throws Exception {
        var producer = producer().getDefaultMQProducerImpl();
        for (int i = 0; i < pairs.length; i += 2) {
            String value = pairs[i + 1];
            MessageExt message = switch (pairs[i]) {
                case "key" -> producer.queryMessage(TOPIC, value, 32, 0, Long.MAX_VALUE).getMessageList().get(0);
                case "unique" -> producer.queryMessageByUniqKey(TOPIC, value);
                default -> producer.viewMessage(TOPIC, value);
            };
            System.out.println("found " + pairs[i] + " " + keyOf(message));
        }
    }

    static <C extends ClientConfig> C configure(C client) {
        client.setNamesrvAddr(nameServer);
        client.setMqClientApiTimeout(TIMEOUT);
        client.setPollNameServerInterval(1000);
        client.setHeartbeatBrokerInterval(2000);
        client.setPersistConsumerOffsetInterval(500);
        return client;
    }
}
