"""Times, settings and the small values of PyFlink's API."""

from __future__ import annotations

import copy
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta, timezone
from enum import Enum
from typing import TYPE_CHECKING, Any, TypeVar

T = TypeVar("T")


class Unsupported(AttributeError, NotImplementedError):
    """A part of PyFlink's API that Flott lacks."""


class Refusing:
    """Names a method that is missing."""

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            if isinstance(own := getattr(type(self), name, None), property):
                # Python has discarded its AttributeError, which says more.
                return own.fget(self)
            if name.startswith("_j_"):
                raise Unsupported(f"{type(self).__name__}.{name} is not supported, since there is no JVM behind it")
            if name.startswith("_"):
                raise AttributeError(name)
            raise Unsupported(f"{type(self).__name__}.{name} is not supported")


def ignored(self: T, *_: Any, **__: Any) -> T:
    """For a method that only tunes Flink's JVM or network."""
    return self


def as_text(value: object) -> str:
    """A value of a setting or an option."""
    if isinstance(value, Enum):
        return value.name
    return f"{value.to_milliseconds()} ms" if isinstance(value, Time) else str(value).lower() if isinstance(value, bool) else str(value)


def lengths(unit_ms: float) -> Any:
    return classmethod(lambda cls, *count, **named: cls(int([*count, *named.values()][0] * unit_ms)))


@dataclass(frozen=True)
class Time:
    _milliseconds: int

    milliseconds, seconds, minutes, hours, days = map(lengths, [1, 1000, 60_000, 3_600_000, 86_400_000])

    def to_milliseconds(self) -> int:
        return self._milliseconds


class Duration(Time):
    of_nanos, of_millis, of_seconds, of_minutes, of_hours, of_days = map(lengths, [1e-6, 1, 1000, 60_000, 3_600_000, 86_400_000])


Length = Time | timedelta | int


def milliseconds(length: Length) -> int:
    if isinstance(length, timedelta):
        return length // timedelta(milliseconds=1)
    return length.to_milliseconds() if isinstance(length, Time) else int(length)


@dataclass(frozen=True, order=True, repr=False)
class Instant:
    seconds: int
    nanos: int

    @staticmethod
    def of_epoch_milli(epoch_milli: int) -> Instant:
        return Instant(epoch_milli // 1000, epoch_milli % 1000 * 1_000_000)

    def to_epoch_milli(self) -> int:
        return self.seconds * 1000 + self.nanos // 1_000_000

    def to_datetime(self) -> datetime:
        return datetime.fromtimestamp(0, timezone.utc) + timedelta(seconds=self.seconds, microseconds=self.nanos // 1000)

    def __repr__(self) -> str:
        return f"Instant<{self.seconds}, {self.nanos}>"


TimeDomain = Enum("TimeDomain", "EVENT_TIME PROCESSING_TIME")
TimeCharacteristic = Enum("TimeCharacteristic", "ProcessingTime IngestionTime EventTime")
RuntimeExecutionMode = Enum("RuntimeExecutionMode", "STREAMING BATCH AUTOMATIC")
CheckpointingMode = Enum("CheckpointingMode", "EXACTLY_ONCE AT_LEAST_ONCE")
DeliveryGuarantee = Enum("DeliveryGuarantee", "EXACTLY_ONCE AT_LEAST_ONCE NONE")
ExternalizedCheckpointRetention = Enum(
    "ExternalizedCheckpointRetention", "DELETE_ON_CANCELLATION RETAIN_ON_CANCELLATION NO_EXTERNALIZED_CHECKPOINTS"
)


class OutputTag:
    def __init__(self, tag_id: str, type_info: Any = None) -> None:
        self.tag_id, self.type_info = tag_id, type_info


@dataclass
class WatermarkStrategy(Refusing):
    # None for no watermarks.
    delay_ms: int | None
    assigner: Any = None
    idle_ms: int = 0
    # The options of a source's table that align it.
    alignment: Mapping[str, str] = field(default_factory=dict)

    @staticmethod
    def for_monotonous_timestamps() -> WatermarkStrategy:
        return WatermarkStrategy(0)

    @staticmethod
    def for_bounded_out_of_orderness(max_out_of_orderness: Length) -> WatermarkStrategy:
        return WatermarkStrategy(milliseconds(max_out_of_orderness))

    @staticmethod
    def no_watermarks() -> WatermarkStrategy:
        return WatermarkStrategy(None)

    def with_timestamp_assigner(self, timestamp_assigner: Any) -> WatermarkStrategy:
        """An object with `extract_timestamp`, or a function of a value and its former timestamp."""
        # Programs of PyFlink may drop the result.
        self.assigner = timestamp_assigner
        return replace(self)

    def with_idleness(self, idle_timeout: Length) -> WatermarkStrategy:
        return replace(self, idle_ms=milliseconds(idle_timeout))

    def with_watermark_alignment(
        self, watermark_group: str, max_allowed_watermark_drift: Length, update_interval: Length | None = None
    ) -> WatermarkStrategy:
        lengths = {"max-drift": max_allowed_watermark_drift, "update-interval": update_interval}
        options = {"group": watermark_group} | {key: f"{milliseconds(one)} ms" for key, one in lengths.items() if one is not None}
        return replace(self, alignment={f"scan.watermark.alignment.{key}": value for key, value in options.items()})


class Configuration(Refusing):
    def __init__(self, other: Configuration | None = None, j_configuration: Configuration | None = None) -> None:
        """It copies `other`, but is a view of `j_configuration`."""
        self._values: dict[str, str] = j_configuration._values if j_configuration else copy.copy(other._values) if other else {}

    @classmethod
    def from_dict(cls, map: Mapping[str, object]) -> Configuration:
        configuration = cls()
        configuration._values.update({key: as_text(value) for key, value in map.items()})
        return configuration

    def set_string(self, key: str, value: object) -> Configuration:
        self._values[key] = as_text(value)
        return self

    set_integer = set_boolean = set_float = set_string

    def _get(self, key: str, default_value: T, parse: Callable[[str], T]) -> T:
        return parse(self._values[key]) if key in self._values else default_value

    def get_string(self, key: str, default_value: str) -> str:
        return self._get(key, default_value, str)

    def get_integer(self, key: str, default_value: int) -> int:
        return self._get(key, default_value, int)

    def get_float(self, key: str, default_value: float) -> float:
        return self._get(key, default_value, float)

    def get_boolean(self, key: str, default_value: bool) -> bool:
        return self._get(key, default_value, lambda text: text.lower() == "true")

    def add_all(self, other: Configuration, prefix: str | None = None) -> Configuration:
        self._values.update({(prefix or "") + key: value for key, value in other._values.items()})
        return self

    def contains_key(self, key: str) -> bool:
        return key in self._values

    def key_set(self) -> set[str]:
        return set(self._values)

    def to_dict(self) -> dict[str, str]:
        return dict(self._values)

    def remove_config(self, key: str) -> bool:
        return self._values.pop(key, None) is not None
