"""PyFlink's tables. Each is a temporary view, so a mistake is found by the call that makes it."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from flott_host.pyflink import Declaration

from ..datastream.common import Refusing, Unsupported
from ..datastream.typeinfo import fields_of
from ..errors import Error, warn
from ..text import TOKENS, identifier
from . import ordering
from .expression_strings import NAME, all_read, read
from .expressions import OF_WINDOW, PLUS, Expression, OfRow, Several, call, col, lit, text_of
from .ordering import LOST, Order
from .results import TableResult
from .schema import ResolvedSchema, Schema, TableDescriptor, TableSchema
from .windows import GroupWindow, OverWindow

if TYPE_CHECKING:
    from .environment import TableEnvironment

Windows = Sequence[GroupWindow | OverWindow]
WINDOW_PROPERTY = re.compile(f"{OF_WINDOW}([^{OF_WINDOW}]*){OF_WINDOW}([A-Z]+)")


def expression(field: object) -> Expression:
    if isinstance(field, str):
        raise TypeError(f"a string is no expression; write col({field!r}), lit({field!r}) or call_sql({field!r})")
    return field if isinstance(field, Expression) else lit(field)


def named(fields: Sequence[object], windows: Windows = (), is_grouped: bool = False) -> list[tuple[str, str]]:
    """The text and the quoted name of each column."""

    def of_window(found: re.Match[str]) -> str:
        window = next((one for one in windows if one._alias == found[1]), None)
        if window is None:
            raise ValueError(f"{found[1]} is no window of this table")
        return window._sql(found[2])

    items, unnamed = [], 0
    for at, one in enumerate(map(expression, fields)):
        name = one._names[0] if one._names else f"EXPR${unnamed}" if is_grouped else f"_c{at}"
        unnamed += "(" in one._sql or OF_WINDOW in one._sql
        sql = WINDOW_PROPERTY.sub(of_window, one._sql)
        items.append((sql, identifier(name)))
    return items


def listed(columns: Iterable[tuple[str, str]]) -> str:
    return ", ".join(sql if sql == "*" else f"{sql} AS {name}" for sql, name in columns)


def is_of_strings(sign: str, error: Error) -> bool:
    return bool(re.search(rf"'\{sign}' cannot be applied to \((?:[^;]*, )?(?:STRING|CHAR|VARCHAR)\b", str(error).partition("\n")[0]))


def pluses(query: str) -> dict[int, int]:
    """The place of each plus of unknown types, with that of the parenthesis before its left operand."""
    found, starts = {}, [0]
    for token in re.finditer(f"{TOKENS}|{re.escape(PLUS)}|[()]", query):
        if token[0] == PLUS:
            found[token.start()] = starts[-1]
        elif token[0] == "(":
            starts.append(token.start())
        elif token[0] == ")" and len(starts) > 1:
            starts.pop()
    return found


def with_sign(query: str, at: int, sign: str) -> str:
    """Instead of a plus. All other places stay."""
    return query[:at] + sign.ljust(len(PLUS)) + query[at + len(PLUS) :]


class Sorting(NamedTuple):
    """SQL has the order, the offset and the limit in one query."""

    query: str
    order: Order | None
    offset: int = 0


class Table(Refusing):
    def __init__(self, env: TableEnvironment, query: str, sorting: Sorting | None = None, view: str | None = None) -> None:
        self._env, self._query, self._sorting = env, query, sorting
        self._name, self._number, self._databases = view, env._bindings.next_number(), len(env._bindings.databases)
        self._order = sorting.order if sorting else None
        if not sorting:
            str(self)

    # A frame of `cached_property` would be reported as the place of a mistake.
    @property
    def _view(self) -> str:
        bindings = self._env._bindings
        if not self._name:
            view, query = self._env._unnamed(), bindings.kept(self._number, self._query)
            self._env._program.run(f"CREATE TEMPORARY VIEW {view} AS {query}")
            self._name, bindings.views[view] = view, (self._number, query)
        return f"{database}.{self._name}" if (database := self._former_database()) else self._name

    def _former_database(self) -> str | None:
        # The views of streams are defined anew for each job, in the current database.
        may_read_streams = self._env._streams._tables and "UnnamedTable$" in self._query
        return None if may_read_streams else self._env._bindings.former_database(self._databases)

    @property
    def _sql(self) -> str:
        """Its query for a statement of now."""
        self._env._bindings.warn_of_changes(self._number, self._query)
        if self._former_database():
            if not self._order:
                return f"SELECT * FROM {self}"
            warn("the table was sorted before a change of the database; unlike in PyFlink, its names are looked up in the current one")
        return self._env._bindings.kept(self._number, self._query)

    def __str__(self) -> str:
        if self._order:
            self._env._ordered[self._view] = self
        return self._view

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        if name in self._names():
            return col(name)
        raise Unsupported(f"Table.{name} is not supported, and is none of the columns {', '.join(self._names())}")

    def __getitem__(self, name: str) -> Expression:
        return col(name)

    @functools.cached_property
    def _schema(self) -> ResolvedSchema:
        rows = self._env._program.run(f"DESCRIBE {self}").rows()
        return ResolvedSchema(
            [(name, type if str(may_be_null).lower() == "true" else f"{type} NOT NULL") for name, type, may_be_null, *_ in rows]
        )

    def _names(self) -> list[str]:
        return self._schema.get_column_names()

    def _then(self, query: str) -> Table:
        # On lines of its own, so that the place of an error does not count the head of the statement.
        query, undecided = (f"\n{query}", pluses(f"\n{query}")) if PLUS in query else (query, {})
        while True:
            try:
                return Table(self._env, query)
            except Error as error:
                if (at := self._plus_of_strings(query, undecided, error) if is_of_strings("+", error) else None) is None:
                    raise
                query = with_sign(query, at, "||")
                # The planner has accepted those within its left operand.
                undecided = {own: start for own, start in undecided.items() if not undecided[at] < own <= at}

    def _plus_of_strings(self, query: str, undecided: dict[int, int], refusal: Error) -> int | None:
        """The place of the plus that the planner has refused. It refuses a product there alike."""
        place = sum(len(line) + 1 for line in query.split("\n")[: (refusal.line or 1) - 1]) + (refusal.column or 1) - 1
        # The error points at a left operand, which nested sums share.
        for at in sorted(undecided, key=lambda at: not undecided[at] <= place < at):
            try:
                Table(self._env, with_sign(query, at, "*"))
            except Error as error:
                if is_of_strings("*", error):
                    return at
        return None

    def _is_valid(self, query: str) -> bool:
        try:
            self._then(query)
        except Error:
            return False
        return True

    def _in(self, order: Order | None) -> Table:
        """Gives a new table its order."""
        self._order = order
        if order and order is not LOST:
            self._sorting = Sorting(order.sorted(", ".join(map(identifier, self._names()))), order)
            # The first rows of a stream are a changing set.
            if self._env._program.is_batch() or not order.has_limit:
                self._query = self._sorting.query
        return self

    def _row_by_row(self, selected: str, condition: str = "") -> Table:
        """Keeps the order."""
        table, order = self._then(f"SELECT {selected} FROM {self}{condition}"), self._order
        if not order or order is LOST:
            return table._in(order)
        try:
            rows = self._then(f"SELECT {selected}, {order.columns()} FROM ({order.rows}) AS {self}{condition}")
        except Error:
            # It aggregates all rows into one.
            return table
        return table._in(order._replace(rows=f"SELECT * FROM {rows}"))

    def _unordered(self, query: str) -> Table:
        return self._then(query)._in(self._order and LOST)

    def _chosen(self, choice: Any) -> list[str]:
        """A column, its number from 1, or a range of either."""
        names = self._names()

        def place(one: Any) -> int:
            own = one._names[0] if isinstance(one, Expression) and one._names else one
            if own not in (*names, *range(1, len(names) + 1)):
                raise ValueError(f"{one} is none of the columns {', '.join(names)}")
            return own - 1 if isinstance(own, int) else names.index(own)

        return names[place(choice.start) : place(choice.stop) + 1] if isinstance(choice, slice) else [names[place(choice)]]

    def _expanded(self, field: Expression) -> list[Expression]:
        several = expression(field)._value
        if not isinstance(several, Several):
            return [field]
        if several.row is not None:
            type = self.select(several.row)._schema.get_column_data_types()[0]
            return [several.row.get(name) for name, _ in fields_of(type)]
        chosen = [name for choice in several.chosen for name in self._chosen(choice)]
        return [col(name) for name in ([name for name in self._names() if name not in chosen] if several.is_without else chosen)]

    def select(self, *fields: Expression | str) -> Table:
        expanded = [one for field in all_read(fields) for one in self._expanded(field)]
        if self._order:
            expanded = [own for one in expanded for own in (map(col, self._names()) if one._sql == "*" else [one])]
        return self._row_by_row(listed(named(expanded)))

    def alias(self, *fields: str) -> Table:
        names = self._names()
        # In PyFlink 1, one string named all columns.
        if len(fields) == 1 < len(names) and re.fullmatch(",".join([rf"\s*{NAME}\s*"] * len(names)), fields[0]):
            fields = tuple(re.findall(NAME, fields[0]))
        if len(fields) > len(names):
            raise ValueError(f"the table has {len(names)} columns, but got {len(fields)} names")
        return self.select(*(col(old).alias(new) for old, new in zip(names, [*fields, *names[len(fields) :]], strict=True)))

    def filter(self, predicate: Expression | str) -> Table:
        selected = ", ".join(map(identifier, self._names())) if self._order else "*"
        return self._row_by_row(selected, f" WHERE {expression(read(predicate))}")

    where = filter

    def distinct(self) -> Table:
        return self._unordered(f"SELECT DISTINCT * FROM {self}")

    def add_columns(self, *fields: Expression | str) -> Table:
        return self.select(*map(col, self._names()), *all_read(fields))

    def add_or_replace_columns(self, *fields: Expression | str) -> Table:
        columns, added = {name: col(name) for name in self._names()}, map(expression, all_read(fields))
        return self.select(*(columns | {one._names[0] if one._names else str(one): one for one in added}).values())

    def rename_columns(self, *fields: Expression | str) -> Table:
        self.select(*fields)
        new = {one._sql: one for one in all_read(fields)}
        return self.select(*(new.get(identifier(name), col(name)) for name in self._names()))

    def drop_columns(self, *fields: Expression | str) -> Table:
        dropped = self.select(*fields)._names()
        return self.select(*(col(name) for name in self._names() if name not in dropped))

    def group_by(self, *fields: Expression | str) -> GroupedTable:
        return GroupedTable(self, fields)

    def window(self, window: GroupWindow) -> GroupedTable:
        return GroupedTable(self, (), [window])

    def over_window(self, *over_windows: OverWindow) -> GroupedTable:
        return GroupedTable(self, (), over_windows)

    def _join(self, kind: str, right: Table, predicate: Expression | str | None) -> Table:
        if both := set(self._names()) & set(right._names()):
            raise ValueError(f"both sides of the join have the columns {', '.join(sorted(both))}; rename them on one")
        return self._then(f"SELECT * FROM {self} {kind} JOIN {right} ON {'TRUE' if predicate is None else expression(read(predicate))}")

    def join(self, right: Table, join_predicate: Expression | str | None = None) -> Table:
        return self._join("INNER", right, join_predicate)

    def left_outer_join(self, right: Table, join_predicate: Expression | str | None = None) -> Table:
        return self._join("LEFT", right, join_predicate)

    def right_outer_join(self, right: Table, join_predicate: Expression | str) -> Table:
        return self._join("RIGHT", right, join_predicate)

    def full_outer_join(self, right: Table, join_predicate: Expression | str) -> Table:
        return self._join("FULL", right, join_predicate)

    def _call(self, function: Expression | str | Declaration | OfRow, without: str = "") -> Expression:
        """A function that is given without arguments gets the whole row, but not the time of a window."""
        if isinstance(function, Expression | str):
            return expression(read(function))
        declaration, names = function if isinstance(function, OfRow) else (function, ())
        columns = [one for one in self._schema._columns if identifier(one.name) != without]
        types = ", ".join(f"{identifier(one.name)} {one.type}" for one in columns)
        row = f"CAST(ROW({', '.join(identifier(one.name) for one in columns)}) AS ROW<{types}>)"
        called = call(declaration, Expression(row))
        return called.alias(*names) if names else called

    def _lateral(self, selected: str, kind: str, function: Any, predicate: Expression | str | None) -> Table:
        called = self._call(function)
        names = f"({', '.join(map(identifier, called._names))})" if called._names else ""
        condition = "TRUE" if predicate is None else expression(read(predicate))
        return self._unordered(f"SELECT {selected} FROM {self} {kind} JOIN LATERAL TABLE({called}) AS `$rows`{names} ON {condition}")

    def join_lateral(self, table_function_call: Any, join_predicate: Expression | str | None = None) -> Table:
        return self._lateral("*", "INNER", table_function_call, join_predicate)

    def left_outer_join_lateral(self, table_function_call: Any, join_predicate: Expression | str | None = None) -> Table:
        return self._lateral("*", "LEFT", table_function_call, join_predicate)

    def flat_map(self, func: Any) -> Table:
        return self._lateral("`$rows`.*", "INNER", func, None)

    def _flattened(self, names: Sequence[str]) -> Table:
        """With the fields of the last column in its place."""
        *keys, last = self._schema._columns
        is_row = str(last.type).startswith("ROW")
        fields = [col(last.name).get(name).alias(name) for name, _ in fields_of(str(last.type))] if is_row else [col(last.name).alias("f0")]
        named = [field.alias(name) for field, name in zip(fields, names, strict=False)] + fields[len(names) :]
        return self.select(*(col(key.name) for key in keys), *named)

    def map(self, func: Any) -> Table:
        called = self._call(func)
        return self.select(called.alias("$row"))._flattened(called._names)

    def aggregate(self, func: Any) -> Table:
        return self.group_by().aggregate(func)  # type: ignore[no-any-return]

    def flat_aggregate(self, func: Any) -> Table:
        return self.group_by().flat_aggregate(func)

    def _with(self, operation: str, right: Table) -> Table:
        return self._then(f"SELECT * FROM {self} {operation} SELECT * FROM {right}")

    union, union_all = functools.partialmethod(_with, "UNION"), functools.partialmethod(_with, "UNION ALL")
    minus, minus_all = functools.partialmethod(_with, "EXCEPT"), functools.partialmethod(_with, "EXCEPT ALL")
    intersect, intersect_all = functools.partialmethod(_with, "INTERSECT"), functools.partialmethod(_with, "INTERSECT ALL")

    def order_by(self, *fields: Expression | str) -> Table:
        keys = [ordering.with_high_nulls(text_of(expression(one))) for one in all_read(fields)]
        query = f"SELECT * FROM {self} ORDER BY {', '.join(keys)}"
        order = ordering.by_keys(str(self), list(map(ordering.split, keys)))
        if PLUS in query:
            query, order = self._then(query)._query, order._replace(rows=self._then(order.rows)._query)
        return Table(self._env, query, Sorting(query, order))

    def _to_cut(self) -> Sorting:
        if self._order is LOST:
            raise ordering.refusal()
        return self._sorting or Sorting(f"SELECT * FROM {self}", None)

    def offset(self, offset: int) -> Table:
        query, order, before = self._to_cut()
        clause = f"OFFSET {before + offset:d} ROWS"
        table = Table(self._env, f"{query} {clause}", Sorting(query, order, before + offset))
        table._order = order and order.cut(clause, False)
        return table

    def fetch(self, fetch: int) -> Table:
        query, order, offset = self._to_cut()
        clause = f"LIMIT {fetch:d}" + (f" OFFSET {offset:d}" if offset else "")
        table = self._then(f"{query} {clause}")._in(order and order.cut(clause, True))
        table._query = f"{query} {clause}"
        return table

    def limit(self, fetch: int, offset: int = 0) -> Table:
        return (self.offset(offset) if offset else self).fetch(fetch)

    def get_resolved_schema(self) -> ResolvedSchema:
        return self._schema

    def get_schema(self) -> TableSchema:
        return TableSchema(self._schema._described)

    def print_schema(self) -> None:
        print(self._schema)

    def explain(self, *extra_details: object) -> str:
        return self._env.explain_sql(self._sql)

    def print_explain(self, *extra_details: object) -> None:
        print(self.explain())

    def execute(self) -> TableResult:
        return self._env._select(self._sql)

    def to_pandas(self) -> Any:
        self._env._streams._translate()
        return self._env._program.query(self._sql).pandas()

    def _insert(self, target: str | TableDescriptor, overwrite: bool) -> str:
        if isinstance(target, TableDescriptor):
            descriptor, target = target, self._env._unnamed()
            own = Schema().from_fields(self._names(), self._schema.get_column_data_types())
            self._env._program.run(f"CREATE TEMPORARY TABLE {target} {descriptor._sql(own)}")
        return f"INSERT {'OVERWRITE' if overwrite else 'INTO'} {self._env._path(target)} {self._sql}"

    def execute_insert(self, table_path_or_descriptor: str | TableDescriptor, overwrite: bool = False) -> TableResult:
        return self._env._submit([self._insert(table_path_or_descriptor, overwrite)])

    def insert_into(self, table_path_or_descriptor: str | TableDescriptor, overwrite: bool = False) -> StatementSet:
        pipeline = StatementSet(self._env).add_insert(table_path_or_descriptor, self, overwrite)
        self._env._pipelines.append(pipeline)
        return pipeline


class GroupedTable(Refusing):
    def __init__(self, table: Table, keys: Sequence[Expression | str], windows: Windows = ()) -> None:
        self._table, self._keys, self._windows = table, [expression(key) for key in all_read(keys)], windows

    def group_by(self, *fields: Expression | str) -> GroupedTable:
        return GroupedTable(self._table, fields, self._windows)

    def select(self, *fields: Expression | str) -> Table:
        table, windows = self._table, {one._alias: one._sql("") for one in self._windows}
        # A key with an alias is a new column.
        if computed := [key for key in self._keys if key._names and key._sql != identifier(key._names[0])]:
            table = table.add_or_replace_columns(*computed)
        keys = [identifier(key._names[0]) if key._names else key._sql for key in self._keys]
        columns = named(all_read(fields), self._windows, bool(keys))
        if self._windows and isinstance(window := self._windows[0], GroupWindow) and window._counts_rows():
            # The keys are columns of a match too, so the measures need other names.
            own, parts = [f"`$measure{at}`" for at in range(len(columns))], [key for key in keys if key != window._alias]
            partition = f"PARTITION BY {', '.join(parts)} " if parts else ""
            measures = listed(zip((sql for sql, _ in columns), own, strict=True))
            match = f"MATCH_RECOGNIZE ({partition}ORDER BY {window._time} MEASURES {measures} {window._pattern()})"
            return table._then(f"SELECT {listed(zip(own, (name for _, name in columns), strict=True))} FROM {table} {match}")
        groups = f" GROUP BY {', '.join(windows.get(key, key) for key in keys)}" if keys else ""
        return table._then(f"SELECT {listed(columns)} FROM {table}{groups}")

    def aggregate(self, func: Any) -> Any:
        if self._windows and isinstance(window := self._windows[0], GroupWindow):
            return AggregatedWindows(self, self._table._call(func, window._time))
        called = self._table._call(func)
        return self.select(*(col(key._names[0]) for key in self._keys), called.alias("$row"))._flattened(called._names)

    def flat_aggregate(self, func: Any) -> Table:
        """The function gives an array of its rows."""
        if self._windows:
            raise Unsupported("flat_aggregate over a window is not supported")
        called, keys = self._table._call(func), [col(key._names[0]) for key in self._keys]
        arrays = self.select(*keys, called.alias("$array"))
        own = [name for name, _ in fields_of(arrays._schema.get_column_data_types()[-1].partition("<")[2].rpartition(">")[0])]
        names = ", ".join(map(identifier, [*called._names, *own[len(called._names) :]]))
        selected = ", ".join([*map(str, keys), "`$rows`.*"])
        return arrays._then(f"SELECT {selected} FROM {arrays} CROSS JOIN UNNEST(`$array`) AS `$rows`({names})")


class AggregatedWindows(Refusing):
    """Only `select` tells which properties of the window are needed."""

    def __init__(self, groups: GroupedTable, called: Expression) -> None:
        self._groups, self._called = groups, called

    def select(self, *fields: Expression | str) -> Table:
        groups, chosen = self._groups, [expression(one) for one in all_read(fields)]
        if any(one._sql == "*" for one in chosen):
            raise ValueError("the aggregate of a window has no *; name its columns")
        used = {found[0]: f"${found[2]}" for one in chosen for found in WINDOW_PROPERTY.finditer(one._sql)}
        keys = [col(key._names[0]) for key in groups._keys if key._sql != groups._windows[0]._alias]
        rows = groups.select(*keys, *(Expression(sql, [name]) for sql, name in used.items()), self._called.alias("$row"))
        outer = [Expression(WINDOW_PROPERTY.sub(lambda found: identifier(used[found[0]]), one._sql), one._names) for one in chosen]
        return rows._flattened(self._called._names).select(*outer)


class StatementSet(Refusing):
    """Also PyFlink's TablePipeline."""

    def __init__(self, env: TableEnvironment) -> None:
        self._env = env
        self._inserts: list[str] = []

    def add_insert_sql(self, stmt: str) -> StatementSet:
        self._inserts.append(stmt)
        return self

    def add_insert(self, target_path_or_descriptor: str | TableDescriptor, table: Table, overwrite: bool = False) -> StatementSet:
        return self.add_insert_sql(table._insert(target_path_or_descriptor, overwrite))

    def add(self, table_pipeline: StatementSet) -> StatementSet:
        self._inserts += table_pipeline._inserts
        return self

    def attach_as_datastream(self) -> None:
        self._env._streams._attached += self._inserts
        self._inserts = []

    def explain(self, *extra_details: object) -> str:
        return self._env._program.explain(self._inserts)

    def execute(self) -> TableResult:
        inserts, self._inserts = self._inserts, []
        return self._env._submit(inserts)
