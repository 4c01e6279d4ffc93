"""Names the classes that travel by value, so that a stored object gets the class of the running program and not a copy of an old one."""

from __future__ import annotations

import io
import pickle
import sys
from collections import Counter
from collections.abc import Callable
from functools import cache
from typing import Any
from weakref import WeakKeyDictionary, WeakSet, WeakValueDictionary

from ..pickling import Reduced, is_copied_class, pickler

CLASSES: WeakValueDictionary[str, type] = WeakValueDictionary()
NAMES: WeakKeyDictionary[type, str] = WeakKeyDictionary()
# One `class` statement may run several times.
COUNTS: Counter[str] = Counter()
DEFINITIONS: WeakKeyDictionary[type, bytes] = WeakKeyDictionary()
# Those that a definition has made, but not yet filled.
BLANK: WeakSet[type] = WeakSet()


def register(name: str, cls: type) -> type:
    CLASSES[name], NAMES[cls] = cls, name
    return cls


def sent(cls: type, reduced: Reduced) -> Reduced:
    """For the program's code, which replaces what a process knows of the class."""
    if cls not in NAMES:
        COUNTS[stem := f"{cls.__module__}:{cls.__qualname__}"] += 1
        register(f"{stem}:{COUNTS[stem]}", cls)
    return register_made, (NAMES[cls], *reduced[:2]), *reduced[2:]


# Snapshots name the next four functions.
def register_made(name: str, make: Callable[..., type], arguments: tuple[Any, ...]) -> type:
    return register(name, make(*arguments))


def find(name: str, definition: bytes) -> type:
    """A stage may get objects of a class that its own code does not name."""
    return CLASSES.get(name) or pickle.loads(definition)


def find_or_make(name: str, make: Callable[..., type], arguments: tuple[Any, ...]) -> type:
    if (cls := CLASSES.get(name)) is None:
        BLANK.add(cls := register_made(name, make, arguments))
    return cls


def fill_if_blank(cls: type, state: tuple[Callable[[type, Any], Any], Any]) -> None:
    if cls in BLANK:
        BLANK.remove(cls)
        state[0](cls, state[1])


def is_global(cls: type) -> bool:
    """Whether pickle finds it by itself."""
    return cls.__module__ == "__main__" and vars(sys.modules["__main__"]).get(cls.__qualname__) is cls


@cache
def value_pickler() -> Any:
    class Pickler(pickler()):  # type: ignore[misc]
        is_definition = False

        def reducer_override(self, part: Any) -> Any:
            name = NAMES.get(part) if issubclass(type(part), type) else None
            if name and not self.is_definition:
                return NotImplemented if is_global(part) else (find, (name, definition_of(part, self.proto)))
            reduced = super().reducer_override(part)
            if not name or not is_copied_class(part, reduced):
                return reduced
            return find_or_make, (name, *reduced[:2]), (reduced[5], reduced[2]), None, None, fill_if_blank

    return Pickler


def definition_of(cls: type, protocol: int) -> bytes:
    if cls not in DEFINITIONS:
        DEFINITIONS[cls] = dumps_with_code(cls, protocol, is_definition=True)
    return DEFINITIONS[cls]


def dumps_with_code(value: object, protocol: int, is_definition: bool = False) -> bytes:
    """For a value that holds a lambda, or an object of a nested class."""
    writer = value_pickler()(buffer := io.BytesIO(), protocol)
    writer.is_definition = is_definition
    writer.dump(value)
    return buffer.getvalue()
