import java.nio.file.*;
import java.text.*;
import java.time.*;
import java.time.format.*;
import java.time.temporal.*;
import java.util.*;
import java.util.regex.*;

/**
 * Fills the last column of answers.tsv with what this JDK answers. Run it in this folder, with Java 19 or later:
 * {@code java Recorder.java}. To add a case, add a line with {@code ?} as its answer.
 */
public class Recorder {
    public static void main(String[] arguments) throws Exception {
        Locale.setDefault(Locale.US);
        Path table = Path.of("answers.tsv");
        List<String> lines = new ArrayList<>(List.of("# Recorded with Java " + Runtime.version() + " by Recorder.java."));
        for (String line : Files.readAllLines(table)) {
            if (line.startsWith("#")) continue;
            String[] cells = line.split("\t", -1);
            try {
                cells[cells.length - 1] = String.valueOf(answer(cells));
            } catch (RuntimeException | ParseException e) {
                cells[cells.length - 1] = "ERROR";
            }
            lines.add(String.join("\t", cells));
        }
        Files.write(table, lines);
    }

    static Object answer(String[] c) throws ParseException {
        return switch (c[0]) {
            case "hashCode" -> c[1].hashCode();
            case "HashSet" -> {
                Set<String> set = new HashSet<>();
                for (String key : c[1].split(" ")) set.add(key);
                yield String.join(" ", set);
            }
            case "Double" -> Double.parseDouble(c[1]);
            case "Float" -> Float.parseFloat(c[1]);
            case "ofEpochDay" -> {
                LocalDate date = LocalDate.ofEpochDay(Long.parseLong(c[1]));
                yield date.getYear() + " " + date.getMonthValue() + " " + date.getDayOfMonth();
            }
            case "SimpleDateFormat.format" -> simple(c[1], c[2]).format(new Date(Long.parseLong(c[3])));
            case "SimpleDateFormat.parse" -> simple(c[1], "UTC").parse(c[2]).getTime();
            case "DateTimeFormatter.format" ->
                formatter(c[1]).format(Instant.ofEpochMilli(Long.parseLong(c[3])).atZone(ZoneId.of(c[2])));
            case "DateTimeFormatter.parse" -> {
                TemporalAccessor fields = formatter(c[1]).withZone(ZoneId.of(c[2])).parse(c[3]);
                yield Instant.from(fields).toEpochMilli();
            }
            case "matches" -> Pattern.matches(c[1], c[2]);
            case "find" -> Pattern.compile(c[1]).matcher(c[2]).results().map(m -> m.group(m.groupCount())).toList();
            case "split" -> List.of(c[2].split(c[1], -1));
            case "replaceFirst" -> c[2].replaceFirst(c[1], c[3]);
            case "replaceAll" -> c[2].replaceAll(c[1], c[3]);
            default -> throw new AssertionError(c[0]);
        };
    }

    static SimpleDateFormat simple(String pattern, String zone) {
        SimpleDateFormat format = new SimpleDateFormat(pattern);
        format.setTimeZone(TimeZone.getTimeZone(zone));
        return format;
    }

    static DateTimeFormatter formatter(String pattern) {
        return new DateTimeFormatterBuilder().parseCaseInsensitive().appendPattern(pattern).toFormatter();
    }
}
