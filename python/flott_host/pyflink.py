"""The names of PyFlink that functions use, and the importer of `pyflink`. Accumulators are pickled, so the classes keep their names."""

# Python 3.9 has no `zip(strict=..)`.
# ruff: noqa: B905

from __future__ import annotations

import sys
from collections.abc import Callable, ItemsView, Iterable, Iterator, KeysView, Sequence, ValuesView
from enum import Enum
from importlib import import_module
from importlib.machinery import ModuleSpec
from operator import itemgetter
from types import ModuleType
from typing import Any


class Refusal(Exception):
    """An error that needs no traceback."""


class RowKind(Enum):
    INSERT, UPDATE_BEFORE, UPDATE_AFTER, DELETE = range(4)

    def __str__(self) -> str:
        return ("+I", "-U", "+U", "-D")[self.value]


# The entries in the `__dict__` of a row that is an insert, and has no attributes beside its fields.
PLAIN_ROW_SIZE = 2


def named_row(names: Sequence[str], values: list[Any]) -> Row:
    """Takes the list as its own. Pickles name this function."""
    row = object.__new__(Row)
    own = row.__dict__
    own["_values"], own["_fields"] = values, names
    return row


class Row:
    """Values by position, and by name if they have names."""

    _kind = RowKind.INSERT
    # Set while a function runs that was not sent by a PyFlink program. It gets the rows and map views of release 0.1.2.
    _is_positional = False

    def __init__(self, *values: Any, **named: Any) -> None:
        if values and named and not self._is_positional:
            raise ValueError("a Row takes its values by position or by name, not both")
        own = self.__dict__
        own["_values"], own["_fields"] = [*(values or named.values())], [*named]

    @staticmethod
    def named(names: Sequence[str], values: Iterable[Any]) -> Row:
        return named_row(names, list(values))

    @staticmethod
    def of_kind(row_kind: RowKind, *values: Any, **named: Any) -> Row:
        row = Row(*values, **named)
        row.set_row_kind(row_kind)
        return row

    def get_row_kind(self) -> RowKind:
        return self._kind

    def set_row_kind(self, row_kind: RowKind) -> None:
        if row_kind is not self._kind:
            self.__dict__["_kind"] = row_kind

    def __reduce__(self) -> tuple[Any, ...]:
        own = self.__dict__
        return named_row, (own["_fields"], own["_values"]), own if len(own) > PLAIN_ROW_SIZE else None

    def __copy__(self) -> Row:
        row = object.__new__(Row)
        row.__dict__.update(self.__dict__, _values=list(self._values))
        return row

    def __contains__(self, value: object) -> bool:
        is_name = isinstance(value, str) and value in self._fields
        return is_name or (self._is_positional or not self._fields) and value in self._values

    def __lt__(self, other: Row) -> bool:
        return bool(self._values < other._values)

    def set_field_names(self, names: Sequence[str]) -> None:
        self.__dict__["_fields"] = names

    def is_named_like(self, names: Sequence[str]) -> bool:
        return set(self._fields) == set(names)

    def as_dict(self, recursive: bool = False) -> dict[str, Any]:
        if self._values and not self._fields and not self._is_positional:
            raise TypeError("this Row has no names; make it as Row(name=value)")
        return dict(zip(self._fields, map(with_dicts, self._values) if recursive else self._values))

    def get_fields_by_names(self, names: Sequence[str]) -> list[Any]:
        return [self[name] for name in names] if self._fields else list(self._values)

    def __call__(self, *values: Any) -> Row:
        """A row of names makes rows with those names."""
        return Row.named(self._values, values)

    def __getitem__(self, key: Any) -> Any:
        if isinstance(key, str) and key not in self._fields:
            raise KeyError(key)
        return self._values[self._fields.index(key) if isinstance(key, str) else key]

    def __setitem__(self, key: Any, value: Any) -> None:
        self._values[self._fields.index(key) if isinstance(key, str) else key] = value

    def __getattr__(self, name: str) -> Any:
        own = self.__dict__
        try:
            return own["_values"][own["_fields"].index(name)]
        except (KeyError, ValueError):
            raise AttributeError(name) from None

    def __setattr__(self, name: str, value: Any) -> None:
        if name in self._fields:
            self[name] = value
        else:
            self.__dict__[name] = value

    def __iter__(self) -> Iterator[Any]:
        values: list[Any] = self._values
        return iter(values)

    def __len__(self) -> int:
        return len(self._values)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Row) or self._kind is not other._kind:
            return False
        if self._is_positional or self._fields == other._fields:
            return bool(self._values == other._values)
        return sorted(self._fields) == sorted(other._fields) and in_order_of_names(self) == in_order_of_names(other)

    def __hash__(self) -> int:
        return hash(tuple(self._values if self._is_positional else in_order_of_names(self)))

    def __repr__(self) -> str:
        if not self._fields:
            return f"<Row({', '.join(map(repr, self._values))})>"
        return f"Row({', '.join(f'{name}={value!r}' for name, value in self.as_dict().items())})"


