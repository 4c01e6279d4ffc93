"""Expressions and windows of the Table API."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from datetime import timedelta
from typing import Literal, NamedTuple, get_args

from .text import identifier, literal

Unit = Literal["year", "quarter", "month", "day", "hour", "minute", "second"]


def known(unit: Unit) -> str:
    if unit not in get_args(Unit):
        raise ValueError(f"the unit must be one of {', '.join(get_args(Unit))}, not {unit!r}")
    return unit.upper()


def infix(operator: str, is_reversed: bool = False) -> Callable[[Expr, object], Expr]:
    def apply(self: Expr, other: object) -> Expr:
        left, right = (lit(other), self) if is_reversed else (self, lit(other))
        return Expr(f"({left.sql} {operator} {right.sql})")

    return apply


class Expr:
    """Operators have SQL's meaning; `&`, `|` and `~` are AND, OR and NOT. Any other operand is a literal."""

    def __init__(self, sql: str, name: str | None = None) -> None:
        self.sql, self.name = sql, name

    __add__, __radd__ = infix("+"), infix("+", is_reversed=True)
    __sub__, __rsub__ = infix("-"), infix("-", is_reversed=True)
    __mul__, __rmul__ = infix("*"), infix("*", is_reversed=True)
    __truediv__, __rtruediv__ = infix("/"), infix("/", is_reversed=True)
    __mod__, __rmod__ = infix("%"), infix("%", is_reversed=True)
    __and__, __rand__ = infix("AND"), infix("AND", is_reversed=True)
    __or__, __ror__ = infix("OR"), infix("OR", is_reversed=True)
    __lt__, __le__, __gt__, __ge__ = infix("<"), infix("<="), infix(">"), infix(">=")
    like = infix("LIKE")

    def __eq__(self, other: object) -> Expr:  # type: ignore[override]
        return self.is_null() if other is None else infix("=")(self, other)

    def __ne__(self, other: object) -> Expr:  # type: ignore[override]
        return ~self.is_null() if other is None else infix("<>")(self, other)

    def __invert__(self) -> Expr:
        return Expr(f"(NOT {self.sql})")

    def __neg__(self) -> Expr:
        return Expr(f"(- {self.sql})")

    def __bool__(self) -> bool:
        raise TypeError("an expression has no truth value; write & for and, | for or, and ~ for not, with parentheses")

    def __repr__(self) -> str:
        return f"{self.sql} AS {identifier(self.name)}" if self.name else self.sql

    def alias(self, name: str) -> Expr:
        return Expr(self.sql, name)

    def cast(self, sql_type: str) -> Expr:
        return Expr(f"CAST({self.sql} AS {sql_type})", self.name)

    def get(self, key: object) -> Expr:
        """A field of a row, a value of a map, or an item of an array, counted from 1."""
        return Expr(f"{self.sql}[{lit(key).sql}]")

    def is_null(self) -> Expr:
        return Expr(f"({self.sql} IS NULL)")

    def is_in(self, *values: object) -> Expr:
        return Expr(f"({self.sql} IN ({', '.join(lit(value).sql for value in values)}))" if values else "FALSE")

    def between(self, low: object, high: object) -> Expr:
        return Expr(f"({self.sql} BETWEEN {lit(low).sql} AND {lit(high).sql})")

    def then(self, if_true: object, otherwise: object) -> Expr:
        return Expr(f"CASE WHEN {self.sql} THEN {lit(if_true).sql} ELSE {lit(otherwise).sql} END")

    def lower(self) -> Expr:
        return call("LOWER", self)

    def upper(self) -> Expr:
        return call("UPPER", self)

    def trim(self) -> Expr:
        return call("TRIM", self)

    def length(self) -> Expr:
        return call("CHAR_LENGTH", self)

    def substring(self, start: object, length: object = None) -> Expr:
        """`start` counts from 1."""
        return call("SUBSTRING", self, start, *([] if length is None else [length]))

    def replace(self, old: object, new: object) -> Expr:
        return call("REPLACE", self, old, new)

    def contains(self, text: object) -> Expr:
        """Unlike `like`, it takes `%` and `_` as they are."""
        return call("INSTR", self, text) > 0

    def starts_with(self, text: object) -> Expr:
        return call("STARTSWITH", self, text)

    def ends_with(self, text: object) -> Expr:
        return call("ENDSWITH", self, text)

    def extract(self, unit: Unit) -> Expr:
        """A part of a date or time, as a number."""
        return Expr(f"EXTRACT({known(unit)} FROM {self.sql})")

    def floor(self, unit: Unit) -> Expr:
        """The start of its hour, day or other unit."""
        return Expr(f"FLOOR({self.sql} TO {known(unit)})")

    def format(self, pattern: str) -> Expr:
        """A timestamp as text, by a pattern of Java, such as "yyyy-MM-dd"."""
        if re.search("%[A-Za-z]", pattern):
            raise ValueError(f'{pattern!r} is a pattern of strftime; write one such as "yyyy-MM-dd HH:mm:ss"')
        return call("DATE_FORMAT", self, pattern)

    def desc(self) -> Expr:
        return Expr(f"{self.sql} DESC")

    def count(self, *, distinct: bool = False) -> Expr:
        return Expr(f"COUNT({'DISTINCT ' if distinct else ''}{self.sql})")

    def sum(self) -> Expr:
        return call("SUM", self)

    def avg(self) -> Expr:
        return call("AVG", self)

    def min(self) -> Expr:
        return call("MIN", self)

    def max(self) -> Expr:
        return call("MAX", self)

    def over(self, *, partition_by: Keys = (), order_by: Keys = (), preceding: int | timedelta | None = None) -> Expr:
        """An aggregate for each row: over so many rows or so much time before it, or else over all rows up to it."""
        clauses = [f"{word} BY {listed(keys)}" for word, keys in (("PARTITION", partition_by), ("ORDER", order_by)) if listed(keys)]
        if preceding is not None:
            clauses.append(f"{'ROWS' if isinstance(preceding, int) else 'RANGE'} BETWEEN {literal(preceding)} PRECEDING AND CURRENT ROW")
        return Expr(f"{self.sql} OVER ({' '.join(clauses)})", self.name)


