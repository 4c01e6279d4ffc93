import java.sql.*;

/** Uses Flink's JDBC driver as a tool does, and prints what it gets. */
public class Driver {
    static void print(ResultSet rows) throws SQLException {
        while (rows.next()) {
            for (int at = 1; at <= rows.getMetaData().getColumnCount(); at++) {
                Object value = rows.getObject(at);
                System.out.print((value instanceof byte[] bytes ? java.util.Arrays.toString(bytes) : value) + ";");
            }
            System.out.println();
        }
    }

    public static void main(String[] words) throws Exception {
        String url = "jdbc:flink://" + words[0] + "/default_catalog/default_database?execution.runtime-mode=batch";
        try (Connection connection = DriverManager.getConnection(url, "ada", "ignored"); Statement statement = connection.createStatement()) {
            statement.execute("CREATE DATABASE shop");
            connection.setSchema("shop");
            System.out.println(connection.getCatalog() + "." + connection.getSchema());
            print(connection.getMetaData().getCatalogs());
            print(connection.getMetaData().getSchemas());
            statement.execute("CREATE TABLE t (k STRING, n INT) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '" + words[1] + "')");
            statement.execute("INSERT INTO t VALUES ('é', 1), ('é', 2), ('b', NULL)");
            print(statement.executeQuery("SELECT k, SUM(n) FROM t GROUP BY k ORDER BY k"));
            print(statement.executeQuery("SELECT TRUE, CAST(1 AS TINYINT), 9007199254740993, 1.5E0, 12.30, X'01ff', DATE '2026-01-02',"
                + " TIME '03:04:05', TIMESTAMP '2026-01-02 03:04:05.678', MAP['a', 1]"));
            try {
                statement.executeQuery("SELECT m FROM t");
            } catch (Exception error) {
                Throwable cause = error;
                while (cause.getCause() != null) cause = cause.getCause();
                System.out.println(cause.getMessage().contains("<sql>:1:8: unknown column"));
            }
        }
    }
}
