"""A job's operators as the API has recorded them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import count
from typing import Any, NamedTuple

from ..stage.operators import Receive
from .common import WatermarkStrategy
from .fingerprints import fingerprint
from .typeinfo import TypeInformation

# Orders what is created.
numbers = count()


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
    # The last one that was set. It is the uid too, unless the program has given one.
    uid_hash: str | None = None
    tasks: int | None = None
    has_side_output: bool = False
    # In a test: rows that only move the watermark of this source to their time.
    marker: Edge | None = None
    # In a test: the tags of this node's markers that reach a watermark.
    markers_in_use: set[str | None] = field(default_factory=set)
    number: int = field(default_factory=numbers.__next__)
    # Of its function and keys, as they were when the job got them.
    fingerprint: str = ""

    def __post_init__(self) -> None:
        self.fingerprint = fingerprint(self.work, *(edge.key for edge in self.inputs))


def upstream(nodes: Sequence[Node]) -> Iterator[Node]:
    """These and all that they read, in the order of their creation."""
    found, waiting = set(nodes), list(nodes)
    while waiting:
        new = {edge.node for edge in waiting.pop().inputs} - found
        found |= new
        waiting += new
    return iter(sorted(found, key=lambda node: node.number))


def count_partitions(ends: Sequence[Node], default_tasks: int) -> None:
    """A partitioner chooses among the tasks of its first reader, which may be set after it."""
    nodes = list(upstream(ends))
    for receiver in (node for node in nodes if isinstance(node.work, Receive)):
        receiver.tasks = next((node.tasks for node in nodes if any(edge.node is receiver for edge in node.inputs)), None)
        receiver.inputs[0].node.work.tasks = receiver.tasks or default_tasks


def told_apart(twins: Sequence[Node]) -> list[str]:
    """Their fingerprints. Those of what they read count only if needed, since a source's may differ in each run."""
    own = [node.fingerprint for node in twins]
    return own if len(set(own)) == len(own) else [fingerprint(*(one.fingerprint for one in upstream([node]))) for node in twins]
