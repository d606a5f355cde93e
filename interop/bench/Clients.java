// Java's clients for the broker's benchmark, in one JVM that stays warm. It answers each line of its input with one line.
// dev/harness/src/bench/peers/production/java.rs says what the commands do. The only argument is the trust store.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Clients {
    static final ExecutorService THREADS = Executors.newCachedThreadPool();
    static final Duration TIMEOUT = Duration.ofSeconds(120);
    static final int BULK_RECORD_BYTES = 1024;
    static final int EVENT_BYTES = 260;
    static final Map<String, Application> APPLICATIONS = new HashMap<>();

    static String trustStore;
    static Transactions transactions;

    public static void main(String[] arguments) throws Exception {
        trustStore = arguments[0];
        var input = new BufferedReader(new InputStreamReader(System.in));
        try {
            for (String line; (line = input.readLine()) != null; ) {
                System.out.println("done " + execute(line.split(" ")));
            }
        } catch (Exception error) {
            error.printStackTrace();
        }
        // The clients' threads would keep the JVM alive.
        Runtime.getRuntime().halt(0);
    }

    /** A command has its name, the brokers, the security protocol, the topic, and then its own words. Returns its result. */
    static double execute(String[] words) throws Exception {
        Properties settings = settings(words[1], words[2]);
        String topic = words[3];
        String application = words[1] + topic;

        switch (words[0]) {
            case "create" -> create(settings, topic, Integer.parseInt(words[4]));
            case "delete" -> delete(settings, topic);
            case "fill" -> fill(settings, topic, Integer.parseInt(words[4]), Integer.parseInt(words[5]));
            case "drain" -> drain(settings, topic, Integer.parseInt(words[4]));
            case "batch" -> writeBatch(settings, topic, words[4], Integer.parseInt(words[5]));
            case "log-in" -> logIn(settings, topic, Integer.parseInt(words[4]));
            case "open" -> APPLICATIONS.put(
                    application, new Application(settings, topic, words[4], Integer.parseInt(words[5]), Integer.parseInt(words[6])));
            case "run" -> {
                return APPLICATIONS.get(application).run(Integer.parseInt(words[4]), Double.parseDouble(words[5]));
            }
            case "close" -> APPLICATIONS.remove(application).close();
            case "begin-transactions" -> transactions = new Transactions(settings, topic);
            case "end-transactions" -> {
                return transactions.end();
            }
            default -> throw new IllegalArgumentException("there is no command " + words[0]);
        }
        return 0;
    }

    static Properties settings(String brokers, String protocol) {
        var settings = new Properties();
        settings.put("bootstrap.servers", brokers);
        settings.put("security.protocol", protocol);
        settings.put("ssl.truststore.location", trustStore);
        settings.put("sasl.mechanism", "SCRAM-SHA-256");
        settings.put(
                "sasl.jaas.config",
                "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"bench\" password=\"bench\";");
        return settings;
    }

    static Properties with(Properties settings, Map<String, Object> more) {
        var all = new Properties();
        all.putAll(settings);
        all.putAll(more);
        return all;
    }

    static KafkaProducer<byte[], byte[]> producer(Properties settings, Map<String, Object> more) {
        return new KafkaProducer<>(with(settings, more), new ByteArraySerializer(), new ByteArraySerializer());
    }

    static KafkaConsumer<byte[], byte[]> consumer(Properties settings, Map<String, Object> more) {
        return new KafkaConsumer<>(with(settings, more), new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    static void create(Properties settings, String topic, int partitions) throws Exception {
        try (var admin = Admin.create(settings)) {
            // The brokers choose the replication factor.
            admin.createTopics(List.of(new NewTopic(topic, partitions, (short) -1))).all().get();
        }
    }

    static void delete(Properties settings, String topic) throws Exception {
        try (var admin = Admin.create(settings)) {
            admin.deleteTopics(List.of(topic)).all().get();
        }
    }

    /** Writes as fast as it can, so that each request has a full batch for each of its broker's partitions. */
    static void fill(Properties settings, String topic, int records, int producers) throws Exception {
        Callable<Void> write = () -> {
            var failure = new AtomicReference<Exception>();
            try (var producer = producer(settings, Map.of())) {
                int partitions = producer.partitionsFor(topic).size();
                byte[] value = new byte[BULK_RECORD_BYTES];
                for (int index = 0; index < records / producers; index++) {
                    producer.send(
                            new ProducerRecord<>(topic, index % partitions, null, value),
                            (metadata, error) -> failure.compareAndSet(null, error));
                }
            }
            if (failure.get() != null) {
                throw failure.get();
            }
            return null;
        };
        for (var written : THREADS.invokeAll(Collections.nCopies(producers, write))) {
            written.get();
        }
    }

    static void drain(Properties settings, String topic, int records) {
        try (var consumer = consumer(settings, Map.of("auto.offset.reset", "earliest"))) {
            consumer.assign(consumer.partitionsFor(topic).stream().map(it -> new TopicPartition(topic, it.partition())).toList());
            for (int count = 0; count < records; ) {
                int polled = consumer.poll(TIMEOUT).count();
                if (polled == 0) {
                    throw new IllegalStateException("only " + count + " of " + records + " records have arrived");
                }
                count += polled;
            }
        }
    }

    /** The batch has no producer id, so that it can be sent again and again. */
    static void writeBatch(Properties settings, String topic, String codec, int records) throws Exception {
        Map<String, Object> oneBatch =
                Map.of("compression.type", codec, "enable.idempotence", false, "batch.size", 1 << 20, "linger.ms", 10_000);
        try (var producer = producer(settings, oneBatch)) {
            var random = new Random(1);
            Future<?> last = null;
            for (int id = 0; id < records; id++) {
                last = producer.send(event(topic, id, random));
            }
            producer.flush();
            last.get();
        }
    }

    static void logIn(Properties settings, String topic, int times) {
        for (int count = 0; count < times; count++) {
            try (var consumer = consumer(settings, Map.of())) {
                consumer.partitionsFor(topic);
            }
        }
    }

    static ProducerRecord<byte[], byte[]> event(String topic, int id, Random random) {
        String user = "user-" + random.nextInt(100_000);
        var json = new StringBuilder("{\"id\":" + id + ",\"user\":\"" + user + "\",\"time\":" + System.currentTimeMillis());
        json.append(",\"session\":\"" + Long.toHexString(random.nextLong()) + "\",\"amount\":" + random.nextInt(10_000) + ",\"page\":\"");
        while (json.length() < EVENT_BYTES - 2) {
            json.append("/shop/category/" + random.nextInt(50));
        }
        json.setLength(EVENT_BYTES - 2);
        json.append("\"}");
        return new ProducerRecord<>(topic, user.getBytes(StandardCharsets.UTF_8), json.toString().getBytes(StandardCharsets.UTF_8));
    }

    static int idOf(byte[] event) {
        int id = 0;
        for (int at = "{\"id\":".length(); event[at] != ','; at++) {
            id = 10 * id + event[at] - '0';
        }
        return id;
    }

    static void await(String what, BooleanSupplier holds) throws Exception {
        long deadline = System.nanoTime() + TIMEOUT.toNanos();
        while (!holds.getAsBoolean()) {
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException("timeout while waiting until " + what);
            }
            Thread.sleep(5);
        }
    }

    /** Four producers at a steady rate, and groups that each must get every record once. */
    static class Application {
        static final int PRODUCERS = 4;

        final String topic;
        final int groups;
        final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
        final List<Future<?>> members = new ArrayList<>();
        final AtomicBoolean isClosed = new AtomicBoolean();
        final Random random = new Random(1);
        final List<Long> delays = Collections.synchronizedList(new ArrayList<>());

        int sent;
        /** The first id of this run, and the times that say when each later one is due. */
        volatile int firstId;
        volatile long begun;
        volatile long pause;

        Application(Properties settings, String topic, String codec, int groups, int membersOfEach) throws Exception {
            this.topic = topic;
            this.groups = groups;
            for (int index = 0; index < PRODUCERS; index++) {
                producers.add(producer(settings, Map.of("compression.type", codec)));
            }

            int share = producers.get(0).partitionsFor(topic).size() / membersOfEach;
            var assigned = new ArrayList<AtomicInteger>();
            for (int group = 0; group < groups; group++) {
                var seen = new BitSet();
                for (int member = 0; member < membersOfEach; member++) {
                    var consumer = consumer(settings, Map.of("group.id", topic + group, "auto.offset.reset", "earliest"));
                    var partitions = new AtomicInteger();
                    assigned.add(partitions);
                    members.add(THREADS.submit(() -> consume(consumer, partitions, seen)));
                }
            }
            await("the groups are balanced", () -> assigned.stream().allMatch(it -> it.get() == share));
        }

        void consume(KafkaConsumer<byte[], byte[]> consumer, AtomicInteger partitions, BitSet seen) {
            try (consumer) {
                consumer.subscribe(List.of(topic));
                while (!isClosed.get()) {
                    for (var record : consumer.poll(Duration.ofMillis(200))) {
                        // Each partition begins with a record without a key, which has shown that it has a leader.
                        if (record.key() != null) {
                            receive(idOf(record.value()), seen);
                        }
                    }
                    partitions.set(consumer.assignment().size());
                }
            }
        }

        void receive(int id, BitSet seen) {
            synchronized (seen) {
                if (seen.get(id)) {
                    throw new IllegalStateException("record " + id + " has come twice");
                }
                seen.set(id);
            }
            delays.add(System.nanoTime() - due(id));
        }

        long due(int id) {
            return begun + (id - firstId) * pause;
        }

        /** Returns the 99th percentile of the delay, in milliseconds. */
        double run(int rate, double seconds) throws Exception {
            int count = (int) Math.ceil(rate * seconds);
            delays.clear();
            firstId = sent;
            pause = 1_000_000_000L / rate;
            begun = System.nanoTime();

            for (; sent < firstId + count; sent++) {
                while (System.nanoTime() < due(sent)) {
                    LockSupport.parkNanos(due(sent) - System.nanoTime());
                }
                producers.get(sent % PRODUCERS).send(event(topic, sent, random));
            }

            await("all records have arrived", () -> delays.size() == count * groups || members.stream().anyMatch(Future::isDone));
            for (var member : members) {
                if (member.isDone()) {
                    member.get();
                }
            }
            Collections.sort(delays);
            return delays.get((int) (0.99 * delays.size())) / 1e6;
        }

        void close() throws Exception {
            isClosed.set(true);
            producers.forEach(KafkaProducer::close);
            for (var member : members) {
                member.get();
            }
        }
    }

    /** Commits one small transaction after another. */
    static class Transactions {
        static final int WARM_UP = 200;

        final AtomicBoolean isOver = new AtomicBoolean();
        final Future<Long> slowest;

        Transactions(Properties settings, String topic) {
            var producer = producer(settings, Map.of("transactional.id", topic));
            producer.initTransactions();
            for (int count = 0; count < WARM_UP; count++) {
                commit(producer, topic);
            }

            slowest = THREADS.submit(() -> {
                try (producer) {
                    long longest = 0;
                    while (!isOver.get()) {
                        longest = Math.max(longest, commit(producer, topic));
                        Thread.sleep(10);
                    }
                    return longest;
                }
            });
        }

        static long commit(KafkaProducer<byte[], byte[]> producer, String topic) {
            long begun = System.nanoTime();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, new byte[100]));
            // Otherwise a sender thread that the system has interrupted can send the commit before the record.
            producer.flush();
            producer.commitTransaction();
            return System.nanoTime() - begun;
        }

        /** Returns the milliseconds of the slowest one. */
        double end() throws Exception {
            isOver.set(true);
            return slowest.get() / 1e6;
        }
    }
}
