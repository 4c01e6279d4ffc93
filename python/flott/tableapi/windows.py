"""The windows of the Table API. Each class is its own builder."""

from __future__ import annotations

from typing import Any

from ..datastream.common import Refusing, Unsupported
from ..text import identifier
from .expression_strings import all_read, read
from .expressions import Expression


class GroupWindow(Refusing):
    function = ""

    def __init__(self, length: Expression | str) -> None:
        if not read(length)._sql.startswith("INTERVAL") and read(length)._value != "ROW":
            raise ValueError(f"{length} is no length of a window; write lit(N).seconds or row_interval(N)")
        self._lengths, self._time, self._alias = [read(length)], "", ""

    @classmethod
    def over(cls, size: Expression | str) -> Any:
        return cls(size)

    def on(self, time_field: Expression | str) -> GroupWindow:
        self._time = read(time_field)._sql
        return self

    def alias(self, alias: str) -> GroupWindow:
        self._alias = identifier(alias)
        return self

    def _counts_rows(self) -> bool:
        if len(kinds := {one._value == "ROW" for one in self._lengths}) > 1:
            raise ValueError("the size and the slide of a window are both in rows or both in time")
        return True in kinds

    def _pattern(self) -> str:
        """The end of a MATCH_RECOGNIZE, each of whose matches is one window of rows."""
        slide, size = int(self._lengths[0]._sql), int(self._lengths[-1]._sql)
        if min(slide, size) < 1 or isinstance(self, Session):
            raise ValueError("a window by a count of rows tumbles or slides by at least one row")
        if slide > size:
            raise Unsupported("a window of rows that slides by more than its size is not supported; use count_window of a DataStream")
        skip, rest = ("PAST LAST ROW", "") if slide == size else ("TO FIRST `$rest`", f" `$rest`{{{size - slide}}}")
        return f"AFTER MATCH SKIP {skip} PATTERN (`$first`{{{slide}}}{rest}) DEFINE `$first` AS TRUE"

    def _sql(self, property: str = "") -> str:
        if property and self._counts_rows():
            raise ValueError(f"a window by a count of rows has no {property.lower()}")
        return f"{self.function}{'_' if property else ''}{property}({', '.join([self._time, *map(str, self._lengths)])})"


class Tumble(GroupWindow):
    function = "TUMBLE"


class Slide(GroupWindow):
    function = "HOP"

    def every(self, slide: Expression | str) -> Slide:
        self._lengths.insert(0, read(slide))
        return self


class Session(GroupWindow):
    function = "SESSION"

    @staticmethod
    def with_gap(gap: Expression | str) -> Session:
        return Session(gap)


class OverWindow(Refusing):
    def __init__(self) -> None:
        self._clauses, self._alias = ["", ""], ""
        self._preceding, self._following = Expression("UNBOUNDED"), "CURRENT ROW"

    def partition_by(self, *partition_by: Expression | str) -> OverWindow:
        self._clauses[0] = f"PARTITION BY {', '.join(map(str, all_read(partition_by)))}"
        return self

    def order_by(self, order_by: Expression | str) -> OverWindow:
        self._clauses[1] = f"ORDER BY {read(order_by)}"
        return self

    def preceding(self, preceding: Expression | str) -> OverWindow:
        self._preceding = read(preceding)
        return self

    def following(self, following: Expression | str) -> OverWindow:
        bound = read(following)._sql
        self._following = bound if bound == "CURRENT ROW" else f"{bound} FOLLOWING"
        return self

    def alias(self, alias: str) -> OverWindow:
        self._alias = identifier(alias)
        return self

    def _sql(self, _property: str) -> str:
        unit = "ROWS" if self._preceding._value == "ROW" else "RANGE"
        return f"({' '.join(self._clauses)} {unit} BETWEEN {self._preceding} PRECEDING AND {self._following})"


class Over:
    @staticmethod
    def partition_by(*partition_by: Expression | str) -> OverWindow:
        return OverWindow().partition_by(*partition_by)

    @staticmethod
    def order_by(order_by: Expression | str) -> OverWindow:
        return OverWindow().order_by(order_by)
