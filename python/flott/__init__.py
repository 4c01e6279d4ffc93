"""Flink SQL on files, streams and data frames.

>>> flott.sql("SELECT product, COUNT(*) FROM 'orders.csv' GROUP BY product").polars()
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .connection import Connection, connect
    from .default import default_connection, from_frame, register, sql, submit, table, udaf, udf, udtf
    from .errors import Cancelled, Error, SqlWarning
    from .expressions import Expr, Window, call, col, cumulate, expr, hop, lit, session, tumble
    from .jobs import Job
    from .results import Change, Result
    from .tables import GroupedTable, Table
else:
    _NAMES = {
        "connection": ["Connection", "connect"],
        "default": ["default_connection", "from_frame", "register", "sql", "submit", "table", "udaf", "udf", "udtf"],
        "errors": ["Cancelled", "Error", "SqlWarning"],
        "expressions": ["Expr", "Window", "call", "col", "cumulate", "expr", "hop", "lit", "session", "tumble"],
        "jobs": ["Job"],
        "results": ["Change", "Result"],
        "tables": ["GroupedTable", "Table"],
        **dict.fromkeys(["frames", "functions", "optional", "text", "values"], ()),
    }

    # The process of each task imports this package, but needs no client.
    def __getattr__(name):
        from importlib import import_module

        for module, names in _NAMES.items():
            if name == module or name in names:
                own = import_module(f".{module}", __name__)
                return own if name == module else globals().setdefault(name, getattr(own, name))
        raise AttributeError(f"module 'flott' has no attribute '{name}'")

    def __dir__():
        return sorted({*globals(), *__all__})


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
