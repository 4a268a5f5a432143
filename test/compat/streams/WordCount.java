import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.rocketmq.streams.core.RocketMQStream;
import org.apache.rocketmq.streams.core.function.ValueMapperAction;
import org.apache.rocketmq.streams.core.metadata.StreamConfig;
import org.apache.rocketmq.streams.core.rstream.StreamBuilder;
import org.apache.rocketmq.streams.core.util.Pair;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** Counts the words of a topic with rocketmq-streams, and prints each new count. Arguments: NameServer, topic, seconds to live. */
public class WordCount {
    public static void main(String[] args) throws Exception {
        warmUp(args[0], args[1]);
        StreamConfig.STREAMS_PARALLEL_THREAD_NUM = 1;
        StreamBuilder builder = new StreamBuilder("count");
        builder.<String>source(args[1], body -> new Pair<>(null, new String(body, StandardCharsets.UTF_8)))
            .flatMap((ValueMapperAction<String, List<String>>) line -> Arrays.asList(line.split(" ")))
            .keyBy(word -> word)
            .count()
            .toRStream()
            .print();
        Properties properties = new Properties();
        properties.put("rocketmq.namesrv.addr", args[0]);
        new RocketMQStream(builder.build(), properties).start();
        Thread.sleep(1000L * Integer.parseInt(args[2]));
        Runtime.getRuntime().halt(1);
    }

    /** Loads the client's classes. The library allows its first request one second, including that. */
    static void warmUp(String nameServer, String topic) throws Exception {
        DefaultMQAdminExt admin = new DefaultMQAdminExt("warm-up", 60_000);
        admin.setNamesrvAddr(nameServer);
        admin.setInstanceName("warm-up");
        admin.start();
        admin.examineBrokerClusterInfo();
        admin.examineTopicRouteInfo(topic);
        admin.shutdown();
    }
}
