"""PyFlink's `Types`. Rows between operators are serialised whatever their type, but get the form that it declares."""

from __future__ import annotations

import re
import struct
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime, time
from decimal import Decimal
from numbers import Number
from typing import Any

from flott_host.pyflink import PLAIN_ROW_SIZE, Refusal, Row, named_row

from ..text import identifier
from .common import Instant

Convert = Callable[[Any], Any]
FLOAT32 = struct.Struct("f")


def as_float32(value: float) -> float:
    return float(FLOAT32.unpack(FLOAT32.pack(value))[0])


def as_moment(value: Any) -> Any:
    return value.to_datetime() if isinstance(value, Instant) else value


def without_numpy(value: Any) -> Any:
    """NumPy's booleans are no numbers."""
    return value.item() if type(value).__module__ == "numpy" and value.shape == () else value


def forced_to(kind: type) -> Convert:
    """Converts every number, also with a loss."""
    return lambda value: value if type(value) is kind or not isinstance(own := without_numpy(value), Number) else kind(own)


def number_as(kind: Convert) -> Convert:
    """Converts the numbers that it leaves equal."""

    def convert(key: Any) -> Any:
        own = without_numpy(key)
        try:
            return kind(own) if isinstance(own, Number) and kind(own) == own else key
        except (TypeError, ValueError, OverflowError):
            return key

    return convert


as_double = number_as(float)
# For each type, what gives the one form of a key. A value of another type stays as it is.
KEYS: dict[str, Convert] = {
    **dict.fromkeys(["TINYINT", "SMALLINT", "INT", "BIGINT", "DECIMAL(38, 0)"], number_as(int)),
    "BOOLEAN": number_as(bool),
    "DECIMAL(38, 18)": number_as(Decimal),
    "DOUBLE": as_double,
    "FLOAT": lambda key: as_float32(own) if type(own := as_double(key)) is float else key,
    "STRING": lambda key: str.__str__(key) if isinstance(key, str) else key,
    "BYTES": lambda key: bytes(key) if isinstance(key, bytes | bytearray | memoryview) else key,
    "TIMESTAMP(6)": lambda key: key.to_pydatetime() if hasattr(key, "to_pydatetime") else key,
}
PLAIN_KEYS = {"STRING": str, "INT": int, "BIGINT": int, "DOUBLE": float}
NUMBERS: dict[str, type] = {"TINYINT": int, "SMALLINT": int, "INT": int, "BIGINT": int, "DOUBLE": float, "BOOLEAN": bool}


