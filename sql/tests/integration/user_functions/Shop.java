package shop;

import java.math.BigDecimal;
import java.time.*;
import java.util.*;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.metrics.Counter;
import org.apache.flink.table.annotation.*;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.api.dataview.*;
import org.apache.flink.table.catalog.DataTypeFactory;
import org.apache.flink.table.functions.*;
import org.apache.flink.table.types.inference.TypeInference;
import org.apache.flink.types.Row;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Functions as users write them for Flink. */
public class Shop {
    public static class Which extends ScalarFunction {
        public String eval(Integer x) { return "Integer " + x; }
        public String eval(Long x) { return "Long " + x; }
        public String eval(Double x) { return "Double " + x; }
        public String eval(String x) { return "String " + x; }
        public String eval(Boolean x) { return "Boolean " + x; }
        public String eval(byte[] x) { return "bytes " + Arrays.toString(x); }
        public String eval(String first, Integer... rest) { return first + Arrays.toString(rest); }
    }

    public static class Primitive extends ScalarFunction {
        public long eval(byte a, short b, int c, long d) { return a + b + c + d; }
        public float eval(float a, double b, boolean c) { return c ? a : (float) b; }
        public int[] eval(int[] all) { return Arrays.stream(all).map(x -> -x).toArray(); }
    }

    public static class Tax extends ScalarFunction {
        public @DataTypeHint("DECIMAL(6, 2)") BigDecimal eval(@DataTypeHint("DECIMAL(30, 3)") BigDecimal net) {
            return net == null ? null : net.multiply(new BigDecimal("1.195"));
        }
    }

    public static class Later extends ScalarFunction {
        public LocalDate eval(LocalDate x) { return x == null ? null : x.plusMonths(1); }
        public @DataTypeHint("TIME(0)") LocalTime eval(@DataTypeHint("TIME(0)") LocalTime x) { return x.plusMinutes(61); }
        public LocalDateTime eval(LocalDateTime x) { return x == null ? null : x.plusNanos(1001); }
        public @DataTypeHint("TIMESTAMP_LTZ(3)") Instant eval(Instant x) { return x == null ? null : x.plusSeconds(1); }
    }

    public static class Older extends ScalarFunction {
        public java.sql.Date eval(java.sql.Date x) { return x; }
        public String eval(java.sql.Time x) { return String.valueOf(x); }
        public @DataTypeHint("TIMESTAMP(3)") java.sql.Timestamp eval(java.sql.Timestamp x) {
            return x == null ? null : new java.sql.Timestamp(x.getTime() + 1);
        }
    }

    public static class Any extends ScalarFunction {
        public String eval(@DataTypeHint(inputGroup = InputGroup.ANY) Object... all) {
            StringJoiner text = new StringJoiner(" ");
            for (Object one : all) {
                text.add(one == null ? "null" : one.getClass().getSimpleName() + Arrays.deepToString(new Object[] {one}));
            }
            return text.toString();
        }
    }

    public static class Nested extends ScalarFunction {
        public Map<String, Integer> eval(List<String> words) {
            if (words == null) return null;
            Map<String, Integer> lengths = new TreeMap<>();
            for (String word : words) lengths.put(String.valueOf(word), word == null ? null : word.length());
            return lengths;
        }

        public String[] eval(Map<String, Integer> map) { return new TreeSet<>(map.keySet()).toArray(new String[0]); }

        public @DataTypeHint("ROW<n INT, tags ARRAY<STRING>>") Row eval(@DataTypeHint("ROW<a INT, b STRING>") Row row) {
            Row out = Row.withNames();
            out.setField("tags", new String[] {row.getFieldAs("b"), null});
            out.setField("n", row.getField(0));
            return out;
        }
    }

    public static class Greeting extends ScalarFunction {
        private static final Logger LOG = LoggerFactory.getLogger(Greeting.class);
        private String word;
        private transient Counter calls;

        @Override
        public void open(FunctionContext context) throws Exception {
            super.open(context);
            word = context.getJobParameter("greeting", "hello") + context.getJobParameter("other", ", ");
            calls = context.getMetricGroup().addGroup("shop").counter("calls");
            LOG.debug("greets with {}", word);
        }

        public String eval(
                @ArgumentHint(name = "who", type = @DataTypeHint("STRING")) String who,
                @ArgumentHint(name = "mark", isOptional = true, type = @DataTypeHint("STRING")) String mark) {
            calls.inc();
            return word + who + (mark == null ? "" : mark);
        }
    }

