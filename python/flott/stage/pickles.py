"""Values, keys and code as bytes. Snapshots hold values and keys, so their forms are frozen."""

from __future__ import annotations

import builtins
import io
import marshal
import pickle
import sys
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import fields, is_dataclass
from datetime import date, datetime, timezone
from decimal import Decimal
from enum import Enum
from functools import lru_cache
from numbers import Number
from types import FunctionType
from typing import Any
from zlib import crc32

from flott_host.pyflink import PLAIN_ROW_SIZE, Refusal, Row, RowKind, in_order_of_names, named_row

from ..pickling import global_names, is_copied_class, pickler
from .classes import JOB, dumps_with_code, labels, of_module, sent

PROTOCOL = 4
IMMUTABLE = frozenset([str, int, float, bool, bytes, type(None), Decimal, date, datetime])
WITHOUT_FORMS = frozenset([str, int, bool, bytes, type(None), date])
# How the keys of a map are hashed. At first, a row went by the given order of its names, and any other object by its pickle.
SORTS_NAMES, OPENS_OBJECTS = 1, 2
# Equal objects of these packages have equal pickles.
PICKLED_ALIKE = sys.stdlib_module_names | {"flott", "flott_host"}
# Between stages, a Row may be this mark and a pickle of its pickled names and its values. Naming its class costs more than all that.
ROW_MARK = b"R"
# Or this mark and a pickle of its key and the row, if the bytes of the key do not tell its form.
KEY_MARK = b"K"
# These and tuples of them pass through marshal, which is faster. It would turn other buffers into bytes. Its version 2 is frozen.
MARSHALLED, MARSHAL_VERSION = frozenset([str, int, float, bool, bytes, type(None)]), 2
PICKLE_MARK = pickle.PROTO[0]
# What marshal writes begins with none of these.
MARKS = frozenset([PICKLE_MARK, *ROW_MARK, *KEY_MARK])
RECENT_KEYS_MAX, UNHASHABLE_KEYS_MAX = 16_384, 16
COMPARED_PARTS = "let key_by give a string, a number or a tuple of what __eq__ compares"
UNPICKLABLE = (pickle.PicklingError, TypeError, AttributeError, RecursionError)
# Those that any stage so far has named. A later stage may get their values without naming them.
MAIN_CLASSES: dict[str, type] = {}


def dumps(value: object) -> bytes:
    try:
        return pickle.dumps(value, PROTOCOL)
    except UNPICKLABLE:
        # A class that was defined within a function has no name to be found by.
        return dumps_with_code(value, PROTOCOL)


def checked(value: object, subject: str) -> bytes:
    try:
        return dumps(value)
    except UNPICKLABLE as error:
        raise Refusal(f"{subject} cannot be pickled: {error}; keep connections and locks in fields that open() sets") from None


names_of = lru_cache(maxsize=256)(pickle.loads)


def row_of(stored: bytes) -> Any:
    """A value from another stage."""
    if stored[0] == ROW_MARK[0]:
        names, values = pickle.loads(stored[1:])
        return named_row(names_of(names), values)
    if stored[0] == KEY_MARK[0]:
        return row_of(pickle.loads(stored[1:])[1])
    return pickle.loads(stored) if stored[0] == PICKLE_MARK else marshal.loads(stored)


def copied(value: Any) -> Any:
    """For a second reader of a value, since the first may change it."""
    if type(value) is Row and len(own := value.__dict__) == PLAIN_ROW_SIZE and IMMUTABLE.issuperset(map(type, own["_values"])):
        return named_row(own["_fields"], own["_values"].copy())
    is_immutable = type(value) in IMMUTABLE or type(value) is tuple and IMMUTABLE.issuperset(map(type, value))
    return value if is_immutable else pickle.loads(checked(value, "a row"))


def read_field_names(kind: type) -> tuple[tuple[str, ...], tuple[str, ...]] | None:
    """All fields of a dataclass that has no `__eq__` of its own, and those that it compares."""
    code = getattr(kind.__eq__, "__code__", None) if is_dataclass(kind) else None
    if not code or code.co_filename != "<string>":
        return None
    return tuple(field.name for field in fields(kind)), tuple(field.name for field in fields(kind) if field.compare)


field_names: Callable[[type], tuple[tuple[str, ...], tuple[str, ...]] | None] = lru_cache(maxsize=256)(read_field_names)


def compared_fields(key: Any) -> dict[str, Any] | None:
    names = field_names(type(key))
    return {name: getattr(key, name) for name in names[1]} if names else None


def read_own_equality(kind: type) -> bool:
    """Whether only the class knows which of its objects are equal. A path is pickled as the parts that it was made of."""
    if not isinstance(equals := kind.__eq__, FunctionType) or field_names(kind):
        return False
    package = (equals.__module__ or "").partition(".")[0]
    return package not in PICKLED_ALIKE or package == "pathlib"


has_own_equality: Callable[[type], bool] = lru_cache(maxsize=256)(read_own_equality)


