"""Triggers decide when a window fires, and when it is emptied."""

from __future__ import annotations

import operator
from enum import Enum
from typing import Any

from .common import Length, milliseconds
from .descriptors import ReducingStateDescriptor
from .functions import Subscriptable


class TriggerResult(Enum):
    CONTINUE, FIRE, PURGE, FIRE_AND_PURGE = range(4)

    def is_fire(self) -> bool:
        return bool(self._value_ & 1)

    def is_purge(self) -> bool:
        return bool(self._value_ & 2)


CONTINUE, FIRE = TriggerResult.CONTINUE, TriggerResult.FIRE


class Trigger(Subscriptable):
    """By itself it never fires."""

    TriggerContext = OnMergeContext = Subscriptable

    @classmethod
    def create(cls, *arguments: Any, **named: Any) -> Any:
        return cls(*arguments, **named)

    of = create

    def on_element(self, element: Any, timestamp: int, window: Any, ctx: Any) -> TriggerResult:
        return CONTINUE

    def on_event_time(self, time: int, window: Any, ctx: Any) -> TriggerResult:
        return CONTINUE

    def on_processing_time(self, time: int, window: Any, ctx: Any) -> TriggerResult:
        return CONTINUE

    def can_merge(self) -> bool:
        return isinstance(self, (EventTimeTrigger, ProcessingTimeTrigger, CountTrigger, ContinuousTrigger))

    def on_merge(self, window: Any, ctx: Any) -> None:
        """Called for the session that others have become."""

    def clear(self, window: Any, ctx: Any) -> None:
        """Called when a window is removed."""


class NeverTrigger(Trigger):
    pass


class EventTimeTrigger(Trigger):
    def on_element(self, element: Any, timestamp: int, window: Any, ctx: Any) -> TriggerResult:
        if window.max_timestamp() <= ctx.get_current_watermark():
            return FIRE
        ctx.register_event_time_timer(window.max_timestamp())
        return CONTINUE

    def on_event_time(self, time: int, window: Any, ctx: Any) -> TriggerResult:
        return FIRE if time == window.max_timestamp() else CONTINUE

    def clear(self, window: Any, ctx: Any) -> None:
        ctx.delete_event_time_timer(window.max_timestamp())


class ProcessingTimeTrigger(Trigger):
    def on_element(self, element: Any, timestamp: int, window: Any, ctx: Any) -> TriggerResult:
        ctx.register_processing_time_timer(window.max_timestamp())
        return CONTINUE

    def on_processing_time(self, time: int, window: Any, ctx: Any) -> TriggerResult:
        return FIRE

    def clear(self, window: Any, ctx: Any) -> None:
        ctx.delete_processing_time_timer(window.max_timestamp())


class CountTrigger(Trigger):
    def __init__(self, window_size: int) -> None:
        self.size, self.count = window_size, ReducingStateDescriptor("trigger-count", operator.add)

    def on_element(self, element: Any, timestamp: int, window: Any, ctx: Any) -> TriggerResult:
        count = ctx.get_partitioned_state(self.count)
        count.add(1)
        if count.get() < self.size:
            return CONTINUE
        count.clear()
        return FIRE

    def on_merge(self, window: Any, ctx: Any) -> None:
        ctx.merge_partitioned_state(self.count)

    def clear(self, window: Any, ctx: Any) -> None:
        ctx.get_partitioned_state(self.count).clear()


class ContinuousTrigger(Trigger):
    """Fires at each multiple of its interval, and at the end of the window."""

    domain = ""

    def __init__(self, interval: Length) -> None:
        self.interval, self.next = milliseconds(interval), ReducingStateDescriptor("trigger-time", min)

    def schedule(self, after: int, window: Any, ctx: Any) -> None:
        planned = ctx.get_partitioned_state(self.next)
        if planned.get() is None:
            planned.add(min(after - after % self.interval + self.interval, window.max_timestamp()))
            getattr(ctx, f"register_{self.domain}_timer")(planned.get())

    def on_time(self, time: int, window: Any, ctx: Any) -> TriggerResult:
        planned = ctx.get_partitioned_state(self.next)
        is_last = time == window.max_timestamp()
        if planned.get() != time:
            return FIRE if is_last else CONTINUE
        # A window by event time may get rows after the clock has passed its end. The next one plans anew.
        planned.clear()
        if not is_last:
            self.schedule(time, window, ctx)
        return FIRE

    def on_merge(self, window: Any, ctx: Any) -> None:
        ctx.merge_partitioned_state(self.next)
        if (time := ctx.get_partitioned_state(self.next).get()) is not None:
            getattr(ctx, f"register_{self.domain}_timer")(time)

    def clear(self, window: Any, ctx: Any) -> None:
        planned = ctx.get_partitioned_state(self.next)
        for time in {planned.get(), window.max_timestamp()} - {None}:
            getattr(ctx, f"delete_{self.domain}_timer")(time)
        planned.clear()


class ContinuousEventTimeTrigger(ContinuousTrigger):
    domain = "event_time"
    on_event_time = ContinuousTrigger.on_time

    def on_element(self, element: Any, timestamp: int, window: Any, ctx: Any) -> TriggerResult:
        if window.max_timestamp() <= ctx.get_current_watermark():
            return FIRE
        ctx.register_event_time_timer(window.max_timestamp())
        self.schedule(timestamp, window, ctx)
        return CONTINUE


class ContinuousProcessingTimeTrigger(ContinuousTrigger):
    domain = "processing_time"
    on_processing_time = ContinuousTrigger.on_time

    def on_element(self, element: Any, timestamp: int, window: Any, ctx: Any) -> TriggerResult:
        self.schedule(ctx.get_current_processing_time(), window, ctx)
        return CONTINUE


class PurgingTrigger(Trigger):
    def __init__(self, nested_trigger: Trigger) -> None:
        self.nested = nested_trigger

    @staticmethod
    def purging(result: TriggerResult) -> TriggerResult:
        return TriggerResult.FIRE_AND_PURGE if result.is_fire() else result

    def on_element(self, element: Any, timestamp: int, window: Any, ctx: Any) -> TriggerResult:
        return self.purging(self.nested.on_element(element, timestamp, window, ctx))

    def on_event_time(self, time: int, window: Any, ctx: Any) -> TriggerResult:
        return self.purging(self.nested.on_event_time(time, window, ctx))

    def on_processing_time(self, time: int, window: Any, ctx: Any) -> TriggerResult:
        return self.purging(self.nested.on_processing_time(time, window, ctx))

    def can_merge(self) -> bool:
        return self.nested.can_merge()

    def on_merge(self, window: Any, ctx: Any) -> None:
        self.nested.on_merge(window, ctx)

    def clear(self, window: Any, ctx: Any) -> None:
        self.nested.clear(window, ctx)
