import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.metrics.PluginMetrics;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.header.Header;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;
import org.apache.kafka.connect.source.SourceTaskContext;
import org.apache.kafka.connect.storage.OffsetStorageReader;
import org.apache.kafka.connect.transforms.Transformation;

/**
 * Runs a source connector of Debezium without a worker, and prints each record as a line of JSON.
 *
 * <p>The arguments are the settings and, optionally, the offset to begin at, both in JSON. A line also has, under each name in the
 * setting `transforms`, what that transformation alone makes of the record, unless it is one of the table `zz`.
 */
public class DebeziumEvents {
    static final ObjectMapper JSON = new ObjectMapper();
    static final JsonConverter CONVERTER = new JsonConverter();

    /** Some transformations change a struct in place. */
    static Object copy(Object value) {
        if (!(value instanceof Struct struct)) return value;
        Struct copy = new Struct(struct.schema());
        for (var field : struct.schema().fields()) {
            Object own = struct.getWithoutDefault(field.name());
            if (own != null) copy.put(field, copy(own));
        }
        return copy;
    }

    @SuppressWarnings("unchecked")
    public static void main(String[] arguments) throws Exception {
        // Debezium's threads would keep the program alive.
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        Map<String, String> settings = JSON.readValue(arguments[0], new TypeReference<>() {});
        Map<String, Object> offset = arguments.length < 2 ? null : JSON.readValue(arguments[1], new TypeReference<>() {});
        if (offset != null) {
            offset.replaceAll((key, value) -> value instanceof Integer number ? (Object) number.longValue() : value);
        }
        CONVERTER.configure(Map.of("replace.null.with.default", "false"), false);
        Map<String, Transformation<SourceRecord>> transformations = new HashMap<>();
        for (String name : settings.getOrDefault("transforms", "").split(",")) {
            if (name.isEmpty()) continue;
            String prefix = "transforms." + name + ".";
            Map<String, String> own = new HashMap<>();
            settings.forEach((key, value) -> {
                if (key.startsWith(prefix)) own.put(key.substring(prefix.length()), value);
            });
            Transformation<SourceRecord> transformation = (Transformation<SourceRecord>) create(own.remove("type"));
            transformation.configure(own);
            transformations.put(name, transformation);
        }
        SourceConnector connector = (SourceConnector) create(settings.get("connector.class"));
        SourceTask task = (SourceTask) create(connector.taskClass().getName());
        task.initialize(new Context(settings, offset));
        task.start(settings);
        PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        while (true) {
            List<SourceRecord> records = task.poll();
            for (SourceRecord record : records == null ? List.<SourceRecord>of() : records) {
                ObjectNode line = describe(record);
                line.set("partition", JSON.valueToTree(record.sourcePartition()));
                line.set("offset", JSON.valueToTree(record.sourceOffset()));
                for (var entry : transformations.entrySet()) {
                    if (record.topic().endsWith(".zz")) break;
                    SourceRecord copy = record.newRecord(record.topic(), record.kafkaPartition(), record.keySchema(), record.key(),
                            record.valueSchema(), copy(record.value()), record.timestamp());
                    SourceRecord changed = entry.getValue().apply(copy);
                    line.set(entry.getKey(), changed == null ? null : describe(changed));
                }
                out.println(line);
            }
        }
    }

    static Object create(String name) throws Exception {
        return Class.forName(name).getConstructor().newInstance();
    }

    static ObjectNode describe(SourceRecord record) throws Exception {
        ObjectNode line = JSON.createObjectNode().put("topic", record.topic());
        line.set("key", json(record.keySchema(), record.key()));
        line.set("value", json(record.valueSchema(), record.value()));
        ObjectNode headers = line.putObject("headers");
        for (Header header : record.headers()) headers.set(header.key(), json(header.schema(), header.value()));
        return line;
    }

    static JsonNode json(Schema schema, Object value) throws Exception {
        byte[] bytes = CONVERTER.fromConnectData("topic", schema, value);
        return bytes == null ? null : JSON.readTree(bytes);
    }

    record Context(Map<String, String> configs, Map<String, Object> start) implements SourceTaskContext, OffsetStorageReader {
        public OffsetStorageReader offsetStorageReader() {
            return this;
        }

        public PluginMetrics pluginMetrics() {
            return null;
        }

        public <T> Map<String, Object> offset(Map<String, T> partition) {
            return start;
        }

        public <T> Map<Map<String, T>, Map<String, Object>> offsets(Collection<Map<String, T>> partitions) {
            Map<Map<String, T>, Map<String, Object>> offsets = new HashMap<>();
            partitions.forEach(partition -> offsets.put(partition, start));
            return offsets;
        }
    }
}
