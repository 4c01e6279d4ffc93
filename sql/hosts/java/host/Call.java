package flott.host;

import java.util.*;
import org.apache.flink.table.functions.*;
import org.apache.flink.util.Collector;

/** One method of a function in one task. */
class Call {
    /** Counts finished rows. */
    static volatile long done;

    final UserDefinedFunction function;
    final SqlType result;
    final Overload method;
    private final List<Object> emitted = new ArrayList<>();

    Call(UserDefinedFunction function, SqlType result, List<SqlType> parameters) {
        this.function = function;
        this.result = result;
        method = new Overload(function, Extraction.entry(function), parameters);
    }

    @SuppressWarnings("unchecked")
    void open(FunctionContext context) throws Exception {
        if (function instanceof TableFunction) {
            SqlType row = result.children.get(0);
            boolean isSingle = row.names.containsKey("EXPR$0") && row.names.size() == 1;
            ((TableFunction<Object>) function).setCollector(new Collector<>() {
                @Override
                public void collect(Object value) {
                    if (isSingle) emitted.add(new Object[] {Columns.stored(row.children.get(0), value)});
                    else if (value != null) emitted.add(Columns.stored(row, value));
                }

                @Override
                public void close() {}
            });
        }
        function.open(context);
    }

    byte[] run(String verb, Wire.Reader reader) throws Exception {
        List<Object[]> columns = method.columns(reader);
        Object[] results = new Object[reader.rows];
        for (int row = 0; row < results.length; row++) {
            emitted.clear();
            Object value = method.invoke(null, columns, row);
            results[row] = function instanceof TableFunction ? emitted.toArray() : Columns.stored(result, value);
            done++;
        }
        return batch(result, results);
    }

    static byte[] batch(SqlType type, Object[] stored) {
        Wire.Writer writer = new Wire.Writer();
        Columns.write(type, stored, writer);
        return writer.finish(stored.length);
    }
}
