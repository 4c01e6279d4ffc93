"""PyFlink's expressions. Each is its text in SQL."""

from __future__ import annotations

import datetime
import re
from collections.abc import Callable, Mapping, Sequence
from enum import Enum
from typing import Any, NamedTuple, NoReturn

from flott_host.pyflink import Declaration, Row, declared

from ..datastream.common import Instant, Refusing, Unsupported
from ..program import FUNCTIONS as DECLARED
from ..text import identifier, interval, literal

TimePointUnit = Enum("TimePointUnit", "YEAR MONTH DAY HOUR MINUTE SECOND QUARTER WEEK MILLISECOND MICROSECOND")
TimeIntervalUnit = TimePointUnit
JsonOnNull = Enum("JsonOnNull", "NULL ABSENT")
JsonType = Enum("JsonType", "VALUE SCALAR ARRAY OBJECT")
JsonExistsOnError = Enum("JsonExistsOnError", "TRUE FALSE UNKNOWN ERROR")
JsonValueOnEmptyOrError = Enum("JsonValueOnEmptyOrError", "NULL ERROR DEFAULT")
JsonQueryWrapper = Enum("JsonQueryWrapper", "WITHOUT_ARRAY CONDITIONAL_ARRAY UNCONDITIONAL_ARRAY")
JsonQueryOnEmptyOrError = Enum("JsonQueryOnEmptyOrError", "NULL EMPTY_ARRAY EMPTY_OBJECT ERROR")
# Stands between the alias of a window and its property, until `select` knows the window. No text of a user has it.
OF_WINDOW = "\0"
# It adds numbers or joins strings, which only a table can tell. The comment sets it apart from a plus of `call_sql`.
PLUS = "+/**/"

# Methods and properties that are the function of SQL with their name, or with the name after the colon.
PROPERTIES = """exp log10 log2 ln cosh sinh sin cos tan cot asin acos atan tanh degrees radians sqrt abs sign bin hex unhex char_length
    upper_case:UPPER lower_case:LOWER init_cap:INITCAP from_base64 to_base64 ascii chr reverse cardinality element map_keys map_values
    map_entries md5 sha1 sha224 sha256 sha384 sha512"""
AGGREGATES = "sum min max count avg first_value last_value stddev_pop stddev_samp var_pop var_samp collect array_agg"
METHODS = """round concat if_null:IFNULL truncate starts_with:STARTSWITH ends_with:ENDSWITH replace translate lpad rpad
    regexp regexp_count regexp_replace regexp_extract regexp_extract_all regexp_instr regexp_substr decode encode left right instr locate
    url_decode url_encode parse_url printf ltrim rtrim btrim repeat split_index str_to_map elt array_append array_contains array_distinct
    array_position array_prepend array_remove array_reverse array_slice array_sort array_union array_concat array_max array_join array_min
    array_except array_intersect split map_union sha2 json_quote json_unquote list_agg:LISTAGG percentile"""
CALLS = """current_database current_watermark to_date to_timestamp to_timestamp_ltz date_format convert_tz from_unixtime unix_timestamp row
    map_from_arrays pi e rand atan2 concat concat_ws uuid coalesce json_string lag lead timestamp_diff:TIMESTAMPDIFF"""
UNITS = {"milli": 1, "second": 1000, "minute": 60_000, "hour": 3_600_000, "day": 86_400_000, "week": 604_800_000}
MONTHS = {"month": 1, "quarter": 3, "year": 12}


def spelled(names: str) -> dict[str, str]:
    return {name.partition(":")[0]: name.rpartition(":")[2].upper() for name in names.split()}


def text_of(value: object) -> str:
    if isinstance(value, Expression):
        return value._sql
    if isinstance(value, Row | tuple):
        return f"ROW({', '.join(map(text_of, value))})"
    if isinstance(value, list):
        return f"ARRAY[{', '.join(map(text_of, value))}]"
    if isinstance(value, Mapping):
        return f"MAP[{', '.join(text_of(part) for pair in value.items() for part in pair)}]"
    if isinstance(value, Instant | bytearray):
        return literal(value.to_datetime() if isinstance(value, Instant) else bytes(value))
    return value.name if isinstance(value, Enum) else literal(value)


