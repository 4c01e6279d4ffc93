"""Columns as lists of the values that PyFlink gives to functions."""

# Python 3.9 has no `zip(strict=..)`.
# ruff: noqa: B905

from __future__ import annotations

import decimal
from array import array
from collections.abc import Callable, Mapping, Sequence
from datetime import date, datetime, time, timedelta, timezone, tzinfo
from io import BytesIO
from itertools import accumulate, chain
from numbers import Real
from operator import sub
from typing import Any, Literal

from .pyflink import Row, named_row
from .wire import Reader, Writer

EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
NAIVE_EPOCH = EPOCH.replace(tzinfo=None)
MICROSECOND = timedelta(microseconds=1)
WIDE = decimal.Context(prec=100)
CODES: dict[str, Literal["b", "h", "i", "q", "f", "d"]] = {
    "TinyInt": "b",
    "SmallInt": "h",
    "Int": "i",
    "BigInt": "q",
    "Float": "f",
    "Double": "d",
    "Date": "i",
    "Time": "i",
    "Timestamp": "q",
    "TimestampLtz": "q",
    "IntervalDayTime": "q",
    "IntervalYearMonth": "i",
}
Convert = Callable[[Any], Any]


class Type:
    """A SQL type, from the JSON of `flott_types::Type`."""

    def __init__(self, spec: Any, zone: str = "UTC") -> None:
        self.kind: str
        self.detail: Any
        self.kind, self.detail = (spec, None) if isinstance(spec, str) else next(iter(spec.items()))
        self.zone = zone
        self.names = [field["name"] for field in self.detail] if self.kind == "Row" else []
        inner = {"Array": [self.detail], "Map": self.detail}.get(self.kind, [])
        inner = [field["ty"] for field in self.detail] if self.kind == "Row" else inner
        self.children: list[Type] = [Type(one, zone) for one in inner]

    def unit_digits(self) -> int:
        return 3 if self.detail <= 3 else 6 if self.detail <= 6 else 9

    def tz(self) -> tzinfo:
        if self.zone == "UTC":
            return timezone.utc
        offset = self.zone.lstrip("GMTUC")
        if offset[:1] in ("+", "-"):
            return datetime.strptime(offset, "%z").tzinfo or timezone.utc
        from zoneinfo import ZoneInfo

        return ZoneInfo(self.zone)


def unpack_bits(data: memoryview, count: int) -> list[bool]:
    digits = format(int.from_bytes(data, "little"), f"0{count}b")
    return [digit == "1" for digit in digits[::-1][:count]]


