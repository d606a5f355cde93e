package mainstem;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/** The pipes to Mainstem's worker, which carry lines of JSON. When its pipe closes, this process ends. */
final class Parent {
    static final ObjectMapper JSON = new ObjectMapper();
    private static final long SHUTDOWN_TIMEOUT_SECONDS = 20;

    private final BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    private final PrintStream output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    private final Map<Long, CompletableFuture<JsonNode>> pending = new ConcurrentHashMap<>();
    private final AtomicLong lastId = new AtomicLong();

    /** Takes the pipes away from plug-ins, and returns the first line, which says what to do. */
    JsonNode connect() throws IOException {
        System.setIn(InputStream.nullInputStream());
        System.setOut(System.err);

        JsonNode order = JSON.readTree(input.readLine());
        new Thread(this::readResponses, "mainstem-parent").start();
        return order;
    }

    synchronized void send(String event, Object content) {
        output.println(JSON.valueToTree(Map.of(event, content)).toString());
    }

    /** Lets the parent send a request to another worker. It always responds, at worst with a timeout. */
    JsonNode relay(String worker, Map<String, Object> request) throws InterruptedException, ExecutionException {
        long id = lastId.incrementAndGet();
        CompletableFuture<JsonNode> response = new CompletableFuture<>();
        pending.put(id, response);
        send("relay", Map.of("id", id, "worker", worker, "request", request));
        return response.get();
    }

    private void readResponses() {
        try {
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                JsonNode response = JSON.readTree(line);
                pending.remove(response.get("id").asLong()).complete(response);
            }
        } catch (IOException error) {
            error.printStackTrace();
        } finally {
            shutDown();
        }
    }

    /** Kafka's shutdown hook commits offsets and leaves the group. It can hang if the cluster is gone. */
    private void shutDown() {
        pending.values().forEach(response -> response.completeExceptionally(new IOException("the worker stops")));
        CompletableFuture.delayedExecutor(SHUTDOWN_TIMEOUT_SECONDS, TimeUnit.SECONDS, Runnable::run)
            .execute(() -> Runtime.getRuntime().halt(1));
        System.exit(0);
    }
}
