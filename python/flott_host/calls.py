"""Finds a function, describes it, and calls it for the rows of a batch."""

# Python 3.9 has no `zip(strict=..)`.
# ruff: noqa: B905

from __future__ import annotations

import collections.abc
import copy
import datetime
import inspect
import pickle
import sys
import typing
from collections.abc import Callable, Iterator
from functools import partial
from importlib import import_module
from itertools import repeat, takewhile
from typing import Any

from .columns import Type, WrongType, read_batch, write_batch
from .pyflink import AggregateFunction, DataTypes, Declaration, FunctionContext, OverSeries, Refusal, Row, UserDefinedFunction, named_row
from .vectors import Vectorized
from .wire import Reader

ANNOTATIONS = {
    bool: "BOOLEAN",
    int: "BIGINT",
    float: "DOUBLE",
    str: "STRING",
    bytes: "BYTES",
    datetime.date: "DATE",
    datetime.time: "TIME(3)",
    datetime.datetime: "TIMESTAMP(6)",
}
STREAMS = (collections.abc.Iterator, collections.abc.Iterable, collections.abc.Generator)
# Begins the name of the module in which a PyFlink program sends a function.
OF_PROGRAM = "flott_function_"
IMMUTABLE = {type(None), bool, int, float, str, bytes}
DEPTH_MAX = 32
BYTES, INT, BOOLEAN = Type("Bytes"), Type("Int"), Type("Boolean")


def unaliased(annotation: Any) -> Any:
    """The type behind a `type` statement, a `NewType` or a `Literal`."""
    # An alias may be recursive.
    for _ in range(DEPTH_MAX):
        if type(annotation).__name__ == "TypeAliasType":
            try:
                annotation = annotation.__value__
            except NameError:
                break
        elif hasattr(annotation, "__supertype__"):
            annotation = annotation.__supertype__
        else:
            break
    kinds = set(map(type, typing.get_args(annotation))) if typing.get_origin(annotation) is typing.Literal else set()
    return kinds.pop() if len(kinds) == 1 else annotation


def hints_of(owner: Any) -> dict[str, Any]:
    try:
        return typing.get_type_hints(owner)
    except NameError:
        if sys.version_info < (3, 14):
            raise
        # What only a type checker imports stays unknown.
        return typing.get_type_hints(owner, format=import_module("annotationlib").Format.FORWARDREF)


def sql_type(annotation: Any, depth: int = 0) -> str | None:
    if depth > DEPTH_MAX:
        return None
    annotation = unaliased(annotation)
    origin, inner = typing.get_origin(annotation), typing.get_args(annotation)
    if hasattr(annotation, "_fields"):
        names, inner = zip(*hints_of(annotation).items())
        origin = tuple
    else:
        names = tuple(f"f{at}" for at in range(len(inner)))
    if origin is None:
        return ANNOTATIONS.get(annotation)
    types = list(takewhile(bool, (sql_type(one, depth + 1) or "" for one in inner if one is not type(None))))
    if not types or len(types) + inner.count(type(None)) < len(inner):
        return None
    if origin is tuple:
        return DataTypes.ROW(map(DataTypes.FIELD, names, types))
    if origin in (list, dict):
        return f"{'ARRAY' if origin is list else 'MAP'}<{', '.join(types)}>"
    return types[0] if len(inner) == 2 and len(types) == 1 else None


def with_tuples(annotation: Any) -> Callable[[Any], Any] | None:
    """Makes tuples of the rows in a value of a SQL type, where the annotation has them. None if it has none."""
    annotation = unaliased(annotation)
    is_named = hasattr(annotation, "_fields")
    origin = tuple if is_named else typing.get_origin(annotation)
    inner = [with_tuples(one) for one in (hints_of(annotation).values() if is_named else typing.get_args(annotation))]
    if origin is not tuple and not any(inner):
        return None
    if origin not in (tuple, list, dict):
        return next(filter(None, inner))
    parts, make = [one or (lambda value: value) for one in inner], annotation._make if is_named else tuple
    converters: dict[Any, Callable[[Any], Any]] = {
        tuple: lambda row: make(one(value) for one, value in zip(parts, row)),
        list: lambda items: list(map(parts[0], items)),
        dict: lambda entries: {parts[0](key): parts[1](value) for key, value in entries.items()},
    }

    def convert(value: Any) -> Any:
        # The arguments of a function with defaults may have any type.
        fits = isinstance(value, Row) and len(value) == len(parts) if origin is tuple else type(value) is origin
        return converters[origin](value) if fits else value

    return convert


def parameters_of(function: Any) -> Any:
    if sys.version_info < (3, 14):
        return inspect.signature(function).parameters.values()
    return inspect.signature(function, annotation_format=import_module("annotationlib").Format.FORWARDREF).parameters.values()


