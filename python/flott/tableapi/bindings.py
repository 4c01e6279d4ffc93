"""A table keeps the meaning that its names had when it was made, although a view looks them up at each use."""

from __future__ import annotations

import re
from typing import NamedTuple

from ..errors import Error
from ..program import Program
from ..tables import Table
from ..text import identifier
from .ordering import without_comments

PART = r"(?:(?:`[^`]*`)+|[\w$]+)"
CHANGE = (
    r"(?i)\s*(?:drop|alter|create(?:\s+or\s+replace)?)\s+(?:temporary\s+)?(?:system\s+)?(table|view|function)\s+"
    rf"(?!if\s+not\b)(?:if\s+exists\s+)?(?:{PART}\s*\.\s*)*({PART})"
)


class Change(NamedTuple):
    """A name has got another meaning. `former` is a view with the one that it had."""

    name: str
    is_function: bool
    former: str | None

    def applied(self, query: str) -> str | None:
        """The query with the former meaning, or None if that is lost."""
        name = f"(?:{re.escape(identifier(self.name))}|{re.escape(self.name)}(?![\\w$]))"
        bare = re.sub(r"'[^']*'", "''", without_comments(query))
        if self.is_function:
            return None if re.search(rf"(?i)(?<![\w$]){name}\s*\(", bare) else query
        start = re.search(r"(?i)\b(?:from|table)\b", bare)
        uses = re.findall(rf"(?:\b(?i:from|join|table)\b|,)\s*({PART}\s*\.\s*)*{name}(?!\s*[.(])", bare[start.start() :] if start else "")
        if not uses or re.search(rf"{name}\s+(?i:as)\s*\(", bare):
            return query
        if any(uses) or not self.former:
            return None
        own = f"WITH {identifier(self.name)} AS (SELECT * FROM {self.former})"
        found = re.match(r"(?i)\s*with\b", rest := without_comments(query))
        return f"{own},{rest[found.end() :]}" if found else f"{own}\n{query}"


class Bindings:
    def __init__(self, program: Program) -> None:
        self.program = program
        # Of each table's view, in the order of their creation.
        self.queries: dict[str, str] = {}
        # The view behind each name of `create_temporary_view`.
        self.named: dict[str, str] = {}
        self.changes: list[Change] = []
        # The views that read a name which has changed, with that name.
        self.lost: dict[str, str] = {}
        # Each that has been current, from the first USE on.
        self.databases: list[str] = []

    def run(self, statement: str) -> Table:
        """Runs a statement that may change what names mean."""
        bare = without_comments(statement)
        if is_use := bool(re.match(r"(?i)\s*use\b", bare)):
            self.databases = self.databases or [self.database()]
        result = self.program.run(statement)
        if is_use:
            self.databases.append(self.database())
        elif found := re.match(CHANGE, bare):
            name = found[2][1:-1].replace("``", "`") if found[2].startswith("`") else found[2]
            is_function = found[1].lower() == "function"
            self.keep_views(Change(name, is_function, None if is_function else self.named.pop(identifier(name), None)))
        return result

    def database(self) -> str:
        return ".".join(identifier(self.program.run(f"SHOW CURRENT {kind}").rows()[0][0]) for kind in ("CATALOG", "DATABASE"))

    def keep_views(self, change: Change) -> None:
        self.changes.append(change)
        for view, query in list(self.queries.items()):
            kept = change.applied(query)
            cause = next((self.lost[one] for one in re.findall(r"`UnnamedTable\$\d+`", kept or "") if one in self.lost), None)
            if kept is None or cause:
                self.lost[view] = cause or change.name
                del self.queries[view]
                self.program.run(f"DROP TEMPORARY VIEW IF EXISTS {view}")
            elif kept != query:
                self.queries[view] = kept
                self.program.run(f"CREATE OR REPLACE TEMPORARY VIEW {view} AS {kept}")

    def check(self, view: str | None) -> None:
        if view in self.lost:
            raise refusal(self.lost[view])

    def kept(self, query: str, changes: int) -> str:
        """A query from before all but the first `changes`."""
        for change in self.changes[changes:]:
            if (kept := change.applied(query)) is None:
                raise refusal(change.name)
            query = kept
        return query

    def former_database(self, databases: int) -> str | None:
        """That of a table which was made after so many of `databases`, unless it is current."""
        own = self.databases[max(databases - 1, 0)] if self.databases else None
        return own if own and own != self.databases[-1] else None


def refusal(name: str) -> Error:
    return Error(f"the table reads '{name}', which has been dropped or changed since; make the table again", {"code": "unsupported"})
