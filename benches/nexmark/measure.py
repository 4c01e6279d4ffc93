"""Runs one query on one engine, and measures the process through /proc."""

import os
import re
import subprocess
import time
from argparse import Namespace
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from suite import BASE_TIME, FLINK, Failure, Suite, for_flink

FLINK_SETTINGS = {
    "pipeline.object-reuse": "true",
    "execution.checkpointing.incremental": "true",
    "state.backend.rocksdb.use-bloom-filter": "true",
    "table.exec.mini-batch.enabled": "true",
    "table.exec.mini-batch.allow-latency": "2 s",
    "table.exec.mini-batch.size": "50000",
}
FLINK_QUERY_SETTINGS = {"q23": {"table.optimizer.multi-join.enabled": "true"}}
STATE_BUDGET = "state.backend.rocksdb.memory.fixed-per-slot"
FLOTT_SETTINGS = {STATE_BUDGET: "32 mb", "table.optimizer.multi-join.enabled": "true"}
# Most queries touch only recent keys. Those of q16 and q23 do not fit the smaller budget.
QUERY_SETTINGS = {"q16": {STATE_BUDGET: "64 mb"}, "q23": {STATE_BUDGET: "192 mb"}}
# Warm-up takes at most this share of the events.
WARM_UP_SHARE = 0.2
# A JVM that compiles for more than this share of the measured CPU time is not warm yet.
JIT_SHARE_MAX = 0.15


@dataclass
class Result:
    events: int
    cpu_seconds: float
    seconds: float
    peak_mib: float
    # Resident memory, once a second.
    memory_mib: list[int]
    settings: str
    is_warm: bool = True
    # Resident pages of files, mostly code. The kernel shares them between processes, and can drop them.
    mapped_mib: int = 0

    @property
    def speed(self) -> float:
        return self.events / self.cpu_seconds

    @property
    def private_mib(self) -> float:
        return self.peak_mib - self.mapped_mib


def shared_settings(suite: Suite, args: Namespace) -> dict[str, str]:
    return {
        "parallelism.default": str(args.parallelism),
        "state.backend.type": "rocksdb",
        "execution.checkpointing.interval": "10 s",
        "execution.checkpointing.dir": f"file://{suite.work}/checkpoints",
        "restart-strategy.type": "none",
        "table.local-time-zone": "UTC",
    }


def describe(args: Namespace, extra: list[tuple[str, str]]) -> str:
    return ", ".join([f"parallelism {args.parallelism}", f"rate {args.rate}", *map("=".join, extra)])


def memory_mib(pid: int, field: str) -> int:
    found = re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(found[1]) // 1024 if found else 0


def jvm_cpu_seconds(pid: int) -> tuple[float, float]:
    """CPU time without the JIT compilers, which a long job stops paying for, and theirs."""

    def seconds(stat: str) -> float:
        return sum(map(int, stat.rpartition(")")[2].split()[11:13])) / os.sysconf("SC_CLK_TCK")

    total, compilers = seconds(Path(f"/proc/{pid}/stat").read_text()), 0.0
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):
            stat = (thread / "stat").read_text()
            compilers += seconds(stat) if "CompilerThre" in stat else 0
    return total - compilers, compilers