@dataclass(frozen=True)
class TypeInformation:
    # ROW, TUPLE, ARRAY, MAP, PICKLED, or a type of SQL.
    kind: str
    parts: tuple[TypeInformation, ...] = ()
    names: tuple[str, ...] = ()

    def __repr__(self) -> str:
        return self.kind if self.kind == "PICKLED" else self.sql()

    def get_field_names(self) -> list[str]:
        return list(self.names)

    def get_field_types(self) -> list[TypeInformation]:
        return list(self.parts)

    def sql(self) -> str:
        if self.kind == "PICKLED":
            raise TypeError("a table, file or topic needs the type of this stream; give the last operator an output_type")
        if self.names:
            return f"ROW<{', '.join(f'{identifier(name)} {ty}' for name, ty in self.columns())}>"
        return f"{self.kind}<{', '.join(part.sql() for part in self.parts)}>" if self.parts else self.kind

    def columns(self) -> list[tuple[str, str]]:
        """The names and SQL types of its table."""
        return [(name, part.sql()) for name, part in zip(self.names, self.parts, strict=True)] if self.names else [("f0", self.sql())]

    def plain_width(self) -> int:
        """The length of the tuples that `converter` leaves as they are if their `numbers` fit; -1 if it leaves none."""
        is_flat = all(part.kind in NUMBERS or not part.converter() for part in self.parts)
        return len(self.names) if self.kind == "TUPLE" and is_flat else -1

    def numbers(self) -> list[tuple[int, type]]:
        return [(at, NUMBERS[part.kind]) for at, part in enumerate(self.parts) if part.kind in NUMBERS]

    def converter(self, for_table: bool = False) -> Convert | None:
        """Makes a value what it would be after PyFlink has serialised it. None if it stays as it is."""
        inner = [(at, convert) for at, part in enumerate(self.parts) if (convert := part.converter(for_table))]
        if self.kind == "ARRAY" and inner:
            return lambda items: [None if item is None else inner[0][1](item) for item in items]
        if self.kind == "MAP" and (of_values := dict(inner).get(1)):
            return lambda entries: {key: None if value is None else of_values(value) for key, value in entries.items()}
        # The writer of a table's columns converts numbers itself.
        if self.kind in NUMBERS and not for_table:
            return forced_to(NUMBERS[self.kind])
        if not self.names:
            return as_float32 if self.kind == "FLOAT" else as_moment if for_table and self.kind.startswith("TIMESTAMP_LTZ") else None
        names, is_row, numbers = list(self.names), self.kind == "ROW", [] if for_table else self.numbers()
        is_flat = len(inner) == len(numbers)

        def convert_fields(value: Any) -> Any:
            values = None
            if is_flat and not is_row and type(value) is tuple:
                values = value
            elif is_flat and is_row and type(value) is Row and len(own := value.__dict__) == PLAIN_ROW_SIZE:
                values = own["_values"] if not own["_fields"] or own["_fields"] == names else None
            if values is not None and len(values) == len(names):
                for at, kind in numbers:
                    if type(values[at]) is not kind and values[at] is not None:
                        break
                else:
                    return named_row(names, [*values]) if is_row else value
            is_named = isinstance(value, dict) or isinstance(value, Row) and value._fields != names and value.is_named_like(names)
            fields = [value[name] for name in names] if is_named else list(value) if isinstance(value, Row | tuple | list) else []
            if len(fields) != len(names):
                raise Refusal(f"{value!r:.200} is no value of the declared type, which has the fields {', '.join(names)}")
            for at, convert in inner:
                fields[at] = None if fields[at] is None else convert(fields[at])
            if not is_row:
                return tuple(fields)
            row = named_row(names, fields)
            if isinstance(value, Row):
                row.set_row_kind(value.get_row_kind())
            return row

        return convert_fields

    def key_converter(self, is_stored: bool = True) -> Convert | None:
        """Makes one key of all values that PyFlink would serialise alike. A stored one lacks the names f0, f1 and so on."""
        inner = [part.key_converter(is_stored) or (lambda key: key) for part in self.parts]
        if self.kind == "ARRAY":
            return lambda key: list(map(inner[0], key)) if isinstance(key, list | tuple) else key
        if not self.names:
            return KEYS.get(self.kind)
        names, is_row, plain = list(self.names), self.kind == "ROW", [PLAIN_KEYS.get(part.kind) for part in self.parts]
        own_names = [] if is_stored and self.names == numbered(self.parts) else names

        def convert(key: Any) -> Any:
            if type(key) is tuple and not is_row and list(map(type, key)) == plain:
                return key
            if not isinstance(key, Row | tuple | list) or len(key) != len(names):
                return key
            values = key.get_fields_by_names(names) if isinstance(key, Row) and key.is_named_like(names) else key
            fields = [one(value) for one, value in zip(inner, values, strict=True)]
            if not is_row:
                return tuple(fields)
            row = named_row(own_names, fields)
            if isinstance(key, Row):
                row.set_row_kind(key.get_row_kind())
            return row

        return convert

    def fields(self) -> Callable[[Any], Sequence[Any]]:
        """Gives the values of `columns`."""
        convert = self.converter(for_table=True) or (lambda value: value)
        return (lambda value: tuple(convert(value))) if self.names else lambda value: (None if value is None else convert(value),)

    def java_text(self, value: Any) -> str:
        """As Java's `toString` gives it."""
        if value is None:
            return "null"
        if self.names:
            texts = [part.java_text(field) for part, field in zip(self.parts, value, strict=True)]
            return f"({','.join(texts)})" if self.kind == "TUPLE" else f"{value.get_row_kind()}[{', '.join(texts)}]"
        if self.kind == "ARRAY":
            return f"[{', '.join(map(self.parts[0].java_text, value))}]"
        if self.kind == "MAP":
            return "{" + ", ".join(f"{self.parts[0].java_text(key)}={self.parts[1].java_text(one)}" for key, one in value.items()) + "}"
        if self.kind in ("FLOAT", "DOUBLE"):
            return float_text(float(value), self.kind == "FLOAT")
        if isinstance(value, float) and self.kind in ("TINYINT", "SMALLINT", "INT", "BIGINT"):
            return str(int(value))
        if isinstance(value, Instant):
            return value.to_datetime().isoformat(timespec="milliseconds" if value.nanos else "seconds").replace("+00:00", "Z")
        if self.kind == "TIMESTAMP(6)" and isinstance(value, datetime):
            return f"{value.replace(tzinfo=None).isoformat(' ', 'seconds')}.{f'{value.microsecond // 1000:03}'.rstrip('0') or 0}"
        if self.kind == "TIME(3)" and isinstance(value, time):
            return f"{value:%H:%M:%S}"
        return str(value).lower() if self.kind == "BOOLEAN" else str(value)

    def printed(self, value: Any) -> str:
        if self.kind == "ROW" and value is not None:
            return f"{value.get_row_kind()}[{','.join(map(str, value))}]"
        return str(value) if self.kind == "PICKLED" else self.java_text(value)


