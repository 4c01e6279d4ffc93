// Submits a script that ends with an INSERT to a Flink cluster: Submit SCRIPT [KEY=VALUE]...

import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;

public final class Submit {
    public static void main(String[] args) {
        Configuration settings = new Configuration();
        for (int at = 1; at < args.length; at++) {
            String[] pair = args[at].split("=", 2);
            settings.setString(pair[0], pair[1]);
        }
        TableEnvironment tables = TableEnvironment.create(settings);
        for (String statement : args[0].split(";\n")) {
            tables.executeSql(statement);
        }
        System.exit(0);
    }
}
