import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.acl.common.*;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.impl.MQClientManager;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * Uses each client feature on a topic with one queue in each of two replica groups, and prints what was consumed as
 * "broker body". Arguments: proxy address, topic. Compiles against RocketMQ 4.9 and 5.
 */
public class Proxied {
    static final int TIMEOUT = 60_000;
    static final Set<String> seen = new ConcurrentSkipListSet<>();
    static String proxy, topic;

    public static void main(String[] args) {
        proxy = args[0];
        topic = args[1];
        try {
            run();
            seen.forEach(line -> System.out.println("consumed " + line));
            System.exit(0);
        } catch (Throwable e) {
            e.printStackTrace();
            System.exit(1);
        }
    }

    static void run() throws Exception {
        TransactionMQProducer p = producer();
        List<MessageQueue> queues = p.fetchPublishMessageQueues(topic);
        if (System.getProperty("forbiddenTopic") != null) {
            expectDenial(p, System.getProperty("forbiddenTopic"));
        }
        DefaultMQPushConsumer concurrent = consumer("concurrent", "*");
        concurrent.registerMessageListener((MessageListenerConcurrently) (messages, context) -> consume(p, messages.get(0), context));
        concurrent.start();
        DefaultMQPushConsumer orderly = consumer("orderly", "sync");
        orderly.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
            seen.add(context.getMessageQueue().getBrokerName() + " locked");
            return ConsumeOrderlyStatus.SUCCESS;
        });
        orderly.start();
        for (String outcome : Arrays.asList("rollback", "commit", "checked")) {
            Set<MessageQueue> left = new HashSet<>(queues);
            while (!left.isEmpty()) {
                left.remove(p.sendMessageInTransaction(message(outcome), null).getMessageQueue());
            }
        }
        for (MessageQueue q : queues) {
            sendAll(p, q);
        }
        await(() -> seen.size() >= 20);
        for (MessageQueue q : queues) {
            seen.add(q.getBrokerName() + " " + new String(p.request(message("request"), q, TIMEOUT).getBody()));
        }
        DefaultMQPullConsumer reader = new DefaultMQPullConsumer(topic + "-pull", signer());
        reader.setNamesrvAddr(proxy);
        reader.setMqClientApiTimeout(TIMEOUT);
        reader.start();
        for (MessageQueue q : queues) {
            long offset = 1 + queues.indexOf(q);
            reader.getDefaultMQPullConsumerImpl().updateConsumeOffsetToBroker(q, offset, false);
        }
        for (MessageQueue q : queues) {
            await(() -> reader.fetchConsumeOffset(q, true) == 1 + queues.indexOf(q));
            await(() -> reader.pull(q, "*", reader.minOffset(q), 32).getMaxOffset() == reader.maxOffset(q));
        }
    }

    /** Signs requests if -DaccessKey and -DsecretKey are set. */
    static RPCHook signer() {
        String user = System.getProperty("accessKey");
        return user == null ? null : new AclClientRPCHook(new SessionCredentials(user, System.getProperty("secretKey")));
    }

    static void expectDenial(DefaultMQProducer p, String forbidden) throws Exception {
        try {
            p.send(new Message(forbidden, "denied".getBytes()), p.fetchPublishMessageQueues(forbidden).get(0));
            throw new IllegalStateException("sent to " + forbidden);
        } catch (MQBrokerException e) {
            if (e.getResponseCode() != 16) {
                throw e;
            }
        }
    }

    static void sendAll(DefaultMQProducer p, MessageQueue q) throws Exception {
        p.send(message("sync"), q);
        p.send(message("retried"), q);
        p.sendOneway(message("oneway"), q);
        p.send(Arrays.asList(message("batch-1"), message("batch-2")), q);
        Message delayed = message("delayed");
        delayed.setDelayTimeLevel(1);
        p.send(delayed, q);
        CompletableFuture<SendResult> async = new CompletableFuture<>();
        p.send(message("async"), q, new SendCallback() {
            public void onSuccess(SendResult r) { async.complete(r); }
            public void onException(Throwable e) { async.completeExceptionally(e); }
        });
        async.get();
    }

    static ConsumeConcurrentlyStatus consume(DefaultMQProducer p, MessageExt m, ConsumeConcurrentlyContext context) {
        if (m.getTags().equals("retried") && m.getReconsumeTimes() == 0) {
            context.setDelayLevelWhenNextConsume(1);
            return ConsumeConcurrentlyStatus.RECONSUME_LATER;
        }
        if (!m.getTags().equals("request")) {
            seen.add(context.getMessageQueue().getBrokerName() + " " + m.getTags());
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        }
        try {
            p.send(MessageUtil.createReplyMessage(m, "reply".getBytes()));
        } catch (Exception e) {
            seen.add(e.toString());
        }
        return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    }

    static TransactionMQProducer producer() throws Exception {
        TransactionMQProducer p = new TransactionMQProducer(topic + "-producer", signer());
        p.setNamesrvAddr(proxy);
        p.setMqClientApiTimeout(TIMEOUT);
        p.setSendMsgTimeout(TIMEOUT);
        p.setHeartbeatBrokerInterval(1000);
        p.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message m, Object arg) {
                return m.getTags().equals("commit") ? LocalTransactionState.COMMIT_MESSAGE
                    : m.getTags().equals("rollback") ? LocalTransactionState.ROLLBACK_MESSAGE : LocalTransactionState.UNKNOW;
            }

            // A check must not make up for a lost commit.
            public LocalTransactionState checkLocalTransaction(MessageExt m) {
                return m.getTags().equals("checked") ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.UNKNOW;
            }
        });
        p.start();
        MQClientManager.getInstance().getOrCreateMQClientInstance(p).getMQAdminImpl().setTimeoutMillis(TIMEOUT); // for queue lookups
        return p;
    }

    static DefaultMQPushConsumer consumer(String name, String tags) throws Exception {
        DefaultMQPushConsumer c = new DefaultMQPushConsumer(topic + "-" + name, signer(), new AllocateMessageQueueAveragely());
        c.setNamesrvAddr(proxy);
        c.setMqClientApiTimeout(TIMEOUT);
        c.setPollNameServerInterval(1000); // finds the new retry topic
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        c.subscribe(topic, tags);
        return c;
    }

    static Message message(String body) {
        return new Message(topic, body, body.getBytes());
    }

    static void await(Callable<Boolean> condition) throws Exception {
        for (long end = System.currentTimeMillis() + TIMEOUT; !condition.call(); Thread.sleep(50)) {
            if (System.currentTimeMillis() > end) {
                throw new TimeoutException("consumed so far: " + seen);
            }
        }
    }
}
