import com.fasterxml.jackson.databind.ObjectMapper;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.time.*;
import java.time.temporal.ChronoUnit;
import java.util.*;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.data.IcebergGenerics;
import org.apache.iceberg.data.Record;
import org.apache.iceberg.expressions.ExpressionParser;
import org.apache.iceberg.hadoop.HadoopTables;
import org.apache.iceberg.util.ByteBuffers;

/** Takes the location of a table, and filters in Iceberg's JSON. Prints the rows for each filter as one line of JSON. */
public class ReadTable {
    public static void main(String[] arguments) throws Exception {
        var table = new HadoopTables(new Configuration()).load(arguments[0]);
        for (var filter : Arrays.copyOfRange(arguments, 1, arguments.length)) {
            var rows = new ArrayList<Object>();
            try (var scan = IcebergGenerics.read(table).where(ExpressionParser.fromJson(filter)).build()) {
                scan.forEach(row -> rows.add(plain(row)));
            }
            System.out.write(new ObjectMapper().writeValueAsBytes(rows));
            System.out.println();
        }
    }

    /** Returns the same form as `plain` in readers.py. */
    static Object plain(Object value) {
        if (value instanceof Record row) {
            var fields = new TreeMap<String, Object>();
            row.struct().fields().forEach(field -> fields.put(field.name(), plain(row.getField(field.name()))));
            return fields;
        }
        if (value instanceof List<?> list) return list.stream().map(ReadTable::plain).toList();
        if (value instanceof BigDecimal number) return number.toPlainString();
        if (value instanceof ByteBuffer bytes) return HexFormat.of().formatHex(ByteBuffers.toByteArray(bytes));
        if (value instanceof byte[] bytes) return HexFormat.of().formatHex(bytes);
        if (value instanceof LocalDate date) return date.toString();
        if (value instanceof LocalTime time) return time.toNanoOfDay() / 1000;
        if (value instanceof LocalDateTime time) return plain(time.atOffset(ZoneOffset.UTC));
        if (value instanceof OffsetDateTime time) return ChronoUnit.MICROS.between(Instant.EPOCH, time.toInstant());
        return value;
    }
}
