import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.IntegerDeserializer;
import org.apache.kafka.common.serialization.IntegerSerializer;

/** Commits and aborts transactions. A consumer and a share group must get just the committed ones. */
public class Orders {
    static final String TOPIC = "orders";
    static final int PARTITIONS = 3;
    static final Duration WRITING = Duration.ofSeconds(25);
    static final Duration READING = Duration.ofSeconds(120);
    static final Duration POLL = Duration.ofMillis(10);

    public static void main(String[] arguments) {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", arguments[0]));
        var reader = new IntegerDeserializer();
        var writer = new IntegerSerializer();

        settings.put("group.id", "queue");
        var queue = new KafkaShareConsumer<>(settings, reader, reader);
        queue.subscribe(List.of(TOPIC));

        settings.put("group.id", "readers");
        settings.put("isolation.level", "read_committed");
        settings.put("auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(settings, reader, reader);
        consumer.subscribe(List.of(TOPIC));

        settings.put("transactional.id", "shop");
        var producer = new KafkaProducer<>(settings, writer, writer);
        producer.initTransactions();

        var committed = new ArrayList<Integer>();
        var consumed = new ArrayList<Integer>();
        var shared = new ArrayList<Integer>();
        long end = System.nanoTime() + WRITING.toNanos();
        for (int number = 0; System.nanoTime() < end; number++) {
            committed.addAll(transact(producer, number));
            collect(consumer.poll(POLL), consumed);
            collect(queue.poll(POLL), shared);
        }

        end += READING.toNanos();
        while (Math.min(consumed.size(), shared.size()) < committed.size() && System.nanoTime() < end) {
            collect(consumer.poll(POLL), consumed);
            collect(queue.poll(POLL), shared);
        }

        for (var found : List.of(consumed, shared)) {
            found.sort(null);
            if (!found.equals(committed)) {
                throw new AssertionError("committed " + committed + ", and read " + found);
            }
        }
    }

    /** Writes to all partitions, and returns what is committed. Every third transaction is aborted. */
    static List<Integer> transact(KafkaProducer<Integer, Integer> producer, int number) {
        var values = new ArrayList<Integer>();
        producer.beginTransaction();
        for (int partition = 0; partition < PARTITIONS; partition++) {
            int value = number * PARTITIONS + partition;
            producer.send(new ProducerRecord<>(TOPIC, partition, null, value));
            values.add(value);
        }
        producer.flush();

        if (number % 3 == 1) {
            producer.abortTransaction();
            return List.of();
        }
        producer.commitTransaction();
        return values;
    }

    static void collect(ConsumerRecords<Integer, Integer> records, List<Integer> values) {
        records.forEach(record -> values.add(record.value()));
    }
}
