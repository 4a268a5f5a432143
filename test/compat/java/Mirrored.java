import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;

/**
 * Sends numbered messages and consumes them in order while its broker is mirrored and replaced. It leaves a delay, a retry, a
 * transaction and optionally a timer pending, which must each arrive once. Arguments: NameServer, a file that appears after
 * the move, and the timer's delay in seconds or 0.
 */
public class Mirrored {
    static final int QUEUES = 2, TIMEOUT = 60_000;
    static final AtomicIntegerArray sent = new AtomicIntegerArray(QUEUES), received = new AtomicIntegerArray(QUEUES);
    static final List<String> arrived = new CopyOnWriteArrayList<>(), afterMove = new CopyOnWriteArrayList<>();
    static final AtomicInteger checks = new AtomicInteger();
    static volatile boolean sending = true, failedOnce;
    static String nameServer;
    static Path moved;

    public static void main(String[] args) {
        nameServer = args[0];
        moved = Paths.get(args[1]);
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> fail(e));
        try {
            run(Integer.parseInt(args[2]));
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

    static void run(int timerSeconds) throws Exception {
        consume("Numbers").registerMessageListener((MessageListenerOrderly) (messages, context) -> inOrder(messages));
        consume("Later").registerMessageListener((MessageListenerConcurrently) (messages, context) -> later(messages.get(0)));
        for (DefaultMQPushConsumer c : consumers) {
            c.start();
        }
        TransactionMQProducer p = producer();
        Thread producer = new Thread(() -> produce(p));
        producer.start();

        List<String> want = new ArrayList<>(Arrays.asList("short delay", "committed"));
        p.send(delayed("short delay", 1));
        for (String body : Arrays.asList("committed", "rolled back", "open")) {
            p.sendMessageInTransaction(new Message("Later", body.getBytes()), null);
        }
        if (timerSeconds > 0) {
            want.add("short timer");
            p.send(timer("short timer", 2));
        }
        await("the first deliveries, and a check", () -> arrived.containsAll(want) && checks.get() > 0 && received.get(0) > 0);
        int early = want.size();
        want.addAll(Arrays.asList("delay", "retry", "open"));
        p.send(delayed("delay", 2));
        p.send(new Message("Later", "retry".getBytes()));
        if (timerSeconds > 0) {
            want.add("timer");
            p.send(timer("timer", timerSeconds));
        }
        await("the failure", () -> failedOnce);
        System.out.println("pending");

        await("the move", () -> Files.exists(moved));
        int before = sent.get(0);
        await("sends to the target", () -> sent.get(0) > before + 20);
        await("all of " + want, () -> arrived.containsAll(want));
        sending = false;
        producer.join();
        await("all of " + sent, () -> received.toString().equals(sent.toString()));
        // RocketMQ itself repeats a commit that crosses its check, so only the target's deliveries are counted.
        if (arrived.contains("rolled back") || afterMove.size() != new HashSet<>(afterMove).size() || !want.subList(early, want.size()).containsAll(afterMove)) {
            throw new AssertionError("expected " + want + " and got " + arrived + ", after the move " + afterMove);
        }
    }

    static Message delayed(String body, int level) {
        Message m = new Message("Later", body.getBytes());
        m.setDelayTimeLevel(level);
        return m;
    }

    static Message timer(String body, int seconds) {
        Message m = new Message("Later", body.getBytes());
        m.setDelayTimeSec(seconds);
        return m;
    }

    static TransactionMQProducer producer() throws Exception {
        TransactionMQProducer p = new TransactionMQProducer("sender");
        p.setNamesrvAddr(nameServer);
        p.setPollNameServerInterval(500);
        p.setHeartbeatBrokerInterval(1000);
        p.setSendMsgTimeout(TIMEOUT);
        p.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message m, Object argument) {
                return outcome(new String(m.getBody()));
            }

            public LocalTransactionState checkLocalTransaction(MessageExt m) {
                checks.incrementAndGet();
                return outcome(new String(m.getBody()));
            }
        });
        p.start();
        return p;
    }

    static LocalTransactionState outcome(String body) {
        if (body.equals("rolled back")) {
            return LocalTransactionState.ROLLBACK_MESSAGE;
        }
        return body.equals("committed") || Files.exists(moved) ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.UNKNOW;
    }

    /** Numbers the messages of each queue. A refused send is repeated. */
    static void produce(DefaultMQProducer p) {
        for (int q = 0; sending; q = (q + 1) % QUEUES) {
            try {
                Thread.sleep(50);
                SendResult r = p.send(new Message("Numbers", ("" + sent.get(q)).getBytes()), (queues, m, id) -> queues.get((Integer) id), q);
                if (r.getSendStatus() != SendStatus.SEND_OK || r.getQueueOffset() != sent.getAndIncrement(q)) {
                    fail(new AssertionError("after " + sent + ": " + r));
                }
            } catch (Exception e) {
                // the route is empty during the move
            }
        }
    }

    static final List<DefaultMQPushConsumer> consumers = new ArrayList<>();

    static DefaultMQPushConsumer consume(String topic) throws Exception {
        DefaultMQPushConsumer c = new DefaultMQPushConsumer("of" + topic);
        c.setNamesrvAddr(nameServer);
        c.setInstanceName(topic);
        c.setPollNameServerInterval(500);
        c.setHeartbeatBrokerInterval(1000);
        c.setPersistConsumerOffsetInterval(1000);
        c.setPullTimeDelayMillsWhenException(500);
        c.setMqClientApiTimeout(TIMEOUT);
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        c.subscribe(topic, "*");
        consumers.add(c);
        return c;
    }

    /** A gap or a repeat ends the program. */
    static ConsumeOrderlyStatus inOrder(List<MessageExt> messages) {
        for (MessageExt m : messages) {
            int want = received.getAndIncrement(m.getQueueId());
            if (Integer.parseInt(new String(m.getBody())) != want) {
                fail(new AssertionError("expected " + want + " and got " + new String(m.getBody()) + ": " + m));
            }
        }
        return ConsumeOrderlyStatus.SUCCESS;
    }

    static ConsumeConcurrentlyStatus later(MessageExt m) {
        String body = new String(m.getBody());
        if (body.equals("retry") && m.getReconsumeTimes() == 0) {
            failedOnce = true;
            return ConsumeConcurrentlyStatus.RECONSUME_LATER;
        }
        System.out.println("arrived: " + body + " from " + m.getStoreHost());
        if (Files.exists(moved)) {
            afterMove.add(body);
        }
        arrived.add(body);
        return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    }

    static void await(String what, Callable<Boolean> condition) throws Exception {
        for (long deadline = System.nanoTime() + TimeUnit.MINUTES.toNanos(4); !condition.call(); Thread.sleep(50)) {
            if (System.nanoTime() > deadline) {
                throw new AssertionError("timed out waiting for " + what + "; arrived " + arrived + ", received " + received + " of " + sent);
            }
        }
    }
}
