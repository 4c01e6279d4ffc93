"""PyFlink's Table API, for its programs and for tables in stream jobs."""

from flott_host.pyflink import DataTypes, udaf, udf, udtaf, udtf

from .environment import (
    ChangelogMode,
    EnvironmentSettings,
    ExplainDetail,
    SqlDialect,
    StreamTableEnvironment,
    TableConfig,
    TableEnvironment,
)
from .expressions import (
    Expression,
    JsonExistsOnError,
    JsonOnNull,
    JsonQueryOnEmptyOrError,
    JsonQueryWrapper,
    JsonType,
    JsonValueOnEmptyOrError,
    TimeIntervalUnit,
    TimePointUnit,
    call,
    call_sql,
    col,
    lit,
)
from .results import ResultKind, TableResult
from .schema import CatalogDescriptor, CsvTableSource, FormatDescriptor, HiveCatalog, JdbcCatalog, ResolvedSchema, Schema, TableDescriptor
from .table import StatementSet, Table
from .windows import Over, Session, Slide, Tumble

# fmt: off
__all__ = [
    "CatalogDescriptor", "ChangelogMode", "CsvTableSource", "DataTypes", "EnvironmentSettings", "ExplainDetail", "Expression",
    "FormatDescriptor", "HiveCatalog", "JdbcCatalog", "JsonExistsOnError", "JsonOnNull", "JsonQueryOnEmptyOrError", "JsonQueryWrapper",
    "JsonType", "JsonValueOnEmptyOrError", "Over",
    "ResolvedSchema", "ResultKind", "Schema", "Session", "Slide", "SqlDialect", "StatementSet", "StreamTableEnvironment", "Table",
    "TableConfig", "TableDescriptor", "TableEnvironment", "TableResult", "TimeIntervalUnit", "TimePointUnit", "Tumble", "call",
    "call_sql", "col", "lit", "udaf", "udf", "udtaf", "udtf",
]
# fmt: on
