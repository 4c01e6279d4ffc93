"""Streams and their operations, with PyFlink's names."""

from __future__ import annotations

import copy
import pickle
import re
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Any, Generic, TypeVar, overload

from flott_host.pyflink import Row

from ..errors import warn
from ..stage import operators
from ..stage.windowing import Windows
from .common import Length, OutputTag, Refusing, Unsupported, WatermarkStrategy, ignored, milliseconds
from .descriptors import MapStateDescriptor
from .endpoints import Callback, Sink, TableSink
from .functions import AsyncRetryStrategy, Function, Reducing, check_synchronous
from .graph import Edge, Node
from .triggers import Trigger
from .typeinfo import PICKLED, TypeInformation, Types, given
from .windows import CountSlidingWindowAssigner, WindowAssigner

if TYPE_CHECKING:
    from .environment import ExecutionConfig, StreamExecutionEnvironment

NOT_ALIGNED = "only the strategy that from_source gets with a Kafka source can pause it"

T = TypeVar("T")
U = TypeVar("U")
S = TypeVar("S", bound="Settings")
OutputType = TypeInformation | Sequence[TypeInformation] | None


def kind_of(operation: str, function: object, *methods: str) -> str:
    """Checks a function, and names its operator."""
    if isinstance(function, type) and issubclass(function, Function):
        raise TypeError(f"{operation} needs an object, but got a class; write {function.__name__}()")
    if not callable(function) or len(methods) > 1 or isinstance(function, type) and hasattr(function, methods[0]):
        for method in methods:
            if isinstance(function, type) or not hasattr(function, method):
                raise TypeError(f"{operation} needs an object with the method {method}, but got {function!r}")
    check_synchronous(operation, function, *(method for method in methods if method != "async_invoke"))
    return type(function).__name__ if isinstance(function, Function) else operation


class Settings(Refusing):
    """Of the operator that was added last."""

    _node: Node

    def name(self: S, name: str) -> S:
        self._node.name = name
        return self

    def get_name(self) -> str:
        return self._node.name or self._node.kind

    def uid(self: S, uid: str) -> S:
        """Names its state, which then outlasts any edit of the job."""
        self._node.uid = uid
        return self

    def set_uid_hash(self: S, uid_hash: str) -> S:
        """Names its state, unless it has a uid."""
        if not re.fullmatch("[0-9a-fA-F]{32}", uid_hash):
            raise ValueError(f"a uid hash has 32 hexadecimal digits, not {uid_hash!r}")
        if self._node.uid in (None, self._node.uid_hash):
            self._node.uid = uid_hash
        self._node.uid_hash = uid_hash
        return self

    def set_parallelism(self: S, parallelism: int) -> S:
        if parallelism < 1:
            raise ValueError(f"a parallelism is at least 1, not {parallelism}")
        self._node.tasks = parallelism
        return self

    def force_non_parallel(self: S) -> S:
        return self.set_parallelism(1)

    set_description = set_buffer_timeout = start_new_chain = disable_chaining = slot_sharing_group = set_max_parallelism = ignored


class DataStreamSink(Settings):
    def __init__(self, node: Node) -> None:
        self._node = node


