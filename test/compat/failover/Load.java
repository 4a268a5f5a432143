import org.apache.rocketmq.acl.common.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RPCHook;

/** Load NAMESRV TOPIC THREADS PAUSE_MS: a producer and a push consumer with default settings. Runs until stdin closes. */
public class Load {
    public static void main(String[] args) throws Exception {
        String topic = args[1];
        warmUp(args[0], topic);
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(topic + "-consumer", signer(), new AllocateMessageQueueAveragely());
        consumer.setNamesrvAddr(args[0]);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            for (MessageExt m : messages) {
                report("consumed", m.getQueueId(), new String(m.getBody()), "");
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        DefaultMQProducer producer = new DefaultMQProducer(topic + "-producer", signer());
        producer.setNamesrvAddr(args[0]);
        producer.start();
        for (int i = 0; i < Integer.parseInt(args[2]); i++) {
            int thread = i;
            new Thread(() -> send(producer, topic, thread, Long.parseLong(args[3]))).start();
        }
        System.in.read();
        Runtime.getRuntime().halt(0);
    }

    /** Loads the client's classes. In a cold JVM on a busy machine, the first request can exceed the default timeout. */
    static void warmUp(String nameServers, String topic) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("warm-up");
        producer.setNamesrvAddr(nameServers);
        producer.start();
        for (int attempt = 1; ; attempt++) {
            try {
                producer.fetchPublishMessageQueues(topic);
                break;
            } catch (Exception e) {
                if (attempt == 10) {
                    throw e;
                }
            }
        }
        producer.shutdown();
    }

    /** Signs requests if -DaccessKey and -DsecretKey are set. */
    static RPCHook signer() {
        String user = System.getProperty("accessKey");
        return user == null ? null : new AclClientRPCHook(new SessionCredentials(user, System.getProperty("secretKey")));
    }

    static void send(DefaultMQProducer producer, String topic, int thread, long pauseMillis) {
        for (int n = 0; ; n++) {
            String body = thread + "-" + n;
            try {
                Thread.sleep(pauseMillis);
                SendStatus status = producer.send(new Message(topic, body.getBytes())).getSendStatus();
                report(status == SendStatus.SEND_OK ? "acknowledged" : "failed", thread, body, status.name());
            } catch (Exception e) {
                report("failed", thread, body, (e.getCause() == null ? e : e.getCause()).toString().replace('\n', ' '));
            }
        }
    }

    static void report(String kind, int lane, String body, String detail) {
        System.out.println("event " + kind + " " + lane + " " + body + " " + System.currentTimeMillis() + " " + detail);
    }
}
