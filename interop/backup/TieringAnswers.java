import java.io.File;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.tools.GetOffsetShell;

/**
 * Prints what the Java client and kafka-get-offsets learn of tiered topics. Ten records fill a segment.
 * The arguments are the broker's address and the folder of its remote store.
 */
public class TieringAnswers {
    static final long TIME = 1_700_000_000_000L;
    static final String TIERED = "remote.storage.enable=true segment.bytes=1048576 segment.ms=999999999999 retention.ms=-1 ";
    static String address;
    static File store;
    static Admin admin;

    public static void main(String[] arguments) throws Exception {
        address = arguments[0];
        store = new File(arguments[1]);
        admin = Admin.create(client("default.api.timeout.ms=180000"));
        refusals();
        create("empty", TIERED);
        create("plain", "");
        create("kept", TIERED);
        create("late", TIERED + "remote.copy.lag.ms=-1 remote.copy.lag.bytes=2000000");
        for (String topic : List.of("moved", "off", "transactions")) create(topic, TIERED + "local.retention.bytes=1");
        try (var producer = producer("")) {
            for (String topic : List.of("kept", "late", "moved", "off")) send(producer, topic, 55);
        }
        try (var producer = producer("transactional.id=t")) {
            producer.initTransactions();
            for (int i = 0; i < 4; i++) {
                producer.beginTransaction();
                send(producer, "transactions", 13);
                if (i % 2 == 0) producer.abortTransaction();
                else producer.commitTransaction();
            }
        }
        await("kept", OffsetSpec.latestTiered(), 49);
        await("late", OffsetSpec.latestTiered(), 29);
        for (String topic : List.of("moved", "off", "transactions")) await(topic, OffsetSpec.earliestLocal(), 50);
        awaitObjects(23);
        for (String topic : List.of("empty", "plain", "kept", "late", "moved")) offsets(topic);
        var tool = GetOffsetShell.class.getDeclaredMethod("execute", String[].class);
        tool.setAccessible(true);
        for (String time : List.of("earliest", "earliest-local", "latest-tiered", "earliest-pending-upload", "" + (TIME + 170))) {
            tool.invoke(null, (Object) new String[] {"--bootstrap-server", address, "--exclude-internal-topics", "--topic", "[a-z]+", "--time", time});
        }
        for (long from : new long[] {0, 11, 30}) read("transactions", from, "read_committed");
        read("transactions", 0, "read_uncommitted");

        var deleted = admin.deleteRecords(Map.of(first("moved"), RecordsToDelete.beforeOffset(13)));
        System.out.println("deleted " + deleted.lowWatermarks().get(first("moved")).get().lowWatermark());
        offsets("moved");
        for (long from : new long[] {12, 13}) read("moved", from, "read_uncommitted");
        // Kafka counts a segment below the log start as excess, and does not subtract it when it deletes it.
        // So a round of expiry that sees both changes deletes one segment too many.
        awaitObjects(22);
        alter("moved", "retention.bytes=2000000");
        awaitObjects(20);
        await("moved", OffsetSpec.earliest(), 30);
        offsets("moved");
        alter("kept", "retention.bytes=1");
        awaitObjects(15);
        await("kept", OffsetSpec.earliest(), 50);
        // Kafka finds nothing by time until it has also deleted the local segments.
        await("kept", OffsetSpec.forTimestamp(TIME + 490), 50);
        offsets("kept");

        alter("off", "remote.storage.enable=false");
        alter("off", "remote.log.copy.disable=true");
        alter("off", "remote.log.copy.disable=true local.retention.bytes=-2");
        read("off", 0, "read_uncommitted");
        alter("off", "remote.storage.enable=false remote.log.delete.on.disable=true");
        awaitObjects(10);
        await("off", OffsetSpec.earliest(), 50);
        offsets("off");
        admin.close();
    }

    static void refusals() throws Exception {
        for (String unit : List.of("ms", "bytes")) {
            for (String form : List.of("retention.U=10 local.retention.U=11", "retention.U=10 local.retention.U=10", "retention.U=10 local.retention.U=-1",
                    "local.retention.U=-1", "local.retention.U=-3", "local.retention.U=5 remote.log.copy.disable=true", "local.retention.U=5 remote.copy.lag.U=6",
                    "retention.U=5 remote.copy.lag.U=6", "local.retention.U=5 remote.copy.lag.U=5", "local.retention.U=0 remote.copy.lag.U=1", "remote.copy.lag.U=6",
                    "remote.storage.enable=false retention.U=10 local.retention.U=11", "cleanup.policy=")) {
                String settings = form.replace("U", unit);
                var topic = new NewTopic("checked", 1, (short) 1).configs(parse(TIERED + settings));
                outcome(settings, admin.createTopics(List.of(topic), new CreateTopicsOptions().validateOnly(true)).all());
            }
        }
    }