class CloseableIterator(Iterator[T]):
    """Closing it cancels its job."""

    def __init__(self, values: Iterator[T], close: Callable[[], None]) -> None:
        self._values, self.close = values, close

    def __next__(self) -> T:
        return next(self._values)

    next = __next__

    def __enter__(self) -> CloseableIterator[T]:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class DataStream(Settings, Generic[T]):
    def __init__(self, env: StreamExecutionEnvironment, edges: Sequence[Edge]) -> None:
        self._env, self._edges, self._node = env, list(edges), edges[-1].node

    def get_type(self) -> TypeInformation:
        return self._edges[0].row_type()

    def get_execution_environment(self) -> StreamExecutionEnvironment:
        return self._env

    def get_execution_config(self) -> ExecutionConfig:
        return self._env.get_config()

    def _then(self, kind: str, work: operators.Operator, type: OutputType, watermarks: WatermarkStrategy | None = None) -> DataStream[Any]:
        node = Node(kind, work, given(type), self._edges, watermarks, self._env._program.pickled(work))
        if not isinstance(work, operators.Identity | operators.Timestamps):
            self._env._operators.append(node)
        return DataStream(self._env, [Edge(node)])

    def _routed(self, route: str, key: Any = None, input: int = 0) -> list[Edge]:
        return [edge._replace(route=route, key=key, input=input) for edge in self._edges]

    def map(self, func: Callable[[T], U] | Function, output_type: OutputType = None) -> DataStream[U]:
        return self._then(kind_of("map", func, "map"), operators.Map(func), output_type)

    def flat_map(self, func: Callable[[T], Any] | Function, output_type: OutputType = None) -> DataStream[Any]:
        return self._then(kind_of("flat_map", func, "flat_map"), operators.FlatMap(func), output_type)

    def filter(self, func: Callable[[T], object] | Function) -> DataStream[T]:
        return self._then(kind_of("filter", func, "filter"), operators.Filter(func), self.get_type())

    def process(self, func: Function, output_type: OutputType = None) -> DataStream[Any]:
        return self._then(kind_of("process", func, "process_element"), operators.Process(func), output_type)

    def project(self, *field_indexes: int) -> DataStream[Any]:
        parts = self.get_type().parts
        type = Types.TUPLE([parts[at] for at in field_indexes]) if parts else None
        return self._then("project", operators.Map(lambda value: tuple(value[at] for at in field_indexes)), type)

    def assign_timestamps_and_watermarks(self, watermark_strategy: WatermarkStrategy) -> DataStream[T]:
        if watermark_strategy.alignment:
            warn(f"this stream is not aligned, since {NOT_ALIGNED}")
        work = operators.Timestamps(watermark_strategy.assigner) if watermark_strategy.assigner else operators.Identity()
        return self._without_key()._then("timestamps", work, self.get_type(), watermark_strategy)

    def _without_key(self) -> DataStream[T]:
        return DataStream(self._env, [edge._replace(route="forward", key=None) if edge.key else edge for edge in self._edges])

    def key_by(self, key_selector: Callable[[T], object] | Function, key_type: OutputType = None) -> KeyedStream[T]:
        kind_of("key_by", key_selector, "get_key")
        edges = self._routed("key", self._env._program.pickled(key_selector))
        return KeyedStream(self._env, [edge._replace(key_type=given(key_type)) for edge in edges])

    def window_all(self, window_assigner: WindowAssigner) -> WindowedStream[T]:
        return WindowedStream(self.key_by(lambda _: 0), window_assigner, has_key=False)

    def union(self, *streams: DataStream[T]) -> DataStream[T]:
        return DataStream(self._env, [edge for stream in (self, *streams) for edge in stream._without_key()._edges])

    def connect(self, ds: DataStream[Any] | BroadcastStream) -> ConnectedStreams:
        return ConnectedStreams(self, ds)

    def rebalance(self) -> DataStream[T]:
        return DataStream(self._env, self._routed("rebalance"))

    shuffle = rescale = rebalance

    def partition_custom(self, partitioner: Callable[[Any, int], int] | Function, key_selector: Any) -> DataStream[T]:
        kind_of("partition_custom", partitioner, "partition")
        kind_of("partition_custom", key_selector, "get_key")
        work = operators.Address(self._env._program.pickled(partitioner), self._env._program.pickled(key_selector), self.get_type())
        addressed = Node("partition", work, PICKLED, self._without_key()._edges)
        return DataStream(self._env, [Edge(Node("receive", operators.Receive(), self.get_type(), [Edge(addressed, route="broadcast")]))])

    def forward(self) -> DataStream[T]:
        return DataStream(self._env, self._routed("forward"))

    @overload
    def broadcast(self) -> DataStream[T]: ...

    @overload
    def broadcast(self, descriptor: MapStateDescriptor, /, *others: MapStateDescriptor) -> BroadcastStream: ...

    def broadcast(self, *descriptors: MapStateDescriptor) -> Any:
        return BroadcastStream(self) if descriptors else DataStream(self._env, self._routed("broadcast"))

    def get_side_output(self, output_tag: OutputTag) -> DataStream[Any]:
        self._node.has_side_output = True
        return DataStream(self._env, [Edge(self._node, output_tag.tag_id, type=given(output_tag.type_info))])

    def _sink(self, kind: str, work: object) -> DataStreamSink:
        stream = self._without_key()
        if any(edge.route != "forward" for edge in stream._edges):
            stream = stream._then("route", operators.Identity(), self.get_type())
        node = Node(kind, work, self.get_type(), stream._edges, code=self._env._program.pickled(work) if isinstance(work, Sink) else None)
        self._env._sinks.append(node)
        return DataStreamSink(node)

    def sink_to(self, sink: Sink | TableSink | Callable[[T], object]) -> DataStreamSink:
        """A function as the sink is called at least once for each value."""
        if not isinstance(sink, Sink | TableSink) and not callable(sink):
            raise TypeError(f"{sink!r} is no sink")
        if not isinstance(sink, TableSink):
            check_synchronous("sink_to", sink, "write", "prepare_commit", "commit")
        return self._sink(type(sink).__name__, sink if isinstance(sink, Sink | TableSink) else Callback(sink))

    def add_sink(self, sink_func: Sink | TableSink | Callable[[T], object]) -> DataStreamSink:
        return self.sink_to(sink_func)

    def print(self, sink_identifier: str | None = None) -> DataStreamSink:
        return self._sink("print", f"{sink_identifier}> " if sink_identifier else "")

    def execute_and_collect(self, job_execution_name: str | None = None, limit: int | None = None) -> Any:
        """An iterator of the values as they come, or with `limit` a list of the first."""
        changes = self._env._collect(self._without_key()._edges, job_execution_name)
        values = CloseableIterator((pickle.loads(change.row[0]) for change in changes), changes.close)
        if limit is None:
            return values
        with values:
            return list(islice(values, limit))


