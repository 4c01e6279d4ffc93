"""A stage of operators: it decodes a batch, passes each row down its chain, and encodes what comes out."""

from __future__ import annotations

import marshal
import pickle
from array import array
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from functools import lru_cache
from itertools import accumulate, repeat
from operator import add, itemgetter, length_hint
from pickle import dumps
from struct import pack
from typing import Any

from flott_host.columns import EPOCH, Type, read, write
from flott_host.pyflink import PLAIN_ROW_SIZE, Row, RowKind, named_row
from flott_host.wire import Reader, Writer

from ..datastream.common import Instant, TimeDomain
from ..datastream.typeinfo import Convert, TypeInformation
from .channel import EVENT_TIMER, UNKEYED, Channel, Request
from .context import Task
from .operators import AsyncCalls, Emit, Operator, Ports
from .pickles import (
    IMMUTABLE,
    KEY_MARK,
    MARKS,
    MARSHAL_VERSION,
    MARSHALLED,
    PICKLE_MARK,
    PROTOCOL,
    RECENT_KEYS_MAX,
    ROW_MARK,
    UNPICKLABLE,
    Apart,
    EqualKeys,
    checked,
    copied,
    has_forms,
    key_bytes,
    key_of,
    row_of,
)
from .state import ListState, expire
from .store import KEY_FORM, NoKey
from .timers import EXPIRY, MAX_TIME, MIN_TIME

# More rows than this go to the task in the middle of a batch.
PENDING_ROWS_MAX = 8192
BYTES, INT, BIGINT = Type("Bytes"), Type("Int"), Type("BigInt")
# The namespace of the timer at which a batch job takes the rows of a key that have waited for the end of its input.
SORTED = b"\1"


@dataclass
class Output:
    """Rows for another stage are bytes. Those for a table have `width` columns, which `fields` gives."""

    type: TypeInformation
    key: Any = None
    fields: Callable[[Any], Sequence[Any]] | None = None
    width: int = 0
    key_type: TypeInformation | None = None
    is_for_stage: bool = False

    def __reduce__(self) -> tuple[Any, ...]:
        return Output, (self.type, Apart(self.key), self.fields, self.width, self.key_type, self.is_for_stage)


@dataclass
class Link:
    """An operator, and who reads it: by the id of a side output, or None."""

    operator: Operator
    readers: list[tuple[str | None, Link | Output]] = field(default_factory=list)
    # The declared type of each output that an operator of this stage reads.
    types: dict[str | None, TypeInformation] = field(default_factory=dict)
    makes_watermarks: bool = False

    def converter(self, tag: str | None) -> Convert | None:
        """PyFlink hands a value to a sole reader as it is, and otherwise serialises it."""
        is_serialised = tag is not None or len(self.readers) > 1 or self.makes_watermarks
        return self.types[tag].converter() if is_serialised and tag in self.types else None

    def __reduce__(self) -> tuple[Any, ...]:
        return Link, (Apart(self.operator), self.readers, self.types, self.makes_watermarks)


