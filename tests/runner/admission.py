"""Decides which lane starts next.

Clusters checkpoint, send heartbeats and are polled by the clock. On a crowded machine a test therefore costs more CPU time too.
So each core gets one of the longest lanes, and the shortest lanes fill the time in which those wait.
"""

from collections import deque

from lanes import Lane

# Less than this is the pause between two processes.
IDLE_CORES_MIN = 0.3


class Admission:
    def __init__(self, lanes: list[Lane], cores: int, most: int) -> None:
        """`lanes` has the longest first."""
        self.waiting = deque(lanes)
        self.cores = cores
        self.most = most
        self.long: list[Lane] = []
        self.short: list[Lane] = []

    def start(self, idle_cores: float) -> Lane | None:
        if not self.waiting or len(self.long) + len(self.short) >= self.most:
            return None
        if len(self.long) < self.cores:
            self.long.append(self.waiting.popleft())
            return self.long[-1]
        if idle_cores < IDLE_CORES_MIN:
            return None
        self.short.append(self.waiting.pop())
        return self.short[-1]

    def end(self, lane: Lane) -> None:
        (self.long if lane in self.long else self.short).remove(lane)
