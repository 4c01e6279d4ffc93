"""Between tables and streams, and from values to tables."""

from __future__ import annotations

import datetime
import decimal
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from flott_host.pyflink import Row, RowKind

from ..datastream.common import Instant, Unsupported
from ..datastream.descriptors import ValueStateDescriptor
from ..datastream.endpoints import Columns
from ..datastream.functions import KeyedProcessFunction
from ..datastream.graph import Query
from ..datastream.streams import DataStream
from ..datastream.translation import TIME, Translation, with_watermarks
from ..datastream.typeinfo import TypeInformation, Types
from ..errors import warn
from ..stage.context import RuntimeContext
from ..text import identifier
from .expression_strings import all_read
from .expressions import Expression, text_of
from .schema import ResolvedSchema, Schema

KIND = "$kind"
INSERTS = " changelog=[I]"
GIVE_KEY = "pass Schema.new_builder().primary_key(..).build() to to_changelog_stream"
UNORDERED = {r"Over\(|Rank\((?!.*\blimit=\[1\])": "a top-N or an OVER", r"(\w*Join|DynamicFilter|Union)\(": "a join or a union"}
TYPES: list[tuple[Any, str]] = [
    (bool, "BOOLEAN"),
    (int, "BIGINT"),
    (float, "DOUBLE"),
    (str, "STRING"),
    (bytes | bytearray, "BYTES"),
    (decimal.Decimal, "DECIMAL(38, 18)"),
    (datetime.datetime, "TIMESTAMP(6)"),
    (Instant, "TIMESTAMP_LTZ(6)"),
    (datetime.date, "DATE"),
    (datetime.time, "TIME(3)"),
]


def aligned(row: Any, names: Sequence[str]) -> Any:
    """A dict, or a Row with these names, as a tuple in their order."""
    if isinstance(row, Mapping):
        return tuple(map(row.get, names))
    if not isinstance(row, Row) or set(row._fields).isdisjoint(names):
        return row
    if missing := [name for name in names if name not in row._fields]:
        raise ValueError(f"{row!r:.200} has no field '{missing[0]}'")
    return tuple(row.get_fields_by_names(names))


def names_of(rows: Sequence[Any], given: Sequence[str]) -> Sequence[str]:
    """As in PyFlink, the rows' own names come before the given ones."""
    if isinstance(rows[0], Mapping):
        return list(dict.fromkeys(name for row in rows for name in sorted(row)))
    own: Sequence[str] = getattr(rows[0], "_fields", ())
    # Other names for a Row rename its fields, where PyFlink loses its values.
    if own and (not given or set(given) & set(own) or not isinstance(rows[0], Row)):
        return own
    return [*given, *(f"_{at + 1}" for at in range(len(given), len(rows[0])))]


def inferred(values: Sequence[Any], names: Sequence[str] = ()) -> TypeInformation:
    """The one type of some values."""
    values = [value for value in values if value is not None]
    first = values[0] if values else ""
    if isinstance(first, Row | tuple):
        names = names or names_of(values, ())
        return Types.ROW_NAMED(names, [inferred(column) for column in zip(*(aligned(value, names) for value in values), strict=True)])
    if isinstance(first, list):
        return Types.LIST(inferred([item for value in values for item in value]))
    if isinstance(first, Mapping):
        return Types.MAP(
            inferred([key for value in values for key in value]), inferred([one for value in values for one in value.values()])
        )
    kinds = {next((sql for kind, sql in TYPES if isinstance(value, kind)), type(value).__name__) for value in values or [first]}
    if len(kinds) > 1 and kinds != {"BIGINT", "DOUBLE"} or not kinds <= {sql for _, sql in TYPES}:
        raise TypeError(f"a column has values of {' and '.join(sorted(kinds))}; give from_elements a schema")
    return TypeInformation(max(kinds))


def in_local_time(rows: Sequence[Any], type: TypeInformation) -> Sequence[Any]:
    """As in PyFlink, a TIMESTAMP gets the machine's time of a datetime with a zone."""
    places = {at for at, (_, ty) in enumerate(type.columns()) if re.match(r"TIMESTAMP\b(?!.*LOCAL)", ty)}

    def local(at: int, value: Any) -> Any:
        return value.astimezone().replace(tzinfo=None) if at in places and getattr(value, "tzinfo", None) else value

    return [tuple(local(at, value) for at, value in enumerate(row)) for row in rows] if places else rows


def values_query(rows: Sequence[Sequence[Any]], type: TypeInformation) -> str | None:
    """None for what is better sent as a stream."""
    if not 0 < len(rows) <= 200 or any(isinstance(value, Row | tuple | list | Mapping) for row in rows for value in row):
        return None
    texts = (", ".join(f"CAST({text_of(value)} AS {ty})" for value, (_, ty) in zip(row, type.columns(), strict=True)) for row in rows)
    return f"SELECT * FROM (VALUES ROW({'), ROW('.join(texts)})) AS t ({', '.join(map(identifier, type.names))})"