def in_order_of_names(row: Row) -> list[Any]:
    """The values, in an order that equal rows share."""
    return [value for _, value in sorted(zip(row._fields, row._values), key=itemgetter(0))] if row._fields else list(row._values)


def with_dicts(value: Any) -> Any:
    if isinstance(value, Row):
        return value.as_dict(True)
    if Row._is_positional:
        return value
    if isinstance(value, dict):
        return {key: with_dicts(one) for key, one in value.items()}
    return list(map(with_dicts, value)) if isinstance(value, list) else value


class DataType(str):
    """A type is its text in SQL."""

    # With its length, by which only a cast trims or pads.
    for_cast = ""

    def not_null(self) -> DataType:
        return self

    def nullable(self) -> DataType:
        return self

    def bridged_to(self, _conversion: Any) -> DataType:
        return self

    def field_names(self) -> list[str]:
        return [name for name, _ in import_module("flott.datastream.typeinfo").fields_of(self)]


def plain(text: str) -> Any:
    return staticmethod(lambda *_, **__: DataType(text))


def precise(text: str, default: int) -> Any:
    return staticmethod(lambda precision=default, nullable=True: DataType(f"{text}({precision})"))


def sized(text: str) -> Any:
    def of(length: int | None = None, nullable: bool = True) -> DataType:
        type = DataType("STRING" if "CHAR" in text else "BYTES")
        type.for_cast = f"{text}({length})" if length else ""
        return type

    return staticmethod(of)


class DataTypes:
    BOOLEAN, TINYINT, SMALLINT, INT, BIGINT = map(plain, ["BOOLEAN", "TINYINT", "SMALLINT", "INT", "BIGINT"])
    FLOAT, DOUBLE, DATE, NULL = map(plain, ["FLOAT", "DOUBLE", "DATE", "NULL"])
    STRING, BYTES = plain("STRING"), plain("BYTES")
    VARCHAR, CHAR, VARBINARY, BINARY = map(sized, ["VARCHAR", "CHAR", "VARBINARY", "BINARY"])
    TIME = precise("TIME", 0)
    TIMESTAMP = precise("TIMESTAMP", 6)
    TIMESTAMP_LTZ = TIMESTAMP_WITH_LOCAL_TIME_ZONE = precise("TIMESTAMP_LTZ", 6)
    YEAR, MONTH, DAY, HOUR, MINUTE, SECOND = map(plain, ["MONTH"] * 2 + ["SECOND(3)"] * 4)

    @staticmethod
    def INTERVAL(upper_resolution: str, lower_resolution: str | None = None) -> DataType:
        """Each counts months or milliseconds."""
        return DataType(f"INTERVAL {upper_resolution}")

    @staticmethod
    def DECIMAL(precision: int, scale: int, nullable: bool = True) -> DataType:
        return DataType(f"DECIMAL({precision}, {scale})")

    @staticmethod
    def ARRAY(element_type: str, nullable: bool = True) -> DataType:
        return DataType(f"ARRAY<{element_type}>")

    @staticmethod
    def MAP(key_type: str, value_type: str, nullable: bool = True) -> DataType:
        return DataType(f"MAP<{key_type}, {value_type}>")

    @staticmethod
    def MULTISET(element_type: str, nullable: bool = True) -> DataType:
        return DataTypes.MAP(element_type, "INT")

    @staticmethod
    def FIELD(name: str, data_type: str, description: str | None = None) -> str:
        return f"`{name.replace('`', '``')}` {data_type}"

    @staticmethod
    def ROW(row_fields: Iterable[str] = (), nullable: bool = True) -> DataType:
        return DataType(f"ROW<{', '.join(row_fields)}>")

    # The types of accumulators are not needed.
    LIST_VIEW, MAP_VIEW = ARRAY, MAP


