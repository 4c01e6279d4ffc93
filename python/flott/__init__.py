"""Flink SQL on files, streams and data frames.

>>> flott.sql("SELECT product, COUNT(*) FROM 'orders.csv' GROUP BY product").polars()
"""

from .connection import Connection, connect
from .default import default_connection, from_frame, register, sql, submit, table, udaf, udf, udtf
from .errors import Cancelled, Error, SqlWarning
from .expressions import Expr, Window, call, col, cumulate, expr, hop, lit, session, tumble
from .jobs import Job
from .results import Change, Result
from .tables import GroupedTable, Table

__all__ = [
    "Cancelled",
    "Change",
    "Connection",
    "Error",
    "Expr",
    "GroupedTable",
    "Job",
    "Result",
    "SqlWarning",
    "Table",
    "Window",
    "call",
    "col",
    "connect",
    "cumulate",
    "default_connection",
    "expr",
    "from_frame",
    "hop",
    "lit",
    "register",
    "session",
    "sql",
    "submit",
    "table",
    "tumble",
    "udaf",
    "udf",
    "udtf",
]
