"""The base classes of users' functions. Where an operator calls one method, a plain function does as well."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from types import CoroutineType, SimpleNamespace
from typing import TYPE_CHECKING, Any

from flott_host.calls import is_async_def
from flott_host.pyflink import Refusal

from .common import Refusing

if TYPE_CHECKING:
    from ..stage.context import RuntimeContext

NEVER_AWAITED = "is asynchronous, and would never be awaited; use a plain def, or AsyncDataStream"


def check_synchronous(operation: str, function: object, *methods: str) -> None:
    for name in (*methods, "open", "on_timer"):
        if is_async_def(getattr(function, name, None)):
            raise TypeError(f"{type(function).__name__}.{name} {NEVER_AWAITED}")
    if methods and not hasattr(function, methods[0]) and is_async_def(function):
        raise TypeError(f"the function of {operation} {NEVER_AWAITED}")


def check_finished(operation: str, result: object) -> None:
    """For an `async def` behind a wrapper, where any result would do."""
    if type(result) is CoroutineType:
        result.close()
        raise Refusal(f"the function of {operation} {NEVER_AWAITED}")


class Subscriptable:
    def __class_getitem__(cls, _types: Any) -> Any:
        return cls


class Function(Subscriptable):
    def open(self, runtime_context: RuntimeContext) -> None:
        """Called before the first row of a task."""

    def close(self) -> None:
        """Called after the last."""


class MapFunction(Function):
    """Has `map(value)`."""


class FlatMapFunction(Function):
    """Has `flat_map(value)`, which yields."""


class FilterFunction(Function):
    """Has `filter(value)`."""


class KeySelector(Function):
    """Has `get_key(value)`."""


class Partitioner(Function):
    """Has `partition(key, num_partitions)`, which returns the index of a task."""


class ReduceFunction(Function):
    """Has `reduce(value1, value2)`."""


class AggregateFunction(Function):
    """Has `create_accumulator()`, `add(value, accumulator)`, `get_result(accumulator)`, and for sessions `merge(a, b)`."""


class CoMapFunction(Function):
    """Has `map1(value)` and `map2(value)`."""


class CoFlatMapFunction(Function):
    """Has `flat_map1(value)` and `flat_map2(value)`."""


class ProcessFunction(Function):
    """Has `process_element(value, ctx)`, which yields values, or pairs of an OutputTag and a value."""

    # For annotations. The contexts are in `flott.stage.context`.
    Context = OnTimerContext = ReadOnlyContext = Subscriptable

    def on_timer(self, timestamp: int, ctx: Any) -> Iterable[Any] | None:
        """Called for each timer of a keyed function."""
        return None


class KeyedProcessFunction(ProcessFunction):
    """After `key_by`, it has state and timers."""


class CoProcessFunction(ProcessFunction):
    """Has `process_element1(value, ctx)` and `process_element2(value, ctx)`."""


class KeyedCoProcessFunction(CoProcessFunction):
    """After `key_by`, it has state and timers."""


class BroadcastProcessFunction(ProcessFunction):
    """Also has `process_broadcast_element(value, ctx)`."""


class KeyedBroadcastProcessFunction(BroadcastProcessFunction):
    """After `key_by`, it has state and timers."""


class WindowFunction(Function):
    """Has `apply(key, window, inputs)`."""


class AllWindowFunction(Function):
    """Has `apply(window, inputs)`."""


class ProcessWindowFunction(Function):
    """Has `process(key, context, elements)`, and perhaps `clear(context)`."""

    Context = Subscriptable


class ProcessAllWindowFunction(ProcessWindowFunction):
    """Has `process(context, elements)`."""


class AsyncFunction(Function):
    """Has `async def async_invoke(value)`, which returns a list, and perhaps `timeout(value)`, which returns one in its place."""


class TimestampAssigner(Subscriptable):
    """Has `extract_timestamp(value, record_timestamp)`, which returns milliseconds."""


class SessionWindowTimeGapExtractor(Subscriptable):
    """Has `extract(element)`, which returns milliseconds."""


class Reducing(AggregateFunction):
    """A reduce function as an aggregate."""

    def __init__(self, function: Any) -> None:
        self.function, self.merge = function, getattr(function, "reduce", function)

    def open(self, runtime_context: RuntimeContext) -> None:
        if isinstance(self.function, Function):
            self.function.open(runtime_context)

    def close(self) -> None:
        if isinstance(self.function, Function):
            self.function.close()

    def create_accumulator(self) -> None:
        return None

    def add(self, value: Any, accumulator: Any) -> Any:
        return value if accumulator is None else self.merge(accumulator, value)

    def get_result(self, accumulator: Any) -> Any:
        return accumulator


Predicate = Callable[[Any], bool] | None


@dataclass
class AsyncRetryStrategy(Refusing):
    max_attempts: int
    initial_delay: int
    max_retry_delay: int
    multiplier: float
    result_predicate: Predicate
    exception_predicate: Predicate

    @staticmethod
    def no_restart() -> AsyncRetryStrategy:
        return AsyncRetryStrategy(0, 0, 0, 1, None, None)

    @staticmethod
    def fixed_delay(
        max_attempts: int, backoff_time_millis: int, result_predicate: Predicate = None, exception_predicate: Predicate = None
    ) -> AsyncRetryStrategy:
        return AsyncRetryStrategy(max_attempts, backoff_time_millis, backoff_time_millis, 1, result_predicate, exception_predicate)

    @classmethod
    def exponential_backoff(cls, *values: Any, **named: Any) -> AsyncRetryStrategy:
        return cls(*values, **named)

    def can_retry(self, current_attempts: int) -> bool:
        return current_attempts <= self.max_attempts

    def get_backoff_time_millis(self, current_attempts: int) -> float:
        return min(self.initial_delay * self.multiplier ** min(current_attempts - 1, 64), self.max_retry_delay)


async_retry_predicates = SimpleNamespace(
    empty_result_predicate=lambda results: not results,
    has_exception_predicate=lambda error: error is not None,
    exception_type_predicate=lambda error, expected_error_type: isinstance(error, expected_error_type),
)
