"""PyFlink's table environments."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from enum import Enum
from typing import Any

from flott_host.pyflink import Declaration, Row, declared

from ..datastream.common import Configuration, Length, Refusing, Unsupported, ignored, milliseconds
from ..datastream.environment import StreamExecutionEnvironment
from ..datastream.graph import Edge, Node, numbers
from ..datastream.streams import DataStream
from ..datastream.translation import TableOfStream
from ..datastream.typeinfo import TypeInformation, Types, fields_of, of_columns
from ..errors import Error
from ..program import MODE, JobExecutionResult, Program
from ..text import TOKENS, identifier, is_ordered, literal, with_clause
from . import conversions, ordering
from .bindings import Bindings
from .expressions import Expression
from .results import TableResult
from .schema import CatalogDescriptor, Schema, TableDescriptor
from .table import StatementSet, Table

ExplainDetail = Enum("ExplainDetail", "ESTIMATED_COST CHANGELOG_MODE JSON_EXECUTION_PLAN PLAN_ADVICE")
Mode = Enum("Mode", "INSERT_ONLY UPSERT ALL")
SqlDialect = Enum("SqlDialect", "DEFAULT HIVE")
STARTS_JOB = r"(?is)\s*(insert|execute|replace\s+table|create\s+(or\s+replace\s+)?table\b.*\bas\s*\(?\s*(select|with))\b"
IS_QUERY = r"(?i)[\s(]*(select|with|values|table)\b"


class ChangelogMode:
    insert_only, upsert, all = (staticmethod(lambda mode=mode: mode) for mode in Mode)


class builder:
    """A method that may also be called on its class, which then makes an instance."""

    def __init__(self, method: Any) -> None:
        self.method = method

    def __get__(self, instance: Any, owner: Any) -> Any:
        return self.method.__get__(instance or owner())


class EnvironmentSettings(Refusing):
    """Also its own builder."""

    def __init__(self) -> None:
        self._configuration = Configuration()

    @staticmethod
    def new_instance() -> EnvironmentSettings:
        return EnvironmentSettings()

    Builder = new_instance
    build = use_blink_planner = ignored

    def with_configuration(self, config: Configuration) -> EnvironmentSettings:
        self._configuration.add_all(config)
        return self

    @builder
    def in_streaming_mode(self) -> EnvironmentSettings:
        return self.with_configuration(Configuration().set_string(MODE, "streaming"))

    @builder
    def in_batch_mode(self) -> EnvironmentSettings:
        return self.with_configuration(Configuration().set_string(MODE, "batch"))

    def is_streaming_mode(self) -> bool:
        return self._configuration.get_string(MODE, "").lower() != "batch"

    def get_configuration(self) -> Configuration:
        return self._configuration


class TableConfig(Refusing):
    def __init__(self, program: Program) -> None:
        self._program = program

    def set(self, key: str, value: object) -> TableConfig:
        self._program.set(key, value)
        return self

    def get(self, key: str, default_value: str) -> str:
        return self._program.get(key) or default_value

    def get_configuration(self) -> Configuration:
        return self._program.settings

    def add_configuration(self, configuration: Configuration) -> None:
        self._program.settings.add_all(configuration)

    def to_map(self) -> dict[str, str]:
        return self._program.settings.to_dict()

    set_max_generated_code_length = ignored

    def set_idle_state_retention_time(self, min_time: Length, max_time: Length) -> None:
        self.set_idle_state_retention(min_time)

    def set_local_timezone(self, timezone_id: str) -> None:
        self.set("table.local-time-zone", timezone_id)

    def set_idle_state_retention(self, duration: Length) -> None:
        self.set("table.exec.state.ttl", f"{milliseconds(duration)} ms")

    def set_python_executable(self, python_exec: str) -> None:
        self.set("python.executable", python_exec)

    def set_sql_dialect(self, sql_dialect: Enum) -> None:
        self.set("table.sql-dialect", sql_dialect.name.lower())


def last_name(path: str) -> str:
    return str(re.findall(r"(?:`[^`]*`)+", path)[-1])


def listing(statement: str) -> Any:
    return lambda self: [
        row[0] for row in self._program.run(statement).rows() if not re.match(r"UnnamedTable\$|python\$|\$stage|py:", row[0])
    ]


def dropping(kind: str) -> Any:
    def drop(self: TableEnvironment, path: str = "", ignore_if_not_exists: bool = True, **named: str) -> bool:
        """Whether it existed."""
        try:
            self._bindings.run(f"DROP {kind} {self._path(path or ''.join(named.values()))}")
        except Error as error:
            is_absent = error.code.startswith("unknown-") or re.search(r"no function .* was created", str(error))
            if not ignore_if_not_exists or not is_absent:
                raise
            return False
        return True

    return drop


class TableEnvironment(Refusing):
    def __init__(self, streams: StreamExecutionEnvironment) -> None:
        self._streams, self._program = streams, streams._program
        self._bindings = Bindings(self._program)
        self._pipelines: list[StatementSet] = []
        # The tables that have an order, by the last name of each view of them.
        self._ordered: dict[str, Table] = {}

    @classmethod
    def create(cls, environment_settings: EnvironmentSettings | Configuration | None = None, **named: Any) -> Any:
        return StreamTableEnvironment.create(None, environment_settings, **named)

    def _unnamed(self) -> str:
        self._program.views += 1
        return identifier(f"UnnamedTable${self._program.views}")

    def _path(self, path: str) -> str:
        return ".".join(part if part.startswith("`") else identifier(part) for part in re.findall(r"(?:`[^`]*`)+|[^.`]+", path))

    def _ordered_view(self, path: str) -> Table | None:
        table = self._ordered.get(last_name(path))
        if table is None or path == table._view:
            return table
        # SQL may have dropped the view since, or have chosen another database.
        try:
            return table if table._view in self._program.run(f"SHOW CREATE VIEW {path}").rows()[0][0] else None
        except Error:
            return None

    def _loses_order(self, sql: str) -> bool:
        """Whether it reads the view of a sorted table without sorting again. Refuses a limit then."""
        if not self._ordered or ordering.has(rf"{ordering.ORDER_BY}|\bgroup\s+by\b", sql):
            return False
        paths = re.findall(r"(?i)\bfrom\s+((?:`[^`]*`|[\w$.])+)", ordering.without_comments(sql))
        is_lost = any(self._ordered_view(self._path(path)) for path in paths if path.strip("."))
        if is_lost and ordering.has(ordering.LIMIT, sql):
            raise ordering.refusal()
        return is_lost

    def _select(self, query: str) -> TableResult:
        self._streams._translate()
        rows = self._program.query(query)
        rows._planned()
        return TableResult(rows, is_batch=self._program.is_batch())

    def _submit(self, inserts: Sequence[str]) -> TableResult:
        return TableResult(None, self._streams._submit([], inserts))

    def get_config(self) -> TableConfig:
        return TableConfig(self._program)

    def execute_sql(self, stmt: str) -> TableResult:
        """An INSERT does not wait for its job."""
        bare = re.sub(TOKENS, " ", stmt)
        self._loses_order(stmt)
        if re.match(STARTS_JOB, bare):
            return self._submit([stmt])
        if found := re.fullmatch(r"(?is)\s*set\s+'([^']*)'\s*=\s*'([^']*)'[\s;]*", stmt):
            self._program.set(found[1], found[2])
        return self._select(stmt) if re.match(IS_QUERY, bare) else TableResult(self._bindings.run(stmt))

    def sql_update(self, stmt: str) -> None:
        """Of PyFlink 1. An INSERT waits for `execute`."""
        if re.match(STARTS_JOB, re.sub(TOKENS, " ", stmt)):
            self._pipelines.append(StatementSet(self).add_insert_sql(stmt))
        else:
            self.execute_sql(stmt)

    def execute(self, job_name: str) -> JobExecutionResult:
        """Of PyFlink 1: runs what `insert_into` and `sql_update` have noted."""
        pipelines, self._pipelines = self._pipelines, []
        inserts = [insert for pipeline in pipelines for insert in pipeline._inserts]
        return self._streams._submit([], inserts, job_name).get_job_execution_result().result()

    def sql_query(self, query: str) -> Table:
        table = Table(self, query := re.sub(r";\s*$", "", query) + "\n")
        if not is_ordered(bare := ordering.unwrapped(query)):
            return table._in(ordering.LOST if self._loses_order(query) else None)
        table._in(ordering.of_query(bare, table._view, table._names(), table._is_valid))._query = query
        return table

    def explain_sql(self, stmt: str, *extra_details: object) -> str:
        return self._program.explain([stmt])

    def create_statement_set(self) -> StatementSet:
        return StatementSet(self)

    def from_path(self, path: str) -> Table:
        table, ordered = Table(self, f"SELECT * FROM {self._path(path)}"), self._ordered_view(self._path(path))
        return table._in(ordered._order if ordered else None)

    def scan(self, *table_path: str) -> Table:
        return self.from_path(".".join(table_path))

    def from_descriptor(self, descriptor: TableDescriptor) -> Table:
        self.create_temporary_table(name := self._unnamed(), descriptor)
        return self.from_path(name)

    def create_table(self, path: str, descriptor: TableDescriptor, ignoreIfExists: bool = False, kind: str = "TABLE") -> None:
        self._program.run(f"CREATE {kind} {'IF NOT EXISTS ' * ignoreIfExists}{self._path(path)} {descriptor._sql()}")

    def create_temporary_table(self, path: str, descriptor: TableDescriptor, ignoreIfExists: bool = False) -> None:
        self.create_table(path, descriptor, ignoreIfExists, "TEMPORARY TABLE")

    def register_table_source(self, name: str, table_source: TableDescriptor) -> None:
        self.create_temporary_table(name, table_source)

    def create_view(self, view_path: str, table: Table, ignore_if_exists: bool = False) -> None:
        self._program.run(f"CREATE VIEW {'IF NOT EXISTS ' * ignore_if_exists}{self._path(view_path)} AS {table._sql}")

    def create_catalog(self, catalog_name: str, catalog_descriptor: CatalogDescriptor) -> None:
        self._program.run(f"CREATE CATALOG {identifier(catalog_name)} {with_clause(catalog_descriptor._options)}")

    def register_catalog(self, catalog_name: str, catalog: CatalogDescriptor) -> None:
        self.create_catalog(catalog_name, catalog)

    def create_temporary_view(self, view_path: str, table_or_data_stream: Table | DataStream[Any], *fields_or_schema: Any) -> None:
        table = table_or_data_stream
        table = table if isinstance(table, Table) else self._from_stream(table, fields_or_schema)
        self._program.run(f"CREATE TEMPORARY VIEW {self._path(view_path)} AS SELECT * FROM {table}")
        self._bindings.named[self._path(view_path)] = str(table), self._bindings.next_number()
        if table._order:
            self._ordered[last_name(self._path(view_path))] = table

    def create_temporary_function(self, path: str, function: Declaration) -> None:
        self._program.create_function("TEMPORARY", self._path(path), declared(function))

    def create_temporary_system_function(self, name: str, function: Declaration) -> None:
        self._program.create_function("TEMPORARY SYSTEM", identifier(name), declared(function))

    register_table, register_function = create_temporary_view, create_temporary_system_function

    def create_java_temporary_function(self, path: str, function_class_name: str) -> None:
        self._program.run(f"CREATE TEMPORARY FUNCTION {self._path(path)} AS {literal(function_class_name)}")

    def create_java_temporary_system_function(self, name: str, function_class_name: str) -> None:
        self._program.run(f"CREATE TEMPORARY SYSTEM FUNCTION {identifier(name)} AS {literal(function_class_name)}")

    def create_java_function(self, path: str, function_class_name: str, ignore_if_exists: bool = False) -> None:
        self._program.run(f"CREATE FUNCTION {'IF NOT EXISTS ' * ignore_if_exists}{self._path(path)} AS {literal(function_class_name)}")

    register_java_function, drop_function = create_java_temporary_system_function, dropping("FUNCTION")
    drop_table, drop_view, drop_temporary_table, drop_temporary_view = map(dropping, ["TABLE", "VIEW", "TEMPORARY TABLE", "TEMPORARY VIEW"])
    drop_temporary_function, drop_temporary_system_function = map(dropping, ["TEMPORARY FUNCTION", "TEMPORARY SYSTEM FUNCTION"])
    list_catalogs, list_databases, list_tables, list_views = (
        listing(f"SHOW {kind}") for kind in ("CATALOGS", "DATABASES", "TABLES", "VIEWS")
    )
    list_functions, list_user_defined_functions = listing("SHOW FUNCTIONS"), listing("SHOW USER FUNCTIONS")

    def get_current_catalog(self) -> str:
        return str(self._program.run("SHOW CURRENT CATALOG").rows()[0][0])

    def get_current_database(self) -> str:
        return str(self._program.run("SHOW CURRENT DATABASE").rows()[0][0])

    def use_catalog(self, catalog_name: str) -> None:
        self._bindings.run(f"USE CATALOG {identifier(catalog_name)}")

    def use_database(self, database_name: str) -> None:
        self._bindings.run(f"USE {identifier(database_name)}")

    def add_python_file(self, file_path: str) -> None:
        self._streams.add_python_file(file_path)

    def set_python_requirements(self, requirements_file_path: str, requirements_cache_dir: str | None = None) -> None:
        self._streams.set_python_requirements(requirements_file_path, requirements_cache_dir)

    def from_elements(self, elements: Iterable[Any], schema: Any = None, verify_schema: bool = True) -> Table:
        rows = list(elements)
        if rows and all(isinstance(row, Expression) for row in rows):
            return self._from_expressions(rows, schema)
        rows = [row if isinstance(row, Row | tuple | dict) else tuple(row) if isinstance(row, list) else (row,) for row in rows]
        if isinstance(schema, str):
            is_row = schema.upper().startswith("ROW")
            type = of_columns(fields_of(schema) if is_row else [("value", schema)])
            rows = [(row,) if isinstance(row, dict) and not is_row else conversions.aligned(row, type.names) for row in rows]
        else:
            names = conversions.names_of(rows, schema or ()) if rows else ()
            rows = [conversions.aligned(row, names) for row in rows]
            type = conversions.inferred(rows, names)
        query = conversions.values_query(local := conversions.in_local_time(rows, type), type)
        return Table(self, query) if query else self._from_stream(self._streams.from_collection(local, type), ())

    def from_pandas(self, pdf: Any, schema: Any = None, splits_num: int = 1) -> Table:
        stored = self._program.connection.from_frame(pdf.rename(columns=str).reset_index(drop=True))
        self._program.connection._kept[id(stored)] = stored
        return self._with_schema(Table(self, stored.query), schema)

    def _from_expressions(self, rows: Sequence[Expression], schema: Any) -> Table:
        values = ", ".join(row._sql if row._sql.startswith("ROW(") else f"ROW({row})" for row in rows)
        table = Table(self, f"SELECT * FROM (VALUES {values})")
        return self._with_schema(table.alias(*(f"f{at}" for at in range(len(table._names())))), schema)

    def _with_schema(self, table: Table, schema: Any) -> Table:
        """`schema` is a ROW, or has only names or only types."""
        if isinstance(schema, str):
            schema = fields_of(schema)
        elif schema and hasattr(schema[0], "not_null"):
            schema = list(zip(table._names(), schema, strict=True))
        else:
            return table.alias(*schema) if schema else table
        return table.select(*(table[old].cast(f"{ty}").alias(name) for old, (name, ty) in zip(table._names(), schema, strict=True)))

    def _from_stream(self, stream: DataStream[Any], described: Sequence[Any], with_kinds: bool = False) -> Table:
        if stream._env is not self._streams:
            raise ValueError("this stream belongs to another environment; pass its own to StreamTableEnvironment.create")
        is_schema = bool(described) and isinstance(described[0], Schema)
        schema, selected = (described[0], []) if is_schema else conversions.schema_of_fields(stream.get_type(), described)
        view, query = self._unnamed(), conversions.from_stream(stream, schema, with_kinds, self._program.is_batch())
        self._streams._tables.append(
            TableOfStream(stream._edges, next(numbers), lambda own: f"CREATE OR REPLACE TEMPORARY VIEW {view} AS {query(own)}")
        )
        try:
            self._streams._translate()
        except BaseException:
            self._streams._tables.pop()
            raise
        table = Table(self, f"SELECT * FROM {view}", view=view)
        return table.select(*selected) if selected else table


class StreamTableEnvironment(TableEnvironment):
    @classmethod
    def create(cls, stream_execution_environment: Any = None, environment_settings: Any = None, **_: Any) -> StreamTableEnvironment:  # type: ignore[override]
        if isinstance(stream_execution_environment, EnvironmentSettings):
            stream_execution_environment, environment_settings = None, stream_execution_environment
        streams, settings = stream_execution_environment or StreamExecutionEnvironment(), environment_settings or Configuration()
        streams.configure(settings if isinstance(settings, Configuration) else settings._configuration)
        if streams._program.is_automatic():
            raise Unsupported("as in PyFlink, the mode AUTOMATIC is not supported for tables; choose BATCH or STREAMING")
        return StreamTableEnvironment(streams)

    def from_data_stream(self, data_stream: DataStream[Any], *fields_or_schema: Any) -> Table:
        return self._from_stream(data_stream, fields_or_schema)

    def from_changelog_stream(
        self, data_stream: DataStream[Row], schema: Schema | None = None, changelog_mode: Enum | None = None
    ) -> Table:
        if changelog_mode is Mode.UPSERT:
            data_stream = conversions.from_upserts(data_stream, schema._key if schema else ())
        return self._from_stream(data_stream, [schema] if schema else [], changelog_mode is not Mode.INSERT_ONLY)

    def _to_stream(self, table: Table, with_kinds: bool) -> DataStream[Row]:
        query, type = conversions.to_stream(str(table), table._schema, with_kinds and not self._program.is_batch())
        return DataStream(self._streams, [Edge(Node("table", query, type))])

    def to_data_stream(self, table: Table) -> DataStream[Row]:
        return self._to_stream(table, False)

    def to_changelog_stream(self, table: Table, target_schema: Schema | None = None, changelog_mode: Enum | None = None) -> DataStream[Row]:
        schema = target_schema or Schema()
        if schema._columns or schema._watermark:
            raise Unsupported("to_changelog_stream takes a schema with only a primary key; select and cast the columns first")
        if unknown := [name for name in schema._key if name not in table._schema.get_column_names()]:
            raise ValueError(f"the table has no column '{unknown[0]}' for the primary key")
        changes = self._to_stream(table, changelog_mode is not Mode.INSERT_ONLY)
        return conversions.to_upserts(changes, table.explain(), schema._key) if changelog_mode is Mode.UPSERT else changes

    def to_append_stream(self, table: Table, type_info: TypeInformation) -> DataStream[Any]:
        return self.to_data_stream(table).map(conversions.row_as(type_info), type_info)

    def to_retract_stream(self, table: Table, type_info: TypeInformation) -> DataStream[tuple[bool, Any]]:
        convert, changes = conversions.row_as(type_info), self.to_changelog_stream(table)
        return changes.map(lambda row: (row.get_row_kind().value % 2 == 0, convert(row)), Types.TUPLE([Types.BOOLEAN(), type_info]))
