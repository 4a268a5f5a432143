import java.io.BufferedReader;
import java.io.BufferedWriter;
import java.io.InputStreamReader;
import java.io.OutputStreamWriter;
import java.io.Writer;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Consumer;

/**
 * Asynchronous producers with default settings, driven by standard input. Its lines are "open ID ADDRESS TOPIC", "send ID PRODUCER" and
 * "close ID PRODUCER", where PRODUCER is the ID of an "open". Each gets one line "ended ID OUTCOME".
 */
public final class Senders {
    static final byte[] BODY = new byte[1024];
    /** Null without access control. */
    static final String USER = System.getProperty("user"), PASSWORD = System.getProperty("password");

    /** In the order of load.Outcome. */
    enum Outcome { ACKNOWLEDGED, REFUSED, FAILED }

    interface Sender {
        void send(Consumer<Outcome> done) throws Exception;

        void close() throws Exception;
    }

    interface Connector {
        Sender connect(String name, String address, String topic) throws Exception;
    }

    private static final BlockingQueue<String> RESULTS = new LinkedBlockingQueue<>();

    /** Serves until standard input closes, and then ends the JVM. */
    static void serve(Connector connector) {
        Thread.ofPlatform().daemon().start(Senders::report);
        Map<String, Sender> senders = new HashMap<>();
        try (BufferedReader in = new BufferedReader(new InputStreamReader(System.in))) {
            for (String line; (line = in.readLine()) != null; ) {
                String[] words = line.split(" ");
                Consumer<Outcome> done = outcome -> RESULTS.add("ended " + words[1] + " " + outcome.ordinal() + "\n");
                switch (words[0]) {
                    case "send" -> {
                        senders.get(words[2]).send(done);
                        continue;
                    }
                    case "open" -> senders.put(words[1], connector.connect("flood" + words[1], words[2], words[3]));
                    default -> senders.remove(words[2]).close();
                }
                done.accept(Outcome.ACKNOWLEDGED);
            }
        } catch (Throwable e) {
            fail(e);
        }
        Runtime.getRuntime().halt(0);
    }

    /** Every refusal for overload has this mark, in the exception or in one of its causes. */
    static Outcome outcomeOf(Throwable failure) {
        for (Throwable e = failure; e != null; e = e.getCause()) {
            if (String.valueOf(e.getMessage()).contains("busy")) {
                return Outcome.REFUSED;
            }
        }
        return failure == null ? Outcome.ACKNOWLEDGED : Outcome.FAILED;
    }

    private static void report() {
        try (Writer out = new BufferedWriter(new OutputStreamWriter(System.out))) {
            while (true) {
                out.write(RESULTS.take());
                if (RESULTS.isEmpty()) {
                    out.flush();
                }
            }
        } catch (Throwable e) {
            fail(e);
        }
    }

    private static void fail(Throwable e) {
        e.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
