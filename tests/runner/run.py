"""Runs the built Rust tests in lanes, records the time of each, and prints the slowest."""

import argparse
import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from admission import Admission
from lanes import Lane, Test, is_quick, plan

SLOWEST = 20
# Tests often wait for servers and timers. Memory limits the lanes of large machines.
LANES_PER_CORE = 3
LANES_MAX = 16
# Between two looks at the processors. Linux counts their time in hundredths of a second.
LOOK_SECONDS = 0.3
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


def idle_seconds() -> float:
    """Of the cores that this process may use. Where that is unknown, one core counts as always idle."""
    if sys.platform != "linux":
        return time.monotonic()
    own = {f"cpu{core}" for core in os.sched_getaffinity(0)}
    rows = (line.split() for line in Path("/proc/stat").read_text().splitlines())
    return sum(int(row[4]) + int(row[5]) for row in rows if row[0] in own) / os.sysconf("SC_CLK_TCK")


def outcomes(pool: ThreadPoolExecutor, lanes: list[Lane], cores: int, most: int) -> Iterator[tuple[Lane, Outcome]]:
    admission = Admission([lane for lane in lanes if lane.title not in ALONE], cores, most)
    running: dict[Future[Outcome], Lane] = {}
    idle_cores = 0.0
    while admission.waiting or running:
        while lane := admission.start(idle_cores):
            running[pool.submit(run, lane)] = lane
            idle_cores -= 1
        before = idle_seconds()
        time.sleep(LOOK_SECONDS)
        idle_cores = (idle_seconds() - before) / LOOK_SECONDS
        for ended in [future for future in running if future.done()]:
            admission.end(running[ended])
            yield running.pop(ended), ended.result()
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
    most = max(options.lanes, 1)
    lanes = plan(tests, {test: wall for test, (wall, _) in recorded.items()}, most)

    times: Times = {}
    failed: list[str] = []
    pool = ThreadPoolExecutor(most)
    try:
        for count, (lane, outcome) in enumerate(outcomes(pool, lanes, cores, most), 1):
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