def to_stream(view: str, schema: ResolvedSchema, with_kinds: bool) -> tuple[Query, TypeInformation]:
    names = schema.get_column_names()
    if len(schema._times) > 1:
        warn(f"the stream has no event time, since its table has several: {', '.join(schema._times)}; cast all but one to TIMESTAMP")
    time = schema._times[0] if len(schema._times) == 1 else None
    rows = f"TABLE(TO_CHANGELOG(TABLE {view}, op => DESCRIPTOR({identifier(KIND)})))" if with_kinds else view
    types = [TypeInformation(str(type).removesuffix(" NOT NULL")) for type in schema.get_column_data_types()]
    query = Query(f"SELECT * FROM {rows}", [KIND] * with_kinds + names, time, has_kind=with_kinds)
    return query, Types.ROW_NAMED(names, types)


def row_as(type: TypeInformation) -> Callable[[Row], Any]:
    """A type without fields takes the only column."""
    convert = type.converter() if type.names else None
    return lambda row: convert(tuple(row)) if convert else row[0]


def ends_in_grouping(steps: Sequence[str]) -> bool:
    """Whether an old row is always followed by the new row of its key. Behind a filter or a join it may be the last."""
    last, before, *_ = *(step for step in steps if not step.startswith("Calc(") or "where=[" in step), "", ""
    # The first of rows that change may be followed by that of another key.
    return last.startswith("GroupAggregate(") or bool(re.match(r"Rank\(.*\blimit=\[1\]", last)) and INSERTS in before


def changing_steps(plan: str) -> Iterator[str]:
    """Those after the last groupings, which put the changes of each key in order."""
    grouping = ""
    for indent, step in re.findall(r"(?m)^( *)#\d+ (.*)", plan):
        if not grouping or not indent.startswith(grouping):
            grouping = f"{indent} " if step.startswith("GroupAggregate(") else ""
            if INSERTS not in step:
                yield step


def to_upserts(changes: DataStream[Row], plan: str, key: Sequence[str]) -> DataStream[Row]:
    if key:
        return changes.key_by(lambda row: tuple(row.get_fields_by_names(key))).process(Upserts(), changes.get_type())
    steps = re.findall(r"(?m)^\s*#\d+ (.*)", plan)
    if ends_in_grouping(steps):
        return changes.filter(lambda row: row.get_row_kind() is not RowKind.UPDATE_BEFORE)
    for pattern, query in UNORDERED.items():
        if any(re.match(pattern, step) for step in changing_steps(plan)):
            raise Unsupported(f"upserts of {query} need their key, since a delete may follow the row that replaces it; {GIVE_KEY}")
    return changes.map(as_upsert, changes.get_type())


class Upserts(KeyedProcessFunction):
    """Gives the latest live row of each key, in whatever order its new row and the retraction of its old one come."""

    def open(self, runtime_context: RuntimeContext) -> None:
        self.live = runtime_context.get_state(ValueStateDescriptor("live"))

    def process_element(self, row: Row, _context: Any) -> Iterator[Row]:
        live, values = self.live.value() or [], list(row)
        if row.get_row_kind() in (RowKind.INSERT, RowKind.UPDATE_AFTER):
            live.append(values)
            kind = RowKind.UPDATE_AFTER if len(live) > 1 else RowKind.INSERT
        else:
            # NaN is not equal to itself.
            at = next((at for at, one in enumerate(live) if one == values or repr(one) == repr(values)), None)
            if at is None:
                return
            del live[at]
            if at < len(live):
                return
            kind = RowKind.UPDATE_AFTER if live else RowKind.DELETE
        self.live.update(live or None)
        upsert = Row.named(row._fields, live[-1] if live else values)
        upsert.set_row_kind(kind)
        yield upsert


class Retractions(Upserts):
    """Gives each upsert the old row of its key."""

    def process_element(self, row: Row, _context: Any) -> Iterator[Row]:
        old, new = self.live.value(), list(row) if row.get_row_kind() in (RowKind.INSERT, RowKind.UPDATE_AFTER) else None
        if old == new:
            return
        self.live.update(new)
        is_update = old is not None and new is not None
        kinds = (RowKind.UPDATE_BEFORE, RowKind.UPDATE_AFTER) if is_update else (RowKind.DELETE, RowKind.INSERT)
        for kind, values in zip(kinds, (old, new), strict=True):
            if values is not None:
                change = Row.named(row._fields, values)
                change.set_row_kind(kind)
                yield change


def from_upserts(upserts: DataStream[Row], key: Sequence[str]) -> DataStream[Row]:
    names = upserts.get_type().names
    if not key or not set(key) <= set(names):
        raise ValueError(f"from_changelog_stream of upserts needs a schema whose primary key is of the fields {', '.join(names)}")
    # A function may return a Row without names.
    places = [names.index(name) for name in key]
    typed = upserts.map(upserts.get_type().converter() or (lambda row: row), upserts.get_type())
    return typed.key_by(lambda row: tuple(row[at] for at in places)).process(Retractions(), upserts.get_type())


