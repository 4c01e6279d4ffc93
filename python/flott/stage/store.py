"""The decoded state of a task's recent keys. A key's record is one value of the engine; long lists and maps have pages of their own."""

from __future__ import annotations

import pickle
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple
from weakref import WeakSet

from flott_host.pyflink import Refusal

from .channel import FETCH, VALUE, Channel
from .pickles import IMMUTABLE, OPENS_OBJECTS, UNPICKLABLE, NameOrders, NoStableHash, checked, dumps, key_bytes, stable_hash

Record = dict[Any, Any]

PAGE_ITEMS = 256
# The slot of the key as its last row had it, if it has several forms. It keeps no record alive.
KEY_FORM = "$key"
# The cache is emptied beyond this many records, or once the process has grown by so much.
CACHED_MAX = 500_000
GROWTH_BYTES_MAX = 256 << 20
# A list, or a map that is iterated, keeps pages with so many pickled bytes decoded. One that leaves is written if it has changed.
DECODED_BYTES_MAX = 8 << 20
# The revision of a map that has met a key without a stable hash.
ONE_PAGE = -1


def resident_bytes() -> int:
    try:
        with open("/proc/self/statm", "rb") as file:
            return int(file.read().split()[1]) << 12
    except OSError:
        return 0


def label(slot: Any) -> str:
    return f"the state '{slot[0] if isinstance(slot, tuple) else slot}'"


class NoKey(Record):
    def refuse(self, *_: Any) -> Any:
        raise Refusal("keyed state needs a row with a key, which open, close and process_broadcast_element do not have")

    get = pop = setdefault = __contains__ = __setitem__ = refuse


