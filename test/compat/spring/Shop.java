package shop;

import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.spring.annotation.ConsumeMode;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.annotation.RocketMQTransactionListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQLocalTransactionListener;
import org.apache.rocketmq.spring.core.RocketMQLocalTransactionState;
import org.apache.rocketmq.spring.core.RocketMQPushConsumerLifecycleListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.stereotype.Component;

/** A Spring Boot application that sends through RocketMQTemplate, and prints what its listeners get as "event LISTENER BODY". */
@SpringBootApplication
public class Shop {
    static final BlockingQueue<String> EVENTS = new LinkedBlockingQueue<>();

    public static class Order {
        public String item;
        public int count;
    }

    /** On a busy machine a starting JVM misses the default of 3 s, and a failed route lookup ends the application. */
    static final int LOOKUP_TIMEOUT_MILLIS = 60_000;

    @Component
    public static class PatientProducer implements BeanPostProcessor {
        @Override
        public Object postProcessBeforeInitialization(Object bean, String name) {
            if (bean instanceof ClientConfig client) {
                client.setMqClientApiTimeout(LOOKUP_TIMEOUT_MILLIS);
            }
            return bean;
        }
    }

    /** Reads from the first offset, so that no send has to wait for a rebalance. */
    abstract static class FromStart implements RocketMQPushConsumerLifecycleListener {
        @Override
        public void prepareStart(DefaultMQPushConsumer consumer) {
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            consumer.setMqClientApiTimeout(LOOKUP_TIMEOUT_MILLIS);
        }
    }

    @Component
    @RocketMQMessageListener(topic = "Notes", consumerGroup = "notes", selectorExpression = "wanted")
    public static class Notes extends FromStart implements RocketMQListener<String> {
        @Override
        public void onMessage(String note) {
            EVENTS.add("notes " + note);
        }
    }

    @Component
    @RocketMQMessageListener(topic = "Notes", consumerGroup = "retries", selectorExpression = "failing")
    public static class Retries extends FromStart implements RocketMQListener<MessageExt> {
        @Override
        public void onMessage(MessageExt message) {
            if (message.getReconsumeTimes() == 0) {
                throw new IllegalStateException("the first attempt fails on purpose");
            }
            EVENTS.add("retries " + new String(message.getBody()));
        }
    }

    @Component
    @RocketMQMessageListener(topic = "Orders", consumerGroup = "orders", consumeMode = ConsumeMode.ORDERLY)
    public static class Orders extends FromStart implements RocketMQListener<Order> {
        @Override
        public void onMessage(Order order) {
            EVENTS.add("orders " + order.item + "-" + order.count);
        }
    }

    @Component
    @RocketMQMessageListener(topic = "Payments", consumerGroup = "payments")
    public static class Payments extends FromStart implements RocketMQListener<String> {
        @Override
        public void onMessage(String payment) {
            EVENTS.add("payments " + payment);
        }
    }

    /** Decides by the body: "commit" and "rollback" at once, "check-commit" and "check-rollback" when the broker asks. */
    @RocketMQTransactionListener
    public static class Ledger implements RocketMQLocalTransactionListener {
        @Override
        public RocketMQLocalTransactionState executeLocalTransaction(Message message, Object argument) {
            return body(message).startsWith("check-") ? RocketMQLocalTransactionState.UNKNOWN : decide(message);
        }

        @Override
        public RocketMQLocalTransactionState checkLocalTransaction(Message message) {
            EVENTS.add("checks " + body(message));
            return decide(message);
        }

        private static RocketMQLocalTransactionState decide(Message<?> message) {
            return body(message).endsWith("commit") ? RocketMQLocalTransactionState.COMMIT : RocketMQLocalTransactionState.ROLLBACK;
        }

        private static String body(Message<?> message) {
            return new String((byte[]) message.getPayload());
        }
    }

    static Message<String> text(String body) {
        return MessageBuilder.withPayload(body).build();
    }

    static void check(SendResult result) {
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException(result.toString());
        }
    }

    static void send(RocketMQTemplate template) throws Exception {
        check(template.syncSend("Notes:unwanted", "filtered"));
        check(template.syncSend("Notes:wanted", "sync"));
        check(template.syncSend("Notes:failing", "second-attempt"));
        check(template.syncSend("Notes:wanted", List.of(text("batch-0"), text("batch-1"))));
        check(template.syncSend("Notes:wanted", text("delayed"), 60_000, 1));
        template.sendOneWay("Notes:wanted", "oneway");
        CompletableFuture<SendResult> async = new CompletableFuture<>();
        template.asyncSend("Notes:wanted", "async", new SendCallback() {
            @Override
            public void onSuccess(SendResult result) {
                async.complete(result);
            }

            @Override
            public void onException(Throwable cause) {
                async.completeExceptionally(cause);
            }
        });
        check(async.get());
        for (int i = 0; i < 3; i++) {
            Order order = new Order();
            order.item = "tea";
            order.count = i;
            check(template.syncSendOrderly("Orders", order, order.item));
        }
        for (String body : List.of("rollback", "commit", "check-rollback", "check-commit")) {
            check(template.sendMessageInTransaction("Payments", text(body), null));
        }
    }

    /** Runs until the test stops it, or until two minutes pass without an event. */
    public static void main(String[] args) throws Exception {
        try (ConfigurableApplicationContext context = SpringApplication.run(Shop.class, args)) {
            send(context.getBean(RocketMQTemplate.class));
            for (String event; (event = EVENTS.poll(2, TimeUnit.MINUTES)) != null; ) {
                System.out.println("event " + event);
            }
        }
    }
}
