"""Measures changes of leader, a restart of the cluster, checkpoints under backpressure, and a step of the load."""

import argparse
import os
import random
import signal
import statistics
import time
from itertools import pairwise
from pathlib import Path

from cluster import Cluster, running, wait
from plot import draw

# Minutes by default; shortened so that a run takes three of them.
AUTOSCALER = ["enabled=true", "stabilization.interval=5 s", "metrics.window=10 s", "scale-down.interval=10 s", "catch-up.duration=2 min"]


def report(what: str, seconds: list[float]) -> None:
    print(f"{what}: median {statistics.median(seconds):.3f} s, worst {max(seconds):.3f} s of {len(seconds)}", flush=True)


def depose(cluster: Cluster, how: signal.Signals) -> float:
    """The time until another leader serves; for a frozen one, from its last checkpoint to the next."""
    time.sleep(1 + random.random())
    leader = cluster.leader()
    assert leader is not None
    process, other = cluster.process(f"coordinator-{leader + 1}"), (leader + 1) % 3
    began = time.time()
    os.kill(process, how)
    if how == signal.SIGSTOP:
        wait(lambda: any(one["trigger_timestamp"] / 1000 > began for one in cluster.checkpoints(other)), 0.05)
        ends: list[float] = [one["latest_ack_timestamp"] / 1000 for one in cluster.checkpoints(other)]
        os.kill(process, signal.SIGCONT)
        return max(end - before for before, end in pairwise(ends) if end > began)
    wait(lambda: cluster.leader(other) not in (None, leader) and cluster.get("/overview", other))
    took = time.time() - began
    wait(lambda: not Path(f"/proc/{process}/exe").exists())
    cluster.start()
    return took


def leaders(programs: Path, rounds: int) -> None:
    with running(programs) as cluster:
        cluster.set_rate(100)
        cluster.submit(2, 0, "even")
        wait(cluster.checkpoints)
        report("leader killed", [depose(cluster, signal.SIGKILL) for _ in range(rounds)])
        report("leader stopped", [depose(cluster, signal.SIGTERM) for _ in range(rounds)])
        report("leader frozen", [depose(cluster, signal.SIGSTOP) for _ in range(min(rounds, 10))])
        print("restarts:", cluster.of_job("/figures")["restarts"])


def restart_once(cluster: Cluster) -> float:
    """The time from the start script to the first output, after every process was killed."""
    time.sleep(3)
    for name in ["coordinator-1", "coordinator-2", "coordinator-3", "worker-1", "worker-2"]:
        os.kill(cluster.process(name), signal.SIGKILL)
    time.sleep(2)
    began = time.time()
    cluster.start()
    wait(lambda: cluster.output_times()[-1] > began, 0.1)
    return next(at for at in cluster.output_times() if at > began) - began


def restart(programs: Path, rounds: int) -> None:
    with running(programs) as cluster:
        cluster.set_rate(100)
        cluster.submit(2, 0, "even")
        report("cluster restarted", [restart_once(cluster) for _ in range(min(rounds, 5))])


def backpressure(programs: Path, kind: str, microseconds: int, debloats: str) -> None:
    with running(programs) as cluster:
        cluster.set_rate(100_000_000)
        cluster.submit(2, microseconds, kind, f"taskmanager.network.memory.buffer-debloat.enabled={debloats}")
        time.sleep(15)
        wait(cluster.checkpoints, 0.5)
        rate = cluster.get("/jobs/health")["jobs"][0]["records-per-second"]
        what = f"checkpoint, {kind}, {microseconds} us a record, debloating {debloats}, {rate:.0f} records/s"
        report(what, [one["end_to_end_duration"] / 1000 for one in cluster.checkpoints()])


def step(programs: Path, plot: Path) -> None:
    with running(programs, workers=2, slots=6) as cluster:
        cluster.submit(2, 4_000, "even", *(f"job.autoscaler.{pair}" for pair in AUTOSCALER))
        began, rows = time.time(), []
        for rate, until in [(300, 20), (1_200, 90), (300, 180)]:
            cluster.set_rate(rate)
            while time.time() < began + until:
                backlog = cluster.get("/jobs/health")["jobs"][0]["pending-records"]
                if backlog is not None:
                    rows.append((time.time() - began, rate, max(one["parallelism"] for one in cluster.of_job()["vertices"]), backlog))
                time.sleep(1)
        gaps = [(before, after - before) for before, after in pairwise(cluster.output_times())]
        for decision in reversed(cluster.of_job("/scaling")["decisions"]):
            at, changes = decision["timestamp"] / 1000, [(one["from"], one["to"]) for one in decision["changes"]]
            gap = max(length for since, length in gaps if at - 1 < since < at + 6)
            print(f"{at - began:.0f} s: {changes}, output gap {gap:.3f} s: {decision['reason']}")
        seconds, *columns = (list(column) for column in zip(*rows, strict=True))
        plot.write_text(draw(seconds, dict(zip(["Load, records a second", "Parallelism", "Backlog, records"], columns, strict=True))))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the folder of flott and test_job: cargo build --workspace --bin flott --bin test_job")
    parser.add_argument("case", choices=["leaders", "restart", "backpressure", "throughput", "step"])
    parser.add_argument("--rounds", type=int, default=50)
    parser.add_argument("--plot", type=Path, default=Path("scaling-step.svg"))
    given = parser.parse_args()
    programs = given.programs.resolve()
    match given.case:
        case "leaders":
            leaders(programs, given.rounds)
        case "restart":
            restart(programs, given.rounds)
        case "backpressure":
            for kind, debloats in [("even", "true"), ("chained", "true"), ("slow-sink", "true"), ("even", "false")]:
                backpressure(programs, kind, 4_000, debloats)
        case "throughput":
            for debloats in ["true", "false"] * min(given.rounds, 3):
                backpressure(programs, "even", 0, debloats)
        case "step":
            step(programs, given.plot)


if __name__ == "__main__":
    main()