def pack_bits(flags: Sequence[Any]) -> bytes:
    digits = "".join(["1" if flag else "0" for flag in reversed(flags)])
    return int(digits or "0", 2).to_bytes((len(flags) + 7) // 8, "little")


def decoder(ty: Type) -> Convert | None:
    if ty.kind == "Date":
        return lambda days: date.fromordinal(days + EPOCH.toordinal())
    if ty.kind == "Time":
        return lambda ms: (NAIVE_EPOCH + timedelta(milliseconds=ms)).time()
    if ty.kind == "IntervalDayTime":
        return lambda ms: timedelta(milliseconds=ms)
    if ty.kind == "Decimal":
        return lambda digits: decimal.Decimal(digits).scaleb(-ty.detail[1], WIDE)
    if not ty.kind.startswith("Timestamp"):
        return None
    unit = 10 ** ty.unit_digits()
    if ty.kind == "Timestamp":
        return lambda ticks: NAIVE_EPOCH + MICROSECOND * (ticks * 1_000_000 // unit)
    zone = ty.tz()
    return lambda ticks: (EPOCH + MICROSECOND * (ticks * 1_000_000 // unit)).astimezone(zone)


def read_values(ty: Type, reader: Reader, count: int) -> list[Any]:
    if ty.kind == "Row":
        fields = [read(child, reader) for child in ty.children]
        return [named_row(ty.names, list(values)) for values in zip(*fields)]
    first = next(reader.buffers)
    if ty.kind in CODES:
        return list(first.cast(CODES[ty.kind])[:count].tolist())
    if ty.kind == "Boolean":
        return unpack_bits(first, count)
    if ty.kind == "Decimal":
        return [int.from_bytes(first[at : at + 16], "little", signed=True) for at in range(0, 16 * count, 16)]
    offsets = first.cast("i")[: count + 1].tolist()
    spans = zip(offsets, offsets[1:])
    if ty.kind == "Map":
        next(reader.nodes), next(reader.buffers)
        keys, items = (read(child, reader) for child in ty.children)
        return [dict(zip(keys[start:end], items[start:end])) for start, end in spans]
    whole: Any = read(ty.children[0], reader) if ty.kind == "Array" else bytes(next(reader.buffers))
    if ty.kind == "Bytes":
        buffer = BytesIO(whole)
        buffer.seek(offsets[0] if offsets else 0)
        return list(map(buffer.read, map(sub, offsets[1:], offsets)))
    if ty.kind == "String":
        if not whole.isascii():
            return [whole[start:end].decode() for start, end in spans]
        whole = whole.decode()
    return [whole[start:end] for start, end in spans]


def read(ty: Type, reader: Reader) -> list[Any]:
    count, nulls = next(reader.nodes)
    if ty.kind == "Null":
        return [None] * count
    validity = next(reader.buffers)
    values = read_values(ty, reader, count)
    if nulls == count:
        return [None] * count
    if nulls:
        values = [value if is_valid else None for value, is_valid in zip(values, unpack_bits(validity, count))]
    convert = decoder(ty)
    return [None if value is None else convert(value) for value in values] if convert else values


class WrongType(Exception):
    """A function's result is no value of its type."""


def expect(value: Any, kinds: Any) -> Any:
    if not isinstance(value, kinds):
        raise TypeError
    return value


def ticks(ty: Type) -> Convert:
    unit, step = 10 ** ty.unit_digits(), 10 ** (ty.unit_digits() - ty.detail)
    zone = ty.tz() if ty.kind == "TimestampLtz" else None

    def convert(value: Any) -> int:
        # A stream has Instants.
        moment: datetime = value.to_datetime() if zone and hasattr(value, "to_epoch_milli") else expect(value, datetime)
        moment = moment.replace(tzinfo=(moment.tzinfo or zone) if zone else timezone.utc)
        exact: int = (moment - EPOCH) // MICROSECOND * unit // 1_000_000
        return int(exact - exact % step)

    return convert


def digits(ty: Type) -> Convert:
    context, quantum = decimal.Context(prec=ty.detail[0]), decimal.Decimal(1).scaleb(-ty.detail[1])

    def convert(value: Any) -> bytes:
        rounded = decimal.Decimal(expect(value, (decimal.Decimal, int))).quantize(quantum, context=context)
        return int(rounded.scaleb(ty.detail[1], WIDE)).to_bytes(16, "little", signed=True)

    return convert


def fields_of(ty: Type, value: Any) -> Sequence[Any]:
    if isinstance(value, Row) and value.is_named_like(ty.names) or isinstance(value, Mapping):
        return [value[name] for name in ty.names]
    fields = list(expect(value, (Row, tuple, list)))
    if len(fields) != len(ty.names):
        raise TypeError
    return fields


def truth_of(value: Any) -> bool:
    """PyFlink takes any number, such as the result of `flags & 4`."""
    return bool(value if value in (False, True) else expect(value, Real))


def encoder(ty: Type) -> tuple[Convert | None, Any]:
    """What turns a value into its stored form, and the stored form under a null."""
    if ty.kind.startswith("Timestamp"):
        return ticks(ty), 0
    if ty.kind == "Decimal":
        return digits(ty), bytes(16)
    if ty.kind == "Time":
        step = 10 ** max(3 - ty.detail, 0)
        whole = timedelta(milliseconds=step)
        return lambda value: (datetime.combine(EPOCH, expect(value, time), None) - NAIVE_EPOCH) // whole * step, 0
    table: dict[str, tuple[Convert | None, Any]] = {
        "Boolean": ({False: False, True: True}.__getitem__ if Row._is_positional else truth_of, False),
        "String": (str.encode, b""),
        "Bytes": (lambda value: bytes(expect(value, (bytes, bytearray, memoryview))), b""),
        "Date": (lambda value: expect(value, date).toordinal() - EPOCH.toordinal(), 0),
        "IntervalDayTime": (lambda value: expect(value, timedelta) // timedelta(milliseconds=1), 0),
        "Array": (lambda value: value.tolist() if hasattr(value, "tolist") else expect(value, (list, tuple, range)), ()),
        "Map": (lambda value: expect(value, Mapping), {}),
        "Row": (lambda value: fields_of(ty, value), [None] * len(ty.names)),
    }
    return table.get(ty.kind, (None, 0))


def numbers_of(code: str, values: list[Any]) -> bytes:
    try:
        return array(code, values).tobytes()
    except TypeError:
        if Row._is_positional or code in "fd":
            raise
        # PyFlink cuts off the fraction, and programs rely on it for averages.
        return array(code, [int(value) if isinstance(value, float) else value for value in values]).tobytes()


def write_values(ty: Type, values: list[Any], writer: Writer) -> None:
    convert, empty = encoder(ty)
    flags = [value is not None for value in values]
    nulls = flags.count(False)
    writer.node(len(values), nulls)
    if ty.kind == "Null":
        return
    writer.buffer(pack_bits(flags) if nulls else b"")
    if convert:
        values = [empty if value is None else convert(value) for value in values]
    elif nulls:
        values = [empty if value is None else value for value in values]
    if ty.kind in CODES:
        writer.buffer(numbers_of(CODES[ty.kind], values))
    elif ty.kind == "Boolean":
        writer.buffer(pack_bits(values))
    elif ty.kind == "Row":
        for at, child in enumerate(ty.children):
            write(child, [value[at] for value in values], writer)
    elif ty.kind == "Decimal":
        writer.buffer(b"".join(values))
    else:
        writer.buffer(array("i", accumulate(map(len, values), initial=0)).tobytes())
        if not ty.children:
            writer.buffer(b"".join(values))
            return
        items = list(chain.from_iterable(values))
        if ty.kind == "Map":
            if None in items:
                raise WrongType("it returned a map with the key None, which is not supported")
            writer.node(len(items), 0)
            writer.buffer(b"")
        write(ty.children[0], items, writer)
        if ty.kind == "Map":
            write(ty.children[1], [item for value in values for item in value.values()], writer)


def write(ty: Type, values: list[Any], writer: Writer) -> None:
    refusals = (TypeError, ValueError, KeyError, ArithmeticError)
    try:
        write_values(ty, values, writer)
    except refusals:
        for value in values:
            try:
                write_values(ty, [value], Writer())
            except refusals:
                wanted = f"ROW<{', '.join(ty.names)}>" if ty.names else ty.kind.upper()
                shown = f"{value!r:.200} ({type(value).__name__})"
                raise WrongType(f"it returned {shown}, which is no value of {wanted}") from None
        raise


def read_batch(types: list[Type], reader: Reader) -> list[list[Any]]:
    return [read(ty, reader) for ty in types]


def write_batch(ty: Type, values: list[Any]) -> bytes:
    writer = Writer()
    write(ty, values, writer)
    return writer.finish(len(values))