def by_field(position: Any, combine: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
    """Keeps the first value's other fields."""

    def reduce(first: Any, second: Any) -> Any:
        if not isinstance(first, tuple | list | Row | dict):
            return combine(first, second)
        result: Any = list(first) if isinstance(first, tuple) else copy.deepcopy(first)
        result[position] = combine(first[position], second[position])
        return tuple(result) if isinstance(first, tuple) else result

    return reduce


def by_row(position: Any, choose: Callable[..., Any]) -> Callable[[Any, Any], Any]:
    return lambda *values: choose(values, key=lambda value: value[position] if isinstance(value, tuple | list | Row | dict) else value)


class Aggregations(Refusing):
    reduce: Callable[..., DataStream[Any]]

    def _by(self, operation: str, position: int | str, function: Callable[[Any, Any], Any]) -> DataStream[Any]:
        stream = self.reduce(function)
        stream._node.kind += f"-{operation}-{position}"
        return stream

    def sum(self, position_to_sum: int | str = 0) -> DataStream[Any]:
        return self._by("sum", position_to_sum, by_field(position_to_sum, lambda one, other: one + other))

    def min(self, position_to_min: int | str = 0) -> DataStream[Any]:
        return self._by("min", position_to_min, by_field(position_to_min, min))

    def max(self, position_to_max: int | str = 0) -> DataStream[Any]:
        return self._by("max", position_to_max, by_field(position_to_max, max))

    def min_by(self, position_to_min_by: int | str = 0) -> DataStream[Any]:
        return self._by("min_by", position_to_min_by, by_row(position_to_min_by, min))

    def max_by(self, position_to_max_by: int | str = 0) -> DataStream[Any]:
        return self._by("max_by", position_to_max_by, by_row(position_to_max_by, max))


class KeyedStream(DataStream[T], Aggregations):
    """The next function has state and timers for each key."""

    def reduce(self, func: Callable[[T, T], T] | Function) -> DataStream[T]:
        return self._then(kind_of("reduce", func, "reduce"), operators.Reduce(func), self.get_type())

    def window(self, window_assigner: WindowAssigner) -> WindowedStream[T]:
        return WindowedStream(self, window_assigner, has_key=True)

    def count_window(self, size: int, slide: int = 0) -> WindowedStream[T]:
        return self.window(CountSlidingWindowAssigner(size, slide))


class WindowedStream(Aggregations, Generic[T]):
    def __init__(self, stream: KeyedStream[T], assigner: WindowAssigner, has_key: bool) -> None:
        self._stream = stream
        self._windows = Windows(assigner, assigner.get_default_trigger(stream._env), 0, None, None, None, has_key)

    def trigger(self, trigger: Trigger) -> WindowedStream[T]:
        self._windows.trigger = trigger
        return self

    def allowed_lateness(self, time_ms: Length) -> WindowedStream[T]:
        self._windows.lateness_ms = milliseconds(time_ms)
        return self

    def side_output_late_data(self, output_tag: OutputTag) -> WindowedStream[T]:
        self._windows.late_tag = output_tag
        return self

    def _with(self, operation: str, aggregate: Any, function: Any, type: OutputType) -> DataStream[Any]:
        windows = copy.copy(self._windows)
        windows.aggregate, windows.function = aggregate, function
        return self._stream._then(f"{self._windows.assigner.__class__.__name__}-{operation}", windows, type)

    def reduce(self, reduce_function: Any, window_function: Any = None, output_type: OutputType = None) -> DataStream[Any]:
        kind = kind_of("reduce", reduce_function, "reduce")
        return self._with(
            kind, Reducing(reduce_function), window_function, output_type or (None if window_function else self.get_input_type())
        )

    def aggregate(
        self, aggregate_function: Any, window_function: Any = None, accumulator_type: OutputType = None, output_type: OutputType = None
    ) -> DataStream[Any]:
        kind = kind_of("aggregate", aggregate_function, "create_accumulator", "add", "get_result")
        return self._with(kind, aggregate_function, window_function, output_type)

    def apply(self, window_function: Any, output_type: OutputType = None) -> DataStream[Any]:
        return self._with(kind_of("apply", window_function, "apply"), None, window_function, output_type)

    def process(self, process_window_function: Any, output_type: OutputType = None) -> DataStream[Any]:
        return self._with(kind_of("process", process_window_function, "process", "close"), None, process_window_function, output_type)

    def get_input_type(self) -> TypeInformation:
        return self._stream.get_type()


class BroadcastStream(Refusing):
    def __init__(self, stream: DataStream[Any]) -> None:
        self._edges = stream._routed("to_all", input=1)


class ConnectedStreams(Refusing):
    def __init__(self, first: DataStream[Any], second: DataStream[Any] | BroadcastStream) -> None:
        self._first, self._second = first, second

    def key_by(self, key_selector1: Any, key_selector2: Any, key_type: OutputType = None) -> ConnectedStreams:
        if isinstance(self._second, BroadcastStream):
            raise Unsupported("a broadcast stream has no key; call key_by on the other stream, before connect")
        return ConnectedStreams(self._first.key_by(key_selector1, key_type), self._second.key_by(key_selector2, key_type))

    def _then(self, operation: str, work: Any, func: Function, methods: Sequence[str], type: OutputType) -> DataStream[Any]:
        first, second = self._first._edges, [edge._replace(input=1) for edge in self._second._edges]
        if isinstance(self._second, DataStream):
            if isinstance(self._first, KeyedStream) != isinstance(self._second, KeyedStream) and second[0].route != "broadcast":
                raise ValueError("only one of two connected streams has a key; call key_by on both, or broadcast the second")
            second = [edge._replace(route="to_all") if edge.route == "broadcast" else edge for edge in second]
        both: DataStream[Any] = DataStream(self._first._env, first + second)
        return both._then(kind_of(operation, func, *methods), work(func, methods), type)

    def map(self, func: Function, output_type: OutputType = None) -> DataStream[Any]:
        return self._then("map", operators.Map, func, ["map1", "map2"], output_type)

    def flat_map(self, func: Function, output_type: OutputType = None) -> DataStream[Any]:
        return self._then("flat_map", operators.FlatMap, func, ["flat_map1", "flat_map2"], output_type)

    def process(self, func: Function, output_type: OutputType = None) -> DataStream[Any]:
        is_broadcast = isinstance(self._second, BroadcastStream)
        methods = ["process_element", "process_broadcast_element"] if is_broadcast else ["process_element1", "process_element2"]
        return self._then("process", operators.Process, func, methods, output_type)


class AsyncDataStream:
    """Results always keep the order of their rows. `capacity` limits the calls at a time in one task."""

    @staticmethod
    def ordered_wait_with_retry(
        data_stream: DataStream[Any],
        async_function: Any,
        timeout: Length,
        async_retry_strategy: AsyncRetryStrategy | None,
        capacity: int = 100,
        output_type: OutputType = None,
    ) -> DataStream[Any]:
        if capacity < 1:
            raise ValueError(f"the capacity is at least 1, not {capacity}")
        calls = operators.AsyncCalls(async_function, milliseconds(timeout), capacity, async_retry_strategy)
        return data_stream._without_key()._then(kind_of("async", async_function, "async_invoke"), calls, output_type)

    @staticmethod
    def ordered_wait(
        data_stream: DataStream[Any], async_function: Any, timeout: Length, capacity: int = 100, output_type: OutputType = None
    ) -> DataStream[Any]:
        return AsyncDataStream.ordered_wait_with_retry(data_stream, async_function, timeout, None, capacity, output_type)

    unordered_wait, unordered_wait_with_retry = ordered_wait, ordered_wait_with_retry
