"""The strings that stand for expressions in programs of PyFlink 1."""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import Any

from ..datastream.common import Unsupported
from .expressions import AGGREGATES, CALLS, FUNCTIONS, METHODS, PROPERTIES, Expression, TimePointUnit, call, col, lit, spelled

NAME = r"(?:[^\W\d]|\$)[\w$]*"
NUMBER = r"(?:\d+(?:\.\d+)?|\.\d+)(?:[eE][+-]?\d+)?[lLpPfFdD]?"
WORDS = rf"""'(?:''|[^'])*'|"(?:""|[^"])*"|{NAME}|{NUMBER}|[=!]==?|<[>=]|>=|&&|\|\||\S"""
# From the loosest to the tightest. Unlike in SQL, && binds no tighter than ||.
OPERATORS: list[dict[str, Callable[[Any, Any], Any]]] = [
    {"&&": operator.and_, "||": operator.or_},
    {
        **dict.fromkeys(["=", "==", "==="], operator.eq),
        **dict.fromkeys(["!=", "!==", "<>"], operator.ne),
        **{"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge},
    },
    {"+": operator.add, "-": operator.sub},
    {"*": operator.mul, "/": operator.truediv, "%": operator.mod},
]
TYPE_NAMES = spelled("byte:TINYINT short:SMALLINT int long:BIGINT float double boolean string sql_date:DATE sql_time:TIME")
TYPE_NAMES |= {"sql_timestamp": "TIMESTAMP(3)", "decimal": "DECIMAL(38, 18)"}


def by_camel_case(names: Sequence[str]) -> dict[str, str]:
    return {name.replace("_", ""): name for name in names}


# Before its arguments, the name of any other member is left to the user's functions.
PREFIXES = by_camel_case(
    [
        *spelled(f"{PROPERTIES} {AGGREGATES} {METHODS}"),
        *"is_null is_not_null is_true is_false is_not_true is_not_false between not_between like similar in_ sum0".split(),
        *"cast trim extract floor ceil get flatten to_date to_time to_timestamp".split(),
    ]
) | {"?": "then"}
SUFFIXES = PREFIXES | by_camel_case([name for name in vars(Expression) if not name.startswith("_")])
CALLED = by_camel_case([*spelled(CALLS), *"array map_ null_of current_date current_time current_timestamp".split()])
CALLED |= by_camel_case("local_time local_timestamp if_then_else with_columns without_columns".split()) | {"null": "null_of"}


class Parser:
    """Of strings such as "word, n.sum as total"."""

    def __init__(self, text: str) -> None:
        self.text, self.words = text, [*re.findall(WORDS, text), ""]

    def takes(self, word: str) -> bool:
        return self.words[0].lower() == word and self.words.pop(0) is not None

    def take(self, pattern: str) -> str:
        if not re.fullmatch(pattern, self.words[0], re.IGNORECASE):
            place = f"at {self.words[0]!r}" if self.words[0] else "at its end"
            raise ValueError(f"the expression {self.text!r} cannot be read {place}; write it with col(..), lit(..) or call_sql(..)")
        return self.words.pop(0)

    def until(self, end: str, item: Callable[[], Any]) -> list[Any]:
        items = [item()]
        while self.takes(","):
            items.append(item())
        self.take(re.escape(end))
        return items

    def names(self) -> list[str]:
        return self.until(")", lambda: self.take(NAME)) if self.takes("(") else [self.take(NAME)]

    def aliased(self) -> Any:
        value = self.binary(0)
        return value.alias(*self.names()) if self.takes("as") else value

    def binary(self, level: int) -> Any:
        if level == len(OPERATORS):
            return self.unary()
        value = self.binary(level + 1)
        while self.words[0] in OPERATORS[level]:
            value = OPERATORS[level][self.words.pop(0)](value, self.binary(level + 1))
        return value

    def unary(self) -> Any:
        if self.words[0] == "-" and re.fullmatch(NUMBER, self.words[1]):
            # The sign is part of a number, so -1.abs is 1.
            self.words[:2] = ["".join(self.words[:2])]
        sign = self.words.pop(0) if self.words[0] in ("!", "-", "+") else ""
        value = self.atom()
        while self.words[0].lower() in (".", "over"):
            value = self.suffixed(value) if self.words.pop(0) == "." else value.over(col(self.take(NAME)))
        return FUNCTIONS["not_"](value) if sign == "!" else -value if sign == "-" else value

    def arguments(self, function: str) -> list[Any]:
        """Types, units and the names of fields are plain values."""
        if not self.takes("(") or self.takes(")"):
            return []

        def argument() -> Any:
            is_last, word = self.words[1:2] == [")"], self.words[0]
            if is_last and function in ("cast", "null", "nullof"):
                return TYPE_NAMES[self.take("|".join(TYPE_NAMES)).lower()]
            has_unit = function == "timestampdiff" or is_last and function in ("extract", "floor", "ceil")
            if has_unit and word in TimePointUnit.__members__:
                return TimePointUnit[self.words.pop(0)]
            return self.aliased()._value if is_last and function == "get" else self.aliased()

        return self.until(")", argument)

    def member(self, own: str | None, name: str, value: Expression, arguments: Sequence[Any]) -> Any:
        if own == "trim" and arguments:
            raise Unsupported("trim with a mode in a string is not supported; call trim_leading, trim_trailing or trim of an expression")
        if own is None or arguments and isinstance(getattr(Expression, own), property):
            return call(name, value, *arguments)
        found = getattr(value, own)
        return found if isinstance(found, Expression) else found(*arguments)

    def suffixed(self, value: Expression) -> Any:
        if self.takes("as"):
            return value.alias(*self.names())
        if isinstance(value._value, int) and self.takes("rows"):
            return Expression(value._sql, value="ROW")
        name = self.take(rf"{NAME}|\?")
        return self.member(SUFFIXES.get(name.lower()), name, value, self.arguments(name.lower()))

    def prefixed(self, name: str) -> Any:
        own, arguments = name.lower(), self.arguments(name.lower())
        if own in PREFIXES and arguments and isinstance(arguments[0], Expression):
            return self.member(PREFIXES[own], name, arguments[0], arguments[1:])
        return FUNCTIONS[CALLED[own]](*arguments) if own in CALLED else call(name, *arguments)

    def atom(self) -> Any:
        word = self.take(rf"""(?s)['"].+|{NAME}|-?{NUMBER}|[(*?]""")
        if word == "(":
            value = self.aliased()
            self.take(r"\)")
            return value
        if word[0] in "'\"":
            return lit(word[1:-1].replace(word[0] * 2, word[0]))
        if re.fullmatch(f"-?{NUMBER}", word):
            return number_of(word.lower())
        if self.words[0] == "(":
            return self.prefixed(word)
        if [one.lower() for one in self.words[:3]] == [".", "distinct", "("]:
            del self.words[:2]
            return self.prefixed(word).distinct
        if re.fullmatch("(?i)(current|unbounded)_(row|range)", word):
            return FUNCTIONS[word.upper()]
        return lit(word.lower() == "true") if word.lower() in ("true", "false") else col(word)


def number_of(word: str) -> Expression:
    digits = word.rstrip("lpfd")
    if word[-1] in "lf":
        return lit(int(digits), "BIGINT") if word[-1] == "l" else lit(float(digits), "FLOAT")
    return lit(Decimal(digits) if word[-1] == "p" else int(word) if re.fullmatch(r"-?\d+", word) else float(digits))


def all_read(fields: Sequence[Any]) -> Sequence[Any]:
    """A sole string is a list of expressions."""
    if len(fields) != 1 or not isinstance(fields[0], str):
        return fields
    parser = Parser(fields[0])
    return parser.until("", parser.aliased)


def read(field: Any) -> Any:
    first, *others = all_read([field])
    if others:
        raise ValueError(f"{field!r} is more than one expression")
    return first