class Metrics:
    """Stands for a group and for every metric. It reports none, but a function may read its own counts."""

    def __init__(self) -> None:
        self._count, self._members = 0, dict[tuple[str, ...], Metrics]()

    def __getattr__(self, kind: str) -> Callable[..., Metrics]:
        def member(*values: Any, **named: Any) -> Metrics:
            names = [one for one in (*values, *named.values()) if isinstance(one, str)]
            return self._members.setdefault((kind, *names), Metrics())

        if kind.startswith("_"):
            raise AttributeError(kind)
        return member

    def inc(self, n: int = 1, value: int | None = None) -> None:
        self._count += n if value is None else value

    def dec(self, n: int = 1) -> None:
        self._count -= n

    def get_count(self) -> int:
        return self._count

    mark_event = inc


class FunctionContext:
    def __init__(self, parameters: dict[str, str]) -> None:
        self.parameters, self.metrics = parameters, Metrics()

    def get_job_parameter(self, key: str, default_value: str) -> str:
        return self.parameters.get(key, default_value)

    def get_metric_group(self) -> Metrics:
        return self.metrics


class UserDefinedFunction:
    def open(self, function_context: FunctionContext) -> None:
        """Called before the first row of a task."""

    def close(self) -> None:
        """Called after the last."""

    def is_deterministic(self) -> bool:
        return True

    def __class_getitem__(cls, _types: Any) -> Any:
        return cls


class ScalarFunction(UserDefinedFunction):
    """Has `eval`, which returns a value."""


class AsyncScalarFunction(UserDefinedFunction):
    """Has `async def eval`, which returns a value."""


class TableFunction(UserDefinedFunction):
    """Has `eval`, which yields rows."""


class AggregateFunction(UserDefinedFunction):
    """Has `create_accumulator`, `accumulate` and `get_value`, and perhaps `retract` and `merge`."""


class TableAggregateFunction(UserDefinedFunction):
    """Has `create_accumulator`, `accumulate` and `emit_value`, which yields rows."""


class Wrapping(AggregateFunction):
    def __init__(self, function: Any) -> None:
        self.function = function

    def open(self, function_context: FunctionContext) -> None:
        if isinstance(self.function, UserDefinedFunction):
            self.function.open(function_context)

    def close(self) -> None:
        if isinstance(self.function, UserDefinedFunction):
            self.function.close()


class Emitting(Wrapping):
    """A table aggregate as one whose value is the array of its rows."""

    def __getattr__(self, name: str) -> Any:
        if name not in ("create_accumulator", "accumulate", "retract", "merge"):
            raise AttributeError(name)
        return getattr(self.function, name)

    def get_value(self, accumulator: Any) -> list[Any]:
        return [row if isinstance(row, (Row, tuple)) else (row,) for row in self.function.emit_value(accumulator) or ()]


class OverSeries(Wrapping):
    """An aggregate of pandas. It keeps all rows of its group, as in PyFlink."""

    # The kind of each argument's type.
    kinds: tuple[str, ...] = ()

    def create_accumulator(self) -> list[Any]:
        return []

    def accumulate(self, rows: list[Any], *row: Any) -> None:
        rows.append(row)

    def retract(self, rows: list[Any], *row: Any) -> None:
        # NaN is not equal to itself.
        del rows[next(at for at, one in enumerate(rows) if one == row or repr(one) == repr(row))]

    def merge(self, rows: list[Any], others: Iterable[list[Any]]) -> None:
        rows.extend(row for other in others for row in other)

    def series(self, column: tuple[Any, ...], kind: str) -> Any:
        # Of NULLs alone, pandas would make a series of objects.
        has_floats = kind == "Double" or kind.endswith("Int") and None in column
        return import_module("pandas").Series(column, dtype="float32" if kind == "Float" else "float64" if has_floats else None)

    def get_value(self, rows: list[Any]) -> Any:
        if not rows:
            raise Refusal("an aggregate of pandas over no rows is not supported; group by a key, or write an AggregateFunction")
        pandas = import_module("pandas")
        columns = [
            pandas.DataFrame([row.as_dict() for row in column]) if isinstance(column[0], Row) else self.series(column, kind)
            for column, kind in zip(zip(*rows), self.kinds)
        ]
        if isinstance(self.function, AggregateFunction):
            own: Any = self.function
            own.accumulate(accumulator := own.create_accumulator(), *columns)
            result = own.get_value(accumulator)
        else:
            result = self.function(*columns)

        def plain_value(value: Any) -> Any:
            if pandas.api.types.is_scalar(value) and pandas.isna(value):
                return None
            return value.to_pydatetime() if isinstance(value, pandas.Timestamp) else getattr(value, "tolist", lambda: value)()

        return tuple(map(plain_value, result)) if isinstance(result, (Row, tuple)) else plain_value(result)