def annotated(function: Any) -> Declaration:
    """A plain function, whose annotations give its types."""
    hints, parameters = hints_of(function), parameters_of(function)
    result = unaliased(hints.get("return"))
    is_table = typing.get_origin(result) in STREAMS
    inputs = [sql_type(hints.get(one.name)) or "ANY" for one in parameters]
    is_fixed = all(one.default is one.empty and one.kind is not one.VAR_POSITIONAL for one in parameters)
    ty = sql_type(typing.get_args(result)[0] if is_table else result)
    if ty is None and "return" in hints:
        name = getattr(result, "__qualname__", result) if typing.get_origin(result) is None else result
        raise Refusal(f"the annotation {name} of its result has no SQL type; wrap the function in udf(.., result_type=..)")
    found = Declaration("table" if is_table else "scalar", function, inputs if is_fixed else None, ty, None, "general")
    single = takewhile(lambda one: one.kind is not one.VAR_POSITIONAL, parameters)
    found.converters = [None if own == "ANY" else with_tuples(hints[one.name]) for one, own in zip(single, inputs)]
    return found


def is_async_def(function: Any) -> bool:
    """Only a call tells whether a plain wrapper returns the coroutine of its function, or runs it."""
    while isinstance(function, partial):
        function = function.func
    return inspect.iscoroutinefunction(function) or callable(function) and inspect.iscoroutinefunction(type(function).__call__)


def is_asynchronous(found: Declaration) -> bool:
    if found.kind == "aggregate":
        return any(is_async_def(getattr(found.function, name, None)) for name in ("accumulate", "retract", "merge", "get_value"))
    return is_async_def(getattr(found.function, "eval", found.function))


def find(path: str) -> tuple[Declaration, str]:
    """The function at `module.name`, and the file of its module."""
    module_name, _, name = path.rpartition(".")
    if not module_name:
        raise Refusal(f"'{path}' names no module; write 'module.function'")
    Row._is_positional = not module_name.startswith(OF_PROGRAM)
    try:
        module = import_module(module_name)
    except ModuleNotFoundError as error:
        if not f"{module_name}.".startswith(f"{error.name}."):
            raise
        raise Refusal(f"there is no module '{module_name}'; add its file to 'python.files'") from None
    if not hasattr(module, name):
        raise Refusal(f"the module '{module_name}' has no function '{name}'")
    found = getattr(module, name)
    found = annotated(found) if inspect.isfunction(inspect.unwrap(found)) and not isinstance(found, Declaration) else found
    if isinstance(found, Declaration) and found.result is None and hasattr(found.function, "get_result_type"):
        found.result = found.function.get_result_type()
    if not isinstance(found, Declaration) or found.result is None:
        raise Refusal(f"'{path}' has no result type; annotate its result, or wrap it in udf(.., result_type=..)")
    if found.kind == "aggregate" and (found.style != "general" or not isinstance(found.function, AggregateFunction)):
        raise Refusal("an aggregate function must be an AggregateFunction, or have func_type='pandas'")
    if is_asynchronous(found) and (found.kind, found.style) != ("scalar", "general"):
        raise Refusal("only a scalar function of single values can be asynchronous")
    return found, getattr(module, "__file__", None) or ""


def describe(path: str) -> list[str]:
    found, source = find(path)
    abilities = [f"{name}s" for name in ("retract", "merge") if found.kind == "aggregate" and hasattr(found.function, name)]
    inputs = ["ANY"] if found.inputs is None else [" ".join(ty.splitlines()) for ty in found.inputs]
    overload = [str(found.result), str(found.inputs is None).lower(), "", "\n".join(inputs)]
    return [source, " ".join([found.kind, *abilities]), str(bool(found.deterministic)).lower(), *overload]


def frozen(value: Any) -> Any:
    """A copy of what a function may change in its next call. Results are encoded only after their batch."""
    if type(value) in IMMUTABLE:
        return value
    if type(value) in (tuple, list):
        return value.__class__([one if type(one) in IMMUTABLE else frozen(one) for one in value])
    if isinstance(value, Row):
        return named_row(value._fields, frozen(value._values))
    if isinstance(value, collections.abc.Mapping):
        return {key: frozen(one) for key, one in value.items()}
    if isinstance(value, (tuple, list)):
        return frozen(tuple(value))
    return value.copy() if hasattr(value, "tolist") and hasattr(value, "copy") or isinstance(value, bytearray) else value


def pickled(accumulator: Any) -> bytes:
    # Only a function that a program has sent can have classes without an importable name, and it has loaded this module.
    pickles = sys.modules.get("flott.stage.pickles")
    return bytes(pickles.dumps(accumulator)) if pickles else pickle.dumps(accumulator, 4)