def formed(form: str, *operands: object) -> Expression:
    return Expression(form.format(*map(text_of, operands)))


def applied(function: str, *operands: object) -> Expression:
    return Expression(f"{function}({', '.join(map(text_of, operands))})")


def infix(form: str) -> Any:
    return lambda *operands: formed(form, *operands)


def plus(*operands: object) -> Expression:
    has_text = any(isinstance(one._value if isinstance(one, Expression) else one, str) and text_of(one)[0] == "'" for one in operands)
    return formed(f"({{}} {'||' if has_text else PLUS} {{}})", *operands)


def suffix(form: str) -> Any:
    return property(infix(form))


class Several(NamedTuple):
    """Stands for columns that only their table knows: the fields of a row, or else those that are chosen, or the others."""

    row: Any = None
    chosen: Sequence[Any] = ()
    is_without: bool = False


class Expression(Refusing):
    def __init__(self, sql: str, names: Sequence[str] = (), value: Any = None) -> None:
        # `value` is that of a literal, or the declaration of a call.
        self._sql, self._names, self._value = sql, list(names), value

    def __repr__(self) -> str:
        return self._sql

    def __bool__(self) -> bool:
        raise TypeError("an expression has no truth value; write & for and, | for or, and ~ for not, with parentheses")

    def __iter__(self) -> NoReturn:
        # Python would call `__getitem__` without end.
        raise TypeError("an expression has no items to loop over")

    def __getattr__(self, name: str) -> Any:
        """A field of a row."""
        if name.startswith("_") or hasattr(Expression, name):
            return Refusing.__dict__["__getattr__"](self, name)
        return self.get(name)

    def __call__(self, *_: object, **__: object) -> NoReturn:
        if field := re.search(r"\)\.`(\w+)`$", self._sql):
            raise Unsupported(f"Expression.{field[1]} is not supported")
        raise TypeError(f"the expression {self._sql} is no method; leave out the parentheses")

    def __add__(self, other: object) -> Expression:
        return plus(self, other)

    def __radd__(self, other: object) -> Expression:
        return plus(other, self)

    __sub__, __mul__, __truediv__ = (infix(f"({{}} {sign} {{}})") for sign in "-*/")
    __rsub__, __rmul__, __rtruediv__ = (infix(f"({{1}} {sign} {{0}})") for sign in "-*/")
    __eq__, __ne__, __lt__, __le__, __gt__, __ge__ = (infix(f"({{}} {sign} {{}})") for sign in "= <> < <= > >=".split())
    __and__ = __rand__ = infix("({} AND {})")
    __or__ = __ror__ = infix("({} OR {})")
    __mod__, __rmod__, __pow__, __rpow__ = map(infix, ["MOD({}, {})", "MOD({1}, {0})", "POWER({}, {})", "POWER({1}, {0})"])
    # Unlike `not_`, PyFlink's ~ makes TRUE of NULL.
    __invert__, __neg__, __abs__ = map(infix, ["({} IS NOT TRUE)", "(- {})", "ABS({})"])
    between, not_between = infix("({} BETWEEN {} AND {})"), infix("({} NOT BETWEEN {} AND {})")
    then, similar, position = infix("CASE WHEN {} THEN {} ELSE {} END"), infix("({} SIMILAR TO {})"), infix("POSITION({} IN {})")
    at = __getitem__ = infix("{}[{}]")
    extract = infix("EXTRACT({1} FROM {0})")
    is_null, is_not_null, is_true = map(suffix, ["({} IS NULL)", "({} IS NOT NULL)", "({} IS TRUE)"])
    is_false, is_not_true, is_not_false = map(suffix, ["({} IS FALSE)", "({} IS NOT TRUE)", "({} IS NOT FALSE)"])
    to_date, to_time, to_timestamp = map(suffix, ["CAST({} AS DATE)", "CAST({} AS TIME)", "CAST({} AS TIMESTAMP(3))"])
    asc, desc, sum0 = map(suffix, ["{} ASC", "{} DESC", "COALESCE(SUM({}), 0)"])
    start, end, rowtime, proctime = (suffix(f"{OF_WINDOW}{{}}{OF_WINDOW}{name}") for name in ("START", "END", "ROWTIME", "PROCTIME"))

    def alias(self, name: str, *extra_names: str) -> Expression:
        return Expression(self._sql, [name, *extra_names], self._value)

    def cast(self, data_type: str) -> Expression:
        data_type = getattr(data_type, "for_cast", "") or data_type
        return Expression(f"CAST({self._sql} AS {data_type})", [f"{name}-{data_type}" for name in self._names[:1]])

    def try_cast(self, data_type: str) -> Expression:
        return Expression(f"TRY_CAST({self._sql} AS {getattr(data_type, 'for_cast', '') or data_type})")

    @property
    def distinct(self) -> Expression:
        return Expression(re.sub(r"^(COALESCE\()?[^(]*\(", r"\g<0>DISTINCT ", self._sql))

    def over(self, alias: Expression) -> Expression:
        # The window of `sum0` belongs to its sum.
        call, rest = (self._sql.removesuffix(", 0)"), ", 0)") if self._sql.startswith("COALESCE(SUM(") else (self._sql, "")
        return Expression(f"{call} OVER {OF_WINDOW}{alias._sql}{OF_WINDOW}OVER{rest}")

    def in_(self, *elements: Any) -> Expression:
        table = getattr(elements[0], "_view", None)
        return Expression(f"({self._sql} IN ({f'SELECT * FROM {table}' if table else ', '.join(map(text_of, elements))}))")

    def get(self, name_or_index: str | int) -> Expression:
        if isinstance(name_or_index, int):
            return Expression(f"({self._sql})[{name_or_index + 1}]", [f"{name}$_{name_or_index}" for name in self._names[:1]])
        return Expression(f"({self._sql}).{identifier(name_or_index)}", ["$".join([*self._names[:1], name_or_index])])

    @property
    def flatten(self) -> Expression:
        return Expression(f"{self._sql}.*", self._names, Several(self))

    def substring(self, begin_index: object, length: object = None) -> Expression:
        return applied("SUBSTRING", self, begin_index, *([] if length is None else [length]))

    def substr(self, begin_index: object, length: object = None) -> Expression:
        return applied("SUBSTR", self, begin_index, *([] if length is None else [length]))

    def like(self, pattern: object, escape: object = None) -> Expression:
        return formed("({} LIKE {})" if escape is None else "({} LIKE {} ESCAPE {})", self, pattern, escape)

    def overlay(self, new_string: object, starting: object, length: object = None) -> Expression:
        return formed("OVERLAY({} PLACING {} FROM {}" + (")" if length is None else " FOR {})"), self, new_string, starting, length)

    def log(self, base: object = None) -> Expression:
        return applied("LN", self) if base is None else applied("LOG", base, self)

    def floor(self, time_interval_unit: Enum | None = None) -> Expression:
        return formed("FLOOR({} TO {})" if time_interval_unit else "FLOOR({})", self, time_interval_unit)

    def ceil(self, time_interval_unit: Enum | None = None) -> Expression:
        return formed("CEIL({} TO {})" if time_interval_unit else "CEIL({})", self, time_interval_unit)

    def trim(self, character: object = " ", side: str = "BOTH") -> Expression:
        return formed(f"TRIM({side} {{1}} FROM {{0}})", self, character)

    def trim_leading(self, character: object = " ") -> Expression:
        return self.trim(character, "LEADING")

    def trim_trailing(self, character: object = " ") -> Expression:
        return self.trim(character, "TRAILING")

    def is_json(self, json_type: Enum = JsonType.VALUE) -> Expression:
        return formed("({} IS JSON {})", self, json_type)

    def json_exists(self, path: str, on_error: Enum = JsonExistsOnError.FALSE) -> Expression:
        return formed("JSON_EXISTS({}, {} {} ON ERROR)", self, path, on_error)

    def json_query(
        self,
        path: str,
        wrapping_behavior: Enum = JsonQueryWrapper.WITHOUT_ARRAY,
        on_empty: Enum = JsonQueryOnEmptyOrError.NULL,
        on_error: Enum = JsonQueryOnEmptyOrError.NULL,
    ) -> Expression:
        wrapper, empty, error = (one.name.replace("_", " ") for one in (wrapping_behavior, on_empty, on_error))
        # With a clause SQL gives Flink's text, and without one the text as it is written.
        if (wrapper, empty, error) == ("WITHOUT ARRAY", "NULL", "NULL"):
            return applied("JSON_QUERY", self, path)
        wrapper = wrapper if wrapper == "WITHOUT ARRAY" else f"WITH {wrapper}"
        return formed(f"JSON_QUERY({{}}, {{}} {wrapper} WRAPPER {empty} ON EMPTY {error} ON ERROR)", self, path)

    def json_value(
        self,
        path: str,
        returning_type: str = "STRING",
        on_empty: Enum = JsonValueOnEmptyOrError.NULL,
        default_on_empty: object = None,
        on_error: Enum = JsonValueOnEmptyOrError.NULL,
        default_on_error: object = None,
    ) -> Expression:
        cases = [(on_empty, default_on_empty, "EMPTY"), (on_error, default_on_error, "ERROR")]
        clauses = " ".join(f"{how.name} {text_of(value) if how.name == 'DEFAULT' else ''} ON {when}" for how, value, when in cases)
        return Expression(f"JSON_VALUE({self._sql}, {literal(path)} RETURNING {returning_type} {clauses})")


