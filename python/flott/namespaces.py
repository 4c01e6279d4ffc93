"""What the modules of `pyflink` hold, beside the names of functions. Each has all names of its API, so that imports of any version work."""

from __future__ import annotations

import functools
from types import ModuleType
from typing import Any

from .datastream import api as datastream
from .datastream.environment import state_backend
from .program import JobClient, JobExecutionResult, JobStatus


def offered(module: ModuleType) -> dict[str, Any]:
    return {name: getattr(module, name) for name in module.__all__}


def named(module: str, name: str, default: Any) -> Any:
    """A job without tables starts without their modules."""
    is_of_streams = name in datastream.__all__ and not module.startswith("pyflink.table")
    return getattr(datastream, name) if is_of_streams else names_of(module).get(name, default)


@functools.cache
def names_of(module: str) -> dict[str, Any]:
    from . import tableapi
    from .tableapi import expressions

    if module == "pyflink.table.expressions":
        return expressions.FUNCTIONS
    aliases = {
        "ExternalizedCheckpointCleanup": datastream.ExternalizedCheckpointRetention,
        "FileSystemCheckpointStorage": str,
        "ReducingState": datastream.AggregatingState,
        **{name: state_backend for name in (f"{kind}StateBackend" for kind in ("HashMap", "EmbeddedRocksDB", "RocksDB", "Fs", "Memory"))},
        "BatchTableEnvironment": tableapi.TableEnvironment,
        "CsvSchemaBuilder": datastream.CsvSchema,
        "KafkaSourceBuilder": datastream.KafkaSource,
        "KafkaSinkBuilder": datastream.KafkaSink,
        **{one.__name__: one for one in (JobClient, JobExecutionResult, JobStatus)},
    }
    of_streams, of_tables = offered(datastream), offered(tableapi)
    return aliases | (of_streams | of_tables if module.startswith("pyflink.table") else of_tables | of_streams)
