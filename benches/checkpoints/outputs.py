"""Watches when each task of a job prints, through the files into which workers copy their executors' output."""

import math
import re
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path

from cluster import wait

POLL_SECONDS = 0.005
LATE_SECONDS = 0.05


class Outputs:
    def __init__(self, logs: Path, pattern: str) -> None:
        self.logs, self.pattern = logs, pattern
        self.times: dict[int, list[float]] = defaultdict(list)
        self.offsets = {path: path.stat().st_size for path in logs.glob(pattern)}
        self.done = threading.Event()

    def watch(self) -> None:
        while not self.done.wait(POLL_SECONDS):
            for path in self.logs.glob(self.pattern):
                try:
                    size, offset = path.stat().st_size, self.offsets.get(path, 0)
                    if size == offset:
                        continue
                    with path.open("rb") as file:
                        # A file that has shrunk was rotated.
                        file.seek(offset if size > offset else 0)
                        lines, _, rest = file.read().rpartition(b"\n")
                        self.offsets[path] = file.tell() - len(rest)
                except FileNotFoundError:
                    continue
                # With one task, the connector `print` gives no number.
                for task in {int(number or 1) for number in re.findall(rb"(?m)^(?:(\d+)> )?\+I", lines)}:
                    self.times[task].append(time.time())

    def await_all(self, tasks: int, since: float, seconds: float) -> float:
        """The time by which every task has printed again."""
        numbers = range(1, tasks + 1)
        wait(lambda: all(self.times[task] and self.times[task][-1] > since for task in numbers), 0.05, seconds)
        return max(next(at for at in self.times[task] if at > since) for task in numbers)

    def pause(self, tasks: int, deployed: float) -> tuple[float, float]:
        """From the last output before a deployment, until all tasks print. One that goes on must not hide one that still waits."""
        stopped = max(at for at in self.times[1] if at <= deployed)
        # The old task's last lines may be seen just after the deployment.
        resumed = deployed + LATE_SECONDS
        return stopped, max(next(at for at in self.times[task] if at > resumed) for task in range(1, tasks + 1))

    def longest_gap(self, since: float = 0, until: float = math.inf) -> float:
        """The longest silence of the first task."""
        return max((after - before for before, after in pairwise(self.times[1]) if since < after <= until), default=0)


@contextmanager
def watching(logs: Path, pattern: str) -> Iterator[Outputs]:
    outputs = Outputs(logs, pattern)
    watcher = threading.Thread(target=outputs.watch)
    watcher.start()
    try:
        yield outputs
    finally:
        outputs.done.set()
        watcher.join()
