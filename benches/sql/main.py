"""SQL on stored input: Flott beside Apache Flink and DuckDB, in CPU-seconds. Each has one task or thread, unless a suite says otherwise.

  streams   27 jobs as people write them, beside Flink at its fastest; their final tables are compared with DuckDB's
  circuits  three of those over changes, beside hand-built circuits of the dbsp crate
  network   those jobs with four times the rows on two workers, against one process with two tasks; both take a checkpoint a second
  cliffs    random queries whose cost grows faster than their work, with even keys, a hot key, changes, a small budget, and in batch mode
  everyday  ordinary queries that invite such growth, on 30,000 rows and on ten times as many
  rewrites  the price of the plans for hot keys in those queries, if each key has two rows
  shapes    ordinary jobs over a shop's data, and their growth from a tenth of the rows
  budget    the cost and the peak memory of those jobs under small state budgets
  tasks     the wall time of those jobs with one task and with two
  skew      the wall time of aggregates with two tasks, if one key has half of the rows
  expiry    the size of checkpoints over time, with a time to live and without
  groups    aggregates of one group with 3 million values: cost, memory under a small budget, and the size of a checkpoint
  timed     OVER, distinct counts in windows and a temporal join: their cost, and their growth with even keys and with a hot one
  patterns  the same for Nexmark's four pattern queries
  functions the rate of functions in Python over 100 million rows, with their child processes
  tpch      the queries of TPC-H, whose answers are compared with DuckDB's
  tpcds     which queries of TPC-DS plan, and which have a join without an equality; with --run, as tpch
  nexmark   Nexmark's queries over JSON lines in a file, or with --kafka in a topic

The script builds a release unless FLOTT_BIN names one, and installs DuckDB and the TPC generator with pip. Flink needs a JDK 17.
--queries is tpch/queries or tpcds/queries of github.com/apache/datafusion-benchmarks, or nexmark-flink/src/main/resources/queries
of github.com/nexmark/nexmark; for patterns, queries-cep beside it.

Flott has its default settings, and its whole process counts. Of DuckDB only the query counts. Flink keeps state in RocksDB; its
start, planning and JIT compilation do not count, and each job first runs on a tenth of the input. For Nexmark it has mini-batches.
In streams it has mini-batches and the backends of --backends, of which the faster counts. No engine takes checkpoints there.
"""

import argparse
import json
import re
import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import asdict
from functools import cached_property, partial
from pathlib import Path
from statistics import geometric_mean, median
from subprocess import check_output

import circuits
import cliffs
import everyday
import expiry
import functions
import groups
import network
import nexmark
import shop
import streams
import timed
import tpc
from engines import SCRIPTS, Cost, Failure, Flink, Flott, Settings, duckdb, duckdb_cost

BATCH = {"execution.runtime-mode": "batch"}
BUDGET = "state.backend.rocksdb.memory.fixed-per-slot"
CHECKPOINTS = {"execution.checkpointing.interval": "10 s", "execution.checkpointing.dir": "file://${WORK}/checkpoints"}
FLINK = CHECKPOINTS | {"state.backend.type": "rocksdb", "execution.checkpointing.incremental": "true", "pipeline.object-reuse": "true"}
FLINK["table.exec.sink.require-on-conflict"] = "false"
MINI_BATCHES = {f"table.exec.mini-batch.{key}": value for key, value in [("enabled", "true"), ("allow-latency", "2 s"), ("size", "50000")]}
WITH_GROWTH = ("work", "Flott, thousand rows per CPU-second", "Flink", "ratio", "growth", "Flott with a hot key", "growth with it")


def row(*cells: object) -> None:
    texts = (f"{cell:,.{2 if cell < 10 else 1 if cell < 100 else 0}f}" if isinstance(cell, float) else str(cell) for cell in cells)
    print(f"| {' | '.join(texts)} |", flush=True)


def heading(*titles: str) -> None:
    row(*titles)
    row("---", *["---:"] * (len(titles) - 1))


