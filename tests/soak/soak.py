"""Compresses a long life of a cluster, and fails if anything grows with age.

A steady job with an aggregate, a window and a join takes checkpoints as fast as it can. A quiet one gains a key with each of its
checkpoints. A third is rescaled and killed. Short jobs start from a savepoint, and are stopped or cancelled; every fifth
loses its executor first.

Writes soak.tsv and soak.svg. The last line reads: checkpoints=N short_jobs=M faults=F ratio=R trends=0 leftovers=0
The ratio is that of the steady job's bytes per checkpoint, at the end against checkpoint 1,000.
Runs below 5,000 checkpoints judge only counts and bytes, and not that ratio.
"""

import argparse
import math
import os
import statistics
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

sys.path.extend(str(Path(__file__).resolve().parents[2] / "benches" / name) for name in ("availability", "checkpoints"))

from cluster import PATIENCE_SECONDS, wait
from plot import draw
from sql_cluster import Failure, SqlCluster, add_arguments, positive, running, unwind_on_signals

from gauges import GAUGES, LIMITS, WORKERS, sample
from life import Chore, Life
from trend import SAMPLES_MIN, growth

LONG_RUN = 5000
YOUNG, RATIO_MAX = 1000, 1.5
CHECKPOINTS_PER_FAULT = 500
SAMPLES = 500
Row = dict[str, float]


class Soak:
    def __init__(self, life: Life, given: argparse.Namespace) -> None:
        self.life = life
        self.wanted: int = given.checkpoints
        self.completed = 0
        self.rows: list[Row] = []
        # Bytes and milliseconds by id, of the steady job's checkpoints.
        self.checkpoints: dict[int, tuple[int, int]] = {}
        self.short_jobs = Chore(life.run_short_job, given.short_jobs, self.progress)
        self.faults = Chore(life.shake, max(2, self.wanted // CHECKPOINTS_PER_FAULT), self.progress)

    def progress(self) -> float:
        return self.completed / self.wanted

    def poll(self) -> list[tuple[int, int]]:
        """The checkpoints that are new."""
        known = self.life.steady.get("/checkpoints")
        self.completed = known["counts"]["completed"]
        history = (one for one in known["history"] if one["status"] == "COMPLETED" and one["id"] not in self.checkpoints)
        new = {one["id"]: (one["checkpointed_size"], one["end_to_end_duration"]) for one in history}
        self.checkpoints |= new
        return list(new.values())

    def run(self, table: Path) -> None:
        """Lasts until checkpoints and chores are all done. The table can be watched meanwhile."""
        chores, began = [self.short_jobs, self.faults], time.monotonic()
        for chore in chores:
            chore.start()
        recent: list[tuple[int, int]] = []
        sampled, heard = 0, began
        try:
            with table.open("w", buffering=1) as out:
                print("checkpoint", "seconds", "short jobs", *(gauge.name for gauge in GAUGES), sep="\t", file=out)
                while not all([chore.is_done() for chore in chores]) or self.completed < self.wanted or len(self.rows) < 2 * SAMPLES_MIN:
                    # The coordinator remembers ten checkpoints.
                    time.sleep(0.1)
                    if new := self.poll():
                        recent, heard = recent + new, time.monotonic()
                    elif time.monotonic() > heard + PATIENCE_SECONDS:
                        self.life.check()
                        raise Failure(f"the steady job has completed no checkpoint for {PATIENCE_SECONDS} s")
                    if recent and self.completed >= sampled + max(3, self.wanted // SAMPLES):
                        self.life.check()
                        where = {"checkpoint": self.completed, "seconds": time.monotonic() - began, "short jobs": self.short_jobs.done}
                        self.rows.append(where | sample(self.life, recent))
                        print(*(f"{round(value, 2):.12g}" for value in self.rows[-1].values()), sep="\t", file=out)
                        recent, sampled = [], self.completed
        finally:
            for chore in chores:
                chore.stopped.set()

    def trends(self) -> list[str]:
        found = []
        for gauge in GAUGES:
            if gauge.needs_long_run and self.wanted < LONG_RUN:
                continue
            values = [row[gauge.name] for row in self.rows if row["short jobs"] >= min(gauge.after_ended_jobs, self.short_jobs.count)]
            if floors := growth(values, gauge.allowance):
                found.append(f"{gauge.name} grows: {', '.join(f'{floor:,.0f}' for floor in floors)}")
        return found

    def ratio(self) -> float:
        """Compares means over windows as wide as the young job is old, which even out compactions."""
        young, last = min(YOUNG, self.wanted // 5), max(self.checkpoints)
        early, late = (
            statistics.fmean(self.checkpoints[at][0] for at in sorted(self.checkpoints, key=lambda at: abs(at - middle))[: max(young, 1)])
            for middle in (young, last)
        )
        print(f"bytes per checkpoint: {early:,.0f} around checkpoint {young:,}, {late:,.0f} before checkpoint {last:,}")
        return late / early

    def plot(self) -> str:
        ages = [row["checkpoint"] for row in self.rows]
        tick = 10 ** int(math.log10(ages[-1] / 1.5))
        series = {gauge.name: [row[gauge.name] for row in self.rows] for gauge in GAUGES}
        return draw(ages, series, tick * (2 if ages[-1] > 8 * tick else 1), "")


def leftovers(cluster: SqlCluster) -> list[Path]:
    """The working state that remains when all jobs have ended, while the workers still run."""

    def folders() -> list[Path]:
        walks = (os.walk(cluster.folder / worker) for worker in cluster.workers())
        return [Path(parent, name) for walk in walks for parent, names, _ in walk for name in names if name.startswith("flott-state-")]

    with suppress(TimeoutError):
        wait(lambda: not folders(), 0.2, 30)
    return folders()


def main() -> None:
    parser = argparse.ArgumentParser("scripts/soak.sh", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--checkpoints", type=positive, default=100_000, metavar="N", help="of the steady job; default 100000")
    parser.add_argument("--short-jobs", type=int, default=5000, metavar="M", help="default 5000")
    parser.add_argument("--output", type=Path, default=Path(), metavar="FOLDER", help="of the table and the plot; default: the current one")
    given = parser.parse_args()
    if given.short_jobs < 0:
        parser.error("--short-jobs cannot be negative")
    given.output.mkdir(parents=True, exist_ok=True)
    unwind_on_signals()
    # A busy machine must not cost the steady job its worker.
    settings = {"heartbeat.timeout": "5 min", **LIMITS}
    with tempfile.TemporaryDirectory(prefix="flott-") as folder, running(SqlCluster(given, Path(folder), settings), WORKERS, 4) as cluster:
        life = Life(cluster)
        soak = Soak(life, given)
        soak.run(given.output / "soak.tsv")
        (given.output / "soak.svg").write_text(soak.plot())
        for job in (life.steady, life.quiet, life.shaken):
            job.cancel()
        left = [f"left behind: {path.relative_to(folder)}" for path in leftovers(cluster)]
    trends, ratio = soak.trends(), soak.ratio()
    if given.checkpoints >= LONG_RUN and ratio > RATIO_MAX:
        trends.append(f"checkpoints have grown {ratio:.2f} times; {RATIO_MAX} is allowed")
    for problem in trends + left[:10]:
        print(problem, file=sys.stderr)
    done = f"checkpoints={soak.completed} short_jobs={soak.short_jobs.done} faults={soak.faults.done}"
    print(f"{done} ratio={ratio:.2f} trends={len(trends)} leftovers={len(left)}")
    sys.exit(bool(trends or left))


if __name__ == "__main__":
    main()
