"""Where a stream job is put together and started."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable, Generator, Iterable, Sequence
from typing import Any, TypeVar

from ..errors import warn
from ..program import JobClient, JobExecutionResult, Program, inherited
from ..results import Change
from ..stage.operators import Discard
from . import endpoints
from .common import CheckpointingMode, Configuration, Length, Refusing, Unsupported, WatermarkStrategy, ignored, milliseconds
from .files import Files, FileSource, StreamFormat, with_empty_arrays
from .functions import check_synchronous
from .graph import Edge, Node, count_partitions, upstream
from .kafka import FlinkKafkaConsumer
from .streams import NOT_ALIGNED, DataStream, OutputType
from .translation import TableOfStream, Translation
from .typeinfo import PICKLED, given

T = TypeVar("T")
CHECKPOINTING = "execution.checkpointing."
PARAMETERS = "pipeline.global-job-parameters."
UNITS_MS = {
    name: length
    for names, length in [
        ("d|day|days", 86_400_000),
        ("h|hour|hours", 3_600_000),
        ("min|m|minute|minutes", 60_000),
        ("s|sec|secs|second|seconds", 1000),
        ("|ms|milli|millis|millisecond|milliseconds", 1),
    ]
    for name in names.split("|")
}


def setter(key: str, form: str = "{}", default: object = None) -> Callable[..., Any]:
    def apply(self: Any, *values: Any, **named: Any) -> Any:
        value: Any = [*values, *named.values(), default][0]
        self._program.set(key, value if form == "{}" else form.format(milliseconds(value)))
        return self

    return apply


def length_getter(key: str, default: int) -> Callable[[Any], int]:
    def get(self: Any) -> int:
        text = self._program.get(key) or f"{default}"
        found = re.fullmatch(r"\s*(-?\d+)\s*(\w*)\s*", text.lower())
        if not found or found[2] not in UNITS_MS:
            raise Unsupported(f"reading '{key}' = '{text}' as milliseconds is not supported")
        return int(found[1]) * UNITS_MS[found[2]]

    return get


class CheckpointConfig(Refusing):
    def __init__(self, program: Program) -> None:
        self._program = program

    set_checkpoint_interval = setter(CHECKPOINTING + "interval", "{} ms")
    set_checkpoint_timeout = setter(CHECKPOINTING + "timeout", "{} ms")
    set_min_pause_between_checkpoints = setter(CHECKPOINTING + "min-pause", "{} ms")
    set_checkpointing_mode = set_checkpointing_consistency_mode = setter(CHECKPOINTING + "mode")
    set_max_concurrent_checkpoints = setter(CHECKPOINTING + "max-concurrent-checkpoints")
    set_tolerable_checkpoint_failure_number = setter(CHECKPOINTING + "tolerable-failed-checkpoints")
    set_externalized_checkpoint_retention = setter(CHECKPOINTING + "externalized-checkpoint-retention")
    enable_externalized_checkpoints = set_externalized_checkpoint_cleanup = set_externalized_checkpoint_retention
    enable_unaligned_checkpoints = setter(CHECKPOINTING + "unaligned.enabled", default=True)
    set_checkpoint_storage_dir = set_checkpoint_storage = setter(CHECKPOINTING + "dir")
    disable_unaligned_checkpoints = setter(CHECKPOINTING + "unaligned.enabled", default=False)
    set_aligned_checkpoint_timeout = set_alignment_timeout = setter(CHECKPOINTING + "aligned-checkpoint-timeout", "{} ms")
    set_force_unaligned_checkpoints = set_prefer_checkpoint_for_recovery = ignored

    def set_fail_on_checkpointing_errors(self, fail_on_checkpointing_errors: bool) -> Any:
        return self.set_tolerable_checkpoint_failure_number(0 if fail_on_checkpointing_errors else 2**31 - 1)

    get_checkpoint_interval = length_getter(CHECKPOINTING + "interval", -1)
    get_checkpoint_timeout = length_getter(CHECKPOINTING + "timeout", 600_000)
    get_min_pause_between_checkpoints = length_getter(CHECKPOINTING + "min-pause", 0)

    def get_checkpointing_mode(self) -> Any:
        mode = self._program.get(CHECKPOINTING + "mode").upper().replace("-", "_") or "EXACTLY_ONCE"
        return CheckpointingMode[mode if self.is_checkpointing_enabled() else "AT_LEAST_ONCE"]

    def is_checkpointing_enabled(self) -> bool:
        return bool(self._program.get(CHECKPOINTING + "interval"))


class RestartStrategies:
    @staticmethod
    def no_restart() -> Configuration:
        return Configuration.from_dict({"restart-strategy.type": "none"})

    @staticmethod
    def fixed_delay_restart(restart_attempts: int, delay_between_attempts: Length) -> Configuration:
        details = {"attempts": restart_attempts, "delay": f"{milliseconds(delay_between_attempts)} ms"}
        configuration = Configuration.from_dict({"restart-strategy.type": "fixed-delay"})
        return configuration.add_all(Configuration.from_dict(details), "restart-strategy.fixed-delay.")

    @staticmethod
    def failure_rate_restart(failure_rate: int, failure_interval: Length, delay_interval: Length) -> Configuration:
        lengths = {"failure-rate-interval": failure_interval, "delay": delay_interval}
        details = {"max-failures-per-interval": failure_rate, **{key: f"{milliseconds(one)} ms" for key, one in lengths.items()}}
        configuration = Configuration.from_dict({"restart-strategy.type": "failure-rate"})
        return configuration.add_all(Configuration.from_dict(details), "restart-strategy.failure-rate.")


def state_backend(checkpoint_data_uri: object = None, *_: object, **__: object) -> Configuration:
    """Of PyFlink 1, where some also name the folder of checkpoints."""
    return Configuration.from_dict({CHECKPOINTING + "dir": checkpoint_data_uri} if isinstance(checkpoint_data_uri, str) else {})


class ExecutionConfig(Refusing):
    def __init__(self, program: Program) -> None:
        self._program = program

    set_auto_watermark_interval = setter("pipeline.auto-watermark-interval", "{} ms")
    set_parallelism, set_max_parallelism = setter("parallelism.default"), setter("pipeline.max-parallelism")
    enable_object_reuse = disable_object_reuse = set_latency_tracking_interval = ignored
    enable_force_kryo = disable_force_kryo = enable_generic_types = disable_generic_types = set_closure_cleaner_level = ignored
    enable_closure_cleaner = disable_closure_cleaner = enable_force_avro = disable_force_avro = set_use_snapshot_compression = ignored

    def set_restart_strategy(self, restart_strategy_configuration: Configuration) -> ExecutionConfig:
        self._program.settings.add_all(restart_strategy_configuration)
        return self

    def set_global_job_parameters(self, global_job_parameters_dict: dict[str, str]) -> ExecutionConfig:
        for key, value in global_job_parameters_dict.items():
            self._program.set(PARAMETERS + key, value)
        return self

    def get_global_job_parameters(self) -> dict[str, str]:
        settings = inherited() | self._program.settings.to_dict()
        return {key.removeprefix(PARAMETERS): value for key, value in settings.items() if key.startswith(PARAMETERS)}

    def get_parallelism(self) -> int:
        return int(self._program.get("parallelism.default") or os.cpu_count() or 1)

    def get_max_parallelism(self) -> int:
        return int(self._program.get("pipeline.max-parallelism") or -1)

    get_auto_watermark_interval = length_getter("pipeline.auto-watermark-interval", 200)


class JavaEnvironment(Refusing):
    """Programs of PyFlink 1 reach the settings of their environment through it."""

    def __init__(self, settings: Configuration) -> None:
        self.settings = settings


def get_j_env_configuration(j_env: JavaEnvironment) -> Configuration:
    return j_env.settings


class StreamExecutionEnvironment(Refusing):
    def __init__(self, configuration: Configuration | None = None) -> None:
        self._program = Program()
        self._sinks: list[Node] = []
        # Those with a function of the user that were added since the last job.
        self._operators: list[Node] = []
        self._tables: list[TableOfStream] = []
        self._attached: list[str] = []
        self.configure(configuration or Configuration())
        if self._program.harness:
            self._program.harness.adopt(self)

    @staticmethod
    def get_execution_environment(configuration: Configuration | None = None) -> StreamExecutionEnvironment:
        return StreamExecutionEnvironment(configuration)

    def configure(self, configuration: Configuration) -> StreamExecutionEnvironment:
        self._program.settings.add_all(configuration)
        return self

    set_parallelism, set_max_parallelism = setter("parallelism.default"), setter("pipeline.max-parallelism")
    set_runtime_mode, set_python_executable = setter("execution.runtime-mode"), setter("python.executable")
    set_default_savepoint_directory = setter(CHECKPOINTING + "savepoint-dir")
    set_restart_strategy = set_state_backend = configure
    set_buffer_timeout = disable_operator_chaining = set_stream_time_characteristic = add_classpaths = ignored
    enable_changelog_state_backend = register_slot_sharing_group = ignored

    @property
    def _j_stream_execution_environment(self) -> JavaEnvironment:
        return JavaEnvironment(self._program.settings)

    def get_parallelism(self) -> int:
        return self.get_config().get_parallelism()

    def get_max_parallelism(self) -> int:
        return self.get_config().get_max_parallelism()

    def get_checkpoint_interval(self) -> int:
        return self.get_checkpoint_config().get_checkpoint_interval()

    def get_checkpointing_mode(self) -> Any:
        return self.get_checkpoint_config().get_checkpointing_mode()

    get_checkpointing_consistency_mode = get_checkpointing_mode

    def get_config(self) -> ExecutionConfig:
        return ExecutionConfig(self._program)

    def get_checkpoint_config(self) -> CheckpointConfig:
        return CheckpointConfig(self._program)

    def enable_checkpointing(self, interval: Length, mode: Any = None) -> StreamExecutionEnvironment:
        self.get_checkpoint_config().set_checkpoint_interval(interval)
        if mode is not None:
            self.get_checkpoint_config().set_checkpointing_mode(mode)
        return self

    def add_jars(self, *jars_path: str) -> None:
        """Only functions in Java need them. Connectors are built in."""
        self._program.set("pipeline.jars", ";".join(filter(None, [self._program.get("pipeline.jars"), *jars_path])))

    def add_python_file(self, file_path: str) -> None:
        self._program.add_file(file_path)

    def set_python_requirements(self, requirements_file_path: str, requirements_cache_dir: str | None = None) -> None:
        self._program.set("python.requirements", "#".join(filter(None, [str(requirements_file_path), requirements_cache_dir])))

    def _source(self, node: Node) -> DataStream[Any]:
        node.code = self._program.pickled(node.work) if isinstance(node.work, endpoints.Source) else None
        return DataStream(self, [Edge(self._program.harness.replaced(node) if self._program.harness else node)])

    def from_collection(self, collection: Iterable[T], type_info: OutputType = None) -> DataStream[T]:
        return self._source(Node("collection", endpoints.Collection(list(collection)), given(type_info)))

    def from_source(
        self, source: Any, watermark_strategy: WatermarkStrategy | None = None, source_name: str = "source", type_info: OutputType = None
    ) -> DataStream[Any]:
        """A connector's source, a Source of your own, or a generator function."""
        source, strategy = source.build() if isinstance(source, FlinkKafkaConsumer) else source, watermark_strategy
        if not isinstance(source, endpoints.Source | endpoints.TableSource):
            if not callable(source):
                raise TypeError(f"{source!r} is no source; pass a generator function, not its generator")
            warn(f"the generator of '{source_name}' cannot replay, so a failure loses or repeats rows; a Source with positions can")
            source = endpoints.Generator(source)
        if isinstance(source, endpoints.Source):
            check_synchronous("from_source", source, "read", "commit")
        node = Node(source_name, source, given(type_info or getattr(source, "type", PICKLED)), name=source_name)
        if isinstance(source, endpoints.TableSource) and source.time_key:
            if strategy and strategy.assigner:
                remedy = "call assign_timestamps_and_watermarks after from_source"
                warn(f"as in PyFlink, '{source_name}' ignores the timestamp assigner, and takes the times of its messages; {remedy}")
            node.watermarks = strategy
        elif strategy and strategy.alignment and not strategy.assigner:
            warn(f"'{source_name}' is not aligned, since {NOT_ALIGNED}")
        stream = self._source(node)
        if arrays := isinstance(source, Files) and source.empty_arrays():
            stream = stream.map(lambda row: with_empty_arrays(row, arrays), node.type)
        return stream.assign_timestamps_and_watermarks(strategy) if strategy and strategy.assigner and not node.watermarks else stream

    def read_text_file(self, file_path: str, charset_name: str = "UTF-8") -> DataStream[str]:
        return self.from_source(FileSource(StreamFormat.text_line_format(charset_name), (file_path,)).build())

    def add_source(self, source_func: Any, source_name: str = "source", type_info: OutputType = None) -> DataStream[Any]:
        return self.from_source(source_func, None, source_name, type_info)

    def _translate(self, ends: Sequence[Node] = (), read: Callable[[Translation], str] = lambda _: "") -> tuple[list[str], str]:
        """Defines the stages before `ends` and before all tables. Returns the inserts of the sinks, and what `read` gives."""
        nodes = [*ends, *(edge.node for table in self._tables for edge in table.edges)]
        sources = [node.work for node in upstream(nodes) if not node.inputs]
        self._program.is_bounded = bool(sources) and all(getattr(source, "is_bounded", False) for source in sources)
        count_partitions(nodes, self.get_parallelism())
        translation = Translation(nodes, self._program.is_batch(), self._program.store_stage)
        query = read(translation)
        if nodes:
            self._program.run(";\n".join(translation.finish(self._tables)))
        self._program.cannot_replay = any(isinstance(node.work, endpoints.Generator) for node in upstream(nodes))
        return translation.inserts, query

    def _unread(self, ends: Sequence[Node]) -> list[Node]:
        """Ends for the operators that nothing reads. A job runs them too, since many programs write from a `map`."""
        of_tables = [edge.node for table in self._tables for edge in table.edges]
        # What a table reads runs with that table, unless the job has nothing else.
        for own in (of_tables, []):
            read = set(upstream([*ends, *own, *(edge.node for node in self._operators for edge in node.inputs)]))
            if (unread := [node for node in self._operators if node not in read]) or ends or self._attached:
                break
        return [DataStream[Any](self, [Edge(node)])._then("discard", Discard(), None)._node for node in unread]

    def _all_sinks(self) -> list[Node]:
        return [*self._sinks, *(Node("blackhole", endpoints.Blackhole(), PICKLED, [Edge(node)]) for node in self._unread(self._sinks))]

    def _collect(self, edges: Sequence[Edge], name: str | None) -> Generator[Change, None, None]:
        def read(translation: Translation) -> str:
            return " UNION ALL ".join(f"SELECT v FROM ({translation.pickles(edge)})" for edge in edges)

        if self._sinks:
            warn("execute_and_collect runs only what its stream needs; call execute for the sinks")
        query = self._translate([edge.node for edge in edges], read)[1]
        collected = set(upstream([edge.node for edge in edges]))
        self._operators = [node for node in self._operators if node not in collected]
        return self._program.query(query).changes()

    def _submit(self, sinks: Sequence[Node], inserts: Sequence[str], name: str | None = None) -> JobClient:
        if not sinks and not inserts:
            raise Unsupported("the job has no sink; call print, sink_to or add_insert before execute")
        if harness := self._program.harness:
            sinks = [node if isinstance(node.work, endpoints.Blackhole) else harness.replaced(node) for node in sinks]
            harness.replace_tables(self, inserts)
        return self._program.submit([*self._translate(sinks)[0], *inserts], name)

    def get_execution_plan(self) -> str:
        return self._program.explain(self._translate(self._all_sinks())[0] + self._attached)

    def execute_async(self, job_name: str | None = None) -> JobClient:
        sinks, inserts = self._all_sinks(), self._attached
        self._sinks, self._operators, self._attached = [], [], []
        return self._submit(sinks, inserts, job_name or self._program.get("pipeline.name") or os.path.basename(sys.argv[0]))

    def execute(self, job_name: str | None = None) -> JobExecutionResult:
        """Waits for the end of the job, unless it was submitted with -d. Ctrl-C cancels it."""
        return self.execute_async(job_name).get_job_execution_result().result()

    def close(self) -> None:
        self._program.close()
