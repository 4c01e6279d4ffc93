package flott.host;

import java.lang.reflect.Method;
import java.util.*;
import org.apache.flink.table.functions.AggregateFunction;

/** An aggregate function in one task. Each request brings its accumulators; see {@code sql/hosts/src/instance.rs}. */
final class Aggregation extends Call {
    private static final SqlType BYTES = SqlType.parse("BYTES"), INT = SqlType.parse("INT"), BOOLEAN = SqlType.parse("BOOLEAN");

    private final AggregateFunction<Object, Object> aggregate;
    private final List<SqlType> parameters;
    private final Accumulators codec;
    private Overload retract;

    @SuppressWarnings("unchecked")
    Aggregation(AggregateFunction<?, ?> function, SqlType result, List<SqlType> parameters) {
        super(function, result, parameters);
        this.parameters = parameters;
        aggregate = (AggregateFunction<Object, Object>) function;
        codec = new Accumulators(function.getClass().getClassLoader());
    }

    private Object[] load(Wire.Reader reader) throws Exception {
        Object[] stored = Columns.read(BYTES, reader), accumulators = new Object[reader.rows];
        for (int at = 0; at < accumulators.length; at++, done++) {
            byte[] bytes = (byte[]) stored[at];
            accumulators[at] = bytes.length == 0 ? aggregate.createAccumulator() : codec.decode(bytes);
        }
        return accumulators;
    }

    private void update(Object[] accumulators, Wire.Reader rows) throws Exception {
        Object[] places = Columns.read(INT, rows), retracts = Columns.read(BOOLEAN, rows);
        List<Object[]> columns = method.columns(rows);
        for (int row = 0; row < rows.rows; row++, done++) {
            if ((Boolean) retracts[row] && retract == null) retract = new Overload(function, "retract", parameters);
            ((Boolean) retracts[row] ? retract : method).invoke(accumulators[(Integer) places[row]], columns, row);
        }
    }

    private void merge(Object[] accumulators, Wire.Reader rows) throws Exception {
        Object[] places = Columns.read(INT, rows), others = load(rows);
        Method merge = Extraction.methods(function, "merge").get(0);
        merge.setAccessible(true);
        for (int row = 0; row < rows.rows; row++, done++) {
            merge.invoke(function, accumulators[(Integer) places[row]], Collections.singletonList(others[row]));
        }
    }

    @Override
    byte[] run(String verb, Wire.Reader reader) throws Exception {
        Object[] all = load(reader);
        if (verb.equals("results")) {
            for (int at = 0; at < all.length; at++, done++) all[at] = Columns.stored(result, aggregate.getValue(all[at]));
            return batch(result, all);
        }
        if (verb.equals("update")) update(all, reader.next());
        else merge(all, reader.next());
        for (int at = 0; at < all.length; at++, done++) all[at] = codec.encode(all[at]);
        return batch(BYTES, all);
    }
}