def with_instants(ty: Type) -> Convert | None:
    """A TIMESTAMP_LTZ is a datetime to a function of SQL, but an Instant in a stream. None if the type has none."""
    inner = list(map(with_instants, ty.children))
    if ty.kind != "TimestampLtz" and not any(inner):
        return None
    parts, second = [one or (lambda value: value) for one in inner], timedelta(seconds=1)
    converters: dict[str, Convert] = {
        "Row": lambda row: named_row(ty.names, [one(value) if one else value for one, value in zip(inner, row, strict=True)]),
        "Map": lambda entries: dict(zip(map(parts[0], entries), map(parts[1], entries.values()), strict=True)),
        "Array": lambda items: list(map(parts[0], items)),
        "TimestampLtz": lambda moment: Instant((moment - EPOCH) // second, moment.microsecond * 1000),
    }
    convert = converters[ty.kind]
    return lambda value: None if value is None else convert(value)


@dataclass
class TableRows:
    """Input from a table: a time, perhaps the kind of change, and its columns. Without names, the value is the one column."""

    names: list[str] | None
    has_kind: bool = False

    def decode(self, types: list[tuple[Type, Convert | None]], reader: Reader) -> list[Any]:
        columns = [list(map(convert, read(ty, reader))) if convert else read(ty, reader) for ty, convert in types]
        if self.names is None:
            return columns[0]
        rows = list(map(named_row, repeat(self.names), map(list, zip(*columns[self.has_kind :], strict=True))))
        for row, kind in zip(rows, columns[0] if self.has_kind else (), strict=False):
            row.set_row_kind(RowKind[kind])
        return rows


@dataclass
class Chain:
    name: str
    head: Link
    outputs: list[Output]
    is_keyed: bool
    # Otherwise the columns are a key if it is keyed, the time, the number of the operator's input, and the row.
    table: TableRows | None
    is_batch: bool
    sorts: bool
    # Whether rows with keys wait for the end of all inputs, and whether the head must not know of those keys.
    waits: bool = False
    hides_keys: bool = False
    key_type: TypeInformation | None = None
    # The fingerprints of its head and of all operators that only their order tells from it.
    twins: Sequence[str] = ()

    def start(self, channel: Channel, request: Request, result: Type, parameters: list[Type]) -> RunningChain:
        task = Task(channel, self.name, request.numbers, request.values(), self.is_batch)
        if self.twins:
            task.check_order(self.twins)
        return RunningChain(self, task, result, parameters)


def write_bytes(values: list[bytes], writer: Writer) -> None:
    write_joined(len(values), map(len, values), b"".join(values), writer)


def write_joined(count: int, lengths: Iterable[int], joined: bytes, writer: Writer) -> None:
    writer.node(count, 0)
    writer.buffer(b"")
    writer.buffer(pack(f"{count + 1}i", 0, *accumulate(lengths)))
    writer.buffer(joined)


def write_keys(keys: list[Any], writer: Writer) -> None:
    """Strings are encoded only here, all at once if they can be."""
    try:
        joined = f"s{'s'.join(keys)}".encode("ascii")
    except (TypeError, UnicodeError):
        return write_bytes([key if type(key) is bytes else key_bytes(key) for key in keys], writer)
    write_joined(len(keys), map(add, map(len, keys), repeat(1)), joined, writer)


def write_numbers(ty: Type, values: list[Any], writer: Writer) -> None:
    try:
        numbers = array("i" if ty is INT else "q", values)
        nulls = 0
    except TypeError:
        if (nulls := values.count(None)) < len(values):
            return write(ty, values, writer)
        numbers = array("i" if ty is INT else "q", [0]) * nulls
    writer.node(len(values), nulls)
    writer.buffer(bytes((nulls + 7) // 8))
    writer.buffer(numbers.tobytes())


class Collected:
    """The rows of one output since the last reply."""

    def __init__(self, output: Output) -> None:
        self.output = output
        self.keys: list[str | bytes] = []
        self.times: list[int | None] = []
        self.values: list[Any] = []

    def encoder(self) -> Convert:
        """For the values that marshal does not take."""
        output, fields = self.output, self.output.fields
        names = output.is_for_stage and output.type.kind == "ROW" and dumps(list(output.type.names), PROTOCOL)

        def encode(value: Any) -> Any:
            if fields:
                row = fields(value)
                # Until they are written, the function may change a list or a row within them.
                return row if IMMUTABLE.issuperset(map(type, row)) else copied(row)
            try:
                if names and type(value) is Row and len(own := value.__dict__) == PLAIN_ROW_SIZE:
                    return ROW_MARK + dumps((names, own["_values"]), PROTOCOL)
                return dumps(value, PROTOCOL)
            except UNPICKLABLE:
                return checked(value, f"the row {value!r:.200}")

        return encode

    def key_encoder(self) -> Callable[[Any, bytes], tuple[bytes, bytes]]:
        """Gives the bytes of a key, and its row."""
        as_declared = self.output.key_type and self.output.key_type.key_converter()
        # Equal tuples of these have equal bytes. Beside them, 1.0 and True would be taken for 1.
        exact, recent = frozenset([str, int]), lru_cache(RECENT_KEYS_MAX)(key_bytes)
        equal = EqualKeys()

        def encode(key: Any, row: bytes) -> tuple[bytes, bytes]:
            key = as_declared(key) if as_declared else key
            if type(key) is tuple and exact.issuperset(map(type, key)):
                return recent(key), row
            if (stored := key_bytes(key)) not in equal.checked:
                equal.check(key, stored)
            return stored, KEY_MARK + dumps((key, row), PROTOCOL) if has_forms(key) else row

        return encode

    def collector(self, ports: Ports) -> Emit:
        output, task, keys, times, values = self.output, ports.task, self.keys, self.times, self.values
        convert, width, encode, encode_key = output.type.converter(), output.type.plain_width(), self.encoder(), self.key_encoder()
        select = output.key and ports.method(output.key, "get_key")
        plain, numbers = MARSHALLED if output.is_for_stage else (), output.type.numbers()
        as_declared = output.key_type and output.key_type.key_converter()
        # The type of the whole numbers that stay as they are.
        whole = int if not as_declared or type(as_declared(0)) is int else None

        def collect(value: Any) -> None:
            if convert and value is not None:
                if type(value) is not tuple or len(value) != width:
                    value = convert(value)
                else:
                    for at, kind in numbers:
                        if type(value[at]) is not kind:
                            value = convert(value)
                            break
            for part in value if type(value) is tuple and value else (value,):
                if type(part) not in plain:
                    row = encode(value)
                    break
            else:
                row = marshal.dumps(value, MARSHAL_VERSION)
            # Only now, since reading a long list hands over the rows so far.
            if select:
                key = select(value)
                if type(key) is not str:
                    key, row = (b"i%d" % key, row) if type(key) is whole else encode_key(key, row)
                keys.append(key)
            values.append(row)
            times.append(task.time)
            if len(times) >= PENDING_ROWS_MAX:
                task.channel.pause()

        return collect


class RunningChain:
    def __init__(self, chain: Chain, task: Task, result: Type, parameters: list[Type]) -> None:
        self.chain, self.task, self.result = chain, task, result
        self.columns = [(ty, with_instants(ty)) for ty in parameters[1:]]
        self.collected = [Collected(output) for output in chain.outputs]
        self.opened: list[Any] = []
        self.values: list[Any] = []
        self.rest: Iterator[Any] = iter(())
        self.timer: tuple[int, bytes] | None = None
        self.fired = 0
        task.channel.take_rows = self.take_rows
        if chain.key_type and chain.key_type.parts:
            task.as_declared = chain.key_type.key_converter(is_stored=False)
        self.ports, self.inputs = self.open(chain.head, chain.is_keyed and not chain.hides_keys)
        self.waiting = ListState[Any](task.store, "$waiting")

    def open(self, link: Link, is_keyed: bool = False) -> tuple[Ports, Sequence[Emit]]:
        def opened(reader: Link | Output, convert: Convert | None) -> Emit:
            if isinstance(reader, Link):
                emit = self.open(reader)[1][0]
                return (lambda value: emit(None if value is None else convert(value))) if convert else emit
            return next(one for one in self.collected if one.output is reader).collector(Ports(self.task, False, print, {}, self.opened))

        may_emit_state = is_keyed or len(getattr(link.operator, "methods", ())) > 1

        def all_of(tag: str | None) -> Emit:
            readers = [(opened(reader, link.converter(tag)), isinstance(reader, Link)) for own, reader in link.readers if own == tag]
            # An operator may change the value, which other readers and the state of this one still have.
            if len(readers) == 1 and not (link is self.chain.head and readers[0][1] and may_emit_state):
                return readers[0][0]

            def emit(value: Any) -> None:
                for reader, may_change in readers:
                    reader(copied(value) if may_change else value)

            return emit

        sides = {tag: all_of(tag) for tag in {tag for tag, _ in link.readers} if tag is not None}
        ports = Ports(self.task, is_keyed, all_of(None), sides, self.opened)
        return ports, link.operator.open(ports)

    def take_rows(self) -> bytes:
        counts, writer = [len(one.times) for one in self.collected], Writer()
        if not any(counts):
            return b""
        tags: list[int] = []
        keys: list[str | bytes] = []
        pickles: list[bytes] = []
        for tag, (one, count) in enumerate(zip(self.collected, counts, strict=True)):
            tags += [tag] * count
            keys += one.keys or [b""] * count
            pickles += [b""] * count if one.output.fields else one.values
        writer.node(len(tags), 0)
        writer.buffer(b"")
        write_numbers(INT, tags, writer)
        write_keys(keys, writer)
        write_numbers(BIGINT, times := [time for one in self.collected for time in one.times], writer)
        write_bytes(pickles, writer)
        types = iter(self.result.children[4:])
        for tag, one in enumerate(self.collected):
            before, after = [None] * sum(counts[:tag]), [None] * sum(counts[tag + 1 :])
            for at in range(one.output.width):
                write(next(types), [*before, *map(itemgetter(at), one.values), *after], writer)
            del one.keys[:], one.times[:], one.values[:]
        if self.result.names[-1] == "$clock":
            write_numbers(BIGINT, times, writer)
        return writer.finish(len(tags))

    def rows(self, request: Request) -> None:
        reader, task, chain, store = Reader(request.body), self.task, self.chain, self.task.store
        task.timers.watermark, self.timer = request.numbers[0], None
        keys, times = read(BYTES, reader) if chain.is_keyed else [], read(BIGINT, reader)
        inputs: Iterable[int] = repeat(0) if chain.table else read(INT, reader)
        self.values = chain.table.decode(self.columns, reader) if chain.table else read(BYTES, reader)
        self.rest, handlers = iter(self.values), self.inputs
        values = self.rest if chain.table else self.decoded(keys)
        if isinstance(chain.head.operator, AsyncCalls):
            rows, self.values = list(zip(times, values, strict=True)), []
            handlers[0](rows)
        elif not chain.is_keyed or not keys[0]:
            store.record = NoKey()
            for task.time, at, value in zip(times, inputs, values, strict=False):
                handlers[at](value)
        else:
            store.load(keys)
            records, waits = store.records, chain.sorts or chain.waits
            handlers = [self.sorting(at) for at in range(len(handlers))] if waits else handlers
            for key, task.time, at, value in zip(keys, times, inputs, values, strict=False):
                store.key, store.record = key, records[key]
                handlers[at](value)
        self.values = []

    def decoded(self, keys: list[bytes]) -> Iterator[Any]:
        """Each row only when its turn has come, so that an error names it."""

        def with_key(key: bytes, stored: bytes) -> Any:
            if stored[0] == KEY_MARK[0]:
                self.task.store.records[key][KEY_FORM], stored = pickle.loads(stored[1:])
            return row_of(stored)

        marks = set(map(itemgetter(0), self.values))
        if KEY_MARK[0] in marks:
            return map(with_key, keys, self.rest)
        return map(pickle.loads if marks == {PICKLE_MARK} else marshal.loads if marks.isdisjoint(MARKS) else row_of, self.rest)

    def sorting(self, at: int) -> Emit:
        def wait(value: Any) -> None:
            self.waiting.add((self.task.time, at, value))
            self.task.timers.register(EVENT_TIMER, MIN_TIME, SORTED)

        return wait

    def take_waiting(self) -> None:
        task, rows = self.task, self.waiting.get()
        task.timers.watermark = MIN_TIME
        for task.time, at, value in sorted(rows, key=lambda row: row[0] or 0) if self.chain.sorts else rows:
            self.inputs[at](value)
        task.timers.watermark = MAX_TIME
        del rows
        self.waiting.clear()

    def fire(self, request: Request) -> None:
        task, on_timer = self.task, self.ports.on_timer
        for kind, time, namespace in task.timers.fire(request):
            self.timer, self.fired = (time, task.store.key), self.fired + 1
            task.time, task.time_domain = time, TimeDomain.EVENT_TIME if kind == EVENT_TIMER else TimeDomain.PROCESSING_TIME
            if namespace[:1] == EXPIRY:
                expire(task.timers, namespace)
            elif namespace == SORTED:
                self.take_waiting()
            elif on_timer:
                on_timer(time, namespace)
        self.timer = None

    def snapshot(self, _request: Request) -> None:
        self.task.store.flush()
        if unkeyed := self.task.unkeyed():
            self.task.channel.add(UNKEYED, value=unkeyed)

    def progress(self) -> object:
        return length_hint(self.rest), self.fired

    def culprit(self) -> str:
        if self.timer:
            return f"at the timer {self.timer[0]} of the key {key_of(self.timer[1])!r:.200}"
        if not self.values or length_hint(self.rest) == len(self.values):
            return ""
        value = self.values[-1 - length_hint(self.rest)]
        return f"for the row {value if self.chain.table else row_of(value)!r:.1000}"
