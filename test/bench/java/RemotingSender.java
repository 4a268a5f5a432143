import java.util.function.Consumer;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/** A producer of RocketMQ's remoting client, with a connection of its own. */
public class RemotingSender implements Senders.Sender {
    private final DefaultMQProducer producer;
    private final String topic;

    public static void main(String[] args) {
        Senders.serve(RemotingSender::new);
    }

    RemotingSender(String name, String nameServer, String topic) throws Exception {
        this.topic = topic;
        producer = new DefaultMQProducer(name, Senders.USER == null ? null : new AclClientRPCHook(new SessionCredentials(Senders.USER, Senders.PASSWORD)));
        producer.setInstanceName(name);
        producer.setNamesrvAddr(nameServer);
        producer.start();
    }

    @Override
    public void send(Consumer<Senders.Outcome> done) throws Exception {
        try {
            producer.send(new Message(topic, Senders.BODY), new SendCallback() {
                @Override
                public void onSuccess(SendResult result) {
                    done.accept(result.getSendStatus() == SendStatus.SEND_OK ? Senders.Outcome.ACKNOWLEDGED : Senders.Outcome.FAILED);
                }

                @Override
                public void onException(Throwable failure) {
                    done.accept(Senders.outcomeOf(failure));
                }
            });
        } catch (MQClientException e) { // the client's own queue is full
            done.accept(Senders.Outcome.FAILED);
        }
    }

    @Override
    public void close() {
        producer.shutdown();
    }
}
