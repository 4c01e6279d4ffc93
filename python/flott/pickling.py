"""Pickles a program's code by value. It adds to cloudpickle what newer programs use, and the bytes need no Flott to load."""

from __future__ import annotations

import functools
import io
import operator
import sys
import types
import typing
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from enum import Enum
from importlib import import_module
from typing import Any

from .optional import library

Reduced = tuple[Any, ...]

# An older Python lacks these.
LAZY_IMPORT = getattr(types, "LazyImportType", None)
TYPE_ALIAS = getattr(typing, "TypeAliasType", None)
SENTINEL = getattr(import_module("builtins"), "sentinel", None)
CACHED = type(functools.cache(len))
DISPATCHING = typing.cast(Any, functools.singledispatch(len)).__code__


class Call:
    """Loads as the result of a call."""

    def __init__(self, function: Callable[..., Any], *arguments: Any) -> None:
        self.reduced = function, arguments

    def __reduce__(self) -> Reduced:
        return self.reduced


def global_names(code: types.CodeType) -> set[str]:
    import dis

    own = {one.argval for one in dis.get_instructions(code) if one.opname == "LOAD_GLOBAL"}
    return own.union(*(global_names(inner) for inner in code.co_consts if isinstance(inner, types.CodeType)))


def is_importable(module: str) -> bool:
    registered = library("cloudpickle").list_registry_pickle_by_value()
    return module != "__main__" and not any(f"{module}.".startswith(f"{name}.") for name in registered)


def is_of_program(part: Any) -> bool:
    """Whether no worker finds it by its name."""
    module = str(getattr(part, "__module__", ""))
    found = sys.modules.get(module)
    for name in getattr(part, "__qualname__", part.__name__).split("."):
        found = getattr(found, name, None)
    return found is not part or not is_importable(module)


def import_submodules(module: object, code: types.CodeType) -> None:
    """`lazy import xml.dom` imports `dom` only when that attribute is read."""
    for name in code.co_names if isinstance(module, types.ModuleType) else ():
        if name not in vars(module):
            import_submodules(getattr(module, name, None), code)
    for inner in code.co_consts:
        if isinstance(inner, types.CodeType):
            import_submodules(module, inner)


def import_lazy_globals(function: types.FunctionType) -> None:
    names = function.__globals__
    for name in global_names(function.__code__) if LAZY_IMPORT else ():
        if type(names.get(name)) is LAZY_IMPORT:
            names[name] = names[name].resolve()
            import_submodules(names[name], function.__code__)


@contextmanager
def readable_annotations(function: Any) -> Iterator[None]:
    """From Python 3.14 on, reading them fails if they name what only a type checker imports."""
    annotate = getattr(function, "__annotate__", None)
    try:
        _ = function.__annotations__
    except NameError:
        annotationlib = import_module("annotationlib")
        function.__annotations__ = annotationlib.get_annotations(function, format=annotationlib.Format.STRING)
    else:
        annotate = None
    try:
        yield
    finally:
        if annotate:
            function.__annotate__ = annotate


def with_slots(reduced: Reduced, cls: type) -> Reduced:
    """cloudpickle's copy of a class has no slots, so its objects would not load as objects of the original."""
    declared = vars(cls).get("__slots__", ())
    slots = [name for name in ([declared] if isinstance(declared, str) else declared) if name not in ("__dict__", "__weakref__")]
    if not slots or not isinstance(reduced[1][3], dict):
        return reduced
    # Stored objects may have a dict.
    has_dict = any(base.__dictoffset__ or is_of_program(base) for base in cls.__bases__)
    make, (metaclass, name, bases, body, *rest), *state = reduced
    more = () if has_dict else ("__dict__", *["__weakref__"] * (not cls.__mro__[1].__weakrefoffset__))
    return make, (metaclass, name, bases, {**body, "__slots__": (*slots, *more)}, *rest), *state


def with_members(reduced: Reduced, cls: type) -> Reduced:
    """cloudpickle keeps only the values of an enum's members, and not what `__init__` has set."""

    # Nested functions travel by value.
    def fill(cls: Any, state: tuple[Any, Any, dict[str, dict[str, Any]]]) -> None:
        setter, own, members = state
        setter(cls, own)
        for name, attributes in members.items():
            vars(cls[name]).update(attributes)

    members = {
        member.name: attributes
        for member in (cls if issubclass(cls, Enum) else ())
        if (attributes := {name: value for name, value in vars(member).items() if not (name[0] == "_" == name[-1])})
    }
    return (*reduced[:2], (reduced[5], reduced[2], members), None, None, fill) if members else reduced


def of_sentinel(part: Any) -> Reduced:
    def found(name: str, text: str) -> Any:
        made = import_module("builtins").sentinel(name, repr=text)
        # All copies of the program's code and its state then find one object, by its name.
        made.__module__ = "__main__"
        return vars(sys.modules["__main__"]).setdefault(name, made)

    return found, (part.__name__, repr(part))


def of_dispatcher(part: Any) -> Reduced:
    def register(function: Any, registry: dict[type, Any]) -> None:
        for cls, overload in registry.items():
            function.register(cls, overload)

    return functools.singledispatch, (part.__wrapped__,), dict(part.registry), None, None, register


@functools.cache
def pickler() -> Any:
    """The class. It is made at its first use, since cloudpickle is optional."""

    class Pickler(library("cloudpickle").Pickler):  # type: ignore[misc]
        def __init__(self, file: io.BytesIO, protocol: int | None = None) -> None:
            super().__init__(file, protocol)
            self.aliases: set[int] = set()

        def alias(self, part: Any) -> Reduced:
            is_recursive = id(part) in self.aliases
            self.aliases.add(id(part))
            try:
                return type(part), (part.__name__, Any if is_recursive else part.__value__)
            except NameError:
                return type(part), (part.__name__, Any)

        def reducer_override(self, part: Any) -> Any:
            kind = type(part)
            if kind is types.FunctionType and is_of_program(part):
                if part.__code__ is DISPATCHING:
                    return of_dispatcher(part)
                import_lazy_globals(part)
                with readable_annotations(part):
                    return super().reducer_override(part)
            if kind is types.CodeType:
                # cloudpickle 3.1.3 drops the file's name, which tracebacks need.
                make, arguments = self.dispatch_table[kind](part)
                return operator.methodcaller("replace", co_filename=part.co_filename), (Call(make, *arguments),)
            if kind is typing.ForwardRef:
                # It holds all globals of its module.
                return typing.ForwardRef, (part.__forward_arg__,)
            if kind is CACHED and hasattr(part, "__name__") and is_of_program(part):
                decorator = Call(functools.lru_cache, *part.cache_parameters().values())
                return operator.methodcaller("__call__", part.__wrapped__), (decorator,)
            if kind in (TYPE_ALIAS, SENTINEL) and is_of_program(part):
                return self.alias(part) if kind is TYPE_ALIAS else of_sentinel(part)
            reduced = super().reducer_override(part)
            return with_members(with_slots(reduced, part), part) if is_copied_class(part, reduced) else reduced

    return Pickler


def is_copied_class(part: object, reduced: Any) -> bool:
    """Only such a class has a state, and a function that sets it."""
    return issubclass(type(part), type) and type(reduced) is tuple and len(reduced) == 6


def by_value(value: object) -> bytes:
    pickler()(buffer := io.BytesIO()).dump(value)
    return buffer.getvalue()
