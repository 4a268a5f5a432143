import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** Commits one message to the topic "orders" and rolls back another. */
public class Transaction {
    public static void main(String[] args) throws Exception {
        TransactionMQProducer producer = new TransactionMQProducer("payments");
        producer.setTransactionListener(new Payments());
        producer.setNamesrvAddr(args.length > 0 ? args[0] : "127.0.0.1:9876");
        producer.setSendMsgTimeout(30_000);
        producer.start();
        try {
            // A real producer keeps running, so that the broker can check undecided transactions.
            for (String body : List.of("charged", "declined")) {
                var result = producer.sendMessageInTransaction(new Message("orders", body.getBytes(UTF_8)), null);
                System.out.println(body + ": " + result.getLocalTransactionState());
            }
        } finally {
            producer.shutdown();
        }
    }

    /** Stands for the application's database. */
    static class Payments implements TransactionListener {
        private final Set<String> accepted = ConcurrentHashMap.newKeySet();

        /** Runs after the broker has stored the half message. */
        @Override
        public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
            String body = new String(message.getBody(), UTF_8);
            if (body.equals("declined")) {
                return LocalTransactionState.ROLLBACK_MESSAGE;
            }
            accepted.add(body);
            return LocalTransactionState.COMMIT_MESSAGE;
        }

        /** Runs when the broker did not receive the decision. */
        @Override
        public LocalTransactionState checkLocalTransaction(MessageExt message) {
            return accepted.contains(new String(message.getBody(), UTF_8))
                ? LocalTransactionState.COMMIT_MESSAGE
                : LocalTransactionState.ROLLBACK_MESSAGE;
        }
    }
}
