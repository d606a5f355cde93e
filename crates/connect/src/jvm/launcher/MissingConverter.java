package mainstem;

import java.util.Map;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.storage.StringConverter;

/** Stands for a default converter that Java lacks, so that a task fails instead of using another format. */
public final class MissingConverter extends StringConverter {
    static final String WANTED = "mainstem.class";

    @Override
    public void configure(Map<String, ?> settings, boolean isKey) {
        throw new ConnectException("Java lacks the worker's converter " + settings.get(WANTED)
            + "; add its jars with `mainstem connect install`, or name another converter in the connector");
    }
}
