"""Nexmark in SQL on Flott and on Apache Flink: events per CPU-second and peak memory.

Both keep state in RocksDB, with incremental checkpoints every 10 s, and generate the same events in the measured process.
"plain" makes Flott generate every field, as Flink does; "best" lets its planner push work into the source.

Flott's figure counts its whole process. Flink's leaves out JVM start, planning, warm-up and JIT compilation, and, when
time runs out, the windows that are still open. Flink's memory includes what it touches of a fixed heap (FLOTT_FLINK_HEAP)
and of 1 GiB for RocksDB per task: sizes chosen for speed, not the least that it could run in. Private memory is the peak
less the resident pages of mapped files.
"""

import argparse
import json
import sys
import tempfile
from dataclasses import asdict
from pathlib import Path
from statistics import geometric_mean

import measure
from check import check
from measure import Result
from suite import QUERIES, Failure, Suite

ENGINES = ["flink", "plain", "best"]
MEMORY_POINTS = 12
Results = dict[tuple[str, str], Result]


def setting(text: str) -> tuple[str, str]:
    key, value = text.split("=", 1)
    return key, value


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("scripts/nexmark.sh", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--queries", type=Path, required=True, metavar="DIR", help="nexmark-flink/src/main/resources/queries of nexmark/nexmark")
    add("--flott", metavar="PATH", help="a flott-sql to use instead of building one")
    add("--check", action="store_true", help="compare results instead of measuring")
    add("--only", default=",".join(QUERIES), help="queries, such as q4,q9")
    add("--engine", default=",".join(ENGINES), help="some of flink,plain,best; flott for the last two; none to print --results")
    add("--events", type=int, default=100_000_000, help="default: %(default)s")
    add("--rate", type=int, default=10_000_000, help="events per second of event time; default: %(default)s")
    add("--seconds", type=float, default=600, help="time limit of a run; default: %(default)s")
    add("--flink-seconds", type=float, help="Flink's limit from its first event, warm-up included; default: --seconds")
    add("--warm-up", type=float, help="Flink's uncounted seconds; default: half of its limit, at most 30")
    add("--parallelism", type=int, default=1, help="default: %(default)s")
    add("-D", type=setting, action="append", default=[], metavar="KEY=VALUE", help="a setting for Flott")
    add("--flink-set", type=setting, action="append", default=[], metavar="KEY=VALUE", help="a setting for Flink")
    add("--results", type=Path, metavar="FILE", help="JSON lines to append to; the table shows the latest of each run")
    args = parser.parse_args()
    args.only = args.only.split(",")
    args.engine = [] if args.engine == "none" else args.engine.replace("flott", "plain,best").split(",")
    args.flink_seconds = args.flink_seconds or args.seconds
    args.warm_up = min(30, args.flink_seconds / 2) if args.warm_up is None else args.warm_up
    for given, known in ((args.only, QUERIES), (args.engine, ENGINES)):
        if unknown := set(given) - set(known):
            parser.error(f"unknown: {', '.join(unknown)}; choose from {', '.join(known)}")
    if min(args.events, args.rate, args.parallelism, args.seconds) <= 0:
        parser.error("--events, --rate, --parallelism and --seconds must be positive")
    for name in ["ddl_gen", "ddl_views", *args.only]:
        if not (args.queries / f"{name}.sql").is_file():
            parser.error(f"{args.queries} has no {name}.sql")
    return args


def load(path: Path | None) -> Results:
    lines = path.read_text().splitlines() if path and path.exists() else []
    return {(run["query"], run["engine"]): Result(**run["result"]) for run in map(json.loads, lines)}


def print_table(results: Results) -> None:
    def column(engine: str, field: str, unit: float = 1) -> dict[str, float]:
        return {query: getattr(result, field) / unit for (query, its), result in results.items() if its == engine}

    def ratio(above: str, below: str, field: str) -> dict[str, float]:
        divisors = column(below, field)
        return {query: value / divisors[query] for query, value in column(above, field).items() if query in divisors}

    columns = [
        *((f"{engine}, k events/CPU-s", 0, column(engine, "speed", 1e3)) for engine in ENGINES),
        *((f"{engine} / flink", 1, ratio(engine, "flink", "speed")) for engine in ENGINES[1:]),
        *((f"{engine}, M events", 1, column(engine, "events", 1e6)) for engine in ENGINES),
        *((f"{engine}, peak MiB", 0, column(engine, "peak_mib")) for engine in ENGINES),
        ("memory, flink / plain", 1, ratio("flink", "plain", "peak_mib")),
        *((f"{engine}, private MiB", 0, column(engine, "private_mib")) for engine in ENGINES[:2]),
        ("private memory, flink / plain", 1, ratio("flink", "plain", "private_mib")),
    ]
    columns = [one for one in columns if one[2]]
    rows = [["query", *(title for title, _, _ in columns)], ["---", *["---:"] * len(columns)]]
    for query in QUERIES:
        if any(query in values for _, _, values in columns):
            rows.append([query, *(f"{values[query]:,.{digits}f}" if query in values else "-" for _, digits, values in columns)])
    rows.append(["geometric mean", *(f"{geometric_mean(values.values()):,.{digits}f}" for _, digits, values in columns)])
    print(*(f"| {' | '.join(row)} |" for row in rows), "", sep="\n")
    for engine in ENGINES:
        if peaks := column(engine, "peak_mib"):
            worst = max(peaks, key=peaks.__getitem__)
            memory = results[worst, engine].memory_mib
            step = len(memory) // MEMORY_POINTS + 1
            settings = "; ".join(sorted({results[query, engine].settings for query in peaks}))
            print(f"- {engine} ({settings}): {worst} takes most memory; MiB every {step} s: {memory[::step]}")
    if cold := [query for (query, _), result in results.items() if not result.is_warm]:
        print(f"- Flink was still compiling during {', '.join(cold)}, which may understate it: raise --warm-up")


def main() -> bool:
    args = arguments()
    if args.check:
        with tempfile.TemporaryDirectory(prefix="nexmark-") as work:
            return check(args, Path(work))
    results, is_complete = load(args.results), True
    for query in args.only:
        for engine in args.engine:
            try:
                with tempfile.TemporaryDirectory(prefix="nexmark-") as work:
                    suite = Suite(args.queries, Path(work), args.events, args.rate)
                    result = measure.flink(suite, query, args) if engine == "flink" else measure.flott(suite, query, engine == "plain", args)
            except Failure as failure:
                print(f"{query} {engine}: FAILED {failure}", file=sys.stderr)
                results.pop((query, engine), None)
                is_complete = False
                continue
            results[query, engine] = result
            print(f"{query} {engine}: {result.speed:,.0f} events/CPU-s, {result.peak_mib:.0f} MiB, {result.seconds:.1f} s", file=sys.stderr)
            if args.results:
                with args.results.open("a") as out:
                    print(json.dumps({"query": query, "engine": engine, "result": asdict(result)}), file=out)
    print_table(results)
    return is_complete


if __name__ == "__main__":
    try:
        sys.exit(0 if main() else 1)
    except (Failure, OSError) as error:
        sys.exit(f"error: {error}")
