// The `nexmark` connector for Flink. It never waits: the rate only spaces event times. It cannot be restored.

import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.LongAdder;
import org.apache.flink.api.connector.source.*;
import org.apache.flink.api.connector.source.lib.NumberSequenceSource;
import org.apache.flink.api.connector.source.lib.NumberSequenceSource.NumberSequenceSplit;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.core.io.InputStatus;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.source.*;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.factories.DynamicTableSourceFactory;

public final class NexmarkTable implements DynamicTableSourceFactory {
    /** Events emitted by all readers. */
    static final LongAdder EMITTED = new LongAdder();
    /** Readers started; more than the parallelism if the plan reads the table twice. */
    static final LongAdder READERS = new LongAdder();
    private static final int EVENTS_PER_POLL = 64;
    // Readers find their share by themselves, but Flink wants an enumerator.
    private static final NumberSequenceSource IDLE = new NumberSequenceSource(0, 1 << 16);

    @Override public String factoryIdentifier() { return "nexmark"; }
    @Override public Set<ConfigOption<?>> requiredOptions() { return Set.of(); }
    @Override public Set<ConfigOption<?>> optionalOptions() { return Set.of(); }

    @Override
    public DynamicTableSource createDynamicTableSource(Context context) {
        return new Scan(Map.copyOf(context.getCatalogTable().getOptions()));
    }

    private static final class Scan implements ScanTableSource, Source<RowData, NumberSequenceSplit, Collection<NumberSequenceSplit>> {
        private final Map<String, String> options;

        Scan(Map<String, String> options) { this.options = options; }

        private long option(String key) { return Long.parseLong(options.get(key)); }

        @Override public ChangelogMode getChangelogMode() { return ChangelogMode.insertOnly(); }
        @Override public ScanRuntimeProvider getScanRuntimeProvider(ScanContext context) { return SourceProvider.of(this); }
        @Override public DynamicTableSource copy() { return this; }
        @Override public String asSummaryString() { return "nexmark"; }
        @Override public Boundedness getBoundedness() { return Boundedness.BOUNDED; }
        @Override public SimpleVersionedSerializer<NumberSequenceSplit> getSplitSerializer() { return IDLE.getSplitSerializer(); }

        @Override
        public SimpleVersionedSerializer<Collection<NumberSequenceSplit>> getEnumeratorCheckpointSerializer() {
            return IDLE.getEnumeratorCheckpointSerializer();
        }

        @Override
        public SplitEnumerator<NumberSequenceSplit, Collection<NumberSequenceSplit>> createEnumerator(
                SplitEnumeratorContext<NumberSequenceSplit> context) {
            return IDLE.createEnumerator(context);
        }

        @Override
        public SplitEnumerator<NumberSequenceSplit, Collection<NumberSequenceSplit>> restoreEnumerator(
                SplitEnumeratorContext<NumberSequenceSplit> context, Collection<NumberSequenceSplit> state) {
            throw new UnsupportedOperationException("a benchmark run is never restored");
        }

        @Override
        public SourceReader<RowData, NumberSequenceSplit> createReader(SourceReaderContext context) {
            Events events = new Events(
                    option("first-event.rate"), option("person.proportion"), option("auction.proportion"), option("bid.proportion"));
            long end = option("events.num"), stride = context.currentParallelism();
            return new SourceReader<>() {
                private long next = context.getIndexOfSubtask();

                @Override
                public InputStatus pollNext(ReaderOutput<RowData> output) {
                    int count = 0;
                    for (; count < EVENTS_PER_POLL && next < end; count++, next += stride) {
                        output.collect(events.event(next));
                    }
                    EMITTED.add(count);
                    return next < end ? InputStatus.MORE_AVAILABLE : InputStatus.END_OF_INPUT;
                }

                @Override public void start() { READERS.increment(); }
                @Override public List<NumberSequenceSplit> snapshotState(long checkpoint) { return List.of(); }
                @Override public CompletableFuture<Void> isAvailable() { return CompletableFuture.completedFuture(null); }
                @Override public void addSplits(List<NumberSequenceSplit> splits) {}
                @Override public void notifyNoMoreSplits() {}
                @Override public void close() {}
            };
        }
    }
}
