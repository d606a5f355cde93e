import java.io.FileReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Writes numbers to `input` until a line arrives on standard input, and copies them in transactions
 * to `output` and `latest`. Each third transaction is aborted. A fatal error ends the program.
 */
public class Workload {
    private static final TopicPartition INPUT = new TopicPartition("input", 0);
    private static final long PAUSE_MS = 500;

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        Properties settings = new Properties();
        settings.load(new FileReader(arguments[0]));

        var writer = producer(settings);
        new Thread(() -> copy(settings)).start();
        for (int number = 0; System.in.available() == 0; number++) {
            long offset = writer.send(new ProducerRecord<>("input", "" + number)).get().offset();
            System.out.println("written " + offset);
            Thread.sleep(PAUSE_MS);
        }
        System.out.println("stopped 1");
    }

    private static KafkaProducer<String, String> producer(Properties settings) {
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    private static void copy(Properties settings) {
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.assign(List.of(INPUT));
        consumer.seek(INPUT, 0);
        settings.put("transactional.id", "copier");
        var producer = producer(settings);
        producer.initTransactions();

        List<ConsumerRecord<String, String>> batch = new ArrayList<>();
        for (int round = 0; ; round++) {
            consumer.poll(Duration.ofSeconds(1)).forEach(batch::add);
            if (batch.isEmpty()) {
                continue;
            }

            long next = batch.get(batch.size() - 1).offset() + 1;
            producer.beginTransaction();
            try {
                for (var record : batch) {
                    int number = Integer.parseInt(record.value());
                    producer.send(new ProducerRecord<>("output", number % 2, null, record.value()));
                    producer.send(new ProducerRecord<>("latest", "" + number % 7, record.value()));
                }
                var position = Map.of(INPUT, new OffsetAndMetadata(next));
                producer.sendOffsetsToTransaction(position, consumer.groupMetadata());
                producer.flush();

                if (round % 3 != 0) {
                    producer.commitTransaction();
                    System.out.println("copied " + next);
                    batch.clear();
                    continue;
                }
            } catch (KafkaException error) {
                // After a fatal error, the abort fails too.
                error.printStackTrace();
            }
            producer.abortTransaction();
        }
    }
}