    static void offsets(String topic) throws Exception {
        var specs = new ArrayList<>(List.of(OffsetSpec.earliest(), OffsetSpec.latest(), OffsetSpec.maxTimestamp(), OffsetSpec.earliestLocal(),
                OffsetSpec.latestTiered(), OffsetSpec.earliestPendingUpload()));
        for (long delta : new long[] {-1, 95, 345, 520, 999}) specs.add(OffsetSpec.forTimestamp(TIME + delta));
        for (OffsetSpec spec : specs) System.out.println(topic + " " + spec.getClass().getSimpleName() + " " + list(topic, spec));
    }

    static void read(String topic, long from, String isolation) throws Exception {
        var found = new ArrayList<String>();
        try (var consumer = new KafkaConsumer<>(client("auto.offset.reset=none fetch.max.wait.ms=50 isolation.level=" + isolation), new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(first(topic)));
            consumer.seek(first(topic), from);
            for (long end = list(topic, OffsetSpec.latest()).offset(); consumer.position(first(topic)) < end; ) {
                consumer.poll(Duration.ofMillis(100)).forEach(record -> found.add(record.offset() + ":" + record.value().hashCode()));
            }
        } catch (OffsetOutOfRangeException error) {
            found.add("out of range");
        }
        System.out.println(topic + " " + isolation + " from " + from + " " + found);
    }

    static KafkaProducer<String, String> producer(String settings) {
        return new KafkaProducer<>(client("linger.ms=0 " + settings), new StringSerializer(), new StringSerializer());
    }

    static void send(KafkaProducer<String, String> producer, String topic, int count) throws Exception {
        for (int i = 0; i < count; i++) producer.send(new ProducerRecord<>(topic, 0, TIME + 10 * i, null, i + "x".repeat(100_000))).get();
    }

    static ListOffsetsResult.ListOffsetsResultInfo list(String topic, OffsetSpec spec) throws Exception {
        return admin.listOffsets(Map.of(first(topic), spec)).partitionResult(first(topic)).get();
    }

    static void await(String topic, OffsetSpec spec, long offset) throws Exception {
        while (list(topic, spec).offset() < offset) Thread.sleep(100);
    }

    /** Objects go last, after the log start has moved and the leader epochs are cut. */
    static void awaitObjects(int count) throws Exception {
        while (objects(store) > count) Thread.sleep(100);
        System.out.println("objects " + objects(store));
    }

    static int objects(File file) {
        File[] children = file.listFiles();
        if (children == null) return file.getName().endsWith(".log") ? 1 : 0;
        return Arrays.stream(children).mapToInt(TieringAnswers::objects).sum();
    }

    static void create(String topic, String settings) throws Exception {
        admin.createTopics(List.of(new NewTopic(topic, 1, (short) 1).configs(parse(settings)))).all().get();
    }

    static void alter(String topic, String settings) throws Exception {
        var changes = new ArrayList<AlterConfigOp>();
        parse(settings).forEach((key, value) -> changes.add(new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET)));
        outcome(settings, admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.TOPIC, topic), changes)).all());
    }

    static void outcome(String what, Future<?> result) throws Exception {
        try {
            result.get();
            System.out.println(what + ": accepted");
        } catch (ExecutionException error) {
            System.out.println(what + ": " + error.getCause().getClass().getSimpleName());
        }
    }

    static TopicPartition first(String topic) {
        return new TopicPartition(topic, 0);
    }

    static Map<String, Object> client(String settings) {
        return new HashMap<>(parse("bootstrap.servers=" + address + " " + settings));
    }

    static Map<String, String> parse(String settings) {
        var parsed = new HashMap<String, String>();
        for (String setting : settings.split(" ")) {
            if (!setting.isEmpty()) parsed.put(setting.split("=", 2)[0], setting.split("=", 2)[1]);
        }
        return parsed;
    }
}
