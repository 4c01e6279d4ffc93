"""Runs the built Rust tests in lanes, records the time of each, and prints the slowest."""

import argparse
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass
from pathlib import Path

from lanes import Lane, Test, is_quick, plan

SLOWEST = 20
# Tests often wait for servers and timers. Memory limits the lanes of large machines.
LANES_PER_CORE = 3
LANES_MAX = 16
# These lanes run last, by themselves: they load every core, and judge how the cluster behaves.
ALONE = {"tests/soak"}
# For the crates' property tests and simulations. System tests choose their own numbers.
SHORT_FORM = {"PROPTEST_CASES": "40", "SEEDS": "40"}

Times = dict[str, tuple[float, float]]
"""Wall and CPU seconds, by test."""


@dataclass
class Outcome:
    times: Times
    failed: list[str]
    output: str


def built_tests(messages: Path) -> list[Test]:
    tests = []
    for message in map(json.loads, messages.read_text().splitlines()):
        if (binary := message.get("executable")) and message["profile"]["test"]:
            crate = os.path.relpath(Path(message["manifest_path"]).parent)
            listed = subprocess.check_output([binary, "--list", "--format=terse"], text=True, timeout=120)
            tests += [Test(crate, binary, line.removesuffix(": test")) for line in listed.splitlines()]
    return tests


def run(lane: Lane) -> Outcome:
    folder = Path(lane.tests[0].crate).resolve()
    supervisor = str(Path(__file__).resolve().with_name("supervise.py"))
    command = [sys.executable, supervisor, lane.tests[0].binary, *(test.name for test in lane.tests)]
    defaults = {} if os.environ.get("LONG") or lane.tests[0].crate == "tests" else SHORT_FORM
    environment = defaults | os.environ | {"CARGO_MANIFEST_DIR": str(folder)}
    return Outcome(**json.loads(subprocess.check_output(command, cwd=folder, env=environment)))


def outcomes(pool: ThreadPoolExecutor, lanes: list[Lane]) -> Iterator[tuple[Lane, Outcome]]:
    running = {pool.submit(run, lane): lane for lane in lanes if lane.title not in ALONE}
    yield from ((running[ended], ended.result()) for ended in as_completed(running))
    yield from ((lane, run(lane)) for lane in lanes if lane.title in ALONE)


def read_times(path: Path) -> Times:
    try:
        rows = [line.split("\t") for line in path.read_text().splitlines()[1:]]
        return {test: (float(wall), float(cpu)) for wall, cpu, test in rows}
    except (OSError, ValueError):
        # They only order the lanes.
        return {}


def table(times: Times) -> list[str]:
    rows = sorted(times.items(), key=lambda row: row[1][0], reverse=True)
    return ["wall s\tCPU s\ttest", *(f"{wall:.2f}\t{cpu:.2f}\t{test}" for test, (wall, cpu) in rows)]


def main() -> int:
    cores = len(os.sched_getaffinity(0)) if sys.platform == "linux" else os.cpu_count() or 1
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("messages", type=Path, help="the output of cargo build --message-format json")
    parser.add_argument("times", type=Path, help="where the times are kept from run to run")
    parser.add_argument("--only", default="", help="words, of which a test's name must contain one")
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--lanes", type=int, default=os.environ.get("LANES") or min(LANES_PER_CORE * cores, LANES_MAX))
    options = parser.parse_args()

    words = options.only.split() or [""]
    tests = [test for test in built_tests(options.messages) if is_quick(test) or not options.quick]
    for word in words:
        if not any(word in test.name for test in tests):
            sys.exit(f"flott: no {'quick ' * options.quick}test has '{word}' in its name")
    tests = [test for test in tests if any(word in test.name for word in words)]
    recorded = read_times(options.times)
    lanes = plan(tests, {test: wall for test, (wall, _) in recorded.items()})

    times: Times = {}
    failed: list[str] = []
    pool = ThreadPoolExecutor(max(options.lanes, 1))
    try:
        for count, (lane, outcome) in enumerate(outcomes(pool, lanes), 1):
            times |= {str(test): outcome.times[test.name] for test in lane.tests if test.name in outcome.times}
            failed += [str(test) for test in lane.tests if test.name in outcome.failed]
            options.times.write_text("\n".join(table(recorded | times)) + "\n")
            seconds = sum(wall for wall, _ in outcome.times.values())
            verdict = f"FAILED\n{outcome.output}" if outcome.failed else "ok"
            print(f"   [{count}/{len(lanes)}] {lane.title}: {len(lane.tests)} tests, {seconds:.0f} s, {verdict}", flush=True)
    except KeyboardInterrupt:
        return 130
    finally:
        pool.shutdown(cancel_futures=True)

    print(f"\nThe tests took {sum(cpu for _, cpu in times.values()):.0f} CPU-seconds. The slowest, from {options.times}:")
    print(*table(times)[: SLOWEST + 1], "", *(f"FAILED {test}" for test in failed), sep="\n")
    print(f"{len(tests) - len(failed)} passed, {len(failed)} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
