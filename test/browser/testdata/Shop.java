import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * Sends 5 traced messages to queue 1 of "orders" and 40 to queue 0. In group "billing", client "healthy" consumes queue 1 and
 * "stuck" hangs on queue 0: the reverse of the default allocation. Prints "ready" in that state. Argument: the NameServer.
 */
public class Shop {
    static final CountDownLatch STUCK = new CountDownLatch(1);
    static final CountDownLatch CONSUMED = new CountDownLatch(5);

    public static void main(String[] args) throws Exception {
        // A consumer registers its trace hook after it has begun to pull, so messages that are already stored may go untraced.
        DefaultMQPushConsumer healthy = consume(args[0], "healthy", 1, CONSUMED::countDown);
        consume(args[0], "stuck", 0, Shop::waitForDatabase);
        DefaultMQProducer producer = new DefaultMQProducer("checkout", true, null);
        producer.setNamesrvAddr(args[0]);
        producer.setClientIP("127.0.0.1");
        producer.setInstanceName("checkout");
        producer.setMqClientApiTimeout(60000);
        producer.setSendMsgTimeout(60000);
        producer.start();
        for (int i = 0; i < 45; i++) {
            String body = "{\"order\":" + i + ",\"customer\":9007199254740993,\"items\":[\"tea\",\"cup\"]}";
            Message message = new Message("orders", "paid", "order-" + i, body.getBytes());
            message.putUserProperty("amount", String.valueOf(10 * i));
            SendResult sent = producer.send(message, (queues, m, id) -> queues.get((Integer) id), i < 5 ? 1 : 0);
            System.out.println("order-" + i + " " + sent.getMsgId() + " " + sent.getOffsetMsgId());
        }
        STUCK.await();
        CONSUMED.await();
        System.out.println("ready");
        for (int i = 0; i < 3000; i++) {
            healthy.getDefaultMQPushConsumerImpl().persistConsumerOffset();
            Thread.sleep(200);
        }
        System.exit(0);
    }

    static void waitForDatabase() {
        STUCK.countDown();
        new Semaphore(0).acquireUninterruptibly();
    }

    static DefaultMQPushConsumer consume(String nameServer, String name, int queue, Runnable work) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("billing", true, null);
        consumer.setNamesrvAddr(nameServer);
        consumer.setClientIP("127.0.0.1");
        consumer.setInstanceName(name);
        consumer.setMqClientApiTimeout(60000);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setAllocateMessageQueueStrategy(new AllocateMessageQueueAveragely() {
            @Override
            public List<MessageQueue> allocate(String group, String self, List<MessageQueue> queues, List<String> members) {
                List<MessageQueue> own = new ArrayList<>(queues);
                own.removeIf(q -> q.getQueueId() != queue);
                return own;
            }
        });
        consumer.subscribe("orders", "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            work.run();
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        return consumer;
    }
}