class Bench:
    def __init__(self, args: argparse.Namespace, stack: ExitStack) -> None:
        self.args, self.stack, self.flott, self.has_failed = args, stack, Flott(args.flott, args.seconds), False
        lines = args.peers.read_text().splitlines() if args.peers and args.peers.exists() else []
        self.known = {name: Cost(**cost) for name, cost in map(json.loads, lines)}

    @cached_property
    def flink(self) -> Flink:
        jars = check_output([SCRIPTS / "flink-kafka.sh", "jars"], text=True).strip() if self.args.kafka else ""
        flink = Flink(Path(self.stack.enter_context(tempfile.TemporaryDirectory(prefix="flink-bench-"))), self.args.flink_seconds, jars)
        self.stack.callback(flink.stop)
        return flink

    def wants(self, name: str) -> bool:
        return not self.args.only or name in self.args.only.split(",")

    def fail(self, name: str, failure: Failure) -> None:
        self.has_failed = True
        print(f"{name}: FAILED {failure}", file=sys.stderr)

    def ours(self, script: str, settings: Settings) -> Cost:
        runs = [self.flott.run(script, settings | dict(self.args.D))[0] for _ in range(self.args.runs)]
        return min(runs, key=lambda cost: cost.cpu)

    def peer(self, name: str, measure: Callable[[], Cost]) -> float | None:
        if name not in self.known and name.partition(" ")[0] not in self.args.without:
            self.known[name] = measure()
            if self.args.peers:
                with self.args.peers.open("a") as out:
                    print(json.dumps([name, asdict(self.known[name])]), file=out)
        return self.known[name].cpu if name in self.known else None

    def on_duckdb(self, views: str, query: str) -> Cost:
        return min((duckdb_cost(views, query) for _ in range(self.args.runs)), key=lambda cost: cost.cpu)

    def on_flink(self, small: str, script: str, settings: Settings) -> Cost:
        warm_up = self.flink.run(small, FLINK | settings)
        return warm_up if warm_up.is_cut else self.flink.run(script, FLINK | settings)

    def each_shape(self, measure: Callable[[shop.Shape, Path, Settings], None]) -> None:
        folder = shop.generate(self.args.data, self.args.scale)
        for shape in shop.SHAPES:
            try:
                if self.wants(shape.name):
                    measure(shape, folder, BATCH if shape.is_batch else CHECKPOINTS)
            except Failure as failure:
                self.fail(shape.name, failure)

    def streams(self) -> None:
        tenth, folder = (streams.generate(self.args.data, self.args.scale / part) for part in (10, 1))
        ratios: list[float] = []

        def on_flink(job: streams.Job, backend: str) -> Cost:
            settings = {key: value for key, value in FLINK.items() if "checkpointing" not in key} | MINI_BATCHES
            settings |= {"state.backend.type": backend} | (BATCH if job.is_batch else {})
            warm_up = self.flink.run(streams.script(job, tenth), settings)
            costs: list[Cost] = []
            while len(costs) < self.args.runs and not any(cost.is_cut for cost in [warm_up, *costs]):
                costs.append(self.flink.run(streams.script(job, folder), settings))
            return sorted(costs or [warm_up], key=lambda cost: cost.cpu)[(len(costs) - 1) // 2]

        def measure(job: streams.Job) -> None:
            settings, other = (BATCH if job.is_batch else {}) | dict(self.args.D), job.other or job.query
            # The peak memory of a child includes that of this process.
            with ProcessPoolExecutor(1) as pool:
                pool.submit(streams.check, job, tenth, self.flott, settings).result()
            small, large = (
                [self.flott.run(streams.script(job, one), settings)[0] for _ in range(self.args.runs)] for one in (tenth, folder)
            )
            cpu, name = median(cost.cpu for cost in large), f"{folder.name} {job.name}"
            names = {f"flink {backend} {name}": backend for backend in self.args.backends.split(",") if not job.is_batch}
            found = [(self.peer(key, partial(on_flink, job, backend)), key) for key, backend in names.items()]
            flink, key = min(((cost, key) for cost, key in found if cost), default=(0.0, ""))
            above = "above " if flink and self.known[key].is_cut else ""
            ratios.extend([flink / cpu] if flink else [])
            other = f"COPY ({other}) TO '/dev/null' (FORMAT {job.writes}, USE_TMP_FILE false)" if job.writes else other
            on_duckdb = partial(self.on_duckdb, streams.duckdb_views(job, folder), other)
            duck = self.peer(f"duckdb {name}", on_duckdb) if job.is_stateless else None
            peers = [f"{above}{flink:.1f}", f"{above}{flink / cpu:.1f}"] if flink else ["", ""]
            row(job.title, cpu, cpu / median(cost.cpu for cost in small), round(large[0].peak_mib), *peers, duck or "")

        heading("work", "Flott", "growth", "peak MiB", "Flink", "ratio", "DuckDB")
        for job in filter(lambda job: self.wants(job.name), streams.JOBS):
            try:
                measure(job)
            except Failure as failure:
                self.fail(job.name, failure)
        if ratios:
            print(f"\n{len(ratios)} streams: {geometric_mean(ratios):.1f} times Flink in the geometric mean, at least {min(ratios):.1f}.")

    def circuits(self) -> None:
        tenth, folder = (streams.generate(self.args.data, self.args.scale / part) for part in (10, 1))
        peer = circuits.Circuits.build(self.args.data)
        heading("work", "Flott", *(f"dbsp, {step:,} changes a step" for step in circuits.STEPS), "ratio to the fastest")
        for job in (job for job in streams.JOBS if job.name in circuits.JOBS and self.wants(job.name)):
            try:
                streams.check(job, tenth, self.flott, {})
                peer.check(job, tenth)
                runs = [
                    [self.flott.run(streams.script(job, folder), {})[0].cpu, *(peer.cpu(job, folder, step) for step in circuits.STEPS)]
                    for _ in range(self.args.runs)
                ]
                ours, *theirs = map(median, zip(*runs, strict=True))
                row(job.title, ours, *theirs, min(theirs) / ours)
            except Failure as failure:
                self.fail(job.name, failure)

    def network(self) -> None:
        # On less input, many jobs end before their first checkpoint.
        folder, ratios = streams.generate(self.args.data, 4 * self.args.scale), []
        workers = self.stack.enter_context(network.two_workers(self.args.flott))
        heading("work", "one process", "two workers", "ratio", "shortest run, s")
        for job in (job for job in streams.JOBS if self.wants(job.name) and not job.is_stateless and not job.is_batch):
            try:
                script = streams.script(job, folder)
                runs = [(self.flott.run(script, network.SETTINGS)[0], workers.run(script)) for _ in range(self.args.runs)]
                one, two = (median(cost.cpu for cost in costs) for costs in zip(*runs, strict=True))
                ratios.append(one / two)
                row(job.title, one, two, one / two, min(cost.seconds for both in runs for cost in both))
            except Failure as failure:
                self.fail(job.name, failure)
        if ratios:
            print(f"\n{len(ratios)} streams: {geometric_mean(ratios):.2f} of the rows per CPU-second, at least {min(ratios):.2f}.")

    def cliffs(self) -> None:
        seeds, ways = range(*self.args.seeds), list(filter(self.wants, cliffs.WAYS))
        if not ways:
            sys.exit(f"--only names no way; choose among {', '.join(cliffs.WAYS)}")
        finder, found = cliffs.Finder(self.flott, self.args.data, int(self.args.scale * 10_000)), set()
        for seed, query in zip(seeds, cliffs.queries(seeds), strict=True):
            if problems := [f"{way}: {problem}" for way in ways if (problem := finder.cliff(query, way))]:
                found.add(seed)
                print(f"seed {seed}: {query}", *problems, sep="\n  ", flush=True)
        self.has_failed = bool(found)
        print(f"{len(found)} of {len(seeds)} queries have a cliff.")

    def everyday_queries(self) -> list[tuple[str, str, str]]:
        return [one for one in everyday.QUERIES if re.search(self.args.only or "", one[0])]

    def rewrites(self) -> None:
        heading("work", "Flott", "with plain pairs", "ratio")
        for title, way, query in self.everyday_queries():
            make = cliffs.changing_tables if way == "changes" else cliffs.tables
            tables = make(self.args.data, int(self.args.scale * 300_000), 0, key_rows=2)
            both = [cliffs.WAYS[way][1] | {"table.optimizer.hot-key-rewrites.enabled": is_on} for is_on in ("true", "false")]
            plans = {self.flott.run(f"{tables}EXPLAIN {query};", settings)[1] for settings in both}
            # With even keys, the other plan is quadratic.
            if len(plans) > 1 and way != "even":
                script = f"{tables}CREATE TABLE o WITH ('connector' = 'blackhole') AS {query};"
                runs = [[self.flott.run(script, settings)[0].cpu for settings in both] for _ in range(self.args.runs)]
                rewritten, plain = map(median, zip(*runs, strict=True))
                row(title, rewritten, plain, rewritten / plain)

    def everyday(self) -> None:
        finder = cliffs.Finder(self.flott, self.args.data, int(self.args.scale * 30_000))
        heading("work", "Flott", "growth")
        for title, way, query in self.everyday_queries():
            try:
                sizes = finder.rows, 10 * finder.rows
                small, large = (median(finder.cost(query, rows, way) for _ in range(self.args.runs)) for rows in sizes)
                row(title, large, large / small)
            except Failure as failure:
                self.fail(title, failure)

    def shapes(self) -> None:
        tenth, ratios = shop.generate(self.args.data, self.args.scale / 10), []

        def measure(shape: shop.Shape, folder: Path, settings: Settings) -> None:
            small, script, name = shop.script(shape, tenth), shop.script(shape, folder), f"{folder.name} {shape.name}"
            if shape.is_batch:
                peer = self.peer(f"duckdb {name}", partial(self.on_duckdb, shop.duckdb_views(folder), shape.query))
            else:
                peer = self.peer(f"flink {name}", partial(self.on_flink, small, script, {}))
            cost = self.ours(script, settings)
            ratios.extend([peer / cost.cpu] if peer and not shape.is_batch else [])
            is_cut = peer and not shape.is_batch and self.known[f"flink {name}"].is_cut
            peers = ["", peer or ""] if shape.is_batch else [f"above {peer:.0f}" if is_cut else peer or "", ""]
            row(shape.title, cost.cpu, cost.cpu / self.ours(small, settings).cpu, round(cost.peak_mib), *peers)

        heading("work", "Flott", "growth", "peak MiB", "Flink", "DuckDB")
        self.each_shape(measure)
        if ratios:
            print(f"\nStreaming: {geometric_mean(ratios):.1f} times Flink in the geometric mean, at least {min(ratios):.1f}.")

    def budget(self) -> None:
        tenth = shop.generate(self.args.data, self.args.scale / 10)

        def measure(shape: shop.Shape, folder: Path, settings: Settings) -> None:
            empty = self.ours(shop.script(shape, shop.generate(self.args.data, 0.0001)), settings).peak_mib
            state = self.ours(shop.script(shape, folder), settings).peak_mib - empty
            budget = max(16, round(state / 5))
            small, large = (self.ours(shop.script(shape, one), settings | {BUDGET: f"{budget} mb"}) for one in (tenth, folder))
            row(shape.title, round(state), budget, large.cpu, large.cpu / small.cpu, round(large.peak_mib))

        heading("work", "MiB without a limit", "budget", "Flott", "growth", "peak MiB")
        self.each_shape(measure)

    def tasks(self) -> None:
        def measure(shape: shop.Shape, folder: Path, settings: Settings) -> None:
            one, two = (self.ours(shop.script(shape, folder), settings | {"parallelism.default": tasks}) for tasks in "12")
            row(shape.title, one.seconds, two.seconds, one.seconds / two.seconds, two.cpu / one.cpu)

        heading("work", "seconds, one task", "two tasks", "speedup", "CPU, two over one")
        self.each_shape(measure)

    def skew(self) -> None:
        folder = shop.generate(self.args.data, self.args.scale)
        heading("aggregate", "seconds, even keys", "one hot key", "ratio")
        for title, is_batch, calls in shop.AGGREGATES:
            settings = (BATCH if is_batch else CHECKPOINTS) | {"parallelism.default": "2"}
            even, hot = (self.ours(shop.script(shop.skewed(calls, share), folder), settings).seconds for share in (0, 0.5))
            row(title, even, hot, hot / even)

    def expiry(self) -> None:
        seconds, points = max(6, int(self.args.scale * 120)), 6
        heading("MiB of checkpoints (of the process)", *(f"{seconds // points * (point + 1)} s" for point in range(points)))

        def measure(name: str, ttl: str) -> list[str]:
            settings = {"table.exec.state.ttl": ttl} | dict(self.args.D)
            sizes = expiry.follow(self.args.flott, expiry.QUERIES[name], settings, seconds, points)
            return [f"{name}, time to live {ttl}", *(f"{state:.1f} ({memory:.0f})" for state, memory in sizes)]

        with ThreadPoolExecutor(2 * len(expiry.QUERIES)) as pool:
            for run in [pool.submit(measure, name, ttl) for name in filter(self.wants, expiry.QUERIES) for ttl in ("5 s", "0 s")]:
                row(*run.result())

    def groups(self) -> None:
        rows = int(self.args.scale * 3_000_000)
        heading("work", "Flott", "growth", "peak MiB", "with 32 mb", "peak MiB", "KiB per checkpoint")
        for title, mode, call, table in groups.QUERIES:
            try:
                settings = mode or CHECKPOINTS
                small, large = (self.ours(groups.script(call, table, count), settings) for count in (rows // 10, rows))
                spilled = self.ours(groups.script(call, table, rows), settings | {BUDGET: "32 mb"})
                written = "" if mode else groups.checkpoint_kib(self.args.flott, call, table, rows)
                row(title, large.cpu, large.cpu / small.cpu, round(large.peak_mib), spilled.cpu, round(spilled.peak_mib), written)
            except Failure as failure:
                self.fail(title, failure)

    def with_growth(self, name: str, title: str, script: Callable[[int, bool], str]) -> None:
        """`script` takes the number of rows, and whether a key is hot."""
        rows = int(self.args.scale * 1_000_000)
        try:
            peer = self.peer(f"flink {rows} {name}", partial(self.on_flink, script(rows // 10, False), script(rows, False), {}))
            costs = [self.ours(script(count, is_hot), CHECKPOINTS).cpu for is_hot in (False, True) for count in (rows, rows // 10)]
            peers = [rows / peer / 1e3, peer / costs[0]] if peer else ["", ""]
            if peer and self.known[f"flink {rows} {name}"].is_cut:
                peers = [f"below {rows / peer / 1e3:.1f}", f"above {peer / costs[0]:.0f}"]
            row(title, rows / costs[0] / 1e3, *peers, costs[0] / costs[1], rows / costs[2] / 1e3, costs[2] / costs[3])
        except Failure as failure:
            self.fail(name, failure)

    def timed(self) -> None:
        def script(shape: shop.Shape, rows: int, is_hot: bool) -> str:
            return timed.script(shape, timed.generate(self.args.data, rows, is_hot))

        heading(*WITH_GROWTH)
        for shape in filter(lambda shape: self.wants(shape.name), timed.SHAPES):
            self.with_growth(shape.name, shape.title, partial(script, shape))

    def patterns(self) -> None:
        def script(query: str, rows: int, is_hot: bool) -> str:
            folder = nexmark.generate(self.args.data, self.args.queries, rows, self.flott)
            return timed.pattern_script(self.args.queries, query, folder, is_hot)

        heading(*WITH_GROWTH)
        for query in filter(self.wants, timed.PATTERNS):
            self.with_growth(f"pattern {query}", f"pattern {query}", partial(script, query))

    def functions(self) -> None:
        rows = int(self.args.scale * 100_000_000)
        folder = functions.generate(self.args.data, rows)
        heading("formula in", "million rows per CPU-second", "per second")
        for name in filter(self.wants, functions.FORMULAS):
            cost = self.ours(functions.script(functions.FORMULAS[name], folder), functions.settings(folder))
            row(name, rows / cost.cpu / 1e6, rows / cost.seconds / 1e6)

    def beside_duckdb(self, suite: str) -> None:
        folder, ratios = tpc.generate(self.args.data, suite, self.args.scale), []
        tables, views = tpc.tables(folder), tpc.duckdb_views(folder)
        heading("query", "Flott", "peak MiB", "DuckDB", "ratio")
        for path in filter(lambda path: self.wants(path.stem), tpc.files(self.args.queries)):
            setup, queries = tpc.statements(path)
            for part, query in enumerate(queries):
                name = path.stem + ("ab"[part] if len(queries) > 1 else "")
                try:
                    peer = self.peer(f"duckdb {folder.name} {name}", partial(self.on_duckdb, views + setup, query))
                    cost = self.answered(tables + setup, views + setup, query, folder / f"{name}.json")
                    ratios.extend([cost.cpu / peer] if peer else [])
                    row(name, cost.cpu, round(cost.peak_mib), peer or "", cost.cpu / peer if peer else "")
                except Failure as failure:
                    self.fail(name, failure)
        if ratios:
            print(f"\n{len(ratios)} queries: {geometric_mean(ratios):.2f} times DuckDB in the geometric mean, at most {max(ratios):.2f}.")

    def tpch(self) -> None:
        self.beside_duckdb("tpch")

    def answered(self, tables: str, views: str, query: str, answer: Path) -> Cost:
        """Runs a query, and compares its rows with DuckDB's, which `answer` keeps."""
        runs = [self.flott.run(f"{tables}{query};", BATCH | dict(self.args.D), "-o", "csv") for _ in range(self.args.runs)]
        kept = json.loads(answer.read_text()) if answer.exists() else {}

        def compare(query: str) -> None:
            if query not in kept and "duckdb" not in self.args.without:
                # In Flink's order, NULL is the least value.
                kept[query] = duckdb(views + "SET default_null_order = 'nulls_first_on_asc_last_on_desc';", query, rows=True)
                answer.write_text(json.dumps(kept))
            if query in kept:
                tpc.compare(runs[0][1], kept[query])

        try:
            compare(query)
        except Failure:
            compare(tpc.with_integer_arithmetic(query))
            print(f"{answer.stem}: equal only with Flink's division and average of integers")
        return min((cost for cost, _ in runs), key=lambda cost: cost.cpu)

    def tpcds(self) -> None:
        if self.args.run:
            return self.beside_duckdb("tpcds")
        tables, planned = tpc.tables(tpc.generate(self.args.data, "tpcds", self.args.scale)), 0
        paths = [path for path in tpc.files(self.args.queries) if self.wants(path.stem)]
        for path in paths:
            with suppress(Failure):
                queries = tpc.statements(path)[1]
                plans = self.explained(path.stem, tables, queries)
                planned += 1
                if crosses := len(re.findall(r"Join\(.*on=\[\]", plans)):
                    print(f"{path.stem}: {crosses} joins without a condition")
        print(f"{planned} of {len(paths)} queries plan.")

    def explained(self, name: str, tables: str, queries: list[str]) -> str:
        try:
            return self.flott.run(tables + "".join(f"EXPLAIN {query};\n" for query in queries), BATCH | dict(self.args.D))[1]
        except Failure as failure:
            print(f"{name}: refused: {next((line for line in str(failure).splitlines() if 'error' in line), failure)}")
            raise

    def nexmark(self) -> None:
        queries, events, ratios = self.args.queries, int(self.args.scale * 1_000_000), []
        folders = [nexmark.generate(self.args.data, queries, count, self.flott) for count in (events // 10, events)]
        if self.args.kafka:
            address = self.stack.enter_context(nexmark.broker())
            sources = [nexmark.load_topic(address, queries, folder, self.flott) for folder in folders]
        else:
            sources = [nexmark.in_files(folder) for folder in folders]
        heading("query", "Flott, thousand events per CPU-second", "peak MiB", "Flink", "ratio")
        for query in filter(self.wants, nexmark.QUERIES):
            small, script = (nexmark.script(queries, query, folder, source) for folder, source in zip(folders, sources, strict=True))
            try:
                name = f"flink {folders[1].name} {'kafka' if self.args.kafka else 'file'} {query}"
                peer, cost = self.peer(name, partial(self.on_flink, small, script, MINI_BATCHES)), self.ours(script, CHECKPOINTS)
                ratios.extend([peer / cost.cpu] if peer else [])
                row(query, events / cost.cpu / 1e3, round(cost.peak_mib), *([events / peer / 1e3, peer / cost.cpu] if peer else ["", ""]))
            except Failure as failure:
                self.fail(query, failure)
        if ratios:
            print(f"\n{len(ratios)} queries: {geometric_mean(ratios):.1f} times Flink in the geometric mean, at least {min(ratios):.1f}.")


def main() -> bool:
    parser = argparse.ArgumentParser("scripts/sql-bench.sh", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("suite", choices=re.findall(r"^  (\w+) ", __doc__, re.MULTILINE))
    add("--flott", required=True, help=argparse.SUPPRESS)
    add("--data", type=lambda text: Path(text).resolve(), metavar="DIR", help="where input is kept; default: the cache")
    add("--queries", type=Path, metavar="DIR", help="the query files of patterns, tpch, tpcds or nexmark")
    add("--scale", type=float, default=1, help="the scale factor, or millions of rows; default: 1")
    shapes = ",".join(one.name for one in shop.SHAPES)
    add("--only", help=f"queries such as q4,q9, jobs of streams.py, ways of cliffs.py, a pattern of titles in everyday.py, or of {shapes}")
    add("--runs", type=int, default=3, help="the cheapest counts, or the median in the suites up to rewrites; default: 3")
    add("--backends", default="hashmap,rocksdb", help="of Flink, in streams; default: hashmap,rocksdb")
    add("--seeds", type=int, nargs=2, default=[0, 500], metavar=("FIRST", "END"), help="of cliffs; default: 0 500")
    add("--seconds", type=float, default=300, help="Flott's time limit; default: 300")
    add("--flink-seconds", type=float, default=200, help="Flink's limit in CPU-seconds; default: 200")
    add("--without", default="", help="peers to leave out: flink,duckdb")
    add("--peers", type=Path, metavar="FILE", help="keeps the peers' figures, and reuses those that it has")
    add("--kafka", action="store_true", help="nexmark reads a topic of a broker that it starts")
    add("--run", action="store_true", help="tpcds runs its queries")
    add("-D", type=lambda text: text.split("=", 1), action="append", default=[], metavar="KEY=VALUE", help="a setting for Flott")
    args = parser.parse_args()
    if args.suite in ("patterns", "tpch", "tpcds", "nexmark") and not (args.queries and any(args.queries.glob("*.sql"))):
        parser.error(f"{args.suite} needs --queries, a folder of .sql files")
    args.data.mkdir(parents=True, exist_ok=True)
    with ExitStack() as stack:
        bench = Bench(args, stack)
        getattr(bench, args.suite)()
        return not bench.has_failed


if __name__ == "__main__":
    try:
        sys.exit(0 if main() else 1)
    except (Failure, OSError) as error:
        sys.exit(f"error: {error}")
