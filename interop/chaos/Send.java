import java.io.PrintWriter;
import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import sun.misc.Signal;

/** Send BROKERS TOPIC PARTITIONS PRODUCER FILE SECONDS [KEY=VALUE...]: Java's producer does what send.c does. */
public class Send {
    private static volatile boolean ended;

    public static void main(String[] arguments) throws Exception {
        int partitions = Integer.parseInt(arguments[2]);
        long last = System.currentTimeMillis() + Long.parseLong(arguments[5]) * 1000;
        var settings = new Properties();
        settings.put("bootstrap.servers", arguments[0]);
        for (int nth = 6; nth < arguments.length; nth++) {
            String[] setting = arguments[nth].split("=", 2);
            settings.put(setting[0], setting[1]);
        }
        Signal.handle(new Signal("TERM"), signal -> ended = true);
        try (var file = new PrintWriter(arguments[4]);
             var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (long number = 0; !ended && System.currentTimeMillis() < last; number++) {
                int partition = (int) (number % partitions);
                String fields = "\"producer\":%s,\"number\":%s,\"partition\":%s".formatted(arguments[3], number, partition);
                var record = new ProducerRecord<String, String>(arguments[1], partition, null, arguments[3] + " " + number);
                producer.send(record, (written, error) -> {
                    if (error == null) {
                        file.printf("{\"acknowledged\":{%s,\"offset\":%s,\"ms\":%s}}%n",
                            fields, written.hasOffset() ? written.offset() : null, System.currentTimeMillis());
                    } else {
                        file.printf("{\"unknown\":{%s,\"why\":\"%s\"}}%n", fields, error.getClass().getSimpleName());
                    }
                });
                Thread.sleep(10);
            }
        }
    }
}