    @FunctionHint(input = @DataTypeHint("INT"), output = @DataTypeHint("INT"))
    @FunctionHint(input = @DataTypeHint("STRING"), output = @DataTypeHint("STRING"))
    public static class Hinted extends ScalarFunction {
        public Object eval(Object x) { return x instanceof Integer ? (Object) ((Integer) x + 1) : x == null ? null : x + "!"; }
    }

    public static class Inferred extends ScalarFunction {
        public Object eval(Object x, Object otherwise) { return x == null ? otherwise : x; }

        @Override
        public TypeInference getTypeInference(DataTypeFactory types) {
            return TypeInference.newBuilder()
                    .outputTypeStrategy(call -> Optional.of(call.getArgumentDataTypes().get(0).nullable()))
                    .build();
        }
    }

    public static class Typed extends TableFunction<Row> {
        public void eval(Long x) { if (x != null) collect(Row.of(x, new BigDecimal(x))); }

        @Override
        public TypeInference getTypeInference(DataTypeFactory types) {
            return TypeInference.newBuilder()
                    .typedArguments(DataTypes.BIGINT())
                    .outputTypeStrategy(call -> Optional.of(DataTypes.ROW(
                            DataTypes.FIELD("x", DataTypes.BIGINT()), DataTypes.FIELD("d", DataTypes.DECIMAL(20, 1)))))
                    .build();
        }
    }

    @FunctionHint(output = @DataTypeHint("ROW<word STRING, length INT>"))
    public static class Split extends TableFunction<Row> {
        private final Row reused = new Row(2);

        public void eval(String line) { eval(line, " "); }

        public void eval(String line, String separator) {
            if (line == null || line.isEmpty()) return;
            for (String word : line.split(separator)) {
                reused.setField(0, word);
                reused.setField(1, word.length());
                collect(reused);
            }
        }
    }

    public static class Upto extends TableFunction<Integer> {
        public void eval(Integer end) {
            for (int at = 0; end != null && at < end; at++) collect(at == 1 ? null : (Integer) at);
        }
    }

    public static class Pairs extends TableFunction<Tuple2<String, Long>> {
        public void eval(String text) { if (text != null) collect(Tuple2.of(text, (long) text.length())); }
    }

    public static class Bean {
        public String zone;
        public Integer amount;
    }

    public static class Built {
        public final String zone;
        public final Integer amount;

        public Built(String zone, Integer amount) {
            this.zone = zone;
            this.amount = amount;
        }
    }

    public static class Beans extends TableFunction<Bean> {
        public void eval(String zone, Integer amount) {
            Bean bean = new Bean();
            bean.zone = zone;
            bean.amount = amount;
            collect(bean);
        }
    }

    public static class Builts extends TableFunction<Built> {
        public void eval(String zone, Integer amount) { collect(new Built(zone, amount)); }
    }

    @DataTypeHint(defaultDecimalPrecision = 12, defaultDecimalScale = 2)
    public static class Payment {
        public final String payee, payer;
        public final BigDecimal amount;
        public final long cents;

        public Payment(long cents, String payer, String payee, BigDecimal amount) {
            this.payer = payer;
            this.payee = payee;
            this.amount = amount;
            this.cents = cents;
        }
    }

    public static class Payments extends TableFunction<Payment> {
        public void eval(String payer, String payee) { collect(new Payment(10_000_000_000L, payer, payee, new BigDecimal("1.005"))); }
    }

    public static class Pay extends ScalarFunction {
        public Payment eval(String payer, String payee) { return new Payment(1, payer, payee, BigDecimal.ONE); }

        public String eval(Payment payment) { return payment.payer + " to " + payment.payee; }
    }

    public static class Guarded {
        private String zone, city;

        public Guarded() {}

        public Guarded(String one, String other) { city = one; }

        public String getZone() { return zone == null ? "unknown" : zone; }

        public void setZone(String zone) { this.zone = zone; }

        public String getCity() { return city; }

        public void setCity(String city) { this.city = city; }
    }

    public static class Guardeds extends TableFunction<Guarded> {
        public void eval(String city) { collect(new Guarded(city, null)); }
    }

    public static class Millis extends ScalarFunction {
        public String eval(@DataTypeHint(inputGroup = InputGroup.ANY) Object any) { return "any"; }

        public String eval(@DataTypeHint(value = "TIMESTAMP_LTZ(3)", bridgedTo = Long.class) Long ms) { return "ms " + ms; }
    }

    public static class Weights {
        public long sum;
        public int weight;
    }

    public static class Weighted extends AggregateFunction<Double, Weights> {
        @Override
        public Weights createAccumulator() { return new Weights(); }

        @Override
        public Double getValue(Weights all) { return all.weight == 0 ? null : (double) all.sum / all.weight; }

