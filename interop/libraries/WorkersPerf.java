import io.confluent.parallelconsumer.ParallelConsumerOptions;
import io.confluent.parallelconsumer.ParallelStreamProcessor;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The client's example `workers_perf` with Confluent's Parallel Consumer. The first half warms the JVM. */
public class WorkersPerf {
    public static void main(String[] arguments) throws Exception {
        int half = Integer.parseInt(arguments[2]) / 2;
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", arguments[0],
                "group.id", UUID.randomUUID().toString(),
                "auto.offset.reset", "earliest",
                "enable.auto.commit", "false");
        var options = ParallelConsumerOptions.<String, String>builder()
                .consumer(new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer()))
                .ordering(ParallelConsumerOptions.ProcessingOrder.KEY)
                .maxConcurrency(1000)
                .build();

        var firstHalf = new CountDownLatch(half);
        var all = new CountDownLatch(2 * half);
        var processor = ParallelStreamProcessor.createEosStreamProcessor(options);
        processor.subscribe(List.of(arguments[1]));
        processor.poll(record -> {
            try {
                Thread.sleep(10);
            } catch (InterruptedException error) {
                throw new IllegalStateException(error);
            }
            firstHalf.countDown();
            all.countDown();
        });

        firstHalf.await();
        long began = System.nanoTime();
        all.await();
        System.out.println(Math.round(half * 1e9 / (System.nanoTime() - began)));
        System.exit(0);
    }
}
