import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/**
 * Creates a static topic with RocketMQ's mqadmin, and moves it from broker-a to broker-b and back under a producer and an orderly
 * consumer. A second consumer starts afterwards. Arguments: NameServer, the address that clients use, topic.
 */
public class Moved {
    static final int QUEUES = 2, TIMEOUT = 60_000;
    static final AtomicIntegerArray sent = new AtomicIntegerArray(QUEUES);
    static final AtomicLongArray lastOffset = new AtomicLongArray(QUEUES);
    static volatile boolean sending = true;
    static String nameServer, entry, topic;

    public static void main(String[] args) {
        nameServer = args[0];
        entry = args[1];
        topic = args[2];
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> fail(e));
        try {
            run();
            System.out.println("in order");
            System.exit(0);
        } catch (Throwable e) {
            fail(e);
        }
    }

    static void fail(Throwable e) {
        e.printStackTrace(System.out);
        Runtime.getRuntime().halt(1);
    }

    static void run() throws Exception {
        loadClasses();
        admin("updateStaticTopic", "-qn", "" + QUEUES, "-b", "broker-a");
        AtomicIntegerArray running = consume("running");
        DefaultMQProducer p = new DefaultMQProducer(topic);
        p.setNamesrvAddr(entry);
        p.setPollNameServerInterval(500);
        p.setSendMsgTimeout(TIMEOUT);
        p.start();
        Thread producer = new Thread(() -> produce(p));
        producer.start();
        long floor = 0;
        for (String next : Arrays.asList("broker-b", "broker-a", null)) {
            long offset = floor + 20;
            await("sends beyond " + offset, () -> lastOffset.get(0) > offset && lastOffset.get(1) > offset);
            if (next != null) {
                await("a delivery", () -> running.get(0) > 0 && running.get(1) > 0);
                admin("remappingStaticTopic", "-b", next);
                floor += 10_000;
            }
        }
        sending = false;
        producer.join();
        AtomicIntegerArray late = consume("late");
        await("all of " + sent, () -> running.toString().equals(sent.toString()) && late.toString().equals(sent.toString()));
    }

    /** mqadmin's fixed timeout would otherwise include the start of Netty, which takes seconds on a busy machine. */
    static void loadClasses() throws Exception {
        DefaultMQAdminExt admin = new DefaultMQAdminExt(TIMEOUT);
        admin.setNamesrvAddr(nameServer);
        admin.start();
        admin.examineBrokerClusterInfo();
        admin.shutdown();
    }

    static void admin(String command, String... options) {
        List<String> words = new ArrayList<>(Arrays.asList(command, "-n", nameServer, "-t", topic));
        words.addAll(Arrays.asList(options));
        MQAdminStartup.main(words.toArray(new String[0]));
    }

    /** Numbers the messages of each queue. A refused send is repeated. */
    static void produce(DefaultMQProducer p) {
        for (int q = 0; sending; q = (q + 1) % QUEUES) {
            try {
                Thread.sleep(10);
                SendResult r = p.send(new Message(topic, ("" + sent.get(q)).getBytes()), (queues, m, id) -> queues.get((Integer) id), q);
                if (r.getMessageQueue().getQueueId() != q || sent.get(q) > 0 && r.getQueueOffset() <= lastOffset.get(q)) {
                    fail(new AssertionError("queue " + q + " was at " + lastOffset.get(q) + ": " + r));
                }
                lastOffset.set(q, r.getQueueOffset());
                sent.incrementAndGet(q);
            } catch (Exception e) {
                System.out.println("refused: " + e.getMessage().lines().findFirst().orElse(""));
            }
        }
    }

    /** Returns how many messages of each queue have arrived. A gap or a repeat ends the program. */
    static AtomicIntegerArray consume(String group) throws Exception {
        AtomicIntegerArray next = new AtomicIntegerArray(QUEUES);
        DefaultMQPushConsumer c = new DefaultMQPushConsumer(topic + "-" + group);
        c.setNamesrvAddr(entry);
        c.setInstanceName(group);
        c.setPollNameServerInterval(500);
        c.setPullTimeDelayMillsWhenException(200);
        c.setMqClientApiTimeout(TIMEOUT);
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        c.subscribe(topic, "*");
        c.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
            for (MessageExt m : messages) {
                int want = next.getAndIncrement(m.getQueueId());
                if (Integer.parseInt(new String(m.getBody())) != want) {
                    fail(new AssertionError(group + " expected " + want + " and got " + new String(m.getBody()) + ": " + m));
                }
            }
            return ConsumeOrderlyStatus.SUCCESS;
        });
        c.start();
        return next;
    }

    static void await(String what, Callable<Boolean> condition) throws Exception {
        for (long deadline = System.nanoTime() + TimeUnit.MINUTES.toNanos(2); !condition.call(); Thread.sleep(20)) {
            if (System.nanoTime() > deadline) {
                throw new AssertionError("timed out waiting for " + what);
            }
        }
    }
}
