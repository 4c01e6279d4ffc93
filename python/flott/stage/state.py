"""The handles of keyed state, with PyFlink's methods. Each reads the record of the current key."""

from __future__ import annotations

import pickle
from collections.abc import Callable, Iterable, Iterator, Mapping
from operator import itemgetter, length_hint
from typing import Any, Generic, NoReturn, TypeVar

from .channel import PROCESSING_TIMER
from .pickles import checked, dumps
from .store import PagedList, PagedMap, Store, label
from .timers import EXPIRY, Timers, now_ms

K = TypeVar("K")
T = TypeVar("T")
NO_ENTRY = "remove needs an entry; call next first"


class State:
    """`slot` is the state's name, with a window's namespace if it has one."""

    def __init__(self, store: Store, slot: Any) -> None:
        self.store, self.slot = store, slot
        self.checked_types: set[type] = set()

    def check(self, value: object) -> None:
        checked(value, label(self.slot))
        self.checked_types.add(type(value))

    def clear(self) -> None:
        clear(self.store, self.slot)


def clear(store: Store, slot: Any) -> None:
    data = store.record.pop(slot, None)
    if type(data) in (PagedList, PagedMap):
        data.drop(store)


class ValueState(State, Generic[T]):
    def value(self) -> T | None:
        return self.store.record.get(self.slot)

    def update(self, value: T | None) -> None:
        if value is None:
            return self.clear()
        if type(value) not in self.checked_types:
            self.check(value)
        self.store.record[self.slot] = value


class ListState(State, Generic[T]):
    def get(self) -> Iterable[T]:
        items: PagedList | None = self.store.record.get(self.slot)
        return [] if items is None else items.view(self.store)

    def add(self, value: T) -> None:
        if type(value) not in self.checked_types:
            self.check(value)
        record = self.store.record
        if self.slot not in record:
            record[self.slot] = PagedList(self.slot)
        record[self.slot].append(self.store, value)

    def add_all(self, values: Iterable[T]) -> None:
        for value in values:
            self.add(value)

    def update(self, values: Iterable[T]) -> None:
        values = list(values)
        self.clear()
        self.add_all(values)

    def __iter__(self) -> Iterator[T]:
        return iter(self.get())


class Entries(Iterator[T]):
    """An iterator over the items of a long map, or over their first or second parts."""

    def __init__(self, of: MapMethods[Any, Any], items: Iterable[tuple[Any, Any]], part: int | None) -> None:
        self.of, self.rest, self.part = of, iter(items), part
        self.last: tuple[Any, Any] | None = None

    def __next__(self) -> Any:
        self.last = item = next(self.rest)
        return item if self.part is None else item[self.part]

    def __reduce__(self) -> NoReturn:
        raise TypeError("it holds an iterator over map state, of which list() makes a value")

    def remove(self) -> None:
        """Removes the entry that it gave last."""
        if self.last is None:
            raise ValueError(NO_ENTRY)
        self.of.remove(self.last[0])


class Listed(list[Any]):
    """Those of a short map. It is a list that starts anew in each loop, until `next` makes it an iterator as in PyFlink."""

    rest: Iterator[Any] | None = None
    is_iterator = False

    def __init__(self, of: MapMethods[Any, Any], items: list[tuple[Any, Any]], part: int | None) -> None:
        super().__init__(items if part is None else map(itemgetter(part), items))
        self.of, self.all, self.part = of, items, part

    def __iter__(self) -> Iterator[Any]:
        if self.rest is None or not self.is_iterator:
            self.rest = super().__iter__()
        return self.rest

    def __next__(self) -> Any:
        self.is_iterator = True
        return next(iter(self))

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (self[:],)

    def remove(self, *value: Any) -> None:
        """Without a value, removes from the map the entry that it gave last."""
        if value:
            return super().remove(*value)
        # A list tells its place by the length of its rest, which costs a loop nothing.
        if self.rest is None or not (count := len(self) - length_hint(self.rest)):
            raise ValueError(NO_ENTRY)
        key = (item := self.all[count - 1])[0]
        if len(self) != len(self.all) or self[count - 1] is not (item if self.part is None else item[self.part]):
            raise ValueError("remove cannot tell the entry, since this list was changed; call remove(key) of the map")
        self.of.remove(key)


class MapMethods(Generic[K, T]):
    """What follows from `get`, `contains`, `put`, `remove` and `_items`."""

    get: Callable[[K], T | None]
    contains: Callable[[K], bool]
    put: Callable[[K, T], None]
    remove: Callable[[K], None]
    _items: Callable[[], Iterable[tuple[K, T]]]

    def put_all(self, dict_value: Mapping[K, T] | Iterable[tuple[K, T]]) -> None:
        # PyFlink documents a dict, but takes pairs.
        for key, value in dict_value.items() if hasattr(dict_value, "items") else dict_value:
            self.put(key, value)

    def _parts(self, part: int | None) -> Listed | Entries[Any]:
        return Listed(self, items, part) if isinstance(items := self._items(), list) else Entries(self, items, part)

    def items(self) -> Iterator[tuple[K, T]]:
        return self._parts(None)

    def keys(self) -> Iterator[K]:
        return self._parts(0)

    def values(self) -> Iterator[T]:
        return self._parts(1)

    def __getitem__(self, key: K) -> T | None:
        return self.get(key)

    def __setitem__(self, key: K, value: T) -> None:
        self.put(key, value)

    def __delitem__(self, key: K) -> None:
        self.remove(key)

    def __contains__(self, key: K) -> bool:
        return self.contains(key)

    def __iter__(self) -> Iterator[K]:
        return iter(self.keys())


