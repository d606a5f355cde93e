import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.TreeSet;
import org.apache.kafka.connect.mirror.RemoteClusterUtils;

/** Prints what Apache Kafka's library reads in a mirror's topics. Arguments: the target's address, the source's alias, a group. */
public final class Checkpoints {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = new HashMap<>();
        settings.put("bootstrap.servers", arguments[0]);
        TreeSet<String> lines = new TreeSet<>();
        RemoteClusterUtils.translateOffsets(settings, arguments[1], arguments[2], Duration.ofSeconds(30))
            .forEach((partition, offset) -> lines.add(partition + " " + offset.offset()));
        lines.forEach(System.out::println);
    }
}
