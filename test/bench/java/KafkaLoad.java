import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.function.Consumer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The load with Kafka's client, which also creates the topic. A topic whose name ends in "Fsync" is flushed after every write.
 * With a user, -Dtrust names the CA's certificate.
 */
public class KafkaLoad extends Load {
    private final KafkaProducer<byte[], byte[]> producer;
    private final String topic;

    public static void main(String[] args) {
        serve(KafkaLoad::new);
    }

    KafkaLoad(String brokers, String topic) throws Exception {
        this.topic = topic;
        createTopic(brokers);
        for (int i = 0; i < GROUPS; i++) {
            int group = i;
            Properties settings = settings(brokers, USER);
            settings.put("group.id", groupName(topic, group));
            settings.put("auto.offset.reset", "earliest");
            if (OPEN_MESSAGING) {
                settings.put("max.partition.fetch.bytes", 10 << 20);
                settings.put("enable.auto.commit", false);
            }
            KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            new Thread(() -> {
                consumer.subscribe(List.of(topic));
                while (true) {
                    ConsumerRecords<byte[], byte[]> records = consumer.poll(Duration.ofSeconds(1));
                    records.forEach(record -> received(group, record.value()));
                    if (OPEN_MESSAGING && !records.isEmpty()) {
                        consumer.commitAsync(records.nextOffsets(), null);
                    }
                }
            }).start();
        }
        Properties settings = settings(brokers, USER);
        if (OPEN_MESSAGING) {
            settings.put("linger.ms", 1);
            settings.put("batch.size", 1 << 20);
        } else if (LINGER_MILLIS != null) {
            settings.put("linger.ms", LINGER_MILLIS);
            settings.put("batch.size", BATCH_BYTES);
        }
        producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    }

    private void createTopic(String brokers) throws Exception {
        try (Admin admin = Admin.create(settings(brokers, USER == null ? null : "admin"))) {
            int copies = brokers.split(",").length;
            Map<String, String> keys = Map.of(
                    "min.insync.replicas", "" + (copies / 2 + 1), "flush.messages", "" + (topic.endsWith("Fsync") ? 1 : Long.MAX_VALUE));
            admin.createTopics(List.of(new NewTopic(topic, OPEN_MESSAGING ? 16 : QUEUES, (short) copies).configs(keys))).all().get();
            if (USER != null) {
                AccessControlEntry all = new AccessControlEntry("User:" + USER, "*", AclOperation.ALL, AclPermissionType.ALLOW);
                admin.createAcls(List.of(
                        new AclBinding(new ResourcePattern(ResourceType.TOPIC, PREFIX, PatternType.PREFIXED), all),
                        new AclBinding(new ResourcePattern(ResourceType.GROUP, PREFIX, PatternType.PREFIXED), all))).all().get();
                Thread.sleep(3000); // a client gives up at a broker that has not applied the rules yet
            }
        }
    }

    private static Properties settings(String brokers, String user) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", brokers);
        if (user != null) {
            settings.put("security.protocol", "SASL_SSL");
            settings.put("ssl.truststore.type", "PEM");
            settings.put("ssl.truststore.location", System.getProperty("trust"));
            settings.put("sasl.mechanism", "PLAIN");
            settings.put("sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"" + user
                    + "\" password=\"" + PASSWORD + "\";");
        }
        return settings;
    }

    @Override
    void send(byte[] body, Consumer<Throwable> done) {
        producer.send(new ProducerRecord<>(topic, body), (metadata, failure) -> done.accept(failure));
    }
}