class OverExactSeries(OverSeries):
    """That of `flott.udaf`. Integers beside a null do not become floats, and no rows give NULL."""

    def series(self, column: tuple[Any, ...], kind: str) -> Any:
        has_gaps = kind.endswith("Int") and None in column
        return import_module("pandas").Series(list(column), dtype="Int64") if has_gaps else super().series(column, kind)

    def get_value(self, rows: list[Any]) -> Any:
        return super().get_value(rows) if rows else None


class ListView(list):  # type: ignore[type-arg]
    add, add_all = list.append, list.extend

    def get(self) -> ListView:
        return self


class Advancing:
    """A view of a dict that takes `next`. PyFlink gives an iterator where state backs a MapView, and otherwise a view."""

    of_dict: Callable[[Any], Any]
    _mapping: Any
    rest: Iterator[Any] | None = None

    def __iter__(self) -> Iterator[Any]:
        entries: Iterable[Any] = self.rest or self.of_dict(self._mapping)
        return iter(entries)

    def __next__(self) -> Any:
        self.rest = iter(self)
        return next(self.rest)

    def __contains__(self, one: object) -> bool:
        return one in self.of_dict(self._mapping)

    def __reversed__(self) -> Any:
        return reversed(self.of_dict(self._mapping))


def advancing(view: type, of_dict: Any) -> Any:
    made = type(view.__name__, (Advancing, view), {"of_dict": staticmethod(of_dict)})
    return lambda self: made(self)


class MapView(dict):  # type: ignore[type-arg]
    put, put_all, contains = dict.__setitem__, dict.update, dict.__contains__
    keys, values, items = map(advancing, (KeysView, ValuesView, ItemsView), (dict.keys, dict.values, dict.items))

    def remove(self, key: Any) -> None:
        self.pop(key, None)

    __delitem__ = remove

    def __missing__(self, key: Any) -> None:
        # Functions for release 0.1.2 may catch this.
        if Row._is_positional:
            raise KeyError(key)

    def is_empty(self) -> bool:
        return not self


class Declaration:
    """What `udf`, `udtf` and `udaf` return. In a job's own program, a call of it is an expression."""

    runs_here = False
    # For each argument of a plain function, what gives it its annotated type.
    converters: Sequence[Any] = ()

    def __init__(self, kind: str, function: Any, inputs: Any, result: Any, deterministic: bool | None, style: str) -> None:
        if style not in ("general", "pandas", "arrow"):
            raise ValueError(f"func_type must be 'general', 'pandas' or 'arrow', not {style!r}")
        if isinstance(result, (list, tuple)):
            result = DataTypes.ROW(f"f{at} {ty}" for at, ty in enumerate(result))
        if deterministic is None:
            deterministic = function.is_deterministic() if isinstance(function, UserDefinedFunction) else True
        self.kind, self.function, self.result, self.deterministic, self.style = kind, function, result, deterministic, style
        self.inputs: list[str] | None = [inputs] if isinstance(inputs, str) else inputs

    def __call__(self, *arguments: Any) -> Any:
        if self.runs_here:
            return getattr(self.function, "eval", self.function)(*arguments)
        return import_module("flott.tableapi.expressions").call(self, *arguments)

    def alias(self, *names: str) -> Any:
        return import_module("flott.tableapi.expressions").OfRow(self, names)


def declare(kind: str, function: Any, *details: Any) -> Any:
    """With a function, or as a decorator."""
    return (lambda later: Declaration(kind, later, *details)) if function is None else Declaration(kind, function, *details)


