import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;
import org.apache.rocketmq.client.apis.message.*;
import org.apache.rocketmq.client.apis.producer.*;

/** The Java half of TestGRPCMessageAndConsumerTypes, for rocketmq-client-java. It runs until it is killed. */
public class GrpcTypes {
    static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    static ClientConfiguration config;

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> fail(e));
        config = ClientConfiguration.newBuilder().setEndpoints(args[0]).setRequestTimeout(Duration.ofMinutes(1)).build();
        send();
        consume("", Map.of(
            "tags", new FilterExpression("paid||shipped"), "sql", new FilterExpression("amount > 100", FilterExpressionType.SQL92),
            "delay", FilterExpression.SUB_ALL, "transaction", FilterExpression.SUB_ALL));
        consume("-fifo", Map.of("fifo", FilterExpression.SUB_ALL));
        System.out.println("started");
    }

    static void fail(Throwable e) {
        e.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    static MessageBuilder message(String topic, String body) {
        return PROVIDER.newMessageBuilder().setTopic(topic).setBody(body.getBytes(UTF_8));
    }

    static String body(MessageView m) {
        return UTF_8.decode(m.getBody()).toString();
    }

    static void send() throws Exception {
        Producer p = PROVIDER.newProducerBuilder().setClientConfiguration(config).setTopics("transaction", "delay")
            .setTransactionChecker(m -> body(m).equals("checked") ? TransactionResolution.COMMIT : TransactionResolution.UNKNOWN).build();
        p.send(message("tags", "filtered").setTag("other").build());
        p.send(message("tags", "tagged").setTag("paid").build());
        p.send(message("tags", "poison").setTag("shipped").build());
        p.sendAsync(message("tags", "async").setTag("paid").build()).get();

        long due = System.currentTimeMillis() + 8000;
        SendReceipt recalled = p.send(message("delay", "recalled").setDeliveryTimestamp(due).build());
        if (!p.recallMessage("delay", recalled.getRecallHandle()).getMessageId().equals(recalled.getMessageId())) {
            throw new AssertionError("the recall returned another message id");
        }
        p.send(message("delay", "delayed").setDeliveryTimestamp(due + 1000).build());

        p.send(message("sql", "small").addProperty("amount", "7").build());
        p.send(message("sql", "large").addProperty("amount", "700").build());
        for (String body : "fifo-1 fifo-2 fifo-3 fifo-4 fifo-poison".split(" ")) {
            p.send(message("fifo", body).setMessageGroup("order-1").build());
        }
        begin(p, "rolled-back").rollback();
        begin(p, "committed").commit();
        begin(p, "checked");
    }

    static Transaction begin(Producer p, String body) throws ClientException {
        Transaction tx = p.beginTransaction();
        p.send(message("transaction", body).build(), tx);
        return tx;
    }

    static boolean report(String kind, MessageView m) {
        boolean early = body(m).equals("delayed") && m.getDeliveryTimestamp().orElse(Long.MAX_VALUE) > System.currentTimeMillis();
        System.out.println(kind + " " + (early ? "early" : body(m)) + " " + m.getDeliveryAttempt());
        return !body(m).endsWith("poison");
    }

    static void consume(String suffix, Map<String, FilterExpression> filters) throws ClientException {
        PROVIDER.newPushConsumerBuilder().setClientConfiguration(config).setConsumerGroup("push" + suffix).setSubscriptionExpressions(filters)
            .setMessageListener(m -> report("push", m) ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE).build();
        SimpleConsumer simple = PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(config).setConsumerGroup("simple" + suffix)
            .setSubscriptionExpressions(filters).setAwaitDuration(Duration.ofMillis(200)).build();
        new Thread(() -> poll(simple)).start();
    }

    static void poll(SimpleConsumer simple) {
        try {
            while (true) {
                for (MessageView m : simple.receive(32, Duration.ofMinutes(1))) {
                    if (report("simple", m)) {
                        simple.ack(m);
                    } else {
                        simple.changeInvisibleDuration(m, Duration.ofMillis(100));
                    }
                }
            }
        } catch (ClientException e) {
            fail(e);
        }
    }
}