def class_with_own_equality(key: Any) -> type | None:
    if type(key) in WITHOUT_FORMS:
        return None
    if has_own_equality(kind := type(key)):
        return kind
    parts = key if isinstance(key, tuple | list | Row) else (compared_fields(key) or {}).values()
    return next(filter(None, map(class_with_own_equality, parts)), None)


def canonical(key: Any) -> Any:
    """One of all equal values of a type."""
    if type(key) in WITHOUT_FORMS:
        return key
    if isinstance(key, set | frozenset | Mapping):
        raise TypeError("its items have no fixed order")
    if isinstance(key, Decimal) and key.is_finite():
        whole, _, fraction = f"{key:f}".partition(".")
        return Decimal(f"{whole}.{fraction.rstrip('0')}") if key else Decimal(0)
    if isinstance(key, Row):
        # Stored keys have no kinds, so it would share the state of an insert.
        if key.get_row_kind() is not RowKind.INSERT:
            raise Refusal(f"{key!r:.200} is of the kind {key.get_row_kind()}, and cannot be a key; make a new Row or a tuple of its fields")
        return named_row(list(key._fields), list(map(canonical, key)))
    if isinstance(key, tuple | list):
        return getattr(key, "_make", type(key))(map(canonical, key))
    if (names := field_names(type(key))) and names[1]:
        # Without what its `__eq__` ignores, such as a cached property.
        bare = object.__new__(type(key))
        for name in names[0]:
            object.__setattr__(bare, name, canonical(getattr(key, name)) if name in names[1] else None)
        key = bare
    elif type(key).__module__ == "uuid" and hasattr(key, "is_safe"):
        return type(key)(int=key.int)
    return key + 0.0 if type(key) is float else key.astimezone(timezone.utc) if isinstance(key, datetime) and key.tzinfo else key


def has_forms(key: Any) -> bool:
    """Whether `canonical` gives the same for other keys of its type."""
    if isinstance(key, tuple | list | Row):
        return any(map(has_forms, key))
    if type(key) in WITHOUT_FORMS:
        return False
    if (names := field_names(type(key))) and (compared := names[1]):
        has_more = len(compared) < max(len(names[0]), len(getattr(key, "__dict__", ())))
        return has_more or any([has_forms(getattr(key, name)) for name in compared])
    return isinstance(key, Decimal) or type(key) is float and not key or isinstance(key, datetime) and key.tzinfo is not None


class NoStableHash(Exception):
    """The key may equal any other, since it has its own `__eq__`."""


def stable_hash(key: Any, revision: int) -> int:
    """Equal for all keys that a dict takes for one, in every process."""
    if type(key) is not str:
        if isinstance(key, Number):
            return crc32(b"%d" % hash(key))
        if type(key) is not tuple and has_own_equality(type(key)):
            raise NoStableHash
    if isinstance(key, str):
        return crc32(key.encode("utf-8", "surrogatepass"))
    if isinstance(key, tuple | Row | frozenset):
        ordered = in_order_of_names(key) if revision >= SORTS_NAMES and isinstance(key, Row) else key
        parts = [stable_hash(part, revision) for part in ordered]
        return crc32(repr(sorted(parts) if isinstance(key, frozenset) else parts).encode())
    if revision >= OPENS_OBJECTS:
        if isinstance(key, Enum):
            return stable_hash(key.name, revision)
        if (items := key if isinstance(key, Mapping) else compared_fields(key)) is not None:
            return sum(stable_hash(item, revision) for item in items.items()) & 0xFFFFFFFF
        if not isinstance(key, date) and type(key).__module__.partition(".")[0] not in PICKLED_ALIKE:
            # Its pickle may hold more than what makes it equal.
            return 0
    return crc32(key_bytes(key))


def key_bytes(key: object) -> bytes:
    """Equal for equal keys of one type, in every process."""
    if type(key) is str:
        return b"s" + key.encode("utf-8", "surrogatepass")
    if type(key) is int:
        return b"i%d" % key
    buffer = io.BytesIO()
    writer = pickle.Pickler(buffer, PROTOCOL)
    # Otherwise the bytes would depend on which of its parts are one object.
    writer.fast = True
    try:
        writer.dump(canonical(key))
    except (*UNPICKLABLE, ValueError) as error:
        raise Refusal(f"{key!r:.200} cannot be a key: {error}; use a string, a number or a tuple of those") from None
    return buffer.getvalue()


def key_of(stored: bytes) -> Any:
    if stored[:1] == b"s":
        return stored[1:].decode("utf-8", "surrogatepass")
    return int(stored[1:]) if stored[:1] == b"i" else pickle.loads(stored)


class NameOrders:
    """Equal rows whose names are in two orders have other bytes, and stored keys rule out sorting them."""

    def __init__(self) -> None:
        self.known: dict[tuple[object, ...], list[str]] = {}

    def check_all(self, keys: Iterable[bytes]) -> None:
        for stored in keys:
            if stored.startswith(pickle.PROTO) and b"named_row" in stored:
                self.check(key_of(stored), ())

    def check(self, key: Any, place: tuple[object, ...]) -> None:
        if not isinstance(key, tuple | list | Row):
            return
        names = key._fields if isinstance(key, Row) else []
        if names and (first := self.known.setdefault((place, frozenset(names)), names)) != names:
            raise Refusal(f"the keys have names in two orders, {first} and {names}; give key_by a key_type, or keep to one order")
        for at, part in enumerate(key):
            self.check(part, (*place, names[at] if at < len(names) else at))


