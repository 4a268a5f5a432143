import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.*;
import org.apache.rocketmq.broker.filter.MessageEvaluationContext;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.filter.FilterFactory;
import org.apache.rocketmq.filter.expression.*;

/**
 * Evaluates SQL92 with RocketMQ's filter. Reads lines of "m" and encoded properties, or "e" and an expression, both in
 * base64. For each expression it prints "=invalid", or "=" and a digit per message that is 1 if the message is selected.
 */
public class Selector {
    public static void main(String[] args) throws Exception {
        List<EvaluationContext> messages = new ArrayList<>();
        StringBuilder out = new StringBuilder();
        for (String line : new String(System.in.readAllBytes(), UTF_8).split("\n")) {
            String text = new String(Base64.getDecoder().decode(line.substring(1)), UTF_8);
            if (line.startsWith("m")) {
                messages.add(new MessageEvaluationContext(MessageDecoder.string2messageProperties(text)));
                continue;
            }
            out.append("\n=");
            try {
                Expression expression = FilterFactory.INSTANCE.get("SQL92").compile(text);
                messages.forEach(message -> out.append(selects(expression, message) ? '1' : '0'));
            } catch (MQFilterException e) {
                out.append("invalid");
            }
        }
        System.out.print(out);
    }

    static boolean selects(Expression expression, EvaluationContext message) {
        try {
            return Boolean.TRUE.equals(expression.evaluate(message));
        } catch (Exception e) {
            return false; // The broker logs the exception and skips the message.
        }
    }
}