Column = str | Expr
Keys = Column | Sequence[Column]


def col(*path: str) -> Expr:
    """A column, or "*". With two names, a column of a table's alias, or a field of a row."""
    return Expr("*") if path == ("*",) else Expr(".".join(map(identifier, path)), path[-1])


def lit(value: object) -> Expr:
    return value if isinstance(value, Expr) else Expr(literal(value))


def expr(sql: str) -> Expr:
    """An expression in SQL."""
    return Expr(f"({sql}\n)")


def call(function: str, *arguments: object) -> Expr:
    """A built-in function, or one of the session."""
    return Expr(f"{function if function.isidentifier() else identifier(function)}({', '.join(lit(one).sql for one in arguments)})")


def column(one: Column) -> Expr:
    return col(one) if isinstance(one, str) else one


def listed(keys: Keys) -> str:
    return ", ".join(column(key).sql for key in ([keys] if isinstance(keys, str | Expr) else keys))


class Window(NamedTuple):
    """For `Table.window`."""

    function: str
    on: str
    lengths: tuple[timedelta, ...]
    partition_by: Keys = ()


def tumble(on: str, size: timedelta) -> Window:
    return Window("TUMBLE", on, (size,))


def hop(on: str, slide: timedelta, size: timedelta) -> Window:
    return Window("HOP", on, (slide, size))


def cumulate(on: str, step: timedelta, size: timedelta) -> Window:
    return Window("CUMULATE", on, (step, size))


def session(on: str, gap: timedelta, partition_by: Keys = ()) -> Window:
    return Window("SESSION", on, (gap,), partition_by)