def length(unit_ms: int = 0, months: int = 0) -> property:
    def of(count: Expression) -> Expression:
        if not isinstance(count._value, int):
            raise Unsupported("an interval of anything but lit(N) is not supported; write call_sql(\"n * INTERVAL '1' DAY\")")
        text = f"INTERVAL '{count._value * months}' MONTH" if months else interval(datetime.timedelta(milliseconds=count._value * unit_ms))
        return Expression(text)

    return property(of)


def calling(function: str) -> Callable[..., Expression]:
    def apply(*operands: object, **named: object) -> Expression:
        # Only a last argument has a known place.
        if len(named) > 1 or named and function in ("STR_TO_MAP", "ARRAY_SORT", "LAG", "LEAD"):
            raise Unsupported(f"{function.lower()} with the keywords {', '.join(named)} is not supported; pass them by position")
        return applied(function, *operands, *named.values())

    return apply


for _name, _function in spelled(f"{PROPERTIES} {AGGREGATES}").items():
    setattr(Expression, _name, property(calling(_function)))
for _name, _function in spelled(METHODS).items():
    setattr(Expression, _name, calling(_function))
for _name in (*UNITS, *MONTHS):
    for _form in (_name, f"{_name}s"):
        setattr(Expression, _form, length(UNITS.get(_name, 0), MONTHS.get(_name, 0)))


