"""Windows, and what assigns rows to them. Snapshots hold the namespaces."""

from __future__ import annotations

import pickle
import struct
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from ..stage.pickles import key_bytes
from .common import Length, Unsupported, milliseconds
from .descriptors import ValueStateDescriptor
from .functions import Subscriptable
from .triggers import CountTrigger, EventTimeTrigger, NeverTrigger, ProcessingTimeTrigger, PurgingTrigger, Trigger

SPAN = struct.Struct("<cqq")
MAX_TIME = (1 << 63) - 1
# Windows of one row.
OVERLAP_MAX = 100_000


class Window:
    def max_timestamp(self) -> int:
        return MAX_TIME

    def namespace(self) -> bytes:
        return key_bytes(self)


@dataclass(frozen=True, order=True)
class TimeWindow(Window):
    start: int
    end: int

    def max_timestamp(self) -> int:
        return self.end - 1

    def intersects(self, other: TimeWindow) -> bool:
        return self.start <= other.end and self.end >= other.start

    def cover(self, other: TimeWindow) -> TimeWindow:
        return TimeWindow(min(self.start, other.start), max(self.end, other.end))

    @staticmethod
    def get_window_start_with_offset(timestamp: int, offset: int, window_size: int) -> int:
        return timestamp - (timestamp - offset) % window_size

    def namespace(self) -> bytes:
        return SPAN.pack(b"T", self.start, self.end)


@dataclass(frozen=True)
class CountWindow(Window):
    id: int

    def namespace(self) -> bytes:
        return SPAN.pack(b"C", self.id, 0)


@dataclass(frozen=True)
class GlobalWindow(Window):
    def __repr__(self) -> str:
        return "GlobalWindow"

    @staticmethod
    def get() -> GlobalWindow:
        return GlobalWindow()

    def namespace(self) -> bytes:
        return SPAN.pack(b"G", 0, 0)


def window_of(namespace: bytes) -> Any:
    if namespace[:1] not in b"TCG":
        return pickle.loads(namespace)
    kind, first, second = SPAN.unpack(namespace)
    return TimeWindow(first, second) if kind == b"T" else CountWindow(first) if kind == b"C" else GlobalWindow()


class WindowAssigner(Subscriptable):
    WindowAssignerContext = Subscriptable
    by_event_time = False

    def assign_windows(self, element: Any, timestamp: int, context: Any) -> Iterable[Any]:
        raise NotImplementedError

    def get_default_trigger(self, env: Any) -> Trigger:
        return EventTimeTrigger() if self.is_event_time() else ProcessingTimeTrigger()

    def is_event_time(self) -> bool:
        return self.by_event_time


class SlidingWindows(WindowAssigner):
    def __init__(self, size: Length, slide: Length, offset: Length | None = None) -> None:
        self.size, self.slide, self.offset = milliseconds(size), milliseconds(slide), milliseconds(offset or 0)
        if self.size <= 0 or self.slide <= 0 or self.size > self.slide * OVERLAP_MAX:
            raise ValueError(f"the size and the slide of windows are above zero, and at most {OVERLAP_MAX} windows overlap")
        # The windows of the last row, and the times that have the same.
        self.since = self.until = 0
        self.known: list[tuple[int, bytes]] = []

    @classmethod
    def of(cls, *arguments: Any, **named: Any) -> SlidingWindows:
        return cls(*arguments, **named)

    def namespaces(self, time: int) -> list[tuple[int, bytes]]:
        """The end and the namespace of each window of a time."""
        if not self.since <= time < self.until:
            last = time - (time - self.offset) % self.slide
            starts = range(last, time - self.size, -self.slide)
            self.known = [(start + self.size, SPAN.pack(b"T", start, start + self.size)) for start in starts]
            self.since, self.until = (last, last + self.slide) if self.size % self.slide == 0 else (time, time + 1)
        return self.known

    def assign_windows(self, element: Any, timestamp: int, context: Any) -> Iterable[TimeWindow]:
        time = timestamp if self.is_event_time() else context.get_current_processing_time()
        return [TimeWindow(end - self.size, end) for end, _ in self.namespaces(time)]


class SlidingProcessingTimeWindows(SlidingWindows):
    pass


class SlidingEventTimeWindows(SlidingWindows):
    by_event_time = True


class TumblingProcessingTimeWindows(SlidingWindows):
    def __init__(self, size: Length, offset: Length | None = None) -> None:
        super().__init__(size, size, offset)


class TumblingEventTimeWindows(TumblingProcessingTimeWindows):
    by_event_time = True


class SessionWindows(WindowAssigner):
    def __init_subclass__(cls) -> None:
        if hasattr(cls, "merge_windows"):
            raise Unsupported(f"{cls.__name__}.merge_windows is not supported; sessions merge if they overlap")

    def __init__(self, gap: Any) -> None:
        """A length, or what extracts one from a row."""
        self.gap = gap

    @classmethod
    def with_gap(cls, size: Length) -> SessionWindows:
        return cls(milliseconds(size))

    @classmethod
    def with_dynamic_gap(cls, extractor: Any) -> SessionWindows:
        return cls(getattr(extractor, "extract", extractor))

    def assign_windows(self, element: Any, timestamp: int, context: Any) -> Iterable[TimeWindow]:
        gap = self.gap(element) if callable(self.gap) else self.gap
        if gap <= 0:
            raise ValueError(f"the gap of a session is above zero, not {gap}")
        time = timestamp if self.is_event_time() else context.get_current_processing_time()
        return [TimeWindow(time, time + gap)]


class ProcessingTimeSessionWindows(SessionWindows):
    pass


class EventTimeSessionWindows(SessionWindows):
    by_event_time = True


DynamicProcessingTimeSessionWindows, DynamicEventTimeSessionWindows = ProcessingTimeSessionWindows, EventTimeSessionWindows


class GlobalWindows(WindowAssigner):
    @staticmethod
    def create() -> GlobalWindows:
        return GlobalWindows()

    def assign_windows(self, element: Any, timestamp: int, context: Any) -> Iterable[GlobalWindow]:
        return [GlobalWindow()]

    def get_default_trigger(self, env: Any) -> Trigger:
        return NeverTrigger()


class CountSlidingWindowAssigner(WindowAssigner):
    def __init__(self, window_size: int, window_slide: int = 0) -> None:
        self.size, self.slide, self.count = window_size, window_slide or window_size, ValueStateDescriptor("window-count")
        if self.size <= 0 or self.slide <= 0 or self.size > self.slide * OVERLAP_MAX:
            raise ValueError(f"the size and the slide of windows are above zero, and at most {OVERLAP_MAX} windows overlap")

    @classmethod
    def of(cls, window_size: int, window_slide: int = 0) -> CountSlidingWindowAssigner:
        return cls(window_size, window_slide)

    def assign_windows(self, element: Any, timestamp: int, context: Any) -> Iterable[CountWindow]:
        state = context.get_runtime_context().get_state(self.count)
        before = state.value() or 0
        state.update(before + 1)
        return [CountWindow(id) for id in range(before // self.slide, max((before - self.size) // self.slide, -1), -1)]

    def get_default_trigger(self, env: Any) -> Trigger:
        # A full window gets no more rows, so it would only take room.
        return PurgingTrigger(CountTrigger(self.size))


CountTumblingWindowAssigner = CountSlidingWindowAssigner
