import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.Trigger;

import java.util.Scanner;

/** For each address on standard input, reads the topic `output` there from one checkpoint on. */
public class SparkReader {
    public static void main(String[] arguments) throws Exception {
        String folder = arguments[0];
        SparkSession spark = SparkSession.builder()
                .master("local[1]")
                .config("spark.ui.enabled", false)
                .config("spark.driver.host", "127.0.0.1")
                .getOrCreate();

        Scanner addresses = new Scanner(System.in);
        while (addresses.hasNextLine()) {
            spark.readStream()
                    .format("kafka")
                    .option("kafka.bootstrap.servers", addresses.nextLine())
                    .option("kafka.isolation.level", "read_committed")
                    .option("subscribe", "output")
                    .option("startingOffsets", "earliest")
                    .option("failOnDataLoss", true)
                    .load()
                    .selectExpr("concat_ws(' ', partition, offset, string(value))")
                    .writeStream()
                    .format("text")
                    .option("checkpointLocation", folder + "/checkpoint")
                    .trigger(Trigger.AvailableNow())
                    .start(folder + "/records")
                    .awaitTermination();
            System.out.println("read to the end");
        }
        spark.stop();
    }
}
