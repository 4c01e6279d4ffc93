"""The order of a table's rows. SQL forgets that of a view, so a table carries its sort keys along, as hidden columns."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from ..datastream.common import Unsupported
from ..text import TOKENS, identifier

LIMIT = r"\b(?:limit\s+\d|offset\s+\d|fetch\s+(?:first|next)\b)"
ORDER_BY = r"\border\s+by\b"


class Order(NamedTuple):
    # A query of the table's columns and the hidden ones.
    rows: str
    # What follows each hidden column in ORDER BY.
    directions: Sequence[str]
    has_limit: bool = False

    def columns(self) -> str:
        return ", ".join(map(hidden, range(len(self.directions))))

    def sorted(self, selected: str = "*") -> str:
        keys = ", ".join(hidden(at) + direction for at, direction in enumerate(self.directions))
        return f"SELECT {selected} FROM ({self.rows}) ORDER BY {keys}"

    def cut(self, clause: str, is_limit: bool) -> Order:
        return Order(f"{self.sorted()} {clause}", self.directions, self.has_limit or is_limit)


# Of rows that PyFlink may still have in order.
LOST = Order("", ())


def refusal() -> Unsupported:
    return Unsupported("a limit or an offset is not supported here, since the order of the rows is lost; sort them again just before it")


def hidden(at: int) -> str:
    return f"`$order{at}`"


def split(key: str) -> tuple[str, str]:
    """An expression and its direction."""
    at = re.search(r"(?i)(\s+(asc|desc))?(\s+nulls\s+(first|last))?\s*$", key)
    return (key[: at.start()].strip(), at[0].rstrip()) if at else (key, "")


def with_high_nulls(key: str) -> str:
    """Unlike SQL, PyFlink's Table API sorts NULL above all values."""
    direction = split(key)[1].upper()
    return key if "NULLS" in direction else f"{key} NULLS {'FIRST' if 'DESC' in direction else 'LAST'}"


def by_keys(rows: str, keys: Sequence[tuple[str, str]], selected: str = "*") -> Order:
    columns = ", ".join(f"{key} AS {hidden(at)}" for at, (key, _) in enumerate(keys))
    return Order(f"SELECT {selected}, {columns} FROM {rows}", [direction for _, direction in keys])


def without_comments(query: str) -> str:
    return re.sub(TOKENS, lambda token: " " if token[0][0] in "-/" else token[0], query)


def outermost(pattern: str, query: str) -> Iterator[re.Match[str]]:
    """Its matches outside quotes and brackets."""
    depth = 0
    for token in re.finditer(rf"{TOKENS}|[()\[\]]|(?P<wanted>(?i:{pattern}))", query):
        depth += (token[0] in "([") - (token[0] in ")]")
        if token["wanted"] and not depth:
            yield token


def unwrapped(query: str) -> str:
    """Without parentheses around all of it."""
    bare = without_comments(query).strip()
    return unwrapped(bare[1:-1]) if bare.startswith("(") and not any(outermost(r"\w", bare)) else bare


def has(pattern: str, query: str) -> bool:
    return bool(re.search(pattern, re.sub(TOKENS, " ", query), re.IGNORECASE))


def of_query(query: str, view: str, names: Sequence[str], is_valid: Callable[[str], bool]) -> Order:
    """That of an `unwrapped` query with ORDER BY. Keys that it does not select are added to its columns."""
    start = next(outermost(ORDER_BY, query)).end()
    limit = next(outermost(LIMIT, query), None)
    listed = query[start : limit.start() if limit else None]
    commas = [-1, *(comma.start() for comma in outermost(",", listed)), len(listed)]
    keys, added = [], ""
    for at, (before, end) in enumerate(zip(commas, commas[1:], strict=False)):
        key, direction = split(listed[before + 1 : end])
        if key.isdigit():
            key = identifier(names[int(key) - 1])
        elif not is_valid(f"SELECT *, {key} AS {hidden(at)} FROM {view}"):
            added, key = f"{added}, {key} AS `$key{at}`", f"`$key{at}`"
        keys.append((key, direction))
    if added:
        place = next(outermost(r"(?<![.\w])from\b", query), None)
        # Another column would keep more rows apart.
        if not place or any(outermost(r"\bselect\s+distinct\b", query)):
            return LOST
        view = f"({query[: place.start()]}{added} {query[place.start() :]})"
    order = by_keys(view, keys, ", ".join(map(identifier, names)))
    return order._replace(has_limit=bool(limit)) if is_valid(order.rows) else LOST
