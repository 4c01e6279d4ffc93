"""The operator of windows. A window's contents, trigger state and timers are under its namespace, in the record of its key."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from flott_host.pyflink import Metrics, Refusal

from ..datastream.common import OutputTag, Refusing, TimeDomain
from ..datastream.descriptors import StateDescriptor
from ..datastream.functions import AllWindowFunction, WindowFunction
from ..datastream.triggers import EventTimeTrigger, Trigger, TriggerResult
from ..datastream.windows import (
    CountSlidingWindowAssigner,
    GlobalWindows,
    SessionWindows,
    SlidingWindows,
    TimeWindow,
    Window,
    WindowAssigner,
    window_of,
)
from .channel import EVENT_TIMER, PROCESSING_TIMER
from .context import KeyedStateStore, RuntimeContext
from .operators import Emit, Operator, Ports
from .pickles import copied
from .state import AggregatingState, ListState, ValueState, clear
from .store import ListView
from .timers import MAX_TIME, now_ms

CONTENTS, SESSIONS = "$window", "$sessions"
# Marks a session whose function has asked for its `window_state`.
HAS_STATE = "$state"


@dataclass
class Windows(Operator):
    assigner: WindowAssigner
    trigger: Trigger
    lateness_ms: int
    late_tag: OutputTag | None
    # An AggregateFunction, or None to keep the elements.
    aggregate: Any
    # With `process` or `apply`, or None to emit the aggregate.
    function: Any
    has_key: bool

    def kind(self) -> str:
        """Snapshots hold it. Windows of another kind would never fire, or misread their contents."""
        assigner, contents = self.assigner, "their rows" if self.aggregate is None else "an aggregate"
        if isinstance(assigner, CountSlidingWindowAssigner):
            return f"windows of {assigner.size} rows every {assigner.slide} that keep {contents}"
        form = "sessions" if isinstance(assigner, SessionWindows) else "global windows" if type(assigner) is GlobalWindows else "windows"
        return f"{form} by {'event' if assigner.is_event_time() else 'processing'} time that keep {contents}"

    def open(self, ports: Ports) -> Sequence[Emit]:
        if (before := ports.task.kinds.setdefault(CONTENTS, self.kind())) != self.kind():
            raise Refusal(
                f"the snapshot has {before}, and the job has {self.kind()}; undo that edit, "
                "or drop the open windows with another uid and --allow-non-restored-state"
            )
        ports.open(self.aggregate)
        ports.open(self.function)
        windowing = Windowing(self, ports)
        ports.on_timer = windowing.on_timer
        is_plain = type(self.trigger) is EventTimeTrigger and not self.lateness_ms and self.assigner.is_event_time()
        slides = type(self.assigner).assign_windows is SlidingWindows.assign_windows
        return [windowing.add_to_plain if is_plain and slides else windowing.add]


class WindowContext(Refusing):
    """What assigners, triggers and window functions get."""

    def __init__(self, ports: Ports, is_merging: bool) -> None:
        self._task, self._is_merging, timers = ports.task, is_merging, ports.task.timers
        self._window: Any = None
        self._merged: list[bytes] = []
        self.current_processing_time = self.get_current_processing_time = now_ms
        self.current_watermark = self.get_current_watermark = timers.current_watermark
        self.register_event_time_timer, self.delete_event_time_timer = timers.register_event_time_timer, timers.delete_event_time_timer
        self.register_processing_time_timer = timers.register_processing_time_timer
        self.delete_processing_time_timer = timers.delete_processing_time_timer

    def _enter(self, window: Window) -> bytes:
        self._window, self._task.timers.namespace = window, window.namespace()
        return self._task.timers.namespace

    def window(self) -> Any:
        return self._window

    def window_state(self) -> KeyedStateStore:
        if self._is_merging:
            self._task.store.record[HAS_STATE, self._task.timers.namespace] = True
        return KeyedStateStore(self._task, namespace=self._task.timers.namespace)

    def global_state(self) -> KeyedStateStore:
        return KeyedStateStore(self._task)

    def get_runtime_context(self) -> RuntimeContext:
        return RuntimeContext(self._task)

    def get_metric_group(self) -> Metrics:
        return Metrics()

    def get_partitioned_state(self, state_descriptor: StateDescriptor) -> Any:
        return self._task.state(state_descriptor, self._task.timers.namespace)

    def merge_partitioned_state(self, state_descriptor: StateDescriptor) -> None:
        for namespace in self._merged:
            merge(self.get_partitioned_state(state_descriptor), self._task.state(state_descriptor, namespace))


def merge(target: Any, source: Any) -> None:
    if isinstance(target, ListState):
        target.add_all(source.get())
    elif (other := source.accumulator.value()) is not None:
        own = target.accumulator.value()
        target.accumulator.update(other if own is None else target.function.merge(own, other))
    source.clear()


class Windowing:
    def __init__(self, spec: Windows, ports: Ports) -> None:
        self.spec, self.ports, self.task, self.store, self.timers = spec, ports, ports.task, ports.task.store, ports.task.timers
        self.is_merging = isinstance(spec.assigner, SessionWindows)
        self.context, self.is_event_time = WindowContext(ports, self.is_merging), spec.assigner.is_event_time()
        self.kind = EVENT_TIMER if self.is_event_time else PROCESSING_TIMER
        self.checked_types: set[type] = set()
        self.has_dropped = False

    def contents(self, namespace: bytes) -> Any:
        handle: Any = (ListState if self.spec.aggregate is None else ValueState)(self.store, (CONTENTS, namespace))
        handle.checked_types = self.checked_types
        return AggregatingState(handle, self.spec.aggregate) if isinstance(handle, ValueState) else handle

    def cleanup_time(self, window: Window) -> int:
        return min(window.max_timestamp() + (self.spec.lateness_ms if self.is_event_time else 0), MAX_TIME)

    def is_late(self, window: Window) -> bool:
        return self.is_event_time and self.cleanup_time(window) <= self.timers.watermark

    def time(self) -> Any:
        if self.task.time is None and self.is_event_time:
            raise Refusal("a window by event time got a row without a timestamp; call assign_timestamps_and_watermarks before it")
        return self.task.time

    def add_to_plain(self, value: Any) -> None:
        """Windows that fire once, at their end, need no trigger."""
        assigner: Any = self.spec.assigner
        record, aggregate, windows = self.store.record, self.spec.aggregate, assigner.namespaces(self.time())
        # The latest comes first.
        if not windows or windows[0][0] - 1 <= self.timers.watermark:
            return self.skip(value)
        for end, namespace in windows:
            if end - 1 <= self.timers.watermark:
                break
            slot, own = (CONTENTS, namespace), value if len(windows) == 1 else copied(value)
            if slot not in record:
                self.timers.register(EVENT_TIMER, end - 1, namespace)
                self.contents(namespace).add(own)
            elif aggregate is None:
                record[slot].append(self.store, own)
            else:
                record[slot] = aggregate.add(own, record[slot])

    def add(self, value: Any) -> None:
        is_skipped, time = True, self.time()
        for window in (windows := list(self.spec.assigner.assign_windows(value, time, self.context))):
            window, home = self.merged(window) if self.is_merging else (window, window.namespace())
            if self.is_late(window):
                continue
            self.contents(home).add(value if len(windows) == 1 else copied(value))
            is_skipped, namespace = False, self.context._enter(window)
            self.react(self.spec.trigger.on_element(value, time, window, self.context), window, home)
            if self.cleanup_time(window) < MAX_TIME:
                self.timers.register(self.kind, self.cleanup_time(window), namespace)
        if is_skipped:
            self.skip(value)

    def skip(self, value: Any) -> None:
        if not self.is_event_time or self.time() + self.spec.lateness_ms > self.timers.watermark:
            return
        if self.spec.late_tag:
            self.ports.emit_all([(self.spec.late_tag, value)])
        elif not self.has_dropped:
            self.has_dropped = True
            print(f"warning: '{self.task.name}' drops late rows, first {value!r:.200}; side_output_late_data keeps them")

    def merged(self, window: Any) -> tuple[Window, bytes]:
        """The session that a window becomes a part of, and the namespace of its contents. Sessions are sorted."""
        sessions: list[tuple[int, int, bytes]] = self.store.record.get(SESSIONS, [])
        first = bisect_left(sessions, window.start, key=lambda session: session[1])
        end = bisect_left(sessions, window.end + 1, key=lambda session: session[0])
        parts = sessions[first:end]
        whole = TimeWindow(min(window.start, parts[0][0]), max(window.end, parts[-1][1])) if parts else window
        if not parts and self.is_late(whole):
            return whole, b""
        homes = [home for _, _, home in parts] or [whole.namespace()]
        # The longest list stays in its place.
        home = max(homes, key=lambda one: len(self.store.record.get((CONTENTS, one), ())) if self.spec.aggregate is None else 0)
        sessions[first:end] = [(whole.start, whole.end, home)]
        self.store.record[SESSIONS] = sessions
        if former := [TimeWindow(start, stop) for start, stop, _ in parts if (start, stop) != (whole.start, whole.end)]:
            self.context._enter(whole)
            self.context._merged = [one.namespace() for one in former]
            if any((HAS_STATE, namespace) in self.store.record for namespace in self.context._merged):
                raise Refusal("a session has grown after it fired, and would lose its window_state; as in PyFlink, use global_state")
            self.spec.trigger.on_merge(whole, self.context)
            for one in former:
                self.timers.delete(self.kind, self.cleanup_time(one), self.context._enter(one))
                self.spec.trigger.clear(one, self.context)
            for other in homes:
                if other != home:
                    merge(self.contents(home), self.contents(other))
        return whole, home

    def react(self, result: TriggerResult, window: Window, home: bytes) -> None:
        if result.is_fire() and (CONTENTS, home) in self.store.record and (contents := self.contents(home).get()) is not None:
            self.emit(window, contents)
        if result.is_purge():
            clear(self.store, (CONTENTS, home))

    def emit(self, window: Window, contents: Any) -> None:
        """As in PyFlink, the results have the time of the row or the timer that has fired the window."""
        spec = self.spec
        if spec.function is None:
            self.ports.emit(contents)
        else:
            key, elements = [self.task.current_key()] if spec.has_key else [], contents if spec.aggregate is None else [contents]
            if isinstance(elements, ListView):
                elements = elements.as_list_if_small()
            if hasattr(spec.function, "process") and not isinstance(spec.function, (WindowFunction, AllWindowFunction)):
                self.ports.emit_all(spec.function.process(*key, self.context, elements))
            else:
                self.ports.emit_all(getattr(spec.function, "apply", spec.function)(*key, window, elements))

    def on_timer(self, time: int, namespace: bytes) -> None:
        window: Any = window_of(namespace)
        trigger, home, at = self.spec.trigger, self.context._enter(window), 0
        sessions = self.store.record.get(SESSIONS, [])
        if self.is_merging:
            at = bisect_left(sessions, (window.start, window.end))
            if at == len(sessions) or sessions[at][:2] != (window.start, window.end):
                return
            home = sessions[at][2]
        is_event = self.task.time_domain is TimeDomain.EVENT_TIME
        self.react((trigger.on_event_time if is_event else trigger.on_processing_time)(time, window, self.context), window, home)
        if is_event != self.is_event_time or time != self.cleanup_time(window):
            return
        clear(self.store, (CONTENTS, home))
        trigger.clear(window, self.context)
        if hasattr(self.spec.function, "clear"):
            self.spec.function.clear(self.context)
        if self.is_merging:
            self.store.record.pop((HAS_STATE, namespace), None)
            del sessions[at]
            if not sessions:
                del self.store.record[SESSIONS]