def flott(suite: Suite, query: str, is_plain: bool, args: Namespace) -> Result:
    """Counts the whole process. A run that exceeds the time limit is repeated with a quarter of the events."""
    source, push_down = suite.work / "source.sql", "false" if is_plain else "true"
    source.write_text(f"CREATE TABLE events WITH ({BASE_TIME}, 'scan.push-down' = '{push_down}') LIKE datagen;\n")
    variables = suite.variables() | {"NEXMARK_TABLE": "events"}
    command = [args.flott]
    settings = shared_settings(suite, args) | FLOTT_SETTINGS | QUERY_SETTINGS.get(query, {}) | dict(args.D)
    for flag, pairs in (("-D", settings), ("--var", variables)):
        for key, value in pairs.items():
            command += [flag, f"{key}={value}"]
    for path in [suite.path("ddl_gen"), source, suite.path("ddl_views"), suite.path(query)]:
        command += ["-f", path]
    log, start = suite.work / "log", time.monotonic()
    memory: list[int] = []
    mapped = 0
    env = os.environ | {"TMPDIR": str(suite.work)}
    with log.open("w") as out, subprocess.Popen(command, stdout=out, stderr=out, env=env) as process:
        while (seconds := time.monotonic() - start) < args.seconds:
            pid, status, usage = os.wait4(process.pid, os.WNOHANG)
            if pid and status:
                raise Failure(log.read_text()[-2000:])
            if pid:
                cpu = usage.ru_utime + usage.ru_stime
                return Result(suite.events, cpu, seconds, usage.ru_maxrss / 1024, memory, describe(args, args.D), mapped_mib=mapped)
            if seconds > len(memory) + 1:
                memory.append(memory_mib(process.pid, "VmRSS"))
            mapped = max(mapped, memory_mib(process.pid, "RssFile"))
            time.sleep(0.05)
        process.kill()
    if suite.events < args.events or suite.events < 4:
        raise Failure(f"{suite.events} events take more than {args.seconds} s")
    return flott(replace(suite, work=suite.work / "again", events=suite.events // 4), query, is_plain, args)


def flink(suite: Suite, query: str, args: Namespace) -> Result:
    """Counts from the end of warm-up. Each query has its own JVM, so no other spoils its compiled code or its memory."""
    settings = shared_settings(suite, args) | FLINK_SETTINGS | FLINK_QUERY_SETTINGS.get(query, {}) | dict(args.flink_set)
    script, log = suite.work / "script.sql", suite.work / "log"
    head = "".join(f"SET '{key}' = '{value}';\n" for key, value in settings.items())
    script.write_text(head + for_flink(suite.text("ddl_gen", "ddl_views", query)))
    command = [FLINK, "bench", script, str(args.parallelism), suite.work]
    pipe = subprocess.PIPE
    with log.open("w") as out, subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=out, text=True) as process:
        try:
            result = follow_flink(process, suite.events, args)
        finally:
            process.kill()
    if result is None:
        raise Failure(log.read_text()[-2000:] or "no events were left after warm-up; raise --events")
    return result


def follow_flink(process: "subprocess.Popen[str]", total: int, args: Namespace) -> Result | None:
    start = warm = cpu_at_last_event = None
    events = 0
    memory: list[int] = []
    for line in process.stdout or []:
        is_done = line == "done\n"
        events = events if is_done else int(line)
        if events == 0:
            continue
        start = start or time.monotonic()
        seconds = time.monotonic() - start
        if seconds > len(memory) + 1:
            memory.append(memory_mib(process.pid, "VmRSS"))
        if warm is None and (seconds >= args.warm_up or events >= total * WARM_UP_SHARE):
            warm = (events, jvm_cpu_seconds(process.pid), seconds)
        if events == total and cpu_at_last_event is None:
            cpu_at_last_event, _ = jvm_cpu_seconds(process.pid)
        if warm and (is_done or seconds >= args.flink_seconds):
            warm_events, (warm_cpu, warm_jit), warm_seconds = warm
            if events == warm_events:
                return None
            cpu, jit = jvm_cpu_seconds(process.pid)
            is_warm = jit - warm_jit < (cpu - warm_cpu) * JIT_SHARE_MAX
            # The last windows also hold the events of the warm-up.
            cpu -= (cpu - (cpu_at_last_event or cpu)) * warm_events / events
            peak, settings = memory_mib(process.pid, "VmHWM"), describe(args, args.flink_set)
            mapped = memory_mib(process.pid, "RssFile")
            return Result(events - warm_events, cpu - warm_cpu, seconds - warm_seconds, peak, memory, settings, is_warm, mapped)
    return None
