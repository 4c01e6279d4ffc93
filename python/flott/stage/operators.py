"""Operators as data. Opening one gives a function for each of its inputs, which calls those of the next operators."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from inspect import isgeneratorfunction
from typing import Any

from flott_host.pyflink import Refusal

from ..datastream.common import OutputTag
from ..datastream.functions import check_finished
from ..datastream.typeinfo import TypeInformation
from .channel import EVENT_TIMER
from .context import Context, RuntimeContext, Task
from .pickles import UNPICKLABLE, copied
from .state import ValueState
from .timers import MAX_TIME, MIN_TIME

Emit = Callable[[Any], None]


class Ports:
    """Where an opened operator emits, and what it may use."""

    def __init__(self, task: Task, is_keyed: bool, emit: Emit, sides: Mapping[str, Emit], opened: list[Any]) -> None:
        self.task, self.is_keyed, self.emit, self.sides, self.opened = task, is_keyed, emit, sides, opened
        # Set by an operator with timers. It gets the timer's time and namespace.
        self.on_timer: Callable[[int, bytes], None] | None = None

    def open(self, function: Any) -> None:
        if hasattr(function, "open") and all(function is not other for other in self.opened):
            function.open(RuntimeContext(self.task, self.is_keyed))
            self.opened.append(function)

    def method(self, function: Any, name: str) -> Any:
        """Opens a function, which is an object with this method or a plain callable."""
        self.open(function)
        return getattr(function, name, function)

    def emit_all(self, results: Iterable[Any] | None) -> None:
        for result in results or ():
            if type(result) is tuple and len(result) == 2 and type(result[0]) is OutputTag:
                if side := self.sides.get(result[0].tag_id):
                    side(result[1])
            else:
                self.emit(result)


class Operator:
    # Whether each row gives one row with its time, so that watermarks can be made after it instead of before.
    keeps_rows = False

    def open(self, ports: Ports) -> Sequence[Emit]:
        return [ports.emit]


class Identity(Operator):
    keeps_rows = True


class Discard(Identity):
    def open(self, ports: Ports) -> Sequence[Emit]:
        return [lambda _: None]


@dataclass
class Spread:
    """Keys for rows that have none. Those of one task keep their order if they share a key."""

    keeps_order: bool
    count: int = 0

    def open(self, context: RuntimeContext) -> None:
        self.count = context.get_index_of_this_subtask()

    def get_key(self, _value: Any) -> int:
        self.count += not self.keeps_order
        return self.count % 1024


@dataclass
class Address(Operator):
    """Pairs each row with the task that a partitioner chooses. The engine has no such route, so the pairs go to all tasks."""

    partitioner: Any
    key: Any
    type: TypeInformation
    tasks: int = 1
    keeps_rows = True

    def open(self, ports: Ports) -> Sequence[Emit]:
        partition, key_of = ports.method(self.partitioner, "partition"), ports.method(self.key, "get_key")
        convert = self.type.converter()

        def address(value: Any) -> None:
            task = partition(key_of(value), self.tasks)
            if task not in range(self.tasks):
                raise Refusal(f"the partitioner returned {task!r:.200}, but there are {self.tasks} tasks, counted from 0")
            ports.emit((int(task), convert(value) if convert and value is not None else value))

        return [address]


class Receive(Operator):
    """Keeps the rows that `Address` has meant for this task."""

    def open(self, ports: Ports) -> Sequence[Emit]:
        # A job may run with fewer tasks than its program has counted on.
        own, tasks = ports.task.subtask, ports.task.parallelism
        return [lambda pair: ports.emit(pair[1]) if pair[0] % tasks == own else None]


@dataclass
class Map(Operator):
    function: Any
    methods: Sequence[str] = ("map",)
    keeps_rows = True

    def open(self, ports: Ports) -> Sequence[Emit]:
        # As in PyFlink, only the map of two streams can return None for no row.
        emit, emits_none = ports.emit, len(self.methods) == 1

        def mapping(function: Callable[[Any], Any]) -> Emit:
            def apply(value: Any) -> None:
                result = function(value)
                if type(result) is tuple and len(result) == 2 and type(result[0]) is OutputTag:
                    ports.emit_all((result,))
                elif result is not None or emits_none:
                    emit(result)

            return apply

        return [mapping(ports.method(self.function, name)) for name in self.methods]


@dataclass
class FlatMap(Operator):
    function: Any
    methods: Sequence[str] = ("flat_map",)

    def open(self, ports: Ports) -> Sequence[Emit]:
        def flattening(function: Callable[[Any], Any]) -> Emit:
            return lambda value: ports.emit_all(function(value))

        return [flattening(ports.method(self.function, name)) for name in self.methods]


@dataclass
class Filter(Operator):
    function: Any

    def open(self, ports: Ports) -> Sequence[Emit]:
        passes, emit = ports.method(self.function, "filter"), ports.emit

        def sift(value: Any) -> None:
            if verdict := passes(value):
                if verdict is not True:
                    check_finished("filter", verdict)
                emit(value)

        return [sift]


@dataclass
class Timestamps(Operator):
    assigner: Any

    def open(self, ports: Ports) -> Sequence[Emit]:
        extract, task, emit = getattr(self.assigner, "extract_timestamp", self.assigner), ports.task, ports.emit

        def assign(value: Any) -> None:
            before = task.time
            task.time = int(extract(value, MIN_TIME if before is None else before))
            emit(value)
            task.time = before

        return [assign]


@dataclass
class Process(Operator):
    function: Any
    methods: Sequence[str] = ("process_element",)

    def open(self, ports: Ports) -> Sequence[Emit]:
        def processing(name: str) -> Emit:
            is_broadcast = name == "process_broadcast_element"
            function, emit, emit_all = ports.method(self.function, name), ports.emit, ports.emit_all
            context = Context(ports.task, ports.is_keyed and not is_broadcast, is_broadcast)
            has_warned = False

            def process(value: Any) -> None:
                nonlocal has_warned
                results = function(value, context)
                if type(results) is str and not has_warned:
                    has_warned = True
                    print(f"warning: {name} returns a string, so each letter is a row, as in PyFlink; write yield instead of return")
                emit_all(results)

            def generate(value: Any) -> None:
                for result in function(value, context):
                    if type(result) is tuple and len(result) == 2:
                        emit_all((result,))
                    else:
                        emit(result)

            # A generator returns no string, and often yields nothing.
            return generate if isgeneratorfunction(function) else process

        of_timers = Context(ports.task, True)
        ports.on_timer = lambda time, _: ports.emit_all(self.function.on_timer(time, of_timers))
        return [processing(name) for name in self.methods]


@dataclass
class Reduce(Operator):
    function: Any

    def open(self, ports: Ports) -> Sequence[Emit]:
        reduce, task, emit = ports.method(self.function, "reduce"), ports.task, ports.emit
        total = ValueState[Any](task.store, "$reduced")

        def add(value: Any) -> None:
            before = total.value()
            value = value if before is None else reduce(before, value)
            total.update(value)
            if not task.is_batch:
                emit(value)
            elif before is None:
                task.timers.register(EVENT_TIMER, MAX_TIME, b"")

        ports.on_timer = lambda *_: emit(total.value())
        return [add]


def copied_if_possible(value: Any) -> Any:
    """The next function of the stage may take what cannot be pickled, such as a response."""
    try:
        return copied(value)
    except (Refusal, *UNPICKLABLE):
        return value


@dataclass
class AsyncCalls(Operator):
    """Its one function takes a whole batch: a list of pairs of time and value."""

    function: Any
    timeout_ms: int
    capacity: int
    retries: Any

    def open(self, ports: Ports) -> Sequence[Emit]:
        import asyncio

        from flott_host.asynchronous import Loop, ends_within

        loop, retries, done = Loop(), self.retries, ports.task.channel.host.done
        invoke = ports.method(self.function, "async_invoke")

        def kept(results: Iterable[Any] | None) -> list[Any]:
            """They are emitted after the batch, and until then other calls may change them."""
            return list(map(copied_if_possible, results or ()))

        async def attempt_all(value: Any) -> Any:
            attempt = 1
            while True:
                may_retry = retries is not None and retries.can_retry(attempt)
                try:
                    results = await invoke(value)
                    if not (may_retry and retries.result_predicate and retries.result_predicate(results)):
                        return kept(results)
                except Exception as error:
                    if not (may_retry and retries.exception_predicate and retries.exception_predicate(error)):
                        raise
                await asyncio.sleep(retries.get_backoff_time_millis(attempt) / 1000)
                attempt += 1

        async def call(row: tuple[int | None, Any]) -> Any:
            attempts = asyncio.ensure_future(attempt_all(row[1]))
            if self.timeout_ms <= 0:
                return await attempts
            if await ends_within(attempts, self.timeout_ms / 1000):
                return attempts.result()
            if not hasattr(self.function, "timeout"):
                raise TimeoutError(f"the call for {row[1]!r:.200} took more than {self.timeout_ms} ms")
            return kept(self.function.timeout(row[1]))

        def call_all(rows: list[tuple[int | None, Any]]) -> None:
            for (ports.task.time, _), results in zip(rows, loop.map(call, rows, self.capacity, done), strict=True):
                ports.emit_all(results)
            done.clear()

        return [call_all]
