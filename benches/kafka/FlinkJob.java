import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import com.fasterxml.jackson.databind.ObjectWriter;
import com.sun.management.OperatingSystemMXBean;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.AbstractDeserializationSchema;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.kafka.common.TopicPartition;

/**
 * The Flink side of {@code cargo bench --bench kafka}: the jobs of {@code job.rs}, in one JVM. The start of
 * the topic is read once before measuring, to warm up the JIT compiler.
 *
 * <p>Arguments: SERVERS FROM PARTITIONS WARM-UP-RECORDS CHECKPOINT-MS [TO]. Without TO records are dropped.
 */
public final class FlinkJob {
  /** As {@code Order} in {@code order.rs}. */
  public static final class Order {
    public long id;
    public long at_us;
    public String customer;
    public String item;
    public double price;
    public int count;
  }

  /** Records that sinks have dropped. */
  private static final AtomicLong DROPPED = new AtomicLong();

  public static void main(String[] arguments) throws Exception {
    String servers = arguments[0];
    String from = arguments[1];
    int partitions = Integer.parseInt(arguments[2]);
    long warmUp = Long.parseLong(arguments[3]);
    long checkpointMs = Long.parseLong(arguments[4]);
    String to = arguments.length > 5 ? arguments[5] : null;

    Map<TopicPartition, Long> firstPart = new HashMap<>();
    for (int partition = 0; partition < partitions; partition++) {
      firstPart.put(new TopicPartition(from, partition), warmUp / partitions);
    }
    // Do not wait longer than needed: a bounded job ends with its last checkpoint.
    run(servers, from, OffsetsInitializer.offsets(firstPart), Math.min(checkpointMs, 1000), to == null ? null : to + "-warm-up");
    DROPPED.set(0);

    OperatingSystemMXBean system = (OperatingSystemMXBean) ManagementFactory.getOperatingSystemMXBean();
    long cpu = system.getProcessCpuTime();
    long began = System.nanoTime();
    run(servers, from, OffsetsInitializer.latest(), checkpointMs, to);
    double wallSeconds = (System.nanoTime() - began) / 1e9;
    double cpuSeconds = (system.getProcessCpuTime() - cpu) / 1e9;
    System.out.printf(
        "{\"records\":%d,\"cpu_seconds\":%.3f,\"wall_seconds\":%.3f,\"peak_bytes\":%d}%n",
        DROPPED.get(), cpuSeconds, wallSeconds, peakBytes());
    // Client threads may linger.
    System.exit(0);
  }

  private static void run(String servers, String from, OffsetsInitializer end, long checkpointMs, String to) throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(1);
    env.getConfig().enableObjectReuse();
    KafkaSource<Order> source =
        KafkaSource.<Order>builder()
            .setBootstrapServers(servers)
            .setTopics(from)
            .setStartingOffsets(OffsetsInitializer.earliest())
            .setBounded(end)
            .setValueOnlyDeserializer(new FromJson())
            // The other clients do not check them either.
            .setProperty("check.crcs", "false")
            .setProperty("max.poll.records", "5000")
            .build();
    DataStream<Order> orders = env.fromSource(source, WatermarkStrategy.noWatermarks(), "Orders");
    if (to == null) {
      orders.sinkTo(new Blackhole());
    } else {
      env.enableCheckpointing(checkpointMs);
      orders.sinkTo(
          KafkaSink.<Order>builder()
              .setBootstrapServers(servers)
              .setRecordSerializer(
                  KafkaRecordSerializationSchema.<Order>builder().setTopic(to).setValueSerializationSchema(new ToJson()).build())
              .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
              .setTransactionalIdPrefix(to)
              .setProperty("transaction.timeout.ms", String.valueOf(Duration.ofMinutes(10).toMillis()))
              .setProperty("batch.size", "262144")
              .build());
    }
    env.execute("Orders");
  }

  private static long peakBytes() throws Exception {
    for (String line : Files.readAllLines(Path.of("/proc/self/status"))) {
      if (line.startsWith("VmHWM:")) {
        return Long.parseLong(line.replaceAll("\\D", "")) * 1024;
      }
    }
    return 0;
  }

  private static final class FromJson extends AbstractDeserializationSchema<Order> {
    private transient ObjectReader reader;

    FromJson() {
      super(Order.class);
    }

    @Override
    public void open(DeserializationSchema.InitializationContext context) {
      reader = new ObjectMapper().readerFor(Order.class);
    }

    @Override
    public Order deserialize(byte[] message) throws java.io.IOException {
      return reader.readValue(message);
    }
  }

  private static final class ToJson implements SerializationSchema<Order> {
    private transient ObjectWriter writer;

    @Override
    public void open(SerializationSchema.InitializationContext context) {
      writer = new ObjectMapper().writerFor(Order.class);
    }

    @Override
    public byte[] serialize(Order order) {
      try {
        return writer.writeValueAsBytes(order);
      } catch (com.fasterxml.jackson.core.JsonProcessingException error) {
        throw new IllegalStateException(error);
      }
    }
  }

  /** Counts records, and drops them. */
  private static final class Blackhole implements Sink<Order> {
    @Override
    public SinkWriter<Order> createWriter(WriterInitContext context) {
      return new SinkWriter<>() {
        private long count;

        @Override
        public void write(Order order, Context context) {
          count++;
        }

        @Override
        public void flush(boolean endOfInput) {}

        @Override
        public void close() {
          DROPPED.addAndGet(count);
        }
      };
    }
  }
}