        public void accumulate(Weights all, Long value, Integer weight) {
            if (value == null) return;
            all.sum += value * weight;
            all.weight += weight;
        }

        public void retract(Weights all, Long value, Integer weight) { accumulate(all, value, -weight); }

        public void merge(Weights all, Iterable<Weights> others) {
            for (Weights other : others) {
                all.sum += other.sum;
                all.weight += other.weight;
            }
        }
    }

    public static class Ledger {
        public MapView<String, Integer> counts = new MapView<>();
        public ListView<Built> entries = new ListView<>();
        public @DataTypeHint("DECIMAL(30, 3)") BigDecimal total = BigDecimal.ZERO;
        public LocalDateTime latest = LocalDateTime.of(1900, 1, 1, 0, 0);
        public long[] parities = new long[2];
    }

    public static class Summary extends AggregateFunction<String, Ledger> {
        @Override
        public Ledger createAccumulator() { return new Ledger(); }

        public void accumulate(Ledger all, String zone, Integer amount, LocalDateTime time) throws Exception {
            if (zone == null) return;
            all.counts.put(zone, all.counts.contains(zone) ? all.counts.get(zone) + 1 : 1);
            all.entries.add(new Built(zone, amount));
            all.total = all.total.add(BigDecimal.valueOf(amount, 3));
            all.latest = time.isAfter(all.latest) ? time : all.latest;
            all.parities[amount % 2]++;
        }

        @Override
        public String getValue(Ledger all) {
            try {
                Map<String, Integer> counts = new TreeMap<>();
                all.counts.entries().forEach(entry -> counts.put(entry.getKey(), entry.getValue()));
                int sum = 0;
                for (Built entry : all.entries.get()) sum += entry.amount;
                return counts + " " + sum + " " + all.total + " " + all.latest + " " + Arrays.toString(all.parities);
            } catch (Exception error) {
                throw new IllegalStateException(error);
            }
        }
    }

    @FunctionHint(accumulator = @DataTypeHint("ROW<n INT>"), output = @DataTypeHint("ROW<n INT>"))
    public static class Arity extends AggregateFunction<Row, Row> {
        @Override
        public Row createAccumulator() { return Row.of(0); }

        public void accumulate(Row all, String... texts) { all.setField(0, (Integer) all.getField(0) + texts.length); }

        @Override
        public Row getValue(Row all) { return all; }
    }

    public static class ByAmount implements Comparator<Built> {
        @Override
        public int compare(Built one, Built other) { return other.amount - one.amount; }
    }

    public static class Ranking {
        public Set<Tuple2<String, Integer>> seen = new HashSet<>();
        public PriorityQueue<Built> heap = new PriorityQueue<>(new ByAmount());
    }

    public static class Best extends AggregateFunction<String, Ranking> {
        @Override
        public Ranking createAccumulator() { return new Ranking(); }

        public void accumulate(Ranking all, String zone, Integer amount) {
            if (all.seen.add(Tuple2.of(zone, amount))) all.heap.add(new Built(zone, amount));
        }

        @Override
        public String getValue(Ranking all) { return all.heap.isEmpty() ? null : all.heap.peek().zone + " of " + all.heap.size(); }
    }

    public static class Unstorable extends AggregateFunction<Integer, List<Object>> {
        @Override
        public List<Object> createAccumulator() { return new ArrayList<>(); }

        public void accumulate(List<Object> all, String how) { all.add(how.equals("cycle") ? all : Thread.currentThread()); }

        @Override
        public Integer getValue(List<Object> all) { return all.size(); }
    }

    record Trip(String to, String from) {
        public String getTo() { return "not the component"; }
    }

    public static class Back extends ScalarFunction {
        public Trip eval(Trip trip) { return new Trip(trip.from(), trip.to() + "!"); }
    }

    public static class Next extends ScalarFunction {
        private static int last;

        public int eval() { return ++last; }

        @Override
        public boolean isDeterministic() { return false; }
    }

    public static class Bad extends ScalarFunction {
        private static final List<byte[]> KEPT = new ArrayList<>();

        public @DataTypeHint(value = "INT", bridgedTo = Integer.class) Object eval(String how) {
            System.out.println("noise on the standard output");
            while (how.equals("loop")) Thread.onSpinWait();
            while (how.equals("grow")) KEPT.add(new byte[1 << 20]);
            if (how.equals("halt")) Runtime.getRuntime().halt(7);
            if (how.equals("throw")) throw new IllegalStateException("no stock", new ArithmeticException("inner"));
            return how.equals("type") ? "text" : (Object) 1;
        }
    }

    public static class Async extends AsyncScalarFunction {}
}
