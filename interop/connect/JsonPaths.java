import com.jayway.jsonpath.Configuration;
import com.jayway.jsonpath.JsonPath;
import com.jayway.jsonpath.Option;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;

/** Prints the cases of a file again, with the results of Jayway's library. It has no result "missing", so those are left out. */
public class JsonPaths {
    public static void main(String[] arguments) throws Exception {
        List<String> lines = Files.readAllLines(Path.of(arguments[0]));
        var document = JsonPath.using(Configuration.builder().options(Option.ALWAYS_RETURN_LIST).build()).parse(lines.get(0));
        for (String line : lines.subList(1, lines.size())) {
            String[] parts = line.split(" ", 2);
            if (!parts[0].equals("missing")) {
                List<?> found = document.read(parts[1]);
                System.out.println((found.isEmpty() ? "mismatch " : "match ") + parts[1]);
            }
        }
    }
}
