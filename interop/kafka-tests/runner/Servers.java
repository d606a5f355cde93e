package adapter;

import org.apache.kafka.common.config.types.Password;

import java.io.IOException;
import java.net.*;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;

/** Starts processes of `mainstem server`, and ends those that a test has left. */
public final class Servers {
    private static final int FIRST_PORT = 20_000;
    private static final int PORT_COUNT = 10_000;
    private static final AtomicInteger NEXT_PORT = new AtomicInteger();
    private static final List<Process> STARTED = new CopyOnWriteArrayList<>();

    /** What must happen after each test method. */
    static final List<Runnable> CLEANUPS = new CopyOnWriteArrayList<>();

    /** Returns a port below those of clients. The JVM has a network of its own. */
    public static int sparePort() {
        return FIRST_PORT + NEXT_PORT.getAndIncrement() % PORT_COUNT;
    }

    /** Returns the settings of a test as a file has them. */
    public static Properties asText(Map<?, ?> values) {
        Properties settings = new Properties();
        values.forEach(
                (key, value) -> {
                    if (value != null) {
                        settings.put(key, text(value));
                    }
                });
        return settings;
    }

    private static String text(Object value) {
        if (value instanceof Password password) {
            return password.value();
        }
        if (value instanceof Class<?> type) {
            return type.getName();
        }
        if (value instanceof Collection<?> list) {
            return String.join(",", list.stream().map(Servers::text).toList());
        }
        return value.toString();
    }

    public static Process start(int id, Properties settings) throws IOException {
        settings.put("mainstem.format.empty.folders", "true");
        // Kafka's tests expect deleted data to leave the disk.
        settings.put("mainstem.undo.retention.ms", "0");
        Path file = Files.createDirectories(Evidence.current.folder()).resolve(id + ".properties");
        try (var output = Files.newOutputStream(file)) {
            settings.store(output, null);
        }

        Process process =
                new ProcessBuilder(System.getenv("MAINSTEM_BINARY"), "server", file.toString())
                        .redirectErrorStream(true)
                        .redirectOutput(ProcessBuilder.Redirect.appendTo(log(id).toFile()))
                        .start();
        STARTED.add(process);
        return process;
    }

    private static Path log(int id) {
        return Evidence.current.folder().resolve(id + ".log");
    }

    /** Waits for a condition, and fails with the end of the log if the process ends first. */
    public static void await(int id, Process process, Callable<Boolean> isReady) throws Exception {
        while (!isReady.call()) {
            if (!process.isAlive()) {
                String output = Files.readString(log(id)).strip();
                throw new IllegalStateException(
                        "the node ended: " + output.substring(Math.max(0, output.length() - 400)));
            }
            Thread.sleep(40);
        }
    }

    public static boolean isListening(int port) {
        try (var socket = new Socket("localhost", port)) {
            return true;
        } catch (IOException refused) {
            return false;
        }
    }

    static boolean haveStarted() {
        return !STARTED.isEmpty();
    }

    public static void killAll() {
        STARTED.forEach(Process::destroyForcibly);
        STARTED.forEach(process -> process.onExit().join());
    }

    static void reset() {
        killAll();
        STARTED.clear();
        CLEANUPS.forEach(Runnable::run);
    }
}
