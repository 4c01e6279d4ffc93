"""Python's values for the JSON of the gateway. Fractions arrive as text, so decimals are exact."""

import binascii
import datetime
from collections.abc import Callable
from decimal import Decimal
from typing import Any

Convert = Callable[[Any], Any]


def microseconds(text: str) -> str:
    whole, _, fraction = text.removesuffix("Z").partition(".")
    return f"{whole}.{fraction:0<6.6}"


SCALARS: dict[str, Convert] = {
    # The key of a map is text, whatever its type.
    **dict.fromkeys(["TINYINT", "SMALLINT", "INTEGER", "BIGINT"], int),
    "BOOLEAN": lambda value: value in (True, "true"),
    "FLOAT": float,
    "DOUBLE": float,
    "VARBINARY": binascii.a2b_base64,
    "DATE": datetime.date.fromisoformat,
    "TIME_WITHOUT_TIME_ZONE": lambda text: datetime.time.fromisoformat(microseconds(text)),
    "TIMESTAMP_WITHOUT_TIME_ZONE": lambda text: datetime.datetime.fromisoformat(microseconds(text)),
    "TIMESTAMP_WITH_LOCAL_TIME_ZONE": lambda text: datetime.datetime.fromisoformat(microseconds(text) + "+00:00"),
    "INTERVAL_DAY_TIME": lambda length: datetime.timedelta(milliseconds=length),
}


def converter(logical_type: Any) -> Convert:
    convert = not_null(logical_type)
    return lambda value: None if value is None else convert(value)


def not_null(logical_type: Any) -> Convert:
    match logical_type["type"]:
        case "DECIMAL":
            return lambda text: Decimal(f"{Decimal(text):.{logical_type['scale']}f}")
        case "ARRAY":
            item = converter(logical_type["elementType"])
            return lambda items: list(map(item, items))
        case "MAP":
            key, value = converter(logical_type["keyType"]), converter(logical_type["valueType"])
            return lambda entries: {key(one): value(other) for one, other in entries.items()}
        case "ROW":
            fields = {field["name"]: converter(field["fieldType"]) for field in logical_type["fields"]}
            return lambda row: {name: convert(row[name]) for name, convert in fields.items()}
        case other:
            return SCALARS.get(other, lambda value: value)
