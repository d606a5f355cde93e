package example;

import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;
import org.slf4j.LoggerFactory;

/** Writes "NUMBER PID" to the topic of its name. Like older connectors, it has no manifest of its services. */
public class Counter extends SourceConnector {
    private Map<String, String> settings;

    public String version() { return "1.0"; }
    public ConfigDef config() { return new ConfigDef(); }
    public Class<? extends Task> taskClass() { return Counting.class; }
    public List<Map<String, String>> taskConfigs(int maximum) { return List.of(settings); }
    public void start(Map<String, String> settings) { this.settings = settings; }
    public void stop() {}

    public static class Counting extends SourceTask {
        private static final Map<String, String> PARTITION = Map.of("counter", "only");
        private String topic;
        private long next;

        public String version() { return "1.0"; }
        public void stop() {}

        public void start(Map<String, String> settings) {
            if (settings.containsKey("outdated")) {
                throw new NoSuchMethodError("org.apache.kafka.common.utils.Utils.mkSet");
            }
            topic = settings.get("name");
            Map<String, Object> offset = context.offsetStorageReader().offset(PARTITION);
            next = offset == null ? 0 : (Long) offset.get("next");
            LoggerFactory.getLogger(Counter.class).warn("counting from {}", next);
        }

        public List<SourceRecord> poll() throws InterruptedException {
            Thread.sleep(200);
            String value = next + " " + ProcessHandle.current().pid();
            next++;
            return List.of(new SourceRecord(PARTITION, Map.of("next", next), topic, Schema.STRING_SCHEMA, value));
        }
    }
}
