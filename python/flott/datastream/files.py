"""PyFlink's builders for files and for JDBC, as tables."""

from __future__ import annotations

import re
from typing import Any

from .common import Length, Refusing, Unsupported, ignored, milliseconds
from .endpoints import Columns, TableSink, TableSource
from .formats import Format, SimpleStringSchema
from .typeinfo import TypeInformation


class StreamFormat:
    @staticmethod
    def text_line_format(charset_name: str = "UTF-8") -> Format:
        return SimpleStringSchema(charset_name)


class Encoder:
    @staticmethod
    def simple_string_encoder(charset_name: str = "UTF-8") -> Format:
        return SimpleStringSchema(charset_name)


class Files(TableSource):
    def empty_arrays(self) -> list[int]:
        """The columns in which PyFlink reads an empty cell as an empty array, and the format `csv` as null."""
        is_csv = self.options[0]["format"] == "csv"
        return [at for at, (_, type) in enumerate(self.type.columns()) if is_csv and type.startswith("ARRAY")]


def with_empty_arrays(row: Any, columns: list[int]) -> Any:
    for at in columns:
        row[at] = row[at] or []
    return row


class FileSource(Refusing):
    """Its own builder."""

    def __init__(self, format: Format, paths: tuple[str, ...]) -> None:
        self._format, self._paths, self._options = format, paths, {"connector": "filesystem", **format.options()}

    @staticmethod
    def for_record_stream_format(stream_format: Format, *paths: str) -> FileSource:
        return FileSource(stream_format, paths)

    @staticmethod
    def for_bulk_file_format(bulk_format: Format, *paths: str) -> FileSource:
        return FileSource(bulk_format, paths)

    def monitor_continuously(self, discovery_interval: Length) -> FileSource:
        self._options["source.monitor-interval"] = f"{milliseconds(discovery_interval)} ms"
        return self

    def with_ordered_splits(self) -> FileSource:
        """Flott's own: the files follow each other in event time, so watermarks need not wait for the unread ones."""
        self._options["scan.watermark.ordered-splits"] = "true"
        return self

    def process_static_file_set(self) -> FileSource:
        self._options.pop("source.monitor-interval", None)
        return self

    def build(self) -> TableSource:
        options = [{**self._options, "path": str(path)} for path in self._paths]
        return Files(self._format.type(), options, is_bounded="source.monitor-interval" not in self._options)


class RollingPolicy:
    @staticmethod
    def default_rolling_policy(part_size: int = 128 << 20, rollover_interval: int = 60_000, inactivity_interval: int = 60_000) -> Any:
        limits = {"file-size": f"{part_size} b", "rollover-interval": f"{rollover_interval} ms"}
        limits["inactivity-interval"] = f"{inactivity_interval} ms"
        return {f"sink.rolling-policy.{key}": value for key, value in limits.items()}

    @staticmethod
    def on_checkpoint_rolling_policy() -> Any:
        return {}


class OutputFileConfig(Refusing):
    """Also its own builder."""

    def __init__(self, part_prefix: str = "part", part_suffix: str = "") -> None:
        self.prefix, self.suffix = part_prefix, part_suffix

    @staticmethod
    def builder() -> OutputFileConfig:
        return OutputFileConfig()

    build = ignored

    def with_part_prefix(self, prefix: str) -> OutputFileConfig:
        return OutputFileConfig(prefix, self.suffix)

    def with_part_suffix(self, suffix: str) -> OutputFileConfig:
        return OutputFileConfig(self.prefix, suffix)


class BucketAssigner:
    @staticmethod
    def base_path_bucket_assigner() -> None:
        return None

    @staticmethod
    def date_time_bucket_assigner(format_str: str = "", timezone_id: str | None = None) -> None:
        raise Unsupported("BucketAssigner.date_time_bucket_assigner is not supported; write to a table that is PARTITIONED BY the time")


class FileSink(TableSink):
    """Also its own builder. Files go directly into the folder."""

    def __init__(self, path: str, format: Format) -> None:
        self._format = format
        self._options = {"connector": "filesystem", "path": str(path), **format.options()}

    @staticmethod
    def for_row_format(base_path: str, encoder: Format) -> FileSink:
        return FileSink(base_path, encoder)

    @staticmethod
    def for_bulk_format(base_path: str, writer_factory: Format) -> FileSink:
        return FileSink(base_path, writer_factory)

    build = with_bucket_check_interval = with_bucket_assigner = disable_compact = ignored

    def with_rolling_policy(self, rolling_policy: dict[str, str]) -> FileSink:
        self._options |= rolling_policy
        return self

    def with_output_file_config(self, output_file_config: OutputFileConfig) -> FileSink:
        self._options["sink.file-prefix"] = output_file_config.prefix
        self._options["sink.file-suffix"] = output_file_config.suffix
        return self

    def columns(self, type: TypeInformation) -> Columns:
        if (rows := self._format.type()).names:
            return Columns(rows.columns(), rows.fields(), self._options)
        text = str if type.kind == "PICKLED" else type.java_text
        return Columns([("line", "STRING")], lambda value: (text(value),), self._options)


StreamingFileSink = FileSink


class JdbcConnectionOptions(Refusing):
    """Also its own builder."""

    def __init__(self, options: dict[str, str] | None = None) -> None:
        self.options = options or {}

    @staticmethod
    def JdbcConnectionOptionsBuilder() -> JdbcConnectionOptions:
        return JdbcConnectionOptions()

    build = with_driver_name = ignored

    def with_url(self, url: str) -> JdbcConnectionOptions:
        return JdbcConnectionOptions({**self.options, "url": url})

    def with_user_name(self, user_name: str) -> JdbcConnectionOptions:
        return JdbcConnectionOptions({**self.options, "username": user_name})

    def with_password(self, password: str) -> JdbcConnectionOptions:
        return JdbcConnectionOptions({**self.options, "password": password})


class JdbcExecutionOptions(Refusing):
    """The connector chooses its own batches and retries."""

    @staticmethod
    def builder() -> JdbcExecutionOptions:
        return JdbcExecutionOptions()

    build = with_batch_size = with_batch_interval_ms = with_max_retries = ignored


class JdbcSink(TableSink):
    def __init__(self, sink_columns: Columns) -> None:
        self._columns = sink_columns

    @staticmethod
    def sink(
        sql: str, type_info: TypeInformation, jdbc_connection_options: JdbcConnectionOptions, jdbc_execution_options: Any = None
    ) -> Any:
        found = re.fullmatch(r"(?is)\s*insert\s+into\s+([\w.]+)\s*\(([\w\s,]+)\)\s*values\s*\([?,\s]+\)[\s;]*", sql)
        if not found:
            raise Unsupported(
                "JdbcSink.sink takes only INSERT INTO t (a, b) VALUES (?, ?); for upserts, write to a table with a primary key"
            )
        definitions = [(name.strip(), ty) for name, (_, ty) in zip(found[2].split(","), type_info.columns(), strict=True)]
        options = {"connector": "jdbc", "table-name": found[1], **jdbc_connection_options.options}
        return JdbcSink(Columns(definitions, type_info.fields(), options))

    def columns(self, type: TypeInformation) -> Columns:
        return self._columns
