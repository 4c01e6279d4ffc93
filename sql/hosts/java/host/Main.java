package flott.host;

import java.io.*;
import java.lang.reflect.InvocationTargetException;
import java.net.URL;
import java.net.URLClassLoader;
import java.util.*;
import org.apache.flink.table.functions.*;
import org.apache.flink.table.types.DataType;

/** The child process that runs functions in Java. It answers the requests of one task until its pipe closes. */
public final class Main {
    private static final int HEARTBEAT_MS = 200;
    private static final int FRAMES_MAX = 40;
    private static final byte[] NOTHING = {};

    /** An error that needs no stack trace. */
    static final class Refusal extends RuntimeException {
        Refusal(String message) {
            super(message);
        }
    }

    /** The job's jars, and then our slf4j. Our classes of Flink's names come before both. */
    private static final class Jars extends URLClassLoader {
        private final File fallback;

        Jars(File fallback) {
            super(new URL[0], Main.class.getClassLoader());
            this.fallback = fallback;
        }

        void add(String path) throws IOException {
            File file = new File(path);
            try {
                if (file.isFile()) new java.util.zip.ZipFile(file).close();
            } catch (IOException error) {
                throw new Refusal(path + " is no jar: " + error.getMessage());
            }
            addURL(file.toURI().toURL());
        }

        @Override
        protected Class<?> findClass(String name) throws ClassNotFoundException {
            String path = name.replace('.', '/') + ".class";
            if (!name.startsWith("org.slf4j.") || findResource(path) != null) return super.findClass(name);
            try (InputStream file = new FileInputStream(new File(fallback, path))) {
                byte[] code = file.readAllBytes();
                return defineClass(name, code, 0, code.length);
            } catch (IOException error) {
                throw new ClassNotFoundException(name);
            }
        }
    }

    private final Wire wire = new Wire();
    private final Jars jars;
    private final List<Call> calls = new ArrayList<>();
    private final Map<String, String> parameters = new HashMap<>();
    /** Room to report that a function has filled the heap. */
    private byte[] reserve = new byte[4 << 20];

    private Main(String fallback) {
        jars = new Jars(new File(fallback));
    }

    public static void main(String[] arguments) {
        Main host = new Main(arguments[0]);
        Thread main = Thread.currentThread(), heart = new Thread(host::beat);
        // Whatever functions read or print must miss the pipes.
        System.setIn(new ByteArrayInputStream(NOTHING));
        System.setOut(System.err);
        main.setContextClassLoader(host.jars);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> System.err.print(frames(main.getStackTrace()))));
        heart.setDaemon(true);
        heart.start();
        try {
            while (true) host.serve();
        } catch (IOException ended) {
            Runtime.getRuntime().halt(0);
        }
    }

    /** Tells the task that a slow batch makes progress. */
    private void beat() {
        try {
            for (long before = 0; ; ) {
                Thread.sleep(HEARTBEAT_MS);
                long now = Call.done;
                if (now != before) wire.send(List.of("busy"), NOTHING);
                before = now;
            }
        } catch (InterruptedException | IOException | OutOfMemoryError ended) {
            // The main thread reports it.
        }
    }

    private void serve() throws IOException {
        wire.receive();
        List<String> reply = new ArrayList<>(List.of("ok"));
        byte[] body = NOTHING;
        try {
            body = answer(wire.words, reply);
        } catch (Throwable error) {
            reserve = null;
            reply = List.of("error", explain(error));
        }
        wire.send(reply, body);
    }

    private byte[] answer(String[] words, List<String> reply) throws Exception {
        switch (words[0]) {
            case "call": case "update": case "merge": case "results":
                return calls.get(Integer.parseInt(words[1])).run(words[0], new Wire.Reader(wire.body, 0));
            case "close":
                calls.set(Integer.parseInt(words[1]), null).function.close();
                return NOTHING;
            case "start":
                for (int at = 2; at + 1 < words.length; at += 2) parameters.put(words[at], words[at + 1]);
                return NOTHING;
            default:
                for (String path : words[1].split("\n")) if (!path.isEmpty()) jars.add(path);
        }
        UserDefinedFunction function = create(words[2]);
        List<SqlType> types = new ArrayList<>();
        for (int at = 3; at < words.length; at++) types.add(SqlType.parse(words[at]));
        if (words[0].equals("describe")) {
            reply.addAll(List.of("", Extraction.kind(function), String.valueOf(function.isDeterministic())));
            reply.addAll(Extraction.overloads(function));
        } else if (words[0].equals("infer")) {
            Optional<DataType> result = function.getTypeInference(SqlType::parse).outputTypeStrategy.inferType(() -> new ArrayList<>(types));
            reply.add(result.orElseThrow(() -> new Refusal("it has no result type for " + types)).toString());
        } else {
            SqlType result = types.remove(0);
            Call call = function instanceof AggregateFunction ? new Aggregation((AggregateFunction<?, ?>) function, result, types) : new Call(function, result, types);
            call.open(new FunctionContext(parameters, jars));
            reply.add(String.valueOf(calls.size()));
            calls.add(call);
        }
        return NOTHING;
    }

    private UserDefinedFunction create(String name) throws ReflectiveOperationException {
        try {
            Class<?> found = Class.forName(name, true, jars);
            if (!UserDefinedFunction.class.isAssignableFrom(found)) throw new Refusal(name + " is no ScalarFunction, TableFunction or AggregateFunction of Flink");
            return (UserDefinedFunction) found.getConstructor().newInstance();
        } catch (ClassNotFoundException error) {
            throw new Refusal("no jar has the class '" + name + "'; name its jar in USING JAR or ADD JAR");
        } catch (NoSuchMethodException | InstantiationException | IllegalAccessException error) {
            throw new Refusal(name + " must be public and not abstract, and have a public constructor without parameters");
        }
    }

    /** Those of the user's code. */
    private static String frames(StackTraceElement[] stack) {
        StringBuilder text = new StringBuilder();
        int end = stack.length;
        while (end > 0 && stack[end - 1].getClassName().matches("(flott\\.host|jdk\\.internal\\.reflect|java\\.lang\\.reflect)\\..*")) end--;
        for (int at = 0; at < Math.min(end, FRAMES_MAX); at++) text.append("    at ").append(stack[at]).append('\n');
        return text.toString();
    }

    private static String explain(Throwable error) {
        if (error instanceof InvocationTargetException) error = error.getCause();
        if (error instanceof Refusal) return error.getMessage();
        String message = String.valueOf(error.getMessage()).replace('/', '.');
        StringBuilder text = new StringBuilder();
        boolean isMissing = error instanceof NoClassDefFoundError || error instanceof IncompatibleClassChangeError || error instanceof TypeNotPresentException;
        if (isMissing && message.contains("org.apache.flink.")) text.append("it uses a part of Flink that is not supported: ");
        else if (isMissing) text.append("it uses a class that its jars lack: ");
        else if (error instanceof OutOfMemoryError) text.append("it ran out of memory; if it needs more, raise 'table.exec.function.memory': ");
        else text.append("it threw ");
        for (int depth = 0; error != null && depth < 8; error = error.getCause(), depth++) {
            text.append(depth > 0 ? "Caused by: " : "").append(String.format("%.1000s\n", error)).append(frames(error.getStackTrace()));
        }
        if (isMissing) text.append("ADD JAR supplies a library; flink-dist has Flink's utilities and those that it bundles\n");
        return text.toString();
    }
}
