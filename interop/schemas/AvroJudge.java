import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import java.util.List;
import java.util.stream.Collectors;
import org.apache.avro.NameValidator;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.BinaryEncoder;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;

/**
 * Asks Avro's own library about pairs of schemas: AvroJudge CASES ANSWERS.
 *
 * <p>A case is a line with a referenced schema, a reader, a writer and a record in hexadecimal, separated by tabs. Its
 * answer has the text of the reader, that of the writer, the incompatibilities, and the record as the reader would have
 * written it. A hyphen stands for what was refused or not asked.
 */
public class AvroJudge {
    public static void main(String[] arguments) throws IOException {
        try (BufferedReader cases = Files.newBufferedReader(Path.of(arguments[0]));
                PrintWriter answers = new PrintWriter(Files.newBufferedWriter(Path.of(arguments[1])))) {
            for (String line = cases.readLine(); line != null; line = cases.readLine()) {
                String[] parts = line.split("\t", -1);
                Parsed reader = parse(parts[0], parts[1]);
                Parsed writer = parse(parts[0], parts[2]);
                boolean areValid = reader.schema != null && writer.schema != null;
                String verdict = areValid ? incompatibilities(reader.schema, writer.schema) : "-";
                boolean resolves = verdict.isEmpty() && !parts[3].equals("-");
                String record = resolves ? resolve(reader.schema, writer.schema, parts[3]) : "-";
                answers.print(String.join("\t", reader.text, writer.text, verdict, record) + "\n");
            }
        }
    }

    record Parsed(Schema schema, String text) {}

    @SuppressWarnings("deprecation")
    static Parsed parse(String referenced, String text) {
        try {
            Schema.Parser parser = new Schema.Parser(NameValidator.STRICT_VALIDATOR).setValidateDefaults(true);
            Schema reference = parser.parse(referenced);
            Schema schema = parser.parse(text);
            return new Parsed(schema, schema.toString(List.of(reference), false));
        } catch (RuntimeException | StackOverflowError refusal) {
            return new Parsed(null, "-");
        }
    }

    static String incompatibilities(Schema reader, Schema writer) {
        try {
            return SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getResult()
                    .getIncompatibilities().stream()
                    .map(found -> found.getType() + " " + found.getLocation())
                    .collect(Collectors.joining(", "));
        } catch (RuntimeException refusal) {
            return "AMBIGUOUS_ALIAS";
        }
    }

    static String resolve(Schema reader, Schema writer, String record) {
        try {
            Object value = new GenericDatumReader<>(writer, reader)
                    .read(null, DecoderFactory.get().binaryDecoder(HexFormat.of().parseHex(record), null));
            ByteArrayOutputStream bytes = new ByteArrayOutputStream();
            BinaryEncoder encoder = EncoderFactory.get().directBinaryEncoder(bytes, null);
            new GenericDatumWriter<>(reader).write(value, encoder);
            return HexFormat.of().formatHex(bytes.toByteArray());
        } catch (IOException | RuntimeException | StackOverflowError refusal) {
            return "-";
        }
    }
}