def float_text(value: float, is_single: bool) -> str:
    if value != value or abs(value) == float("inf"):
        return repr(value).replace("nan", "NaN").replace("inf", "Infinity")
    rounded = as_float32 if is_single else float
    shortest = next(text for digits in range(17) if rounded(float(text := f"{value:.{digits}e}")) == rounded(value))
    if not value or 1e-3 <= abs(value) < 1e7:
        return repr(float(shortest))
    mantissa, exponent = shortest.split("e")
    return f"{mantissa}{'' if '.' in mantissa else '.0'}E{int(exponent)}"


PICKLED = TypeInformation("PICKLED")


def simple(kind: str) -> Callable[[], TypeInformation]:
    return staticmethod(lambda: TypeInformation(kind))


def numbered(types: Sequence[TypeInformation]) -> tuple[str, ...]:
    return tuple(f"f{at}" for at in range(len(types)))


class Types:
    STRING, CHAR, BOOLEAN, FLOAT, DOUBLE = map(simple, ["STRING", "STRING", "BOOLEAN", "FLOAT", "DOUBLE"])
    BYTE, SHORT, INT, LONG = map(simple, ["TINYINT", "SMALLINT", "INT", "BIGINT"])
    BIG_INT, BIG_DEC, PICKLED_BYTE_ARRAY = map(simple, ["DECIMAL(38, 0)", "DECIMAL(38, 18)", "PICKLED"])
    SQL_DATE, SQL_TIME, SQL_TIMESTAMP, INSTANT = map(simple, ["DATE", "TIME(3)", "TIMESTAMP(6)", "TIMESTAMP_LTZ(6)"])

    @staticmethod
    def ROW(field_types: Sequence[TypeInformation]) -> TypeInformation:
        return TypeInformation("ROW", tuple(field_types), numbered(field_types))

    @staticmethod
    def ROW_NAMED(field_names: Sequence[str], field_types: Sequence[TypeInformation]) -> TypeInformation:
        if len(field_names) != len(field_types):
            raise ValueError(f"a row has {len(field_names)} names, but {len(field_types)} types")
        return TypeInformation("ROW", tuple(field_types), tuple(field_names))

    @staticmethod
    def TUPLE(field_types: Sequence[TypeInformation]) -> TypeInformation:
        return TypeInformation("TUPLE", tuple(field_types), numbered(field_types))

    @staticmethod
    def LIST(element_type_info: TypeInformation) -> TypeInformation:
        return TypeInformation("ARRAY", (element_type_info,))

    @staticmethod
    def PRIMITIVE_ARRAY(element_type: TypeInformation) -> TypeInformation:
        return TypeInformation("BYTES") if element_type.kind == "TINYINT" else Types.LIST(element_type)

    BASIC_ARRAY = OBJECT_ARRAY = LIST

    @staticmethod
    def MAP(key_type_info: TypeInformation, value_type_info: TypeInformation) -> TypeInformation:
        return TypeInformation("MAP", (key_type_info, value_type_info))


def RowTypeInfo(field_types: Sequence[TypeInformation], field_names: Sequence[str] | None = None) -> TypeInformation:
    return Types.ROW_NAMED(field_names or numbered(field_types), field_types)


def given(type_info: TypeInformation | Sequence[TypeInformation] | None) -> TypeInformation:
    """The type that an operator declares, or else that of any object."""
    return type_info if isinstance(type_info, TypeInformation) else Types.ROW(type_info) if type_info else PICKLED


def fields_of(row_type: str) -> list[tuple[str, str]]:
    """The names and types within `ROW<..>`."""
    inner = re.fullmatch(r"(?is)\s*ROW\s*[<(](.*)[>)](\s+NOT\s+NULL)?\s*", row_type)
    if not inner:
        raise TypeError(f"{row_type} is no ROW")
    parts, depth = [""], 0
    for token in re.findall(r"(?s)`[^`]*`|'[^']*'|.", inner[1]):
        depth += (token in "<(") - (token in ">)")
        if token == "," and not depth:
            parts.append("")
        else:
            parts[-1] += token
    found = (re.fullmatch(r"(?s)\s*(?:`((?:[^`]|``)*)`|(\S+))\s*(.*?)\s*", part) for part in parts)
    return [(one[2] or one[1].replace("``", "`"), one[3]) for one in found if one]


def of_columns(columns: Sequence[tuple[str, str]]) -> TypeInformation:
    """A row with these names and types of SQL."""
    return Types.ROW_NAMED([name for name, _ in columns], [TypeInformation(type.removesuffix(" NOT NULL")) for _, type in columns])
