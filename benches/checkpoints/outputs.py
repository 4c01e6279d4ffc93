"""Watches when each task of a job prints, through the files into which workers copy their executors' output."""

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

    def pause(self, tasks: int) -> tuple[float, float]:
        """The start and end of the longest silence of any task. One that goes on must not hide one that still waits for its state."""
        gaps = [max(pairwise(self.times[task]), key=length) for task in range(1, tasks + 1)]
        # A new task has been silent since the old ones were.
        stopped = gaps[0][0]
        return max([*gaps, *((stopped, self.times[task][0]) for task in range(1, tasks + 1))], key=length)


def length(gap: tuple[float, float]) -> float:
    return gap[1] - gap[0]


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
