"""Tells two functions of one class apart, in each run of a program."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import date, datetime, timedelta
from decimal import Decimal
from functools import partial
from itertools import islice
from types import BuiltinFunctionType, CellType, CodeType, FunctionType, MemberDescriptorType, MethodType, ModuleType
from typing import Any

# How much of a function its fingerprint covers.
TRAITS_MAX, DEPTH_MAX = 2000, 8
MAPPINGS = ("dict", "frozendict", "defaultdict", "OrderedDict", "Counter", "mappingproxy")


def fingerprint(*parts: Any) -> str:
    found: list[object] = []
    # Users' objects can fail in any way. What was found before that still tells most apart.
    with suppress(Exception):
        found.extend(islice(traits(parts, 0), TRAITS_MAX))
    return hashlib.sha256(ascii(found).encode()).hexdigest()[:16]


def traits(part: Any, depth: int) -> Iterator[object]:
    """The code and the plain values that a function is made of, without its place in the file."""
    inner: Iterable[object] = ()
    # `isinstance` would evaluate a lazy proxy.
    kind = type(part)
    if kind in (str, bytes):
        yield part[:TRAITS_MAX]
    elif kind is int:
        yield hex(part)
    elif kind in (float, bool, Decimal, timedelta, date, datetime, re.Pattern):
        yield part
    elif issubclass(kind, (type, BuiltinFunctionType, ModuleType)):
        yield part.__name__
    elif kind is FunctionType:
        used = map(part.__globals__.get, part.__code__.co_names)
        inner = [part.__code__, part.__defaults__, part.__kwdefaults__, part.__closure__, *used]
    elif kind is CodeType:
        inner = [part.co_code, part.co_names, part.co_consts]
    elif kind is CellType:
        with suppress(ValueError):
            inner = [part.cell_contents]
    elif kind is MethodType:
        inner = [part.__func__, part.__self__]
    elif kind is partial:
        inner = [part.func, part.args, part.keywords]
    elif kind is list:
        inner = part
    elif kind.__name__ in MAPPINGS:
        inner = part.items()
    elif issubclass(kind, tuple):
        inner = tuple.__iter__(part)
    elif kind in (set, frozenset):
        # Their order differs between runs.
        inner = sorted(ascii(one) for one in part if type(one) in (str, int)) if len(part) <= TRAITS_MAX else [len(part)]
    else:
        yield kind.__name__
        with suppress(AttributeError):
            inner = [slot.__get__(part) for slot in vars(kind).values() if type(slot) is MemberDescriptorType]
        with suppress(AttributeError):
            inner = [*inner, *object.__getattribute__(part, "__dict__").values()]
    # Each part counts towards the limit, also one that has no traits.
    yield depth
    for one in inner if depth < DEPTH_MAX else ():
        yield from traits(one, depth + 1)
