"""What names a state, and says of which kind it is."""

from __future__ import annotations

import copy
from enum import Enum
from typing import Any

from .common import Length, Refusing, Time, ignored, milliseconds
from .functions import Reducing


class StateTtlConfig(Refusing):
    """Also its own builder. Expired state is never returned, and is always removed."""

    UpdateType = Enum("UpdateType", "Disabled OnCreateAndWrite OnReadAndWrite", qualname="StateTtlConfig.UpdateType")
    StateVisibility = Enum("StateVisibility", "ReturnExpiredIfNotCleanedUp NeverReturnExpired", qualname="StateTtlConfig.StateVisibility")
    TtlTimeCharacteristic = Enum("TtlTimeCharacteristic", "ProcessingTime", qualname="StateTtlConfig.TtlTimeCharacteristic")

    def __init__(self, ttl: Length) -> None:
        self.ttl_ms, self.renews_on_read, self.is_disabled = milliseconds(ttl), False, False

    @staticmethod
    def new_builder(ttl: Length) -> StateTtlConfig:
        return StateTtlConfig(ttl)

    Builder = new_builder

    def build(self) -> StateTtlConfig:
        return copy.copy(self)

    def set_ttl(self, ttl: Length) -> StateTtlConfig:
        self.ttl_ms = milliseconds(ttl)
        return self

    def get_ttl(self) -> Time:
        return Time(self.ttl_ms)

    def is_enabled(self) -> bool:
        return not self.is_disabled

    def get_update_type(self) -> Enum:
        return self.UpdateType["Disabled" if self.is_disabled else "OnReadAndWrite" if self.renews_on_read else "OnCreateAndWrite"]

    def set_update_type(self, update_type: Enum) -> StateTtlConfig:
        self.renews_on_read, self.is_disabled = update_type.name == "OnReadAndWrite", update_type.name == "Disabled"
        return self

    def update_ttl_on_create_and_write(self) -> StateTtlConfig:
        return self.set_update_type(self.UpdateType.OnCreateAndWrite)

    def update_ttl_on_read_and_write(self) -> StateTtlConfig:
        return self.set_update_type(self.UpdateType.OnReadAndWrite)

    set_state_visibility = never_return_expired = return_expired_if_not_cleaned_up = ignored
    set_ttl_time_characteristic = use_processing_time = ignored
    cleanup_full_snapshot = cleanup_incrementally = cleanup_in_rocksdb_compact_filter = disable_cleanup_in_background = ignored


class StateDescriptor(Refusing):
    """Values are pickled, so their types are not needed."""

    kind = "value"

    def __init__(self, name: str, *_types: Any, **_named_types: Any) -> None:
        if name.startswith("$"):
            raise ValueError(f"the name of a state cannot begin with $, as '{name}' does")
        self.name = name
        self.function: Any = None
        self.ttl: StateTtlConfig | None = None

    def get_name(self) -> str:
        return self.name

    def enable_time_to_live(self, ttl_config: StateTtlConfig) -> None:
        self.ttl = None if ttl_config.is_disabled else ttl_config


class ValueStateDescriptor(StateDescriptor):
    pass


class ListStateDescriptor(StateDescriptor):
    kind = "list"


class MapStateDescriptor(StateDescriptor):
    kind = "map"


class ReducingStateDescriptor(StateDescriptor):
    kind = "reducing"

    def __init__(self, name: str, reduce_function: Any, type_info: Any = None) -> None:
        super().__init__(name)
        self.function = Reducing(reduce_function)


class AggregatingStateDescriptor(StateDescriptor):
    kind = "aggregating"

    def __init__(self, name: str, agg_function: Any, state_type_info: Any = None) -> None:
        super().__init__(name)
        self.function = agg_function
