"""A job's operators as the API has recorded them."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from decimal import Decimal
from functools import partial
from itertools import count, islice
from types import BuiltinFunctionType, CellType, CodeType, FunctionType, MethodType, ModuleType
from typing import Any, NamedTuple

from .common import WatermarkStrategy
from .typeinfo import TypeInformation

# Orders what is created.
numbers = count()
# How much of an operator its fingerprint covers.
TRAITS_MAX, DEPTH_MAX = 2000, 6


class Edge(NamedTuple):
    node: Node
    # The id of a side output.
    tag: str | None = None
    # As PROCESS_STREAM names it, or "to_all" for the broadcast input of a function with two.
    route: str = "forward"
    key: Any = None
    # Which input of its reader it is.
    input: int = 0
    # Of a side output.
    type: TypeInformation | None = None
    key_type: TypeInformation | None = None

    def row_type(self) -> TypeInformation:
        return self.type or self.node.type


@dataclass
class Query:
    """Rows of a table: its columns, or with `is_atomic` its one column."""

    sql: str
    columns: list[str]
    time: str | None
    is_atomic: bool = False
    has_kind: bool = False


@dataclass(eq=False)
class Node:
    """`work` is an Operator; a Source, TableSource or Query; a Sink or TableSink; or for `print` its prefix."""

    kind: str
    work: Any
    type: TypeInformation
    inputs: Sequence[Edge] = ()
    watermarks: WatermarkStrategy | None = None
    # What tasks get in place of `work`, if that has code.
    code: Any = None
    name: str | None = None
    uid: str | None = None
    tasks: int | None = None
    # In a test: rows that only move the watermark of this source to their time.
    marker: Edge | None = None
    # In a test: the tags of this node's markers that reach a watermark.
    markers_in_use: set[str | None] = field(default_factory=set)
    number: int = field(default_factory=numbers.__next__)
    # Of an operator with state, as it was when the job got it.
    fingerprint: str = ""

    def __post_init__(self) -> None:
        if any(edge.route in ("key", "to_all") for edge in self.inputs):
            self.fingerprint = hashlib.sha256(ascii(list(islice(traits(self.work), TRAITS_MAX))).encode()).hexdigest()[:16]


def traits(part: Any, depth: int = 0) -> Iterator[object]:
    """The code and the plain values that a function is made of, without its place in the file."""
    inner: Iterable[object] = ()
    if type(part) in (str, bytes):
        yield part[:TRAITS_MAX]
    elif type(part) is int:
        yield hex(part)
    elif type(part) in (float, bool, Decimal, timedelta):
        yield part
    elif isinstance(part, (type, BuiltinFunctionType, ModuleType)):
        yield part.__name__
    elif isinstance(part, FunctionType):
        inner = [part.__code__, part.__defaults__, part.__closure__, *map(part.__globals__.get, part.__code__.co_names)]
    elif isinstance(part, CodeType):
        inner = [part.co_code, part.co_names, part.co_consts]
    elif isinstance(part, CellType):
        with suppress(ValueError):
            inner = [part.cell_contents]
    elif isinstance(part, MethodType):
        inner = [part.__func__, part.__self__]
    elif isinstance(part, partial):
        inner = [part.func, part.args, part.keywords]
    elif type(part) in (list, tuple, dict):
        inner = part.items() if type(part) is dict else part
    else:
        yield type(part).__name__
        with suppress(AttributeError):
            inner = object.__getattribute__(part, "__dict__").values()
    # Each part counts towards the limit, also one that has no traits.
    yield depth
    for one in inner if depth < DEPTH_MAX else ():
        yield from traits(one, depth + 1)


def upstream(nodes: Sequence[Node]) -> Iterator[Node]:
    """These and all that they read, in the order of their creation."""
    found, waiting = set(nodes), list(nodes)
    while waiting:
        new = {edge.node for edge in waiting.pop().inputs} - found
        found |= new
        waiting += new
    return iter(sorted(found, key=lambda node: node.number))
