"""Compares the engines' folded results on the same events. Only the connectors of source and sink are replaced."""

import csv
import hashlib
import json
import os
import re
import shutil
import subprocess
from argparse import Namespace
from collections import Counter
from decimal import Decimal
from pathlib import Path
from typing import Any

from measure import FLOTT_SETTINGS
from suite import BASE_TIME, FLINK, Failure, Suite, for_flink

EVENTS = 100_000
# One event a millisecond: ten windows, and no ties in time.
RATE = 1_000
# Windows of processing time differ from run to run.
BY_THE_CLOCK = "q12"
# In streaming mode Flink 2.3.0 plans this Top-1 as insert-only, and never retracts a beaten row.
FLINK_PREFIX = {"q9": "SET 'execution.runtime-mode' = 'batch';\n"}
CACHE = Path(os.environ.get("FLOTT_CACHE") or Path.home() / ".cache/flott") / "nexmark-answers"
TIMESTAMP = re.compile(r"(\d\d:\d\d:\d\d)(?:\.0+|(\.\d*[1-9])0*)\b")


def files(path: Path, format_name: str) -> str:
    return f"'connector' = 'filesystem', 'path' = 'file://{path}', 'format' = '{format_name}'"


def event_table(suite: Suite, path: Path) -> str:
    return re.sub(r"'connector'.*'", lambda _: files(path, "json"), suite.text("ddl_gen"), flags=re.S)


def script(suite: Suite, name: str, events: Path) -> str:
    """The statements that write the result of a query, or the generator's events, below `data/output`."""
    output = suite.work / "data/output"
    if name == "generator":
        sink = event_table(suite, output).replace("TABLE datagen", "TABLE written")
        source = suite.text("ddl_gen").replace("'connector'", f"{BASE_TIME}, 'connector'")
        return source + sink + "INSERT INTO written SELECT event_type, person, auction, bid FROM datagen;\n"
    query = suite.text("ddl_views", name).replace("'connector' = 'blackhole'", files(output, "debezium-json"))
    return event_table(suite, events) + query


def number(text: str) -> int | str:
    value = Decimal(text)
    return int(value) if value == int(value) else str(value.normalize())


def fold(suite: Suite) -> Counter[str]:
    """The final rows, without trailing zeros in numbers and times. CSV rows begin with their partition."""
    output = suite.work / "data/output"
    rows: Counter[str] = Counter()
    for path in output.rglob("part-*"):
        with path.open(encoding="utf-8") as lines:
            for line in lines:
                row: Any
                if line.startswith("{"):
                    row = json.loads(line, parse_float=number)
                else:
                    row = [str(path.parent.relative_to(output)), *next(csv.reader([line]))]
                is_change = isinstance(row, dict) and "op" in row
                for values, count in [(row.get("before"), -1), (row.get("after"), 1)] if is_change else [(row, 1)]:
                    if values:
                        rows[json.dumps(values)] += count
    final: Counter[str] = Counter()
    for text, count in rows.items():
        if count:
            final[TIMESTAMP.sub(r"\1\2", text)] += count
    return final


def run_flott(text: str, args: Namespace) -> None:
    # One task, since the order of arrival breaks the ties of q19.
    settings = {"parallelism.default": "1", "table.local-time-zone": "UTC"} | FLOTT_SETTINGS | dict(args.D)
    command = [args.flott, *(f"-D{key}={value}" for key, value in settings.items()), "-e", text]
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=args.seconds)
    except subprocess.TimeoutExpired:
        raise Failure(f"no end after {args.seconds} s") from None
    if done.returncode:
        raise Failure(done.stderr[-2000:])


def run_flink(text: str) -> None:
    done = subprocess.run([FLINK, "run"], input=for_flink(text), capture_output=True, text=True)
    errors = [line for line in done.stdout.splitlines() if "error" in json.loads(line)]
    if done.returncode or errors:
        raise Failure("\n".join([done.stderr, *errors]))


def check(args: Namespace, work: Path) -> bool:
    """Also compares the two generators that the benchmark uses."""
    names = ["generator", *args.only]
    ours, theirs = ({name: Suite(args.queries, work / side / name, EVENTS, RATE) for name in names} for side in ("flott", "flink"))
    events = ours["generator"].work / "data/output"
    run_flott(script(ours["generator"], "generator", events), args)
    inputs = [*sorted(events.glob("part-*")), FLINK, *sorted(Path(__file__).parent.glob("flink/*.java"))]
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in inputs)).hexdigest()
    scripts = {name: FLINK_PREFIX.get(name, "") + script(theirs[name], name, events) for name in names}
    cached = {name: CACHE / hashlib.sha256((digest + text.replace(str(work), "")).encode()).hexdigest() for name, text in scripts.items()}
    if missing := [name for name in names if not cached[name].exists()]:
        run_flink("RESET;\n".join(scripts[name] for name in missing))
        CACHE.mkdir(parents=True, exist_ok=True)
        for name in missing:
            partial = cached[name].with_suffix(".partial")
            partial.write_text(json.dumps(fold(theirs[name])))
            partial.rename(cached[name])
            shutil.rmtree(theirs[name].work)
    is_equal = True
    for name in names:
        try:
            if name != "generator":
                run_flott(script(ours[name], name, events), args)
            if name == BY_THE_CLOCK:
                print(f"{name}: runs on both; not compared, as its windows follow the clock")
                continue
            found, wanted = fold(ours[name]), Counter(json.loads(cached[name].read_text()))
            if found != wanted or not wanted:
                sides = {"Flott": found - wanted, "Flink": wanted - found}
                raise Failure("".join(f"\n  {rows.total()} rows only in {side}: {list(rows)[:2]}" for side, rows in sides.items()))
            print(f"{name}: the same {wanted.total():,} rows", flush=True)
        except Failure as failure:
            is_equal = False
            print(f"{name}: FAILED {failure}", flush=True)
    return is_equal