def udf(
    f: Any = None,
    input_types: Any = None,
    result_type: Any = None,
    deterministic: bool | None = None,
    name: str | None = None,
    func_type: str = "general",
    udf_type: str | None = None,
) -> Any:
    return declare("scalar", f, input_types, result_type, deterministic, udf_type or func_type)


def udtf(
    f: Any = None, input_types: Any = None, result_types: Any = None, deterministic: bool | None = None, name: str | None = None
) -> Any:
    return declare("table", f, input_types, result_types, deterministic, "general")


def udaf(
    f: Any = None,
    input_types: Any = None,
    result_type: Any = None,
    accumulator_type: Any = None,
    deterministic: bool | None = None,
    name: str | None = None,
    func_type: str = "general",
) -> Any:
    if f is None:
        return lambda later: udaf(later, input_types, result_type, accumulator_type, deterministic, name, func_type)
    if wrap := {"pandas": OverSeries, "exact series": OverExactSeries}.get(func_type):
        return Declaration("aggregate", wrap(f), input_types, result_type or f.get_result_type(), deterministic, "general")
    return Declaration("aggregate", f, input_types, result_type, deterministic, func_type)


def udtaf(
    f: Any = None,
    input_types: Any = None,
    result_type: Any = None,
    accumulator_type: Any = None,
    deterministic: bool | None = None,
    name: str | None = None,
    func_type: str = "general",
) -> Any:
    result = result_type or f.get_result_type()
    row = result if result.upper().startswith("ROW") else DataTypes.ROW([f"f0 {result}"])
    return Declaration("aggregate", Emitting(f), input_types, DataTypes.ARRAY(row), deterministic, func_type)


def declared(function: Any) -> Any:
    """An aggregate knows its types, and so needs no `udaf`."""
    if isinstance(function, AggregateFunction):
        return udaf(function)
    return udtaf(function) if isinstance(function, TableAggregateFunction) else function


PROVIDED: list[Any] = [Row, RowKind, DataType, DataTypes, FunctionContext, ListView, MapView, udf, udtf, udaf, udtaf]
PROVIDED += [UserDefinedFunction, ScalarFunction, AsyncScalarFunction, TableFunction, AggregateFunction, TableAggregateFunction]


SUBMODULES = set("common connectors datastream expressions formats functions java_utils state table typeinfo types util window".split())
SUBMODULES.add("version")


class Missing(type):
    """Another name of PyFlink. A file may import it, and fails only if it uses it."""

    def __call__(cls, *_: Any, **__: Any) -> Any:
        # A class of the user may extend it.
        lacking = [one for one in cls.__mro__ if isinstance(one, Missing)][-1]
        raise NotImplementedError(f"PyFlink's {lacking.__name__} is not supported")

    def __getattr__(cls, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        raise NotImplementedError(f"PyFlink's {cls.__name__}.{name} is not supported")

    def __getitem__(cls, _types: Any) -> Any:
        return cls


class Importer:
    """Makes every module of `pyflink`, each with all the names."""

    def find_spec(self, name: str, *_: Any) -> ModuleSpec | None:
        loader: Any = self
        return ModuleSpec(name, loader, is_package=True) if name.partition(".")[0] == "pyflink" else None

    def create_module(self, _spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        def find(name: str) -> Any:
            if name.startswith("_") and name != "__all__":
                raise AttributeError(name)
            if name in provided:
                return provided[name]
            if name in SUBMODULES:
                return import_module(f"{module.__name__}.{name}")
            # The package `flott` needs Python 3.10.
            names = import_module("flott.namespaces") if sys.version_info[:2] > (3, 9) else None
            if name == "__all__":
                return list({**provided, **(names.names_of(module.__name__) if names else {})})
            missing = Missing(name, (), {})
            return names.named(module.__name__, name, missing) if names else missing

        provided = {one.__name__: one for one in PROVIDED}
        if module.__name__.startswith("pyflink.datastream"):
            del provided["AggregateFunction"]
        module.__dict__.update({"__version__": "2.3.0"} if module.__name__ == "pyflink.version" else {}, __getattr__=find)


def install() -> None:
    importer: Any = Importer()
    if not any(isinstance(one, Importer) for one in sys.meta_path):
        sys.meta_path.insert(0, importer)
