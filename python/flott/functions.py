"""Turns a function into a module, which the processes of a job import."""

from collections.abc import Callable
from typing import Any, Literal, TypeVar

from .optional import library

Function = TypeVar("Function", bound=Callable[..., Any])
Columns = Literal["arrow", "pandas", "polars"] | None

STYLES: dict[Columns, str] = {"arrow": "arrow", "pandas": "pandas", "polars": "arrow", None: "general"}
OVER_POLARS = """
import polars
def call(*columns, inner=call):
    return polars.Series(inner(*map(polars.Series, columns))).to_arrow()
"""


def module_of(function: Callable[..., Any], returns: str, columns: Columns, deterministic: bool) -> str:
    if columns not in STYLES:
        raise ValueError(f"columns must be one of {list(STYLES)}, not {columns!r}")
    # By value, since a function of a notebook has no file.
    pickled = library("cloudpickle").dumps(function)
    return f"""
import pickle
from pyflink.table.udf import udf
call = pickle.loads({pickled!r})
{OVER_POLARS if columns == "polars" else ""}
function = udf(call, result_type={returns!r}, func_type={STYLES[columns]!r}, deterministic={bool(deterministic)})
"""
