import java.math.BigDecimal;
import java.sql.*;
import java.util.*;

/** Prints what PostgreSQL's JDBC driver reads, metadata included. The argument is the URL of a server. */
public class Jdbc {
    public static void main(String[] arguments) throws SQLException {
        try (Connection connection = DriverManager.getConnection(arguments[0])) {
            queries(connection);
            metadata(connection.getMetaData());
        }
    }

    static void queries(Connection connection) throws SQLException {
        PreparedStatement select = connection.prepareStatement(
            "SELECT * FROM kinds WHERE id = ANY(?) OR amount = ? OR moment < ? ORDER BY id");
        // From the sixth execution on, results are binary.
        for (int round = 0; round < 10; round++) {
            select.setArray(1, connection.createArrayOf("int4", new Integer[] {3, 4}));
            select.setBigDecimal(2, new BigDecimal("12345.678"));
            select.setTimestamp(3, new Timestamp(0));
            show(select.executeQuery());
        }
        ResultSetMetaData columns = select.getMetaData();
        for (int at = 1; at <= columns.getColumnCount(); at++) {
            System.out.println(List.of(columns.getTableName(at), columns.getColumnTypeName(at), columns.isNullable(at), columns.getScale(at)));
        }
        connection.setAutoCommit(false);
        connection.setReadOnly(true);
        Statement pages = connection.createStatement();
        pages.setFetchSize(7);
        show(pages.executeQuery("SELECT id FROM orders ORDER BY id"));
        connection.rollback(connection.setSavepoint());
        connection.commit();
        System.out.println(List.of(connection.isValid(60), connection.getSchema(), connection.getTransactionIsolation()));
    }

    static void metadata(DatabaseMetaData data) throws SQLException {
        show(data.getSchemas());
        show(data.getTables(null, "public", "%", null));
        show(data.getColumns(null, "public", "kinds", "%"));
        show(data.getPrimaryKeys(null, "public", "kinds"));
        show(data.getIndexInfo(null, "public", "kinds", false, true), "CARDINALITY", "PAGES");
        show(data.getBestRowIdentifier(null, "public", "kinds", 0, true));
        show(data.getImportedKeys(null, "public", "kinds"));
        show(data.getExportedKeys(null, "public", "kinds"));
        show(data.getFunctions(null, "public", "%"));
        show(data.getProcedures(null, "public", "%"));
        show(data.getUDTs(null, "public", "%", new int[] {Types.DISTINCT}));
        System.out.println(List.of(data.getMaxColumnNameLength(), data.getDefaultTransactionIsolation(), data.getSQLKeywords().contains("limit")));
        System.out.println(List.of(data.getCatalogs().next(), data.getTypeInfo().next(), data.getTablePrivileges(null, "public", "kinds").next()));
    }

    static void show(ResultSet rows, String... ignored) throws SQLException {
        while (rows.next()) {
            for (int at = 1; at <= rows.getMetaData().getColumnCount(); at++) {
                if (!List.of(ignored).contains(rows.getMetaData().getColumnName(at).toUpperCase())) {
                    Object value = rows.getObject(at);
                    System.out.print(Arrays.deepToString(new Object[] {value instanceof Array array ? array.getArray() : value}));
                }
            }
            System.out.println();
        }
    }
}
