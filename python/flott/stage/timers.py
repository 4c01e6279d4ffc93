"""Timers. The engine keeps them in order of time, and a key's record says which still count."""

from __future__ import annotations

import heapq
import time
from collections.abc import Iterator

from flott_host.pyflink import Refusal

from .channel import EVENT_TIMER, PROCESSING_TIMER, Request
from .store import PagedMap, Store

MIN_TIME, MAX_TIME = -(1 << 63), (1 << 63) - 1
SLOT, ROUNDS = "$timers", "$rounds"
# Begins the namespace of a timer that removes expired state.
EXPIRY = b"\0"
# The namespace of the timer at which a batch job fires a key's timers of processing time.
LAST = b"\2"
# How often those may set further ones.
ROUNDS_MAX = 10_000


def now_ms() -> int:
    return time.time_ns() // 1_000_000


class Timers:
    """PyFlink's TimerService. `namespace` tells the timers of one window from those of another."""

    def __init__(self, store: Store, is_batch: bool = False) -> None:
        self.store, self.is_batch, self.watermark, self.namespace = store, is_batch, MIN_TIME, b""
        self.due: list[tuple[int, int, bytes, bytes]] = []
        # While timers fire: their kind, the time up to which none is missing, and each key's last.
        self.firing, self.until, self.count = 0, MIN_TIME, 0
        self.last: dict[bytes, int] = {}

    def current_processing_time(self) -> int:
        return now_ms()

    def current_watermark(self) -> int:
        return self.watermark

    def register_event_time_timer(self, timestamp: int) -> None:
        self.register(EVENT_TIMER, timestamp, self.namespace)

    def register_processing_time_timer(self, timestamp: int) -> None:
        self.register(PROCESSING_TIMER, timestamp, self.namespace)

    def delete_event_time_timer(self, timestamp: int) -> None:
        self.delete(EVENT_TIMER, timestamp, self.namespace)

    def delete_processing_time_timer(self, timestamp: int) -> None:
        self.delete(PROCESSING_TIMER, timestamp, self.namespace)

    def register(self, kind: int, timestamp: int, namespace: bytes) -> None:
        store, timestamp = self.store, int(timestamp)
        if not MIN_TIME <= timestamp <= MAX_TIME:
            raise ValueError(f"a timer is in milliseconds since 1970, and {timestamp} has more than 64 bits")
        own = store.record.get(SLOT) or store.record.setdefault(SLOT, PagedMap(SLOT))
        if not own.put(store, (kind, timestamp, namespace), None):
            return
        if self.is_batch and kind == PROCESSING_TIMER and namespace[:1] != EXPIRY:
            self.register(EVENT_TIMER, MAX_TIME, LAST)
        elif kind == self.firing and (timestamp <= self.until or timestamp < self.last[store.key]):
            self.count += 1
            heapq.heappush(self.due, (timestamp, self.count, store.key, namespace))
        else:
            store.channel.add(kind, store.key, namespace, b"", timestamp)

    def delete(self, kind: int, timestamp: int, namespace: bytes) -> bool:
        own = self.store.record.get(SLOT)
        return own is not None and own.remove(self.store, (kind, int(timestamp), namespace))

    def fire(self, request: Request) -> Iterator[tuple[int, int, bytes]]:
        """Selects the key of each due timer, and gives its kind, time and namespace."""
        entries, (self.watermark, self.until) = list(request.entries()), request.numbers
        self.due = [(timestamp, at, key, namespace) for at, (_, timestamp, key, namespace, _) in enumerate(entries)]
        self.last, self.count = {key: timestamp for timestamp, _, key, _ in self.due}, len(entries)
        self.store.load(self.last)
        self.firing = entries[0][0]
        while self.due:
            timestamp, _, key, namespace = heapq.heappop(self.due)
            self.store.select(key)
            if not self.delete(self.firing, timestamp, namespace):
                continue
            if namespace == LAST:
                yield from self.of_processing_time()
            else:
                yield self.firing, timestamp, namespace
        self.firing = 0

    def of_processing_time(self) -> Iterator[tuple[int, int, bytes]]:
        """All that the key has now. Those that they set are the next round."""
        record = self.store.record
        record[ROUNDS] = record.get(ROUNDS, 0) + 1
        if record[ROUNDS] > ROUNDS_MAX:
            raise Refusal(f"timers of processing time have set others {ROUNDS_MAX} times in a row, so this batch job would never end")
        timers = record[SLOT].items(self.store) if SLOT in record else ()
        for timer in sorted(one for one, _ in timers if one[0] == PROCESSING_TIMER and one[2][:1] != EXPIRY):
            if self.delete(*timer):
                yield timer
