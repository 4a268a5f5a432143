import java.util.function.Consumer;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * The load with RocketMQ's remoting client. The producer and each group have connections of their own, as separate applications do.
 * They use the addresses of a list in turn, so that every run puts the same load on each proxy. With OpenMessaging's settings they
 * share one proxy, which is the worst that its random choice can give.
 */
public class RocketMQLoad extends Load {
    private final DefaultMQProducer producer = new DefaultMQProducer("producer", signer());
    private final String topic;

    public static void main(String[] args) {
        serve(RocketMQLoad::new);
    }

    RocketMQLoad(String nameServers, String topic) throws Exception {
        this.topic = topic;
        String[] addresses = nameServers.split(";");
        for (int i = 0; i < GROUPS; i++) {
            int group = i;
            DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(groupName(topic, group), signer(), new AllocateMessageQueueAveragely());
            consumer.setNamesrvAddr(addresses[group % addresses.length]);
            consumer.setMqClientApiTimeout(60_000);
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            if (LINGER_MILLIS != null) {
                consumer.setConsumeMessageBatchMaxSize(consumer.getPullBatchSize());
            }
            consumer.subscribe(topic, "*");
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                messages.forEach(message -> received(group, message.getBody()));
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            consumer.start();
        }
        producer.setNamesrvAddr(addresses[OPEN_MESSAGING ? 0 : GROUPS % addresses.length]);
        producer.setMqClientApiTimeout(60_000);
        producer.setSendMsgTimeout(60_000);
        producer.setAutoBatch(OPEN_MESSAGING || LINGER_MILLIS != null);
        if (LINGER_MILLIS != null) {
            producer.batchMaxDelayMs(LINGER_MILLIS);
            producer.batchMaxBytes(BATCH_BYTES);
            producer.setCompressMsgBodyOverHowmuch(Integer.MAX_VALUE);
        }
        producer.start();
    }

    static RPCHook signer() {
        return USER == null ? null : new AclClientRPCHook(new SessionCredentials(USER, PASSWORD));
    }

    @Override
    void send(byte[] body, Consumer<Throwable> done) throws Exception {
        producer.send(new Message(topic, body), callback(done));
    }

    static SendCallback callback(Consumer<Throwable> done) {
        return new SendCallback() {
            @Override
            public void onSuccess(SendResult result) {
                done.accept(result.getSendStatus() == SendStatus.SEND_OK ? null : new IllegalStateException(result.toString()));
            }

            @Override
            public void onException(Throwable failure) {
                done.accept(failure);
            }
        };
    }
}
