import java.util.*;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.*;
import org.apache.iceberg.data.IcebergGenerics;
import org.apache.iceberg.data.Record;
import org.apache.iceberg.data.parquet.GenericParquetWriter;
import org.apache.iceberg.hadoop.HadoopTables;
import org.apache.iceberg.mapping.*;
import org.apache.iceberg.parquet.Parquet;

/** Plays a query engine: `create LOCATION VERSION SCHEMA PARTITION_COLUMN...` or `rewrite LOCATION`. */
public class ChangeTable {
    public static void main(String[] arguments) throws Exception {
        var tables = new HadoopTables(new Configuration());
        if (arguments[0].equals("rewrite")) {
            rewrite(tables.load(arguments[1]));
            return;
        }
        var schema = SchemaParser.fromJson(arguments[3]);
        var spec = PartitionSpec.builderFor(schema);
        Arrays.stream(arguments).skip(4).forEach(spec::identity);
        tables.create(schema, spec.build(), Map.of("format-version", arguments[2]), arguments[1]);
    }

    /** Moves all rows, renames a column, partitions the table, and expires its history. */
    static void rewrite(Table table) throws Exception {
        var file = table.io().newOutputFile(table.location() + "/data/rewritten.parquet");
        var writer = Parquet.writeData(file).forTable(table).createWriterFunc(GenericParquetWriter::create).<Record>build();
        try (writer; var rows = IcebergGenerics.read(table).build()) {
            rows.forEach(writer::write);
        }
        table.newReplacePartitions().addFile(writer.toDataFile()).commit();
        table.updateProperties().set(TableProperties.DEFAULT_NAME_MAPPING, NameMappingParser.toJson(MappingUtil.create(table.schema()))).commit();
        table.updateSchema().renameColumn("step", "round").commit();
        table.updateSpec().addField("flag").commit();
        table.expireSnapshots().expireOlderThan(Long.MAX_VALUE).retainLast(1).commit();
    }
}
