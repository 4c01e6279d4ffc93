"""Functions over whole columns: pyarrow's arrays, or pandas' series."""

# Python 3.9 has no `zip(strict=..)`.
# ruff: noqa: B905

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module
from typing import Any

from .columns import Type, WrongType
from .pyflink import Refusal, Row


def library(name: str) -> Any:
    try:
        return import_module(name)
    except ImportError as error:
        raise Refusal(f"it needs {name} ({error}); run `pip install {name}` in the Python of 'python.executable'") from None


class Vectorized:
    def __init__(self, function: Callable[..., Any], style: str, result: Type, parameters: list[Type]) -> None:
        self.pa = library("pyarrow")
        self.pd = library("pandas") if style == "pandas" else None
        self.function, self.parameters, self.result = function, parameters, result
        self.layout = self.arrow(result)
        # The positions of the arguments that are passed as one value.
        self.scalars: list[int] = []
        self.inputs = self.pa.schema([("", self.arrow(ty)) for ty in parameters])
        self.output = self.pa.schema([("", self.layout)])

    def arrow(self, ty: Type) -> Any:
        pa, children = self.pa, [self.arrow(child) for child in ty.children]
        if ty.kind.startswith("Timestamp"):
            unit = {3: "ms", 6: "us", 9: "ns"}[ty.unit_digits()]
            return pa.timestamp(unit, ty.zone.replace("GMT+", "+").replace("GMT-", "-") if ty.kind == "TimestampLtz" else None)
        layouts: dict[str, Callable[[], Any]] = {
            "Null": pa.null,
            "Boolean": pa.bool_,
            "TinyInt": pa.int8,
            "SmallInt": pa.int16,
            "Int": pa.int32,
            "BigInt": pa.int64,
            "Float": pa.float32,
            "Double": pa.float64,
            "Decimal": lambda: pa.decimal128(*ty.detail),
            "String": pa.string,
            "Bytes": pa.binary,
            "Date": pa.date32,
            "Time": lambda: pa.time32("ms"),
            "IntervalDayTime": lambda: pa.duration("ms"),
            "IntervalYearMonth": pa.int32,
            "Array": lambda: pa.list_(*children),
            "Map": lambda: pa.map_(*children),
            "Row": lambda: pa.struct(list(zip(ty.names, children))),
        }
        return layouts[ty.kind]()

    def series(self, column: Any, ty: Type) -> Any:
        if ty.kind == "Row":
            return self.pa.RecordBatch.from_arrays(column.flatten(), ty.names).to_pandas()
        series = column.to_pandas()
        # The wall clock of the session's zone.
        return series.dt.tz_localize(None) if ty.kind == "TimestampLtz" else series

    def family(self, layout: Any) -> str:
        """Casts within a family keep the meaning of a value."""
        for start in ("int", "uint", "float", "double", "decimal"):
            if str(layout).startswith(start):
                return "number"
        return str(layout).replace("large_", "").replace("timestamp", "instant")[:4]

    def fits(self, found: Any, wanted: Any) -> bool:
        """pyarrow would cast a struct by its names, and fill the missing fields with nulls."""
        if self.pa.types.is_null(found):
            return True
        if self.family(found) != self.family(wanted) or found.num_fields != wanted.num_fields:
            return False
        pairs = [(found.field(at), wanted.field(at)) for at in range(found.num_fields)]
        is_struct = self.pa.types.is_struct(found)
        return all(self.fits(one.type, other.type) and (one.name == other.name or not is_struct) for one, other in pairs)

    def column(self, values: Any, ty: Type) -> Any:
        pa, layout = self.pa, self.layout if ty is self.result else self.arrow(ty)
        if self.pd and isinstance(values, self.pd.DataFrame) and len(values.columns) == len(ty.names):
            # PyFlink goes by position.
            by_name = Row._is_positional and set(values.columns) == set(ty.names)
            fields = [values[name] if by_name else values.iloc[:, at] for at, name in enumerate(ty.names)]
            return pa.StructArray.from_arrays(list(map(self.column, fields, ty.children)), ty.names)
        if not isinstance(values, (pa.Array, pa.ChunkedArray)):
            if isinstance(values, (str, bytes)) or not hasattr(values, "__len__"):
                raise TypeError(f"it is a {type(values).__name__}")
            values = pa.array(values, layout if ty.children else None, from_pandas=bool(self.pd))
        if isinstance(values, pa.ChunkedArray):
            values = values.combine_chunks()
        if values.type == layout:
            return values
        if pa.types.is_dictionary(values.type):
            values = values.dictionary_decode()
        if pa.types.is_struct(values.type) and values.type.num_fields == len(ty.names):
            named = dict(zip((field.name for field in values.type), values.flatten()))
            fields = [named[name] for name in ty.names] if set(named) == set(ty.names) else values.flatten()
            return pa.StructArray.from_arrays(list(map(self.column, fields, ty.children)), ty.names, mask=values.is_null())
        if values.null_count < len(values) and not self.fits(values.type, layout):
            raise TypeError(f"it has the type {values.type}")
        if pa.types.is_timestamp(values.type) and ty.kind == "TimestampLtz" and not values.type.tz:
            values = library("pyarrow.compute").assume_timezone(values, layout.tz)
        return values.cast(layout, safe=not pa.types.is_temporal(layout) and not pa.types.is_floating(layout))

    def __call__(self, body: memoryview) -> memoryview:
        pa = self.pa
        columns = pa.ipc.read_record_batch(pa.py_buffer(body), self.inputs).columns
        arguments = list(map(self.series, columns, self.parameters)) if self.pd else list(columns)
        for at in self.scalars:
            value = columns[at][0].as_py()
            arguments[at] = value.replace(tzinfo=None) if value and self.parameters[at].kind == "TimestampLtz" else value
        values = self.function(*arguments)
        try:
            column = self.column(values, self.result)
        except (TypeError, ValueError, pa.ArrowException) as error:
            raise WrongType(f"its result is no column of {self.layout}: {error}") from None
        return memoryview(pa.RecordBatch.from_arrays([column], schema=self.output).serialize())
