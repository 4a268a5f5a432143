import static java.nio.charset.StandardCharsets.UTF_8;

/** Sends numbered messages and prints what happens to them. A body is "STREAM/KEY NUMBER". */
final class Events {
    interface Sender {
        void send(int key, byte[] body) throws Exception;
    }

    /** Starts a thread per key. Each repeats a refused message before it sends the next one. */
    static void produce(String stream, int keys, long pauseMillis, Sender sender) {
        for (int i = 0; i < keys; i++) {
            int key = i;
            new Thread(() -> {
                for (int number = 0; sleep(pauseMillis); ) {
                    String body = stream + "/" + key + " " + number;
                    try {
                        sender.send(key, body.getBytes(UTF_8));
                        System.out.println("event acknowledged " + body);
                        number++;
                    } catch (Exception e) {
                        System.out.println("event refused " + body + " " + e.toString().replace('\n', ' '));
                        sleep(500);
                    }
                }
            }).start();
        }
    }

    static void consumed(String body) {
        System.out.println("event consumed " + body);
    }

    static boolean sleep(long millis) {
        try {
            Thread.sleep(millis);
            return true;
        } catch (InterruptedException e) {
            return false;
        }
    }
}
