import com.jayway.jsonpath.Configuration;
import com.jayway.jsonpath.JsonPath;
import com.jayway.jsonpath.Option;
import com.jayway.jsonpath.PathNotFoundException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;

/** Prints the cases of a file again, with the results of Jayway's library. */
public class JsonPaths {
    public static void main(String[] arguments) throws Exception {
        List<String> lines = Files.readAllLines(Path.of(arguments[0]));
        var document = JsonPath.using(Configuration.builder().options(Option.ALWAYS_RETURN_LIST).build()).parse(lines.get(0));
        for (String line : lines.subList(1, lines.size())) {
            String path = line.split(" ", 2)[1];
            try {
                List<?> found = document.read(path);
                boolean isNull = JsonPath.isPathDefinite(path) && found.contains(null);
                System.out.println((isNull ? "missing " : found.isEmpty() ? "mismatch " : "match ") + path);
            } catch (PathNotFoundException error) {
                System.out.println("missing " + path);
            }
        }
    }
}
