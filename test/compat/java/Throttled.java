import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/** Throttled NAMESRV TOPIC USER SECRET THREADS MESSAGES: sends synchronously without retries, and fails at the first error. */
public class Throttled {
    public static void main(String[] args) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("throttled", new AclClientRPCHook(new SessionCredentials(args[2], args[3])));
        producer.setNamesrvAddr(args[0]);
        producer.setSendMsgTimeout(60_000);
        producer.setMqClientApiTimeout(60_000);
        producer.setRetryTimesWhenSendFailed(0);
        producer.start();
        ExecutorService threads = Executors.newFixedThreadPool(Integer.parseInt(args[4]));
        try {
            List<Future<SendResult>> results = new ArrayList<>();
            for (int i = 0; i < Integer.parseInt(args[5]); i++) {
                results.add(threads.submit(() -> producer.send(new Message(args[1], "java".getBytes()))));
            }
            for (Future<SendResult> result : results) {
                if (result.get().getSendStatus() != SendStatus.SEND_OK) {
                    throw new IllegalStateException(result.get().toString());
                }
            }
        } finally {
            threads.shutdownNow();
            producer.shutdown();
        }
    }
}
