"""Identifies the classes that travel by value, so that a stored object gets the class of the running program and not a copy of an old one.

Within one run a class has a random *token*. A later run finds it by its *label*.
"""

from __future__ import annotations

import io
import os
import pickle
import sys
from collections import Counter
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import cache
from importlib import import_module
from types import FunctionType
from typing import Any
from weakref import WeakKeyDictionary, WeakSet, WeakValueDictionary

from flott_host.pyflink import Refusal

from ..pickling import Call, Reduced, is_copied_class, is_importable, pickler

# The name of a class; what tells it from others that its statement has made; and whether its job has no such others.
Label = tuple[str, str, bool]
UNLABELLED: Label = ("", "", False)
PLAIN = (str, bytes, int, float, bool)

CLASSES: WeakValueDictionary[str, type] = WeakValueDictionary()
TOKENS: WeakKeyDictionary[type, str] = WeakKeyDictionary()
# By token: those of the running job, and those of all classes that have come with objects.
JOB: dict[str, Label] = {}
ARRIVED: dict[str, Label] = {}
# For the token of an earlier run, that of this one.
SUCCESSORS: dict[str, str] = {}
DEFINITIONS: WeakKeyDictionary[type, bytes] = WeakKeyDictionary()
# Those that a definition has made, but not yet filled.
BLANK: WeakSet[type] = WeakSet()


def register(token: str, cls: type) -> type:
    CLASSES[token], TOKENS[cls] = cls, token
    return cls


def sent(cls: type, reduced: Reduced) -> Reduced:
    """For the program's code, which replaces what a process knows of the class."""
    if cls not in TOKENS:
        register(os.urandom(12).hex(), cls)
    return register_made, (TOKENS[cls], *reduced[:2]), *reduced[2:]


def traits(cls: type) -> str:
    """Its global names, fields and plain values. An edit of a method changes none."""
    own = {name: value for name, value in vars(cls).items() if not name.startswith("__")}
    values = [(name, value) for name, value in own.items() if type(value) in PLAIN]
    for function in (one for one in vars(cls).values() if type(one) is FunctionType):
        for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
            with suppress(ValueError):
                values += [(name, cell.cell_contents)] if type(cell.cell_contents) in PLAIN else []
    fields = [*getattr(cls, "__dataclass_fields__", ()), *getattr(cls, "_fields", ()), *getattr(cls, "__members__", ())]
    names = [name for name, value in vars(sys.modules["__main__"]).items() if value is cls]
    return ascii([names[:1], fields, sorted(set(map(ascii, values)))])


def labels(classes: Collection[type]) -> dict[str, Label]:
    """For `JOB`."""
    names = {cls: f"{cls.__module__}.{cls.__qualname__}" for cls in classes}
    counts = Counter(names.values())
    return {TOKENS[cls]: (name, traits(cls), counts[name] == 1) for cls, name in names.items()}


def running_token(token: str, label: Label) -> str:
    if token in CLASSES or token in JOB:
        return token
    if token not in SUCCESSORS:
        name, stored_traits, was_sole = label
        namesakes = {own: other for own, other in JOB.items() if other[0] == name}
        alike = [own for own, (_, own_traits, is_sole) in namesakes.items() if own_traits == stored_traits or was_sole and is_sole]
        if namesakes and len(alike) != 1:
            raise Refusal(
                f"the program makes several classes named {name}, and a stored object fits not exactly one; "
                "give each its own __qualname__, or a class attribute that tells it from the others"
            )
        SUCCESSORS[token] = alike[0] if alike else token
    return SUCCESSORS[token]


def register_made(token: str, make: Callable[..., type], arguments: tuple[Any, ...]) -> type:
    return register(token, make(*arguments))


# Snapshots name the next three functions.
def find(token: str, label: Label, definition: bytes) -> type:
    """A stage may get objects of a class that its own code does not name."""
    return CLASSES.get(running_token(token, label)) or pickle.loads(definition)


def find_or_make(token: str, label: Label, make: Callable[..., type], arguments: tuple[Any, ...]) -> type:
    if (cls := CLASSES.get(token := running_token(token, label))) is None:
        BLANK.add(cls := register_made(token, make, arguments))
        ARRIVED[token] = label
    return cls


def fill_if_blank(cls: type, state: tuple[Callable[[type, Any], Any], Any]) -> None:
    if cls in BLANK:
        BLANK.remove(cls)
        state[0](cls, state[1])


def is_global(cls: type) -> bool:
    """Whether pickle finds it by itself."""
    return cls.__module__ == "__main__" and vars(sys.modules["__main__"]).get(cls.__qualname__) is cls


def of_module(part: Any) -> Reduced | None:
    """For a class that a function of a module has made, and that the module holds under some name."""
    if not issubclass(type(part), type) or "<" not in part.__qualname__ or part in TOKENS:
        return None
    module = sys.modules.get(part.__module__)
    names = [name for name, value in vars(module).items() if value is part] if module and is_importable(part.__module__) else []
    return (getattr, (Call(import_module, part.__module__), names[0])) if names else None


@cache
def value_pickler() -> Any:
    class Pickler(pickler()):  # type: ignore[misc]
        is_definition = False

        def reducer_override(self, part: Any) -> Any:
            token = TOKENS.get(part) if issubclass(type(part), type) else None
            if not token:
                return of_module(part) or super().reducer_override(part)
            label = JOB.get(token) or ARRIVED.get(token, UNLABELLED)
            if not self.is_definition:
                return NotImplemented if is_global(part) else (find, (token, label, definition_of(part, self.proto)))
            reduced = super().reducer_override(part)
            if not is_copied_class(part, reduced):
                return reduced
            return find_or_make, (token, label, *reduced[:2]), (reduced[5], reduced[2]), None, None, fill_if_blank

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
