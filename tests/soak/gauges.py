"""What is sampled, and how much each may grow."""

import os
import statistics
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import processes

from life import Life
from trend import Allowance

WORKERS = 2
# Low limits, so that a run reaches them early.
LOGGED_JOBS, ROTATED_LOGS, ARCHIVED_JOBS = 10, 1, 10
LIMITS = {"worker.log.jobs": LOGGED_JOBS, "env.log.max": ROTATED_LOGS, "historyserver.archive.retained-jobs": ARCHIVED_JOBS}
# These have no setting.
ENDED_JOBS_IN_MEMORY, LOG_FILE_MIB = 1000, 16
# A write-ahead log of 16 MiB and its successor, entries of 16 MiB until a snapshot, and their copies until a compaction.
RAFT_MIB = 64


@dataclass(frozen=True)
class Gauge:
    name: str
    allowance: Allowance
    needs_long_run: bool = False
    """It depends on the machine's load, or takes minutes to settle."""
    after_ended_jobs: int = 0
    """It grows by design until so many jobs have ended."""


def of_process(name: str, after_ended_jobs: int = 0) -> list[Gauge]:
    return [
        Gauge(f"{name}: memory, MiB", Allowance(8, 0.1), needs_long_run=True, after_ended_jobs=after_ended_jobs),
        Gauge(f"{name}: threads", Allowance(8, 0)),
        Gauge(f"{name}: descriptors", Allowance(64, 0)),
    ]


def of_folder(name: str, needs_long_run: bool = False) -> list[Gauge]:
    return [Gauge(f"{name}: files", Allowance(64), needs_long_run), Gauge(f"{name}: kB", Allowance(1000), needs_long_run)]


GAUGES = [
    Gauge("steady job: bytes per checkpoint", Allowance(16_000)),
    Gauge("steady job: ms per checkpoint", Allowance(5, 0.5), needs_long_run=True),
    *of_folder("steady job's checkpoints"),
    *of_folder("steady job's working state"),
    *of_process("steady job's executor"),
    # Its state grows, so only counts are judged.
    Gauge("quiet job's checkpoints: files", Allowance(48)),
    Gauge("quiet job's working state: files", Allowance(48)),
    Gauge("quiet job's executor: descriptors", Allowance(48, 0)),
    # A short run may see only one of its compactions.
    *of_folder("shaken job's checkpoints", needs_long_run=True),
    *of_folder("shaken job's working state", needs_long_run=True),
    *of_folder("other checkpoints"),
    *of_folder("other files of workers"),
    *of_process("coordinator", ENDED_JOBS_IN_MEMORY),
    *of_process("workers"),
    Gauge("executors", Allowance(3, 0)),
    # Two files for each executor. Jobs that run keep their logs beyond the limit.
    Gauge("logs: files", Allowance(16, 0, cap=WORKERS * (2 * (LOGGED_JOBS + 4) + 8))),
    Gauge("logs: MiB", Allowance(1, 0, cap=(WORKERS + 1) * (ROTATED_LOGS + 1) * LOG_FILE_MIB)),
    Gauge("Raft folder: files", Allowance(16)),
    Gauge("Raft folder: MiB", Allowance(8, cap=RAFT_MIB)),
    Gauge("archived jobs", Allowance(2, 0, cap=ARCHIVED_JOBS + 2)),
]


def files(*folders: Path) -> Iterator[tuple[str, int]]:
    """Paths and sizes. Files come and go meanwhile."""
    for folder in folders:
        for parent, _, names in os.walk(folder):
            for path in (os.path.join(parent, name) for name in names):
                with suppress(FileNotFoundError):
                    yield path, os.lstat(path).st_size


def sample(life: Life, checkpoints: Sequence[tuple[int, int]]) -> dict[str, float]:
    """`checkpoints` has the bytes and milliseconds of the steady job's latest ones."""
    cluster, found = life.cluster, {}
    found["steady job: bytes per checkpoint"] = statistics.fmean(size for size, _ in checkpoints)
    found["steady job: ms per checkpoint"] = statistics.fmean(ms for _, ms in checkpoints)

    def count(name: str, listed: list[tuple[str, int]]) -> None:
        total = sum(size for _, size in listed)
        found.update({f"{name}: files": len(listed), f"{name}: kB": total / 1000, f"{name}: MiB": total / 2**20})

    stored = list(files(cluster.folder / "checkpoints"))
    # The copies of the program would dwarf the rest.
    program_bytes = cluster.flott.stat().st_size
    working = [one for one in files(*(cluster.folder / name for name in cluster.workers())) if one[1] != program_bytes]
    for name, listed, others in [("checkpoints", stored, "other checkpoints"), ("working state", working, "other files of workers")]:
        for title, job in {"steady": life.steady, "quiet": life.quiet, "shaken": life.shaken}.items():
            count(f"{title} job's {name}", [one for one in listed if job.id in one[0]])
            listed = [one for one in listed if job.id not in one[0]]
        count(others, listed)
    count("logs", list(files(cluster.folder / "log")))
    count("Raft folder", list(files(cluster.folder / "data/log")))
    found["archived jobs"] = len(list(files(cluster.folder / "data/ended-jobs")))
    found["executors"] = len(cluster.executors())
    for name, members in {
        "steady job's executor": life.lasting_executors[life.steady.id],
        "quiet job's executor": life.lasting_executors[life.quiet.id],
        "coordinator": [cluster.coordinator()],
        "workers": list(cluster.workers().values()),
    }.items():
        for what, of in {"memory, MiB": processes.private_mib, "threads": processes.threads, "descriptors": processes.descriptors}.items():
            found[f"{name}: {what}"] = sum(map(of, members))
    return {gauge.name: found[gauge.name] for gauge in GAUGES}
