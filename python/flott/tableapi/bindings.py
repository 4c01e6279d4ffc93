"""A table keeps the meaning that its names had when it was made, although a view looks them up at each use."""

from __future__ import annotations

import re
from typing import NamedTuple

from ..errors import warn
from ..program import Program
from ..tables import Table
from ..text import identifier
from .ordering import without_comments

PART = r"(?:(?:`[^`]*`)+|[\w$]+)"
# Of a name without a database.
CHANGE = (
    r"(?i)\s*(?:drop|alter|create\s+or\s+replace)\s+(?:temporary\s+)?(?:system\s+)?(table|view|function)\s+"
    rf"(?:if\s+exists\s+)?({PART})(?![\w$]|\s*\.)"
)


class Change(NamedTuple):
    """A name has lost its meaning. Tables are numbered as their views are."""

    name: str
    is_function: bool
    # The tables that may read it.
    readers: range
    # A view with the meaning that it had.
    former: str | None

    def is_read_by(self, number: int, query: str) -> bool:
        name, bare = f"(?:{re.escape(identifier(self.name))}|{re.escape(self.name)}(?![\\w$]))", without_comments(query)
        if self.is_function:
            return number in self.readers and bool(re.search(rf"(?i)(?<![\w$]){name}\s*\(", bare))
        # A needless WITH does no harm.
        before = r"(?<![\w$.])" if self.former else r"\b(?i:from|join|table)\s+"
        return number in self.readers and bool(re.search(before + name, bare)) and not re.search(rf"{name}\s+(?i:as)\s*\(", bare)

    def applied(self, query: str) -> str:
        own = f"WITH {identifier(self.name)} AS (SELECT * FROM {self.former})"
        found = re.match(r"(?i)\s*with\b", rest := without_comments(query))
        return f"{own},{rest[found.end() :]}" if found else f"{own}\n{query}"


class Bindings:
    def __init__(self, program: Program) -> None:
        self.program = program
        # The number and the query of each table's view.
        self.views: dict[str, tuple[int, str]] = {}
        # For each name of `create_temporary_view` in this database: the view behind it, and the first table that may read it.
        self.named: dict[str, tuple[str, int]] = {}
        self.changes: list[Change] = []
        # Each that has been current, from the first USE on.
        self.databases: list[str] = []

    def next_number(self) -> int:
        return self.program.views + 1

    def run(self, statement: str) -> Table:
        """Runs a statement that may change what names mean."""
        bare = without_comments(statement)
        if is_use := bool(re.match(r"(?i)\s*use\b", bare)):
            self.databases = self.databases or [self.database()]
        result = self.program.run(statement)
        if is_use:
            self.databases.append(self.database())
            self.named.clear()
        elif found := re.match(CHANGE, bare):
            name, kind = found[2][1:-1].replace("``", "`") if found[2].startswith("`") else found[2], found[1].lower()
            former, first = self.named.pop(identifier(name), (None, 0)) if kind == "view" else (None, 0)
            self.keep_views(Change(name, kind == "function", range(first, self.next_number()), former))
        return result

    def database(self) -> str:
        return ".".join(identifier(self.program.run(f"SHOW CURRENT {kind}").rows()[0][0]) for kind in ("CATALOG", "DATABASE"))

    def keep_views(self, change: Change) -> None:
        self.changes.append(change)
        for view, (number, query) in self.views.items() if change.former else ():
            if change.is_read_by(number, query):
                self.views[view] = number, change.applied(query)
                self.program.run(f"CREATE OR REPLACE TEMPORARY VIEW {view} AS {self.views[view][1]}")

    def kept(self, number: int, query: str) -> str:
        """A table's query for a statement of now."""
        for change in self.changes:
            if change.former and change.is_read_by(number, query):
                query = change.applied(query)
        return query

    def warn_of_changes(self, number: int, query: str) -> None:
        """Of those that the table, or one that it reads, does not outlast."""
        lost, waiting, seen = [one for one in self.changes if not one.former], [(number, query)], set[str]()
        while lost and waiting:
            number, query = waiting.pop()
            if name := next((one.name for one in lost if one.is_read_by(number, query)), None):
                return warn(f"'{name}' has been dropped or changed since the table was made; unlike in PyFlink, it is read as it is now")
            views = set(re.findall(r"`UnnamedTable\$\d+`", query)).intersection(self.views) - seen
            seen |= views
            waiting += (self.views[view] for view in views)

    def former_database(self, databases: int) -> str | None:
        """That of a table which was made after so many of `databases`, unless it is current."""
        own = self.databases[max(databases - 1, 0)] if self.databases else None
        return own if own and own != self.databases[-1] else None
