"""The stages of users' own sources and sinks."""

from __future__ import annotations

import pickle
import threading
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, cast

from flott_host.columns import Type, read_batch
from flott_host.pyflink import RowKind, named_row
from flott_host.wire import Reader, Writer

from ..datastream.endpoints import Sink, Source
from ..datastream.functions import check_finished
from ..datastream.typeinfo import TypeInformation
from .chain import write_bytes
from .channel import UNKEYED, Channel, Request
from .context import RuntimeContext, Task
from .pickles import checked

QUEUED_MAX = 4096


@dataclass
class SourceStage:
    name: str
    source: Source
    type: TypeInformation

    def start(self, channel: Channel, request: Request, _result: Type, _parameters: list[Type]) -> Reading:
        return Reading(self, Task(channel, self.name, request.numbers, []), request.values()[0])


class Reading:
    """The source runs on a thread of its own, so that it may wait for as long as it likes."""

    def __init__(self, stage: SourceStage, task: Task, position: bytes) -> None:
        self.stage, self.channel, self.opened, self.committed = stage, task.channel, [stage.source], position
        self.queue: deque[tuple[bytes, Any]] = deque()
        self.has_rows, self.has_room = threading.Event(), threading.Event()
        self.has_ended = False
        self.error: BaseException | None = None
        stage.source.open(RuntimeContext(task, False))
        threading.Thread(target=self.fill, args=[pickle.loads(position) if position else None], daemon=True).start()

    def fill(self, start: Any) -> None:
        convert, queue = self.stage.type.converter(), self.queue
        try:
            for pair in self.stage.source.read(start):
                if not isinstance(pair, tuple | list) or len(pair) != 2:
                    raise TypeError(f"read must yield pairs of a value and the position after it, and not {pair!r:.200}")
                value, position = pair
                row = checked(convert(value) if convert and value is not None else value, "a row of the source")
                # A position that the source changes in place would run ahead of its row.
                queue.append((row, position if type(position) is int else checked(position, "the position of the source")))
                if not self.has_rows.is_set():
                    self.has_rows.set()
                while len(queue) >= QUEUED_MAX:
                    self.has_room.wait(1)
                    self.has_room.clear()
        except BaseException as error:  # noqa: BLE001
            self.error = error
        self.has_ended = True
        self.has_rows.set()

    def read(self, request: Request) -> str:
        source, queue = self.stage.source, self.queue
        self.has_rows.clear()
        if not queue and not self.has_ended:
            self.has_rows.wait(source._poll_seconds)
        has_ended = self.has_ended
        rows = [queue.popleft() for _ in range(min(len(queue), request.numbers[0], source._batch_rows))]
        self.has_room.set()
        if rows:
            writer, position = Writer(), rows[-1][1]
            writer.node(len(rows), 0)
            writer.buffer(b"")
            write_bytes([row for row, _ in rows], writer)
            self.channel.take_rows = lambda: writer.finish(len(rows))
            self.channel.add(UNKEYED, value=pickle.dumps(position) if type(position) is int else position)
            return "done"
        self.channel.take_rows = bytes
        if has_ended and self.error:
            raise self.error
        if has_ended and not source.is_bounded:
            # The job goes on, as one whose topic has no more messages does.
            time.sleep(source._poll_seconds)
        return "ended" if has_ended and source.is_bounded else "done"

    def commit(self, request: Request) -> None:
        self.channel.take_rows, (position,) = bytes, request.values()
        if position != self.committed:
            self.stage.source.commit(pickle.loads(position))
            self.committed = position


@dataclass
class SinkStage:
    name: str
    sink: Sink
    # Of the columns of a table. Without them, the one column has pickles.
    names: list[str] | None = None

    def start(self, channel: Channel, request: Request, _result: Type, parameters: list[Type]) -> Writing:
        return Writing(self, Task(channel, self.name, request.numbers, []), parameters)


class Writing:
    def __init__(self, stage: SinkStage, task: Task, parameters: list[Type]) -> None:
        self.stage, self.channel, self.parameters, self.opened = stage, task.channel, parameters, [stage.sink]
        self.written = 0
        self.current: list[Any] = []
        stage.sink.open(RuntimeContext(task, False))

    def rows(self, request: Request) -> None:
        names, write = self.stage.names, cast(Callable[[Any], object], self.stage.sink.write)
        for kind, *fields in zip(*read_batch(self.parameters, Reader(request.body)), strict=True):
            value = pickle.loads(fields[0]) if names is None else named_row(names, fields)
            if kind:
                value.set_row_kind(RowKind(kind))
            self.current = [value]
            if (result := write(value)) is not None:
                check_finished("sink_to", result)
            self.written += 1
        self.current = []

    def snapshot(self, _request: Request) -> None:
        if (committable := self.stage.sink.prepare_commit()) is not None:
            self.channel.add(UNKEYED, value=checked(committable, "the result of prepare_commit"))

    def commit(self, request: Request) -> None:
        for committable in request.values():
            self.stage.sink.commit(pickle.loads(committable))

    def progress(self) -> object:
        return self.written

    def culprit(self) -> str:
        return "".join(f"for the row {value!r:.1000}" for value in self.current)
