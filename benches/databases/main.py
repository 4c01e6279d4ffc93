"""The database connectors on real servers, each figure beside its peer. Rows have five columns.

snapshot, log  Flott's figure counts its whole process, with a checkpoint every second. That of Debezium's embedded engine leaves out
               JVM start, JIT compilation and the first 40 % of the rows. The log is written beforehand, in transactions of 1,000
               inserts. Neither figure counts the server's CPU time.
latency        A table is mirrored into PostgreSQL with --state and no settings. A transaction has 5 inserts. The time ends at the
               commit there.
backlog        Such a job resumes, and catches up with transactions of 1,000 inserts. Its peer is the same job with immediate writes.
memory         The peak resident memory of such a job while it copies one transaction.
sinks          One task copies a CSV file. Its time includes starting the process. The peer has one connection too.
lookup         Keys from a CSV file are joined with 10,000 rows in PostgreSQL. The whole process counts.
pipeline       A whole database is copied. pipeline.py states the method.
stores         The sinks and lookups of ClickHouse, MongoDB, Redis, HBase, Hive and Iceberg. Each NAME_figures.py states its method.

The servers run on this machine, and do not wait for the disk.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache, partial
from pathlib import Path

import capture
import clickhouse_figures
import hbase_figures
import hive_figures
import iceberg_figures
import lookup
import mirror
import mongodb_figures
import pipeline
import redis_figures
import sinks
from common import Failure, Figure
from servers import Database, Search, serve

FIGURES = ["snapshot", "log", "latency", "backlog", "memory", "sinks", "lookup", "pipeline", "stores"]
STORES = {
    "clickhouse": clickhouse_figures.figures,
    "mongodb": mongodb_figures.figures,
    "redis": redis_figures.figures,
    "hbase": hbase_figures.figures,
    "hive": hive_figures.figures,
    "iceberg": iceberg_figures.figures,
}
SYSTEMS = ["postgres", "mysql", "search", *STORES]
# Debezium's warm-up needs several batches.
ROWS_MIN = 10_000


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("scripts/databases.sh", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--only", default=",".join(FIGURES), help="some of %(default)s")
    add("--on", default=",".join(SYSTEMS), help="some of %(default)s")
    add("--rows", type=int, default=1_000_000, help="of the snapshot and the log; the other sizes follow it; default: %(default)s")
    args = parser.parse_args()
    args.only, args.on = set(args.only.split(",")), set(args.on.split(","))
    for given, known in ((args.only, FIGURES), (args.on, SYSTEMS)):
        if unknown := given - set(known):
            parser.error(f"unknown: {', '.join(unknown)}; choose from {', '.join(known)}")
    if args.rows < ROWS_MIN:
        parser.error(f"--rows must be at least {ROWS_MIN}")
    if not os.access(os.environ.get("FLOTT_BIN", ""), os.X_OK):
        parser.error("FLOTT_BIN must name the flott executable")
    return args


Step = Callable[[Path], Iterator[Figure]]
Mirroring = Callable[[Database, Database, Path, int], Iterator[Figure]]


def steps(args: argparse.Namespace, servers: ExitStack) -> Iterator[tuple[str, Step]]:
    """Each server starts for the first step that needs it."""
    rows: int = args.rows

    @cache
    def server(product: str, _number: int = 0) -> Database:
        return Database(product, *servers.enter_context(serve(product)))

    def on(product: str, measure: Callable[[Database, Path], Iterator[Figure]]) -> Step:
        def step(work: Path) -> Iterator[Figure]:
            with server(product).fresh() as database:
                yield from measure(database, work)

        return step

    def into(product: str, measure: Mirroring, size: int, is_apart: bool = False) -> Callable[[Database, Path], Iterator[Figure]]:
        def copy(database: Database, work: Path) -> Iterator[Figure]:
            with (server(product, 1) if is_apart else server(product)).fresh() as sink:
                yield from measure(database, sink, work, size)

        return copy

    def index(work: Path) -> Iterator[Figure]:
        with serve("search") as (port, _):
            yield from sinks.index(Search(port), work, rows // 5)

    for product in [product for product in SYSTEMS[:2] if product in args.on]:
        if args.only & {"snapshot", "log"}:
            yield f"{product} snapshot and log", on(product, partial(capture.reading, rows=rows, wanted=args.only))
        if "latency" in args.only:
            yield f"{product} latency", on(product, into("postgres", mirror.latency, max(1, rows // 100_000)))
        if "backlog" in args.only:
            yield f"{product} backlog", on(product, into(product, mirror.backlog, rows))
        if "sinks" in args.only and product == "postgres":
            yield f"{product} appends", on(product, partial(sinks.table, rows=rows, is_upsert=False))
        if "sinks" in args.only:
            yield f"{product} upserts", on(product, partial(sinks.table, rows=rows // 2, is_upsert=True))
        if "lookup" in args.only and product == "postgres":
            yield "lookup", on(product, partial(lookup.join, rows=20 * rows))
        if "memory" in args.only:
            yield f"{product} memory", on(product, into(product, mirror.memory, 5 * rows))
    if "pipeline" in args.only and "postgres" in args.on:
        for measure, size in ((pipeline.first_copy, 10 * rows), (pipeline.backlog, rows), (pipeline.many_tables, rows // 2)):
            yield f"pipeline {measure.__name__}", on("postgres", into("postgres", measure, size, is_apart=True))
    if "sinks" in args.only and "search" in args.on:
        yield "search sink", index
    for name, figures in STORES.items():
        if "stores" in args.only and name in args.on:
            yield name, partial(figures, rows=rows)


def main() -> bool:
    args = arguments()
    figures: list[Figure] = []
    failed: list[str] = []
    with ExitStack() as servers:
        for name, step in steps(args, servers):
            began = time.monotonic()
            try:
                with tempfile.TemporaryDirectory(prefix="flott-bench-") as work:
                    for figure in step(Path(work)):
                        figures.append(figure)
                        print(" | ".join(figure.cells()), file=sys.stderr)
            except (Failure, OSError, subprocess.SubprocessError) as failure:
                print(f"{name}: FAILED {failure}", file=sys.stderr)
                failed.append(name)
            print(f"{name} took {time.monotonic() - began:.0f} s", file=sys.stderr)
    head = [["figure", "Flott", "peer", "its figure", "Flott / peer", "goal", "met"], ["---", "---:", "---", "---:", "---:", "---", "---"]]
    print(*(f"| {' | '.join(row)} |" for row in [*head, *map(Figure.cells, figures)]), sep="\n")
    if failed:
        print(f"\nnot measured: {', '.join(failed)}")
    return bool(figures) and not failed


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
