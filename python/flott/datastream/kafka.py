"""PyFlink's builders for Kafka, as tables of the connector `kafka`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Any, NamedTuple

from .common import DeliveryGuarantee, Refusing, as_text, ignored
from .endpoints import Columns, TableSink, TableSource
from .formats import Format
from .typeinfo import TypeInformation

KafkaOffsetResetStrategy = Enum("KafkaOffsetResetStrategy", "LATEST EARLIEST NONE")
Semantic = DeliveryGuarantee
# Flink's own connector overrides these.
OVERRIDDEN = ("key.deserializer", "value.deserializer", "key.serializer", "value.serializer")


class KafkaTopicPartition(NamedTuple):
    topic: str
    partition: int


class KafkaTopicSelector:
    """Has `apply(value)`, which returns a topic."""


@dataclass
class KafkaOffsetsInitializer(Refusing):
    mode: str
    # By what follows `scan.startup.` or `scan.bounded.`.
    details: dict[str, str]
    reset: Enum | None = None

    @staticmethod
    def earliest() -> KafkaOffsetsInitializer:
        return KafkaOffsetsInitializer("earliest-offset", {})

    @staticmethod
    def latest() -> KafkaOffsetsInitializer:
        return KafkaOffsetsInitializer("latest-offset", {})

    @staticmethod
    def timestamp(timestamp: int) -> KafkaOffsetsInitializer:
        return KafkaOffsetsInitializer("timestamp", {"timestamp-millis": str(timestamp)})

    @staticmethod
    def committed_offsets(offset_reset_strategy: Enum = KafkaOffsetResetStrategy.NONE) -> KafkaOffsetsInitializer:
        return KafkaOffsetsInitializer("group-offsets", {}, offset_reset_strategy)

    @staticmethod
    def offsets(
        offsets: Mapping[KafkaTopicPartition, int], offset_reset_strategy: Enum = KafkaOffsetResetStrategy.EARLIEST
    ) -> KafkaOffsetsInitializer:
        text = ";".join(f"partition:{place.partition},offset:{offset}" for place, offset in offsets.items())
        return KafkaOffsetsInitializer("specific-offsets", {"specific-offsets": text}, offset_reset_strategy)

    def options(self, prefix: str) -> dict[str, str]:
        return {f"scan.{prefix}.{key}": value for key, value in {"mode": self.mode, **self.details}.items()}


class Client(Refusing):
    _options: dict[str, str]

    def _set(self, key: str, value: object) -> Any:
        self._options[key] = as_text(value)
        return self

    def set_property(self, key: str, value: object) -> Any:
        return self if key in OVERRIDDEN else self._set(f"properties.{key}", value)

    def set_properties(self, props: Mapping[str, object]) -> Any:
        for key, value in props.items():
            self.set_property(key, value)
        return self

    def set_bootstrap_servers(self, bootstrap_servers: str) -> Any:
        return self.set_property("bootstrap.servers", bootstrap_servers)


class KafkaSource(Client):
    """Also its own builder."""

    def __init__(self) -> None:
        self._options = {"connector": "kafka"}
        self._start, self._format = KafkaOffsetsInitializer.earliest(), Format()

    @staticmethod
    def builder() -> KafkaSource:
        return KafkaSource()

    def set_topics(self, *topics: str) -> Any:
        return self._set("topic", ";".join(topics))

    def set_topic_pattern(self, topic_pattern: str) -> Any:
        return self._set("topic-pattern", topic_pattern)

    def set_group_id(self, group_id: str) -> Any:
        return self.set_property("group.id", group_id)

    def set_starting_offsets(self, starting_offsets_initializer: KafkaOffsetsInitializer) -> KafkaSource:
        self._start = starting_offsets_initializer
        return self

    def set_bounded(self, stopping_offsets_initializer: KafkaOffsetsInitializer) -> KafkaSource:
        self.set_unbounded(stopping_offsets_initializer)._is_bounded = True
        return self

    def set_unbounded(self, stopping_offsets_initializer: KafkaOffsetsInitializer) -> KafkaSource:
        """It stops too, but the mode AUTOMATIC takes it for endless."""
        self._options |= stopping_offsets_initializer.options("bounded")
        self._is_bounded = False
        return self

    _is_bounded, set_client_id_prefix = False, ignored

    def set_value_only_deserializer(self, deserialization_schema: Format) -> KafkaSource:
        self._format = deserialization_schema
        return self

    def build(self) -> TableSource:
        reset = {"properties.auto.offset.reset": self._start.reset.name.lower()} if self._start.reset else {}
        options = {**self._options, **reset, **self._start.options("startup"), **self._format.options()}
        return TableSource(self._format.type(), [options], "timestamp", self._is_bounded)


class FlinkKafkaConsumer(KafkaSource):
    def __init__(self, topics: str | Iterable[str], deserialization_schema: Format, properties: Mapping[str, object]) -> None:
        super().__init__()
        self.set_topics(*([topics] if isinstance(topics, str) else topics)).set_value_only_deserializer(deserialization_schema)
        self.set_properties({"auto.offset.reset": "latest", **properties}).set_start_from_group_offsets()

    def set_start_from_earliest(self) -> KafkaSource:
        return self.set_starting_offsets(KafkaOffsetsInitializer.earliest())

    def set_start_from_latest(self) -> KafkaSource:
        return self.set_starting_offsets(KafkaOffsetsInitializer.latest())

    def set_start_from_timestamp(self, startup_offsets_timestamp: int) -> KafkaSource:
        return self.set_starting_offsets(KafkaOffsetsInitializer.timestamp(startup_offsets_timestamp))

    def set_start_from_group_offsets(self) -> KafkaSource:
        return self.set_starting_offsets(KafkaOffsetsInitializer("group-offsets", {}))

    set_commit_offsets_on_checkpoints = ignored


class KafkaRecordSerializationSchema(Refusing):
    """Also its own builder."""

    def __init__(self) -> None:
        self._topic: Any = None
        self._key: Format | None = None
        self._value = Format()

    @staticmethod
    def builder() -> KafkaRecordSerializationSchema:
        return KafkaRecordSerializationSchema()

    build = ignored

    def set_topic(self, topic: Any) -> KafkaRecordSerializationSchema:
        self._topic = getattr(topic, "apply", topic)
        return self

    def set_topic_selector(self, topic_selector: Any) -> KafkaRecordSerializationSchema:
        return self.set_topic(topic_selector)

    def set_key_serialization_schema(self, key_serialization_schema: Format) -> KafkaRecordSerializationSchema:
        self._key = key_serialization_schema
        return self

    def set_value_serialization_schema(self, value_serialization_schema: Format) -> KafkaRecordSerializationSchema:
        self._value = value_serialization_schema
        return self

    def columns(self) -> Columns:
        parts = [self._value.columns("value.")]
        if self._key:
            key = self._key.columns("key.")
            key.definitions = [(f"$key{name}", ty) for name, ty in key.definitions]
            names = ";".join(name for name, _ in key.definitions)
            key.options |= {"key.fields": names, "key.fields-prefix": "$key", "value.fields-include": "EXCEPT_KEY"}
            parts.append(key)
        if callable(select := self._topic):
            parts.append(Columns([("$topic", "STRING METADATA FROM 'topic'")], lambda value: (select(value),), {"topic-pattern": ".*"}))
        else:
            parts[0].options["topic"] = self._topic
        all_fields = [part.fields for part in parts]
        return Columns(
            [definition for part in parts for definition in part.definitions],
            all_fields[0] if len(parts) == 1 else lambda value: [field for fields in all_fields for field in fields(value)],
            {key: value for part in parts for key, value in part.options.items()},
            "timestamp",
        )


class KafkaSink(Client, TableSink):
    """Also its own builder. It is at least once unless exactly once is asked for."""

    def __init__(self) -> None:
        self._options, self._records = {"connector": "kafka"}, KafkaRecordSerializationSchema()

    @staticmethod
    def builder() -> KafkaSink:
        return KafkaSink()

    build = ignored

    def set_record_serializer(self, record_serializer: KafkaRecordSerializationSchema) -> KafkaSink:
        self._records = record_serializer
        return self

    def set_delivery_guarantee(self, delivery_guarantee: Enum) -> Any:
        return self._set("sink.delivery-guarantee", "exactly-once" if delivery_guarantee.name == "EXACTLY_ONCE" else "at-least-once")

    def set_transactional_id_prefix(self, transactional_id_prefix: str) -> Any:
        return self._set("sink.transactional-id-prefix", transactional_id_prefix)

    def columns(self, type: TypeInformation) -> Columns:
        columns = self._records.columns()
        if self._options.get("sink.delivery-guarantee") == "exactly-once":
            # Flink's builder has a default too.
            columns.options["sink.transactional-id-prefix"] = f"flott-{columns.options.get('topic', 'kafka-sink')}"
        columns.options |= self._options
        return columns


class FlinkKafkaProducer(KafkaSink):
    def __init__(
        self,
        topic: str,
        serialization_schema: Format,
        producer_config: Mapping[str, object],
        kafka_producer_pool_size: int = 5,
        semantic: Enum = Semantic.AT_LEAST_ONCE,
    ) -> None:
        super().__init__()
        self._records.set_topic(topic).set_value_serialization_schema(serialization_schema)
        self.set_properties({key: value for key, value in producer_config.items() if key != "group.id"}).set_delivery_guarantee(semantic)

    set_write_timestamp_to_kafka = set_flush_on_checkpoint = ignored