class OfRow(NamedTuple):
    """A function without arguments, which then gets the whole row."""

    function: Declaration
    names: Sequence[str]


def col(name: str) -> Expression:
    return Expression("*") if name == "*" else Expression(identifier(name), [name])


def lit(v: object, data_type: str | None = None) -> Expression:
    return Expression(text_of(v) if data_type is None else f"CAST({text_of(v)} AS {data_type})", value=v)


def call(f: str | Declaration, *args: object) -> Expression:
    if isinstance(f, str):
        return applied(f if re.fullmatch(r"[\w.]+", f) else identifier(f), *args)
    f = declared(f)
    own = re.sub(r"\W", "", getattr(f.function, "__name__", type(f.function).__name__))
    name = next((name for name, known in DECLARED.items() if known is f), f"python${len(DECLARED)}_{own}")
    DECLARED[name] = f
    return Expression(applied(identifier(name), *args)._sql, value=f)


def call_sql(sql_expression: str) -> Expression:
    return Expression(f"({sql_expression}\n)")


def joined(word: str) -> Callable[..., Expression]:
    return lambda *operands: Expression(f"({f' {word} '.join(map(text_of, operands))})")


def json_object(on_null: Enum = JsonOnNull.NULL, *args: object) -> Expression:
    pairs = ", ".join(f"KEY {text_of(key)} VALUE {text_of(value)}" for key, value in zip(args[::2], args[1::2], strict=True))
    return Expression(f"JSON_OBJECT({pairs} {on_null.name} ON NULL)" if args else "JSON_OBJECT()")


