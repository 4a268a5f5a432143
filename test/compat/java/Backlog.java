import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.hook.FilterMessageContext;
import org.apache.rocketmq.client.hook.FilterMessageHook;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/**
 * Backlog NAMESRV TOPIC: sends bursts to a topic of one queue, until a default push consumer gets more than 32 messages in one response.
 * It prints the largest response of each consumer, and fails if one misses or repeats a message, or an orderly one changes the order.
 */
public class Backlog {
    private static final int BURST = 1000;

    record Reader(String name, AtomicInteger received, AtomicInteger largest, AtomicLong offsets) {}

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        List<Reader> readers = List.of(
            start(args, "default", c -> { }), start(args, "orderly", c -> { }),
            start(args, "interval", c -> c.setPullInterval(1)), start(args, "threshold", c -> c.setPullThresholdForQueue(500)),
            start(args, "batch", c -> c.setConsumeMessageBatchMaxSize(200)));
        DefaultMQProducer producer = new DefaultMQProducer("backlog");
        producer.setNamesrvAddr(args[0]);
        producer.setSendMsgTimeout(60_000);
        producer.setMqClientApiTimeout(60_000);
        producer.start();
        long sent = 0;
        for (int burstsLeft = 3; burstsLeft > 0; burstsLeft -= readers.get(0).largest.get() > 32 ? 1 : 0) {
            List<Message> burst = new ArrayList<>();
            while (burst.size() < BURST) {
                burst.add(new Message(args[1], new byte[1]));
            }
            producer.send(burst);
            sent += BURST;
            for (Reader r : readers) {
                while (r.received.get() < sent) {
                    Thread.sleep(5);
                }
                if (r.offsets.get() != sent * (sent - 1) / 2) {
                    throw new IllegalStateException(r + " after " + sent + " messages");
                }
            }
        }
        readers.forEach(r -> System.out.println(r.name + " " + r.largest));
        Runtime.getRuntime().halt(0);
    }

    private static Reader start(String[] args, String name, Consumer<DefaultMQPushConsumer> configure) throws Exception {
        Reader r = new Reader(name, new AtomicInteger(), new AtomicInteger(), new AtomicLong());
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(args[1] + "-" + name);
        consumer.setNamesrvAddr(args[0]);
        consumer.setMqClientApiTimeout(60_000);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(args[1], "*");
        configure.accept(consumer);
        consumer.getDefaultMQPushConsumerImpl().registerFilterMessageHook(new FilterMessageHook() {
            @Override
            public String hookName() {
                return "largest";
            }

            @Override
            public void filterMessage(FilterMessageContext response) {
                r.largest.accumulateAndGet(response.getMsgList().size(), Math::max);
            }
        });
        if (name.equals("orderly")) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                if (messages.get(0).getQueueOffset() == r.received.get()) {
                    r.offsets.addAndGet(r.received.get());
                }
                r.received.incrementAndGet();
                return ConsumeOrderlyStatus.SUCCESS;
            });
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                messages.forEach(m -> r.offsets.addAndGet(m.getQueueOffset()));
                r.received.addAndGet(messages.size());
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
        }
        consumer.start();
        return r;
    }
}
