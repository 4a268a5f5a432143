import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** RemotingLoad PROXIES USER PASSWORD live|backlog: the remoting client with default settings. It runs until it is killed. */
public class RemotingLoad {
    static String proxies;
    static AclClientRPCHook signer;

    public static void main(String[] args) throws Exception {
        proxies = args[0];
        signer = new AclClientRPCHook(new SessionCredentials(args[1], args[2]));
        if (args[3].equals("backlog")) {
            consume("audit", "payments", false);
            return;
        }
        consume("billing", "orders", true);
        consume("notifier", "reminders", false);

        DefaultMQProducer producer = new DefaultMQProducer("shop", signer);
        producer.setNamesrvAddr(proxies);
        producer.start();
        Events.produce("remoting-ordered", 5, 200, (key, body) -> requireOK(
            producer.send(new Message("orders", body), (queues, message, arg) -> queues.get(key * 5 % queues.size()), null)));
        Events.produce("remoting-backlog", 1, 100, (key, body) -> requireOK(producer.send(new Message("payments", body))));
        Events.produce("remoting-timer", 1, 200, (key, body) -> {
            Message message = new Message("reminders", body);
            message.setDelayTimeSec(20);
            requireOK(producer.send(message));
        });
    }

    static void requireOK(SendResult result) {
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException(result.getSendStatus().name());
        }
    }

    static void consume(String group, String topic, boolean orderly) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group, signer, new AllocateMessageQueueAveragely());
        consumer.setNamesrvAddr(proxies);
        consumer.subscribe(topic, "*");
        if (orderly) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> report(messages, ConsumeOrderlyStatus.SUCCESS));
        } else {
            consumer.registerMessageListener(
                (MessageListenerConcurrently) (messages, context) -> report(messages, ConsumeConcurrentlyStatus.CONSUME_SUCCESS));
        }
        // A start fails if its route lookup times out, and that includes the first TLS handshake of a cold JVM.
        int standard = consumer.getMqClientApiTimeout();
        consumer.setMqClientApiTimeout(60_000);
        consumer.start();
        consumer.getDefaultMQPushConsumerImpl().getmQClientFactory().getClientConfig().setMqClientApiTimeout(standard);
    }

    static <T> T report(List<MessageExt> messages, T status) {
        messages.forEach(m -> Events.consumed(new String(m.getBody(), UTF_8)));
        return status;
    }
}
