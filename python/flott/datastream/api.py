"""All that `flott.datastream` offers."""

from flott_host.pyflink import Row, RowKind

from ..stage.context import RuntimeContext
from ..stage.state import AggregatingState, BroadcastState, ListState, MapState, ValueState
from .common import (
    CheckpointingMode,
    Configuration,
    DeliveryGuarantee,
    Duration,
    ExternalizedCheckpointRetention,
    Instant,
    OutputTag,
    RuntimeExecutionMode,
    Time,
    TimeCharacteristic,
    TimeDomain,
    WatermarkStrategy,
)
from .descriptors import (
    AggregatingStateDescriptor,
    ListStateDescriptor,
    MapStateDescriptor,
    ReducingStateDescriptor,
    StateTtlConfig,
    ValueStateDescriptor,
)
from .endpoints import NumberSequenceSource, Sink, Source
from .environment import CheckpointConfig, ExecutionConfig, RestartStrategies, StreamExecutionEnvironment
from .files import (
    BucketAssigner,
    Encoder,
    FileSink,
    FileSource,
    JdbcConnectionOptions,
    JdbcExecutionOptions,
    JdbcSink,
    OutputFileConfig,
    RollingPolicy,
    StreamFormat,
    StreamingFileSink,
)
from .formats import (
    AvroRowDeserializationSchema,
    AvroRowSerializationSchema,
    ByteArraySchema,
    CsvBulkWriters,
    CsvReaderFormat,
    CsvRowDeserializationSchema,
    CsvRowSerializationSchema,
    CsvSchema,
    JsonRowDeserializationSchema,
    JsonRowSerializationSchema,
    ParquetBulkWriters,
    ParquetColumnarRowInputFormat,
    RowFieldExtractorSchema,
    SimpleStringSchema,
)
from .functions import (
    AggregateFunction,
    AllWindowFunction,
    AsyncFunction,
    AsyncRetryStrategy,
    BroadcastProcessFunction,
    CoFlatMapFunction,
    CoMapFunction,
    CoProcessFunction,
    FilterFunction,
    FlatMapFunction,
    Function,
    KeyedBroadcastProcessFunction,
    KeyedCoProcessFunction,
    KeyedProcessFunction,
    KeySelector,
    MapFunction,
    Partitioner,
    ProcessAllWindowFunction,
    ProcessFunction,
    ProcessWindowFunction,
    ReduceFunction,
    SessionWindowTimeGapExtractor,
    TimestampAssigner,
    WindowFunction,
    async_retry_predicates,
)
from .kafka import (
    FlinkKafkaConsumer,
    FlinkKafkaProducer,
    KafkaOffsetResetStrategy,
    KafkaOffsetsInitializer,
    KafkaRecordSerializationSchema,
    KafkaSink,
    KafkaSource,
    KafkaTopicPartition,
    KafkaTopicSelector,
    Semantic,
)
from .streams import AsyncDataStream, BroadcastStream, ConnectedStreams, DataStream, DataStreamSink, KeyedStream, WindowedStream
from .triggers import (
    ContinuousEventTimeTrigger,
    ContinuousProcessingTimeTrigger,
    CountTrigger,
    EventTimeTrigger,
    NeverTrigger,
    ProcessingTimeTrigger,
    PurgingTrigger,
    Trigger,
    TriggerResult,
)
from .typeinfo import RowTypeInfo, TypeInformation, Types
from .windows import (
    CountSlidingWindowAssigner,
    CountTumblingWindowAssigner,
    CountWindow,
    DynamicEventTimeSessionWindows,
    DynamicProcessingTimeSessionWindows,
    EventTimeSessionWindows,
    GlobalWindow,
    GlobalWindows,
    ProcessingTimeSessionWindows,
    SlidingEventTimeWindows,
    SlidingProcessingTimeWindows,
    TimeWindow,
    TumblingEventTimeWindows,
    TumblingProcessingTimeWindows,
    Window,
    WindowAssigner,
)

# fmt: off
__all__ = [
    "AggregateFunction", "AggregatingState", "AggregatingStateDescriptor", "AllWindowFunction", "AsyncDataStream", "AsyncFunction",
    "AsyncRetryStrategy", "AvroRowDeserializationSchema", "AvroRowSerializationSchema", "BroadcastProcessFunction", "BroadcastState",
    "BroadcastStream", "BucketAssigner", "ByteArraySchema", "CheckpointConfig", "CheckpointingMode", "CoFlatMapFunction", "CoMapFunction",
    "CoProcessFunction", "Configuration", "ConnectedStreams", "ContinuousEventTimeTrigger", "ContinuousProcessingTimeTrigger",
    "CountSlidingWindowAssigner", "CountTrigger", "CountTumblingWindowAssigner", "CountWindow", "CsvBulkWriters", "CsvReaderFormat",
    "CsvRowDeserializationSchema", "CsvRowSerializationSchema", "CsvSchema", "DataStream", "DataStreamSink", "DeliveryGuarantee",
    "Duration", "DynamicEventTimeSessionWindows", "DynamicProcessingTimeSessionWindows", "Encoder", "EventTimeSessionWindows",
    "EventTimeTrigger", "ExecutionConfig", "ExternalizedCheckpointRetention", "FileSink", "FileSource", "FilterFunction", "FlatMapFunction",
    "FlinkKafkaConsumer", "FlinkKafkaProducer", "Function", "GlobalWindow", "GlobalWindows", "Instant", "JdbcConnectionOptions",
    "JdbcExecutionOptions", "JdbcSink", "JsonRowDeserializationSchema", "JsonRowSerializationSchema", "KafkaOffsetResetStrategy",
    "KafkaOffsetsInitializer", "KafkaRecordSerializationSchema", "KafkaSink", "KafkaSource", "KafkaTopicPartition", "KafkaTopicSelector",
    "KeySelector", "KeyedBroadcastProcessFunction", "KeyedCoProcessFunction", "KeyedProcessFunction", "KeyedStream", "ListState",
    "ListStateDescriptor", "MapFunction", "MapState", "MapStateDescriptor", "NeverTrigger", "NumberSequenceSource", "OutputFileConfig",
    "OutputTag", "ParquetBulkWriters", "ParquetColumnarRowInputFormat", "Partitioner", "ProcessAllWindowFunction", "ProcessFunction",
    "ProcessWindowFunction", "ProcessingTimeSessionWindows", "ProcessingTimeTrigger", "PurgingTrigger", "ReduceFunction",
    "ReducingStateDescriptor", "RestartStrategies", "RollingPolicy", "Row", "RowFieldExtractorSchema", "RowKind", "RowTypeInfo",
    "RuntimeContext", "RuntimeExecutionMode", "Semantic", "SessionWindowTimeGapExtractor", "SimpleStringSchema", "Sink",
    "SlidingEventTimeWindows", "SlidingProcessingTimeWindows", "Source", "StateTtlConfig", "StreamExecutionEnvironment", "StreamFormat",
    "StreamingFileSink", "Time", "TimeCharacteristic", "TimeDomain", "TimeWindow", "TimestampAssigner", "Trigger", "TriggerResult",
    "TumblingEventTimeWindows", "TumblingProcessingTimeWindows", "TypeInformation", "Types", "ValueState", "ValueStateDescriptor",
    "WatermarkStrategy", "Window", "WindowAssigner", "WindowFunction", "WindowedStream", "async_retry_predicates",
]
# fmt: on
