import java.util.List;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** Dedup NAMESRV TOPIC: sends reused Message objects, and fails if a repeated send gets another position. */
public class Dedup implements TransactionListener {
    static final TransactionMQProducer producer = new TransactionMQProducer("dedup");

    public static void main(String[] args) throws Exception {
        String topic = args[1];
        producer.setNamesrvAddr(args[0]);
        producer.setSendMsgTimeout(60_000);
        producer.setMqClientApiTimeout(60_000);
        producer.setTransactionListener(new Dedup());
        producer.start();
        try {
            Message transaction = new Message(topic, "transaction".getBytes());
            producer.sendMessageInTransaction(transaction, LocalTransactionState.ROLLBACK_MESSAGE);
            producer.sendMessageInTransaction(transaction, LocalTransactionState.COMMIT_MESSAGE);

            Message m = new Message(topic, "reused".getBytes());
            twice(m);
            m.setTags("tag");
            twice(m);
            m.setKeys("key");
            twice(m);
            m.putUserProperty("name", "value");
            twice(m);
            m.setBody("compressed".repeat(500).getBytes());
            twice(m);
            m.setBody("delayed".getBytes());
            m.setDelayTimeLevel(1);
            twice(m);

            List<Message> batch = List.of(new Message(topic, "a".getBytes()), new Message(topic, "b".getBytes()));
            same(producer.send(batch), producer.send(batch));
            producer.send(batch.subList(0, 1));
        } finally {
            producer.shutdown();
        }
    }

    static void twice(Message m) throws Exception {
        same(producer.send(m), producer.send(m));
    }

    static void same(SendResult first, SendResult second) {
        if (!first.toString().equals(second.toString())) {
            throw new AssertionError(first + " differs from " + second);
        }
    }

    public LocalTransactionState executeLocalTransaction(Message m, Object outcome) {
        return (LocalTransactionState) outcome;
    }

    public LocalTransactionState checkLocalTransaction(MessageExt m) {
        return LocalTransactionState.UNKNOW;
    }
}