def as_upsert(row: Row) -> Row:
    if row.get_row_kind() is RowKind.UPDATE_BEFORE:
        row.set_row_kind(RowKind.DELETE)
    elif row.get_row_kind() is RowKind.UPDATE_AFTER:
        row.set_row_kind(RowKind.INSERT)
    return row


def of_inserts(fields: Callable[[Any], Sequence[Any]]) -> Callable[[Any], Sequence[Any]]:
    def checked(row: Any) -> Sequence[Any]:
        if type(row) is Row and row._kind is not RowKind.INSERT:
            raise ValueError(f"a table of inserts has got the change {row.get_row_kind()}; use from_changelog_stream")
        return fields(row)

    return checked


def schema_of_fields(type: TypeInformation, fields: Sequence[Any]) -> tuple[Schema, list[Expression]]:
    """For the older form of from_data_stream, whose expressions select or rename fields, and add times."""
    schema, selected, own = Schema(), [], [name for name, _ in type.columns()]
    is_list = any(isinstance(one, str) and one not in own and re.search(r"[,.]|\sas\s", one) for one in fields)
    parts = [Expression(identifier(one), [one]) if isinstance(one, str) else one for one in (all_read(fields) if is_list else fields)]
    by_name = all(one._sql.startswith("\0") or one._sql in map(identifier, own) for one in parts)
    for at, one in enumerate(parts):
        if time := re.fullmatch("\0`(.*)`\0(ROWTIME|PROCTIME)", one._sql):
            if time[2] == "ROWTIME":
                schema.column_by_metadata("$rowtime", "TIMESTAMP(3)", "rowtime").watermark("$rowtime", "SOURCE_WATERMARK()")
            selected.append(Expression("PROCTIME()" if time[2] == "PROCTIME" else "`$rowtime`", one._names or [time[1]]))
        else:
            selected.append(one if by_name else Expression(identifier(own[at]), one._names))
    return schema, selected


def from_stream(stream: DataStream[Any], schema: Schema, with_kinds: bool, is_batch: bool) -> Callable[[Translation], str]:
    """What gives the query of a stream's table."""
    type, declared = stream.get_type(), {one.name: one for one in schema._columns}
    physical = [one for one in schema._columns if one.type and not one.metadata]
    columns = type.columns()
    if len(physical) == 1 and not type.names:
        columns = [(physical[0].name, columns[0][1])]
    if unknown := [one.name for one in physical if one.name not in dict(columns)]:
        raise ValueError(f"the stream has no field '{unknown[0]}'; its fields are {', '.join(dict(columns))}")
    fields = type.fields()
    definitions = columns + [(KIND, "STRING")] * with_kinds
    kept = Columns(definitions, (lambda row: (*fields(row), row.get_row_kind().name)) if with_kinds else of_inserts(fields), {})
    watermark = None if is_batch else schema._watermark
    is_inherited = bool(watermark and "SOURCE_WATERMARK" in watermark[1].upper())

    def value(name: str) -> str:
        column = declared.get(name)
        if column and column.metadata:
            if "'rowtime'" not in column.metadata:
                raise Unsupported(f"the only metadata of a stream is 'rowtime', not that of the column '{name}'")
            # A TIMESTAMP has the stream's milliseconds as they are, whatever the session's zone.
            return TIME if "LTZ" in str(column.type).upper() or "LOCAL" in str(column.type).upper() else "`$clock`"
        return identifier(name) if not column else column.expression or f"CAST({identifier(name)} AS {column.type})"

    names = list(declared) if physical else [*dict(columns), *declared]
    selected = ", ".join([*(f"{value(name)} AS {identifier(name)}" for name in names), *[identifier(KIND)] * with_kinds])
    visible = ", ".join(map(identifier, [*names, *[KIND] * with_kinds]))

    def query(translation: Translation) -> str:
        edges = stream._without_key()._edges
        rows = f"SELECT {selected} FROM ({translation.rows(edges, kept, with_clock='`$clock`' in selected)})"
        if watermark and not is_inherited:
            tasks = 1 if all(translation.tasks_of(edge.node) == 1 for edge in edges) else None
            time = identifier(watermark[0])
            rows = f"SELECT {visible} FROM {with_watermarks(rows, time, watermark[1], tasks)}"
        if not with_kinds:
            return rows
        mapping = ", ".join(f"'{kind.name}', '{kind.name}'" for kind in RowKind)
        return f"SELECT * FROM TABLE(FROM_CHANGELOG(TABLE ({rows}), op => DESCRIPTOR({identifier(KIND)}), op_mapping => MAP[{mapping}]))"

    return query
