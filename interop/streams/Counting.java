import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KGroupedStream;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.SessionWindows;
import org.apache.kafka.streams.kstream.TimeWindows;

/**
 * Counts words: all, in windows and in sessions. The tests of crates/streams have the same topology in Rust.
 *
 * <p>Arguments: the broker's address, the application's id, the topics with lines and for counts, the group protocol, and a folder
 * for state. It stops in order when its standard input ends.
 */
public class Counting {
    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", arguments[0]);
        settings.put("application.id", arguments[1]);
        settings.put("group.protocol", arguments[4]);
        settings.put("state.dir", arguments[5]);
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        settings.put("commit.interval.ms", "100");
        if (arguments[4].equals("classic")) {
            // The session outlasts any stall of a machine under load. Losing it would repeat records.
            settings.put("session.timeout.ms", "240000");
            settings.put("heartbeat.interval.ms", "500");
        }

        StreamsBuilder builder = new StreamsBuilder();
        KGroupedStream<String, String> words = builder
            .stream(arguments[2], Consumed.with(Serdes.String(), Serdes.String()))
            .flatMapValues(line -> List.of(line.split(" ")))
            .groupBy((key, word) -> word, Grouped.with("words", Serdes.String(), Serdes.String()));
        write(arguments[3], words.count(Materialized.as("all")).toStream().flatMap(
            (word, count) -> counted("all " + word, count)));
        write(arguments[3], words.windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofDays(10_000)))
            .count(Materialized.as("windows")).toStream().flatMap(
                (window, count) -> counted("window " + window.key(), count)));
        write(arguments[3], words.windowedBy(SessionWindows.ofInactivityGapWithNoGrace(Duration.ofHours(1)))
            .count(Materialized.as("sessions")).toStream().flatMap(
                (session, count) -> counted("session " + session.key(), count)));

        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.start();
        while (System.in.read() >= 0) {
            // What is written here says nothing.
        }
        // An instance that goes leaves its group at once, so that others need not wait for a timeout.
        streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP)
            .withTimeout(Duration.ofSeconds(60)));
    }

    /** Sessions that were merged into others have no count. */
    private static List<KeyValue<String, Long>> counted(String word, Long count) {
        return count == null ? List.of() : List.of(KeyValue.pair(word, count));
    }

    private static void write(String topic, KStream<String, Long> counts) {
        counts.mapValues(count -> count.toString()).to(topic, Produced.with(Serdes.String(), Serdes.String()));
    }
}