class MapState(State, MapMethods[K, T]):
    def page_of(self, key: K) -> dict[K, T]:
        paged: PagedMap | None = self.store.record.get(self.slot)
        return {} if paged is None else paged.page_of(self.store, key)

    def get(self, key: K) -> T | None:
        return self.page_of(key).get(key)

    def contains(self, key: K) -> bool:
        return key in self.page_of(key)

    def put(self, key: K, value: T) -> None:
        if type(value) not in self.checked_types:
            self.check(value)
        record = self.store.record
        (record.get(self.slot) or record.setdefault(self.slot, PagedMap(self.slot))).put(self.store, key, value)

    def remove(self, key: K) -> None:
        if paged := self.store.record.get(self.slot):
            paged.remove(self.store, key)

    def _items(self) -> Iterable[tuple[K, T]]:
        paged: PagedMap | None = self.store.record.get(self.slot)
        return [] if paged is None else paged.items(self.store)

    def is_empty(self) -> bool:
        return self.slot not in self.store.record


class AggregatingState(Generic[T]):
    """Also a reducing state, whose accumulator is its value. `function` is an AggregateFunction."""

    def __init__(self, accumulator: ValueState[Any], function: Any) -> None:
        self.accumulator, self.function = accumulator, function

    def get(self) -> T | None:
        accumulator = self.accumulator.value()
        return None if accumulator is None else self.function.get_result(accumulator)

    def add(self, value: Any) -> None:
        accumulator = self.accumulator.value()
        self.accumulator.update(self.function.add(value, self.function.create_accumulator() if accumulator is None else accumulator))

    def clear(self) -> None:
        self.accumulator.clear()


class BroadcastState(MapMethods[K, T]):
    def __init__(self, entries: dict[K, T], name: str, is_read_only: bool) -> None:
        self.entries, self.name, self.is_read_only = entries, name, is_read_only

    def writable(self) -> dict[K, T]:
        if self.is_read_only:
            raise TypeError(f"only process_broadcast_element may change the broadcast state '{self.name}'")
        return self.entries

    def get(self, key: K) -> T | None:
        return self.entries.get(key)

    def contains(self, key: K) -> bool:
        return key in self.entries

    def put(self, key: K, value: T) -> None:
        checked(value, label(self.name))
        self.writable()[key] = value

    def remove(self, key: K) -> None:
        self.writable().pop(key, None)

    def _items(self) -> Iterable[tuple[K, T]]:
        return list(self.entries.items())

    def is_empty(self) -> bool:
        return not self.entries

    def clear(self) -> None:
        self.writable().clear()


class Lifetime:
    """A time to live. Values are stored with the time at which they expire, and one timer for each key removes them."""

    def __init__(self, timers: Timers, ttl_ms: int, renews_on_read: bool) -> None:
        self.timers, self.ttl_ms, self.renews_on_read = timers, ttl_ms, renews_on_read

    def stamped(self, slot: Any, value: Any) -> tuple[int, Any]:
        record, end = self.timers.store.record, now_ms() + self.ttl_ms
        if ("$expiry", slot) not in record:
            record["$expiry", slot] = True
            self.timers.register(PROCESSING_TIMER, end, EXPIRY + dumps(slot))
        return end, value


def expire(timers: Timers, namespace: bytes) -> None:
    """Removes what has expired, and looks again once all that is left now would have."""
    store, slot, now = timers.store, pickle.loads(namespace[1:]), now_ms()
    data, ends = store.record.get(slot), [now]
    if isinstance(data, PagedMap):
        for key, (end, _) in data.items(store):
            ends = [max(ends[0], end)]
            if end <= now:
                data.remove(store, key)
    elif isinstance(data, PagedList):
        alive = [item for item in data.view(store) if item[0] > now]
        ListState[Any](store, slot).update(alive)
        ends += (end for end, _ in alive)
    elif data is not None:
        ends.append(data[0])
    if max(ends) > now:
        timers.register(PROCESSING_TIMER, max(ends), namespace)
    else:
        clear(store, slot)
        del store.record["$expiry", slot]


class ExpiringValue(ValueState[Any]):
    lifetime: Lifetime

    def value(self) -> Any:
        stored = super().value()
        if stored is None or stored[0] <= now_ms():
            return None
        if self.lifetime.renews_on_read:
            self.update(stored[1])
        return stored[1]

    def update(self, value: Any) -> None:
        super().update(None if value is None else self.lifetime.stamped(self.slot, value))


class ExpiringList(ListState[Any]):
    lifetime: Lifetime

    def get(self) -> Iterable[Any]:
        now = now_ms()
        alive = [value for end, value in super().get() if end > now]
        if self.lifetime.renews_on_read:
            self.update(alive)
        return alive

    def add(self, value: Any) -> None:
        super().add(self.lifetime.stamped(self.slot, value))


class ExpiringMap(MapState[Any, Any]):
    lifetime: Lifetime

    def contains(self, key: Any) -> bool:
        stored = super().get(key)
        is_alive = stored is not None and stored[0] > now_ms()
        if stored and is_alive and self.lifetime.renews_on_read:
            self.put(key, stored[1])
        return is_alive

    def get(self, key: Any) -> Any:
        return self.page_of(key)[key][1] if self.contains(key) else None

    def put(self, key: Any, value: Any) -> None:
        super().put(key, self.lifetime.stamped(self.slot, value))

    def _items(self) -> Iterable[tuple[Any, Any]]:
        return [(key, value) for key, (_, value) in super()._items() if self.contains(key)]

    def is_empty(self) -> bool:
        now = now_ms()
        return not any(end > now for _, (end, _) in super()._items())