def json_array(on_null: Enum = JsonOnNull.ABSENT, *args: object) -> Expression:
    return Expression(f"JSON_ARRAY({', '.join(map(text_of, args))} {on_null.name} ON NULL)" if args else "JSON_ARRAY()")


def json_object_agg(on_null: Enum, key_expr: object, value_expr: object) -> Expression:
    return formed("JSON_OBJECTAGG(KEY {} VALUE {} {} ON NULL)", key_expr, value_expr, on_null)


def json_array_agg(on_null: Enum, item_expr: object) -> Expression:
    return formed("JSON_ARRAYAGG({} {} ON NULL)", item_expr, on_null)


def temporal_overlaps(left_time_point: object, left_temporal: object, right_time_point: object, right_temporal: object) -> Expression:
    return formed("(({}, {}) OVERLAPS ({}, {}))", left_time_point, left_temporal, right_time_point, right_temporal)


def rand_integer(bound: object, seed: object = None) -> Expression:
    return applied("RAND_INTEGER", *([] if seed is None else [seed]), bound)


def constant(sql: str) -> Callable[[], Expression]:
    return lambda: Expression(sql)


# The module `pyflink.table.expressions`.
FUNCTIONS: dict[str, Any] = {
    **{name: calling(function) for name, function in spelled(CALLS).items()},
    **{one.__name__: one for one in (Expression, JsonOnNull, TimePointUnit, col, lit, call, call_sql, json_object, json_array)},
    **{one.__name__: one for one in (json_object_agg, json_array_agg, rand_integer, temporal_overlaps)},
    **{name: constant(name.upper()) for name in ("current_date", "current_time", "current_timestamp")},
    **{name: constant(name.replace("_", "").upper()) for name in ("local_time", "local_timestamp")},
    **{f"{bound}_{unit}": Expression(sql, value=unit) for unit in ("ROW", "RANGE") for bound, sql in [("CURRENT", "CURRENT ROW")]},
    **{f"UNBOUNDED_{unit}": Expression("UNBOUNDED", value=unit) for unit in ("ROW", "RANGE")},
    "and_": joined("AND"),
    "or_": joined("OR"),
    "not_": infix("(NOT {})"),
    "negative": infix("(- {})"),
    "if_then_else": Expression.then,
    "log": lambda v, base=None: lit(v).log(base),
    "array": lambda *items: Expression(text_of(list(items))),
    "map_": lambda *parts: Expression(f"MAP[{', '.join(map(text_of, parts))}]"),
    "null_of": lambda data_type: lit(None, data_type),
    "row_interval": lambda rows: Expression(f"{rows:d}", value="ROW"),
    "source_watermark": constant("SOURCE_WATERMARK()"),
    "range_": lambda start, end: slice(start, end),
    "with_columns": lambda *chosen: Expression("with_columns()", value=Several(None, chosen)),
    "without_columns": lambda *chosen: Expression("without_columns()", value=Several(None, chosen, True)),
    "with_all_columns": constant("*"),
}
