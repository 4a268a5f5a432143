import com.alibaba.fastjson2.JSON;
import java.io.InputStream;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import org.apache.rocketmq.auth.config.AuthConfig;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.ControllerConfig;
import org.apache.rocketmq.common.JraftConfig;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.common.namesrv.NamesrvConfig;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.netty.NettyServerConfig;
import org.apache.rocketmq.remoting.protocol.body.TopicConfigSerializeWrapper;
import org.apache.rocketmq.store.config.MessageStoreConfig;

/**
 * Reads each file of the directory args[0] with RocketMQ's own code and writes the results to args[1] as JSON, null for a
 * rejected file. The extension selects the reader: properties, json (topics.json), broker, namesrv or controller.
 */
public class ConfigReader {
    public static void main(String[] args) throws Exception {
        Map<String, Object> results = new TreeMap<>();
        try (var files = Files.newDirectoryStream(Path.of(args[0]))) {
            for (Path file : files) {
                String name = file.getFileName().toString();
                try {
                    results.put(name, read(file, name.substring(name.lastIndexOf('.') + 1)));
                } catch (RuntimeException rejected) {
                    results.put(name, null);
                }
            }
        }
        Files.write(Path.of(args[1]), JSON.toJSONBytes(results));
    }

    static Map<?, ?> read(Path file, String kind) throws Exception {
        if (kind.equals("json")) {
            Map<String, String> topics = new TreeMap<>();
            TopicConfigSerializeWrapper.fromJson(MixAll.file2String(file.toFile()), TopicConfigSerializeWrapper.class)
                .getTopicConfigTable()
                .forEach((name, t) -> topics.put(name, t.getTopicName() + " " + t.getReadQueueNums() + " " + t.isOrder()));
            return topics;
        }
        Properties properties = new Properties();
        try (InputStream in = Files.newInputStream(file)) {
            properties.load(in);
        }
        if (kind.equals("properties")) {
            return properties;
        }
        Map<String, String> values = new TreeMap<>();
        for (Object config : configs(kind)) {
            MixAll.properties2Object(properties, config);
            collect(config, values);
        }
        return values;
    }

    /** The configuration objects of a server, with the ports that its start-up class presets. */
    static List<Object> configs(String server) {
        NettyServerConfig netty = new NettyServerConfig();
        switch (server) {
            case "broker":
                MessageStoreConfig store = new MessageStoreConfig();
                store.setHaListenPort(0);
                netty.setListenPort(10911);
                return List.of(new BrokerConfig(), netty, new NettyClientConfig(), store, new AuthConfig());
            case "namesrv":
                netty.setListenPort(9876);
                return List.of(new NamesrvConfig(), netty, new NettyClientConfig());
            default:
                netty.setListenPort(19876);
                return List.of(new ControllerConfig(), new JraftConfig(), netty, new NettyClientConfig());
        }
    }

    static void collect(Object config, Map<String, String> values) throws Exception {
        for (Class<?> c = config.getClass(); c != Object.class; c = c.getSuperclass()) {
            for (Field field : c.getDeclaredFields()) {
                if (!Modifier.isStatic(field.getModifiers())) {
                    field.setAccessible(true);
                    Object value = field.get(config);
                    values.put(field.getName(), value == null ? "" : value.toString());
                }
            }
        }
        if (config instanceof MessageStoreConfig store) {
            values.put("diskMaxUsedSpaceRatio", String.valueOf(store.getDiskMaxUsedSpaceRatio()));
        }
    }
}
