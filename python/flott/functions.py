"""Turns a function into a module, which the processes of a job import."""

import functools
from collections.abc import Callable
from typing import Any, Literal

from .expressions import Expr, call
from .pickling import by_value

Function = Callable[..., Any]
Columns = Literal["arrow", "pandas", "polars"] | None

OVER_POLARS = """
import polars
def call(*columns, inner=call):
    return polars.Series(inner(*map(polars.Series, columns))).to_arrow()
"""
# PyFlink's series have floats for integers with nulls, which rounds large ones.
OVER_PANDAS = """
import pandas, pyarrow
nullable = {pyarrow.type_for_alias(f"int{bits}"): pandas.api.types.pandas_dtype(f"Int{bits}") for bits in (8, 16, 32, 64)}
def call(*columns, inner=call):
    return pyarrow.array(inner(*(column.to_pandas(types_mapper=nullable.get) for column in columns)), from_pandas=True)
"""
OVER_ARROW = """
def call(*columns, inner=call):
    try:
        return inner(*columns)
    except AttributeError as error:
        if any(error.obj is column for column in columns):
            error.args = (f"{error}; the function gets whole columns, so add columns=None for single values",)
        raise
"""
ADAPTERS: dict[Columns, str] = {"arrow": OVER_ARROW, "pandas": OVER_PANDAS, "polars": OVER_POLARS, None: ""}


class Registered:
    """With an expression among its arguments, it is a call in the Table API. Otherwise it is the function itself."""

    def __init__(self, name: str, function: Function) -> None:
        functools.update_wrapper(self, function)
        self.name, self.function = name, function

    def __call__(self, *arguments: Any, **named: Any) -> Any:
        is_call = any(isinstance(one, Expr) for one in arguments)
        return call(self.name, *arguments, **named) if is_call else self.function(*arguments, **named)

    def __reduce__(self) -> tuple[Any, ...]:
        # Another function may call it on a worker, which need not have this package.
        return functools.partial, (self.function,)


def module_of(function: Callable[..., Any], returns: str, columns: Columns, deterministic: bool) -> str:
    if columns not in ADAPTERS:
        raise ValueError(f"columns must be one of {list(ADAPTERS)}, not {columns!r}")
    options = f"result_type={returns!r}, func_type={'arrow' if columns else 'general'!r}, deterministic={bool(deterministic)}"
    return module_with(function, f"{ADAPTERS[columns]}\nfunction = udf(call, {options})")


def module_with(function: Function, declaration: str) -> str:
    """`declaration` is the code that makes `function` of `call`."""
    # By value, since a function of a notebook has no file.
    pickled = by_value(function)
    return f"import pickle\nfrom pyflink.table.udf import udaf, udf, udtf\n\ncall = pickle.loads({pickled!r})\n{declaration}\n"