class Instance:
    """A function in one task. `done` grows with each finished row."""

    def __init__(self, path: str, result: Type, parameters: list[Type], context: FunctionContext, done: list[Any]) -> None:
        found, _ = find(path)
        self.has_positional_rows = Row._is_positional
        self.kind, self.result, self.parameters, self.done = found.kind, result, parameters, done
        self.target: Any = found.function
        self.converters = [(at, convert) for at, convert in enumerate(found.converters[: len(parameters)]) if convert]
        if isinstance(self.target, UserDefinedFunction):
            # Calls of one function share no fields, as in PyFlink. What cannot be copied is shared.
            try:
                self.target = copy.deepcopy(self.target)
            except (TypeError, pickle.PickleError):
                self.target = copy.copy(self.target)
            self.target.open(context)
        if isinstance(self.target, OverSeries):
            self.target.kinds = tuple(one.kind for one in parameters)
        self.function: Any = getattr(self.target, "eval", self.target)
        self.vectorized = None if found.style == "general" else Vectorized(self.function, found.style, result, parameters)
        self.options = context.parameters
        self.call_all = self.awaiting() if is_asynchronous(found) else None

    def awaiting(self) -> Callable[..., list[Any]]:
        # Imported here, since asyncio would double the time of each start.
        from .asynchronous import Retrying

        return Retrying(self.function, frozen, self.options, self.done).call_all

    def answer(self, verb: str, *body: memoryview) -> Any:
        # The functions of a task share its process.
        Row._is_positional = self.has_positional_rows
        return getattr(self, verb)(*body)

    def note_literals(self, positions: list[int]) -> None:
        """As in PyFlink, a function of pandas gets a literal as one value. It needs a series for the number of its rows."""
        # A function that CREATE FUNCTION loads from a file gets only series.
        is_of_program = not self.has_positional_rows
        if self.vectorized and self.vectorized.pd and is_of_program and len(positions) < len(self.parameters):
            self.vectorized.scalars = [at for at in positions if not self.parameters[at].children]

    def close(self) -> None:
        if isinstance(self.target, UserDefinedFunction):
            self.target.close()

    def rows_of(self, emitted: Any) -> list[Any]:
        if emitted is None:
            return []
        rows = emitted if isinstance(emitted, (list, range, Iterator)) else [emitted]
        is_single = len(self.result.children[0].names) == 1
        return [(row,) if is_single and not isinstance(row, (Row, tuple)) else row for row in map(frozen, rows)]

    def call(self, body: memoryview) -> bytes | memoryview:
        if self.vectorized:
            return self.vectorized(body)
        reader, function, append = Reader(body), self.function, self.done.append
        columns = list(read_batch(self.parameters, reader)) if self.parameters else []
        for at, convert in self.converters:
            columns[at] = list(map(convert, columns[at]))
        rows = zip(*columns) if columns else repeat((), reader.rows)
        if self.call_all:
            return write_batch(self.result, self.call_all(list(rows)))
        if self.kind == "table":
            for row in rows:
                append(self.rows_of(function(*row)))
        elif self.result.children or self.result.kind == "Bytes":
            for row in rows:
                append(frozen(function(*row)))
        else:
            for row in rows:
                append(function(*row))
        try:
            return write_batch(self.result, self.done)
        except WrongType:
            if not any(map(inspect.isawaitable, self.done)):
                raise
        # It is an `async def` behind a wrapper.
        self.call_all, returned = self.awaiting(), self.done.copy()
        self.done.clear()
        return write_batch(self.result, self.call_all(list(zip(*columns)) if columns else [()] * reader.rows, returned))

    def load(self, stored: bytes) -> Any:
        return pickle.loads(stored) if stored else self.target.create_accumulator()

    def accumulators(self, reader: Reader) -> list[Any]:
        return [self.load(stored) for stored in read_batch([BYTES], reader)[0]]

    def update(self, body: memoryview) -> bytes:
        reader = Reader(body)
        accumulators = self.accumulators(reader)
        for place, retracts, *row in zip(*read_batch([INT, BOOLEAN, *self.parameters], Reader(reader.rest))):
            self.done.append((self.target.retract if retracts else self.target.accumulate)(accumulators[place], *row))
        return write_batch(BYTES, list(map(pickled, accumulators)))

    def merge(self, body: memoryview) -> bytes:
        reader = Reader(body)
        accumulators = self.accumulators(reader)
        for place, other in zip(*read_batch([INT, BYTES], Reader(reader.rest))):
            self.done.append(self.target.merge(accumulators[place], [self.load(other)]))
        return write_batch(BYTES, list(map(pickled, accumulators)))

    def results(self, body: memoryview) -> bytes:
        for accumulator in self.accumulators(Reader(body)):
            self.done.append(frozen(self.target.get_value(accumulator)))
        return write_batch(self.result, self.done)
