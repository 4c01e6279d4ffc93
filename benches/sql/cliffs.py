"""Looks for queries whose cost grows faster than their work. It runs the tests' random queries on some rows, and on ten times as many.

The work of a query is its input, and the final rows of the query and of each subquery that can run alone. A cliff is a cost that grows more
than 1.5 times as fast. The changes that a stream emits on the way do not count as work.
"""

import json
import random
import re
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import pairwise
from pathlib import Path

from engines import Failure, Flott, Settings

TABLES = ("t0", "t1", "t2")
# Each has the share of the rows that has one key, and settings.
WAYS: dict[str, tuple[float, Settings]] = {
    "even": (0, {}),
    "hot": (0.5, {}),
    "spilled": (0, {"state.backend.type": "rocksdb", "state.backend.rocksdb.memory.fixed-per-slot": "1 mb"}),
    "files": (0.5, {}),
    "expiring": (0.5, {"table.exec.state.ttl": "1 d"}),
    "changes": (0.5, {}),
    "batch": (0.5, {"execution.runtime-mode": "batch"}),
}
# In the way "files", so many files of a table cover the same time.
FILES = 8
# Tables of changes have no event time.
NEEDS_TIME = re.compile(r"TABLE\(|MATCH_RECOGNIZE|SYSTEM_TIME")
GROWTH_MAX = 1.5
# A cheaper run says more about the start of the process than about its rows.
SECONDS_MIN = 0.05


def queries(seeds: range) -> list[str]:
    source = Path(__file__).resolve().parents[2] / "sql/examples/random_queries.rs"
    with tempfile.TemporaryDirectory() as folder:
        # It needs no crate.
        subprocess.run(["rustc", "--edition=2024", "-o", f"{folder}/queries", source], check=True)
        return subprocess.check_output([f"{folder}/queries", str(seeds.start), str(seeds.stop)], text=True).splitlines()


def tables(data: Path, rows: int, hot_share: float, key_rows: int = 10, files: int = 1) -> str:
    """A row comes each second. A key has `key_rows` rows, and a text or a number about as many."""
    folder, script = data / f"random-{rows}-{hot_share:g}-{key_rows}-{files}", ""
    folder.mkdir(parents=True, exist_ok=True)
    for table in TABLES:
        if not (folder / table).exists():
            draw, start, values = random.Random(table), datetime(2024, 1, 1), rows // key_rows
            keys = (2 if draw.random() < hot_share else draw.randrange(values) for _ in range(rows))
            lines = [
                f"{k},{draw.randrange(values)},l{draw.randrange(values)},{start + timedelta(seconds=at)}\n" for at, k in enumerate(keys)
            ]
            (folder / table).mkdir()
            for file in range(files):
                (folder / table / f"{file}.csv").write_text("".join(lines[file::files]))
        script += f"""CREATE TABLE {table} (k INT, n BIGINT, s STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '3' SECOND)
            WITH ('connector' = 'filesystem', 'path' = '{folder / table}', 'format' = 'csv');\n"""
    return script


def changing_tables(data: Path, rows: int, hot_share: float, key_rows: int = 10) -> str:
    """Those rows as changes, with a primary key. Half of them insert, a tenth deletes, and the others update any earlier row."""
    tables(data, rows, hot_share, key_rows)
    folder, script = data / f"random-{rows}-{hot_share:g}-{key_rows}-1", ""
    for table in TABLES:
        if not (path := folder / f"{table}.json").exists():
            draw, lines = random.Random(path.name), []
            live: list[dict[str, int | str]] = []
            for at, line in enumerate((folder / table / "0.csv").read_text().splitlines()):
                (k, n, s, ts), chance = line.split(","), draw.random()
                row: dict[str, int | str] = {"id": at, "k": int(k), "n": int(n), "s": s, "ts": ts}
                before = None
                if live and chance >= 0.5:
                    place = draw.randrange(len(live))
                    live[place], live[-1] = live[-1], live[place]
                    before = live.pop()
                    row |= {"id": before["id"], "k": before["k"]}
                after = row if not before or chance < 0.9 else None
                live.extend([after] if after else [])
                lines.append(json.dumps({"before": before, "after": after, "op": "d" if not after else "u" if before else "c"}) + "\n")
            path.write_text("".join(lines))
        script += f"""CREATE TABLE {table} (id BIGINT, k INT, n BIGINT, s STRING, ts TIMESTAMP(3), PRIMARY KEY (id) NOT ENFORCED)
            WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'debezium-json');\n"""
    return script


def declared(data: Path, rows: int, way: str) -> str:
    if way == "changes":
        return changing_tables(data, rows, WAYS[way][0])
    return tables(data, rows, WAYS[way][0], files=FILES if way == "files" else 1)


def subqueries(query: str) -> Iterator[str]:
    starts = []
    for at, letter in enumerate(query):
        if letter == "(":
            starts.append(at + 1)
        elif letter == ")" and query.startswith(("SELECT", "WITH", "("), start := starts.pop()):
            yield query[start:at]
    yield query


@dataclass
class Finder:
    flott: Flott
    data: Path
    rows: int

    def cost(self, query: str, rows: int, way: str, seconds: float = 0) -> float:
        script = f"{declared(self.data, rows, way)}CREATE TABLE o WITH ('connector' = 'blackhole') AS {query};"
        flott = replace(self.flott, limit_seconds=max(self.flott.limit_seconds, seconds))
        return max(SECONDS_MIN, flott.run(script, WAYS[way][1])[0].cpu)

    def counts(self, query: str, rows: int, way: str) -> dict[str, int]:
        """The rows of the input, and of each part of the query that can be counted."""
        counts = {"": rows}
        for part in set(subqueries(query)):
            # It may read an outer query, or take too long.
            with suppress(Failure):
                script = f"{tables(self.data, rows, WAYS[way][0])}SELECT COUNT(*) FROM ({part});"
                counts[part] = int(self.flott.run(script, WAYS["batch"][1])[1].split()[-1])
        return counts

    def work_growth(self, query: str, way: str) -> float:
        """Between the largest tables on which the same parts can be counted. Infinite if there are none."""
        sizes = (self.counts(query, max(10, self.rows // part), way) for part in (1, 10, 100, 1000))
        growths = (sum(large.values()) / sum(small.values()) for large, small in pairwise(sizes) if large.keys() >= small.keys())
        return next(growths, float("inf"))

    def cliff(self, query: str, way: str) -> str:
        """What is wrong, or nothing."""
        if way == "changes" and NEEDS_TIME.search(query):
            return ""
        small = 0.0
        try:
            small = self.cost(query, self.rows, way)
            # The time limit must leave room for growth that is no cliff.
            growth, shown = self.cost(query, 10 * self.rows, way, 20 * GROWTH_MAX * small) / small, ""
        except Failure as failure:
            if "no answer" not in str(failure):
                return f"fails: {str(failure).strip().splitlines()[0]:.200}"
            growth, shown = float("inf"), f"{failure} at {10 * self.rows if small else self.rows} rows"
        if growth <= 10 * GROWTH_MAX:
            return ""
        needed = self.work_growth(query, way)
        is_needed = growth <= needed * GROWTH_MAX or shown and needed > 10 * GROWTH_MAX
        return "" if is_needed else f"{shown or f'the cost grows {growth:.0f} times'}, the work {needed:.0f} times"
