import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.classfile.ClassFile;
import java.lang.classfile.ClassTransform;
import java.lang.classfile.CodeBuilder;
import java.lang.classfile.CodeElement;
import java.lang.classfile.instruction.InvokeInstruction;
import java.lang.constant.ClassDesc;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * Runs mqadmin commands one after the other in one JVM: a start costs a second or two, a command a fraction of it.
 * Each line of standard input is a command with its arguments, separated by tabs; each answer is "BEGIN n", what the
 * command printed on both streams, and "END n STATUS MILLIS". A command that calls System.exit ends only itself.
 */
public class Admin {
    private static final class Exit extends RuntimeException {
        private final int status;

        Exit(int status) {
            this.status = status;
        }
    }

    /** Replaces System.exit in mqadmin's classes. */
    public static void exit(int status) {
        throw new Exit(status);
    }

    /** Loads mqadmin and its option parser, and redirects their calls of System.exit to Admin.exit. */
    private static final class NoExitLoader extends ClassLoader {
        @Override
        protected synchronized Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
            if (!name.startsWith("org.apache.rocketmq.tools.") && !name.startsWith("org.apache.rocketmq.srvutil.")) {
                return super.loadClass(name, resolve);
            }
            Class<?> loaded = findLoadedClass(name);
            return loaded != null ? loaded : findClass(name);
        }

        @Override
        protected Class<?> findClass(String name) throws ClassNotFoundException {
            try (InputStream in = getResourceAsStream(name.replace('.', '/') + ".class")) {
                if (in == null) {
                    throw new ClassNotFoundException(name);
                }
                ClassFile files = ClassFile.of();
                byte[] code = files.transformClass(files.parse(in.readAllBytes()), ClassTransform.transformingMethodBodies(NoExitLoader::redirect));
                return defineClass(name, code, 0, code.length);
            } catch (IOException e) {
                throw new ClassNotFoundException(name, e);
            }
        }

        private static void redirect(CodeBuilder code, CodeElement element) {
            if (element instanceof InvokeInstruction call
                && call.owner().asInternalName().equals("java/lang/System") && call.name().equalsString("exit")) {
                code.invokestatic(ClassDesc.of("Admin"), "exit", call.typeSymbol());
            } else {
                code.with(element);
            }
        }
    }

    public static void main(String[] args) throws Exception {
        Method mqadmin = new NoExitLoader().loadClass("org.apache.rocketmq.tools.command.MQAdminStartup")
            .getMethod("main0", String[].class, RPCHook.class);
        PrintStream out = System.out;
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        int n = 0;
        for (String line = in.readLine(); line != null; line = in.readLine(), n++) {
            ByteArrayOutputStream printed = new ByteArrayOutputStream();
            PrintStream capture = new PrintStream(printed, true, "UTF-8");
            System.setOut(capture);
            System.setErr(capture);
            int status = 0;
            long began = System.nanoTime();
            try {
                mqadmin.invoke(null, line.isEmpty() ? new String[0] : line.split("\t"), null);
            } catch (InvocationTargetException e) {
                if (e.getCause() instanceof Exit exit) {
                    status = exit.status;
                } else {
                    status = 1;
                    e.getCause().printStackTrace(capture);
                }
            }
            capture.flush();
            out.println("BEGIN " + n);
            out.write(printed.toByteArray());
            out.println();
            out.println("END " + n + " " + status + " " + (System.nanoTime() - began) / 1000000);
            out.flush();
        }
        System.exit(0);
    }
}
