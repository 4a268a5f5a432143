import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;

/** A push consumer whose listener runs until a file exists. Arguments: the file, the endpoint. It runs until it is killed. */
public class GrpcSlow {
    public static void main(String[] args) throws Exception {
        var config = ClientConfiguration.newBuilder().setEndpoints(args[1]).setRequestTimeout(Duration.ofMinutes(1)).build();
        ClientServiceProvider.loadService().newPushConsumerBuilder().setClientConfiguration(config).setConsumerGroup("slow-java")
            .setSubscriptionExpressions(Map.of("slow", FilterExpression.SUB_ALL)).setMessageListener(m -> {
                System.out.println("listener called");
                while (!Files.exists(Path.of(args[0]))) {
                    LockSupport.parkNanos(50_000_000);
                }
                return ConsumeResult.SUCCESS;
            }).build();
        Thread.currentThread().join();
    }
}