class Store:
    """A record that was used is written, so a value that is changed in place is not lost."""

    def __init__(self, channel: Channel) -> None:
        self.channel, self.key = channel, b""
        self.record: Record = NoKey()
        self.records: dict[bytes, Record] = {}
        self.used: set[bytes] = set()
        self.orders = NameOrders()
        self.used_pages: dict[PagedMap | PagedList, bytes] = {}
        self.views: WeakSet[ListView] = WeakSet()
        # The key, slot and number of each page of a cleared list that a view may still read.
        self.cleared: set[tuple[bytes, Any, int]] = set()
        self.cached_items, self.cached_max, self.resident_max = 0, CACHED_MAX, 0

    def load(self, keys: Iterable[bytes]) -> None:
        """Begins a batch."""
        self.remove_cleared()
        self.trim()
        distinct = set(keys)
        self.used |= distinct
        if missing := list(distinct.difference(self.records)):
            self.orders.check_all(missing)
            for key in missing:
                self.channel.add(FETCH, key)
            for key, stored in zip(missing, self.channel.pause(), strict=True):
                self.records[key] = pickle.loads(stored) if stored else {}

    def select(self, key: bytes) -> None:
        self.key, self.record = key, self.records[key]

    def views_of(self, key: bytes, slot: Any) -> list[ListView]:
        return [view for view in self.views if view.key == key and view.slot == slot]

    def release(self, key: bytes, slot: Any, page: int) -> None:
        """Before a page of a cleared list is removed or written anew, the views that are left copy it."""
        self.cleared.remove((key, slot, page))
        if readers := [view for view in self.views_of(key, slot) if view.needs_copy(page)]:
            stored = self.channel.fetch(key, page_name(slot, page))
            for view in readers:
                view.copies[page] = stored

    def remove_cleared(self) -> None:
        for key, slot, page in list(self.cleared):
            self.release(key, slot, page)
            self.channel.add(VALUE, key, page_name(slot, page))

    def trim(self) -> None:
        cached, resident = len(self.records) + self.cached_items, resident_bytes()
        self.resident_max = self.resident_max or resident + GROWTH_BYTES_MAX
        if resident > self.resident_max:
            # Freed memory stays with the process, so from here on the count decides.
            self.cached_max, self.resident_max = min(self.cached_max, cached * 3 // 4), resident + GROWTH_BYTES_MAX // 4
        if cached > self.cached_max:
            self.flush()
            self.records.clear()
            self.cached_items = 0

    def flush(self) -> None:
        self.remove_cleared()
        for paged, key in self.used_pages.items():
            paged.flush(self, key)
        add, records = self.channel.add, self.records
        for key in self.used:
            record = records[key]
            try:
                add(VALUE, key, b"", dumps(record) if len(record) > (KEY_FORM in record) else b"")
            except UNPICKLABLE:
                for slot, data in record.items():
                    checked(data, label(slot))
                raise
        self.used.clear()
        self.used_pages.clear()


def page_name(slot: Any, page: int) -> bytes:
    return b"%d " % page + key_bytes(slot)


def may_change(values: Iterable[Any]) -> bool:
    return not all(type(one) in IMMUTABLE or type(one) is tuple and IMMUTABLE.issuperset(map(type, one)) for one in values)


class Decoded(NamedTuple):
    items: list[Any]
    # Of what is stored.
    hash: int
    size: int


class PagedList:
    """A page is cached if its items can change in place."""

    def __init__(self, slot: Any) -> None:
        self.__setstate__({"slot": slot, "pages": 0, "tail": []})

    def __getstate__(self) -> dict[str, Any]:
        return {"slot": self.slot, "pages": self.pages, "tail": self.tail}

    def __setstate__(self, stored: dict[str, Any]) -> None:
        self.slot, self.pages = stored["slot"], int(stored["pages"])
        self.tail: list[Any] = stored["tail"]
        self.cached: dict[int, Decoded] = {}
        self.used: set[int] = set()
        self.cached_bytes = 0

    def __len__(self) -> int:
        return self.pages * PAGE_ITEMS + len(self.tail)

    def append(self, store: Store, item: Any) -> None:
        self.tail.append(item)
        if len(self.tail) == PAGE_ITEMS:
            if (store.key, self.slot, self.pages) in store.cleared:
                store.release(store.key, self.slot, self.pages)
            stored = checked(self.tail, label(self.slot))
            store.channel.add(VALUE, store.key, page_name(self.slot, self.pages), stored)
            if self.cached_bytes + len(stored) <= DECODED_BYTES_MAX:
                self.keep(store, store.key, self.pages, Decoded(self.tail, hash(stored), len(stored)))
            self.pages, self.tail = self.pages + 1, []

    def keep(self, store: Store, key: bytes, number: int, page: Decoded) -> None:
        if not may_change(page.items):
            return
        while self.cached and self.cached_bytes + page.size > DECODED_BYTES_MAX:
            self.write(store, key, oldest := next(iter(self.cached)))
            self.cached_bytes -= self.cached.pop(oldest).size
            store.cached_items -= PAGE_ITEMS
        self.cached[number], self.cached_bytes = page, self.cached_bytes + page.size
        store.cached_items += PAGE_ITEMS
        self.use(store, key, number)

    def use(self, store: Store, key: bytes, number: int) -> None:
        self.used.add(number)
        store.used_pages[self] = key

    def write(self, store: Store, key: bytes, number: int) -> None:
        if number in self.used:
            self.used.remove(number)
            if hash(stored := checked(self.cached[number].items, label(self.slot))) != self.cached[number].hash:
                store.channel.add(VALUE, key, page_name(self.slot, number), stored)
                self.cached[number] = self.cached[number]._replace(hash=hash(stored))

    def flush(self, store: Store, key: bytes) -> None:
        for number in list(self.used):
            self.write(store, key, number)

    def view(self, store: Store) -> list[Any] | ListView:
        return ListView(self, store) if self.pages else self.tail.copy()

    def drop(self, store: Store) -> None:
        self.used.clear()
        store.used_pages.pop(self, None)
        store.cached_items -= PAGE_ITEMS * len(self.cached)
        if self.pages and store.views_of(store.key, self.slot):
            # Most views are gone by the next batch, and then nothing is copied.
            store.cleared.update((store.key, self.slot, page) for page in range(self.pages))
            return
        for page in range(self.pages):
            store.channel.add(VALUE, store.key, page_name(self.slot, page))


class ListView:
    """The items of a long list at one moment, read a page at a time."""

    def __init__(self, of: PagedList, store: Store) -> None:
        self.of, self.store, self.slot, self.key, self.pages, self.tail = of, store, of.slot, store.key, of.pages, of.tail.copy()
        self.last = -1, Decoded([], 0, 0)
        self.copies: dict[int, bytes] = {}
        store.views.add(self)

    def __len__(self) -> int:
        return self.pages * PAGE_ITEMS + len(self.tail)

    def __iter__(self) -> Iterator[Any]:
        for page in range(self.pages + 1):
            yield from self.page(page)

    def needs_copy(self, number: int) -> bool:
        return number < self.pages and number not in self.copies and number not in self.of.cached

    def page(self, number: int) -> list[Any]:
        return self.tail if number == self.pages else self.decoded(number).items

    def decoded(self, number: int) -> Decoded:
        of, store = self.of, self.store
        # A view may outlast its list, or the cache's copy of it.
        is_live = store.records.get(self.key, {}).get(self.slot) is of
        if number in of.cached:
            if is_live:
                of.use(store, self.key, number)
            return of.cached[number]
        if self.last[0] != number:
            stored = self.copies.get(number) or store.channel.fetch(self.key, page_name(self.slot, number))
            self.last = number, Decoded(pickle.loads(stored), hash(stored), len(stored))
            if is_live:
                of.keep(store, self.key, number, self.last[1])
        return self.last[1]

    def as_list_if_small(self) -> list[Any] | ListView:
        items, size = list[Any](), 0
        for page in map(self.decoded, range(self.pages)):
            if (size := size + page.size) > DECODED_BYTES_MAX:
                return self
            items += page.items
        return items + self.tail

    def __getitem__(self, at: Any) -> Any:
        if isinstance(at, slice):
            return [self[one] for one in range(len(self))[at]]
        page, place = divmod(range(len(self))[at], PAGE_ITEMS)
        return self.page(page)[place]

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (list(self),)


class PagedMap:
    """Linear hashing. The first page is a part of the record, and the others are read when a key needs them."""

    def __init__(self, slot: Any, first: dict[Any, Any] | None = None, count: int = 1, size: int = 0, revision: int = 0) -> None:
        self.slot, self.count, self.size, self.readers = slot, count, size, 0
        self.first = first or {}
        # A stored map keeps the hash by which its keys are spread.
        self.revision = OPENS_OBJECTS if count == 1 and revision != ONE_PAGE else revision
        self.pages: dict[int, dict[Any, Any]] = {}
        self.used: set[int] = set()
        # Of what is stored of the cached pages.
        self.hashes: dict[int, int] = {}
        self.has_lost_pages, self.read_bytes = False, 0
        # The keys of the pages that were joined while the map was read.
        self.joined: dict[int, list[Any]] = {}

    def __reduce__(self) -> tuple[Any, ...]:
        return PagedMap, (self.slot, self.first, self.count, self.size, self.revision)

    def number_of(self, key: Any) -> int:
        low = 1 << self.count.bit_length() - 1
        number = stable_hash(key, self.revision) & 2 * low - 1
        return number if number < self.count else number - low

    def stored(self, store: Store, number: int) -> dict[Any, Any]:
        page = store.channel.fetch(store.key, page_name(self.slot, number))
        return pickle.loads(page) if page else {}

    def page(self, store: Store, number: int) -> dict[Any, Any]:
        if not number:
            return self.first
        if number not in self.pages:
            self.pages[number] = self.stored(store, number)
            store.cached_items += PAGE_ITEMS // 4
        self.used.add(number)
        store.used_pages[self] = store.key
        return self.pages[number]

    def page_of(self, store: Store, key: Any) -> dict[Any, Any]:
        try:
            return self.first if self.count == 1 else self.page(store, self.number_of(key))
        except NoStableHash:
            self.join(store)
            return self.first

    def join(self, store: Store) -> None:
        for number in range(1, self.count):
            page = self.pages.pop(number) if number in self.pages else self.stored(store, number)
            self.first.update(page)
            if self.readers:
                self.joined[number] = list(page)
            store.channel.add(VALUE, store.key, page_name(self.slot, number))
        self.count, self.size, self.revision = 1, len(self.first), ONE_PAGE
        self.used.clear()

    def put(self, store: Store, key: Any, value: Any) -> bool:
        """Returns whether the key is new."""
        page = self.page_of(store, key)
        is_new = key not in page
        page[key] = value
        self.size += is_new
        if self.size > self.count * PAGE_ITEMS and not self.readers and self.revision != ONE_PAGE:
            self.split(store)
        return is_new

    def split(self, store: Store) -> None:
        new = self.count
        source = self.page(store, new - (1 << new.bit_length() - 1))
        self.count += 1
        try:
            moved = [key for key in source if self.number_of(key) == new]
        except NoStableHash:
            self.count = new
            return self.join(store)
        self.pages[new] = {key: source.pop(key) for key in moved}
        self.page(store, new)
        store.cached_items += PAGE_ITEMS // 4

    def remove(self, store: Store, key: Any) -> bool:
        """Returns whether it had the key. An empty map leaves its record."""
        page = self.page_of(store, key)
        if key not in page:
            return False
        del page[key]
        self.size -= 1
        if not self.size:
            self.drop(store)
            del store.record[self.slot]
        return True

    def items(self, store: Store) -> Iterable[tuple[Any, Any]]:
        return list(self.first.items()) if self.count == 1 else self.items_by_page(store)

    def items_by_page(self, store: Store) -> Iterator[tuple[Any, Any]]:
        self.readers, count = self.readers + 1, self.count
        try:
            yield from list(self.first.items())
            for number in range(1, count):
                if self.has_lost_pages:
                    raise Refusal(f"{label(self.slot)} was cleared while it was read; copy it first, with list(state.items())")
                if number in self.joined:
                    yield from [(key, self.first[key]) for key in self.joined[number] if key in self.first]
                elif self.size:
                    yield from self.read(store, number)
        finally:
            self.readers -= 1

    def read(self, store: Store, number: int) -> Iterator[tuple[Any, Any]]:
        if is_new := number not in self.pages:
            page = self.stored(store, number)
            if not may_change(page.values()):
                yield from list(page.items())
                return
            stored = checked(page, label(self.slot))
            self.pages[number], self.hashes[number], self.read_bytes = page, hash(stored), self.read_bytes + len(stored)
            store.cached_items += PAGE_ITEMS // 4
        key = store.key
        yield from list(self.page(store, number).items())
        if is_new and self.read_bytes > DECODED_BYTES_MAX and number in self.used:
            self.write(store, key, number)
            self.used.remove(number)
            del self.pages[number], self.hashes[number]
            store.cached_items -= PAGE_ITEMS // 4

    def write(self, store: Store, key: bytes, number: int) -> None:
        stored = checked(self.pages[number], label(self.slot)) if self.pages[number] else b""
        if hash(stored) != self.hashes.get(number):
            store.channel.add(VALUE, key, page_name(self.slot, number), stored)
            self.hashes[number] = hash(stored)

    def flush(self, store: Store, key: bytes) -> None:
        for number in self.used:
            self.write(store, key, number)
        self.used.clear()

    def drop(self, store: Store) -> None:
        for number in range(1, self.count):
            store.channel.add(VALUE, store.key, page_name(self.slot, number))
        self.has_lost_pages, self.size = self.size > 0, 0
        self.used.clear()