class EqualKeys:
    """Keys go by their pickles, which stored state rules out changing. This notices if an own `__eq__` disagrees among recent keys."""

    def __init__(self) -> None:
        self.checked: set[bytes] = set()
        self.hashable: dict[Any, Any] = {}
        self.others: deque[Any] = deque(maxlen=UNHASHABLE_KEYS_MAX)
        self.has_warned = False

    def check(self, key: Any, stored: bytes) -> None:
        """For a key that is not among those `checked`."""
        if len(self.checked) >= RECENT_KEYS_MAX:
            for recent in (self.checked, self.hashable, self.others):
                recent.clear()
        if kind := class_with_own_equality(key):
            if not self.has_warned:
                self.has_warned = True
                print(f"warning: {kind.__name__} has its own __eq__, but only keys with equal pickles share state; {COMPARED_PARTS}")
            # A copy, since the function may change its key later.
            if (other := self.first_equal(own := key_of(stored))) is not own:
                raise Refusal(f"the keys {other!r:.200} and {key!r:.200} are equal, but their pickles differ; {COMPARED_PARTS}")
        self.checked.add(stored)

    def first_equal(self, key: Any) -> Any:
        with suppress(TypeError):
            return self.hashable.setdefault(key, key)
        for other in self.others:
            # Many an `__eq__` expects its own class.
            with suppress(AttributeError, TypeError, ValueError):
                if key == other:
                    return other
        self.others.append(key)
        return key


class Apart:
    """A part of `dump_code` that shares no object with the rest, as each function of PyFlink has its own copy."""

    def __init__(self, value: object) -> None:
        self.value = value


class Pickled:
    """A function as it was when an operator got it. As in PyFlink, it does not see what a loop assigns to its variables later."""

    def __init__(self, value: object) -> None:
        self.value, self.classes = value, set[type]()
        try:
            self.stored: bytes | None = with_code(value, self.classes, is_early=True)
        except (*UNPICKLABLE, NameError, ValueError):
            # It is pickled with its job: a name may be defined by then, and an error is reported there.
            self.stored = None


def check_defined(function: FunctionType) -> None:
    """An empty cell raises ValueError."""
    for cell in function.__closure__ or ():
        _ = cell.cell_contents
    if missing := global_names(function.__code__).difference(function.__globals__, vars(builtins)):
        raise NameError(missing)


def with_code(value: object, classes: set[type], is_early: bool = False) -> bytes:
    """Adds the classes that it holds by value."""

    class Noting(pickler()):  # type: ignore[misc]
        def reducer_override(self, part: Any) -> Any:
            if type(part) is Pickled and part.stored:
                classes.update(part.classes)
                return pickle.loads, (part.stored,)
            if isinstance(part, Apart | Pickled):
                return pickle.loads, (with_code(part.value, classes),)
            if isinstance(part, type) and part.__module__ == "__main__" and "." not in part.__qualname__:
                MAIN_CLASSES[part.__qualname__] = part
            elif is_early and isinstance(part, FunctionType) and (part.__module__ == "__main__" or "<" in part.__qualname__):
                check_defined(part)
            reduced = of_module(part) or super().reducer_override(part)
            if not is_copied_class(part, reduced):
                return reduced
            classes.add(part)
            return sent(part, reduced)

    Noting(buffer := io.BytesIO()).dump(value)
    return buffer.getvalue()


def dump_code(value: object, of_job: set[type]) -> bytes:
    """With the functions and classes of the main program, which no worker can import. It adds its classes to those `of_job`."""
    stored = with_code(value, used := set[type]())
    names = {one.__qualname__ for one in used if one.__module__ == "__main__"}
    classes = {name: one for name, one in MAIN_CLASSES.items() if name in names or vars(sys.modules["__main__"]).get(name) is one}
    stored += with_code(classes, set())
    of_job |= used
    return pickle.dumps(sys.version_info[:2]) + stored + pickle.dumps(labels(of_job))


def load_code(stored: bytes) -> Any:
    buffer = io.BytesIO(stored)
    written, own = (".".join(map(str, version)) for version in (pickle.load(buffer), sys.version_info[:2]))
    if written != own:
        raise Refusal(f"the job was submitted with Python {written}, but runs on {own}; set 'python.executable' to a Python {written}")
    value = pickle.load(buffer)
    # State names such classes, so that a later version of the program gets it as its own. Loaded last, they share their globals.
    vars(sys.modules["__main__"]).update(pickle.load(buffer))
    # A job that an earlier version has submitted has no labels.
    JOB.update(pickle.load(buffer) if buffer.tell() < len(stored) else {})
    return value
