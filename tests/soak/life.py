"""What happens to the cluster: three jobs that stay, faults for one of them, and short jobs."""

import shutil
import threading
from collections.abc import Callable

import jobs
from cluster import wait
from sql_cluster import INTERVAL, Job, SqlCluster, kill

SHORTEST = "10 ms"
QUIET_KEYS_PER_SECOND = 20
KILLED_EVERY = 5

# So few keys that each checkpoint has them all, however fast the machine is.
STATEFUL = (
    jobs.table(
        "events",
        "id INT, amount INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts",
        "datagen",
        {"rows-per-second": 1000, **jobs.between("id", 1, 8), **jobs.between("amount", 1, 100)},
    )
    + jobs.table("sink", "id INT, events BIGINT, peak BIGINT", "blackhole")
    + """INSERT INTO sink SELECT totals.id, totals.events, peaks.peak
         FROM (SELECT id, COUNT(*) AS events FROM events GROUP BY id) totals
         JOIN (SELECT id, MAX(total) AS peak
               FROM (SELECT id, SUM(CAST(amount AS BIGINT)) AS total FROM TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '1' SECOND)
                     GROUP BY id, window_start, window_end)
               GROUP BY id) peaks ON totals.id = peaks.id;"""
)


def counting(keys: int, per_second: int) -> str:
    """Each row has a new key, greater than all before."""
    return (
        jobs.table("events", "id BIGINT", "datagen", {"rows-per-second": per_second, **jobs.sequence("id", keys)})
        + jobs.table("sink", "id BIGINT, events BIGINT", "blackhole")
        + "INSERT INTO sink SELECT id, COUNT(*) FROM events GROUP BY id;"
    )


def restarting(delay: str) -> dict[str, object]:
    return {
        "restart-strategy.type": "fixed-delay",
        "restart-strategy.fixed-delay.attempts": 10**9,
        "restart-strategy.fixed-delay.delay": delay,
    }


class Life:
    def __init__(self, cluster: SqlCluster) -> None:
        self.cluster = cluster
        # A restart rewrites the working state and would hide its growth, so these two must never have one.
        undisturbed = {"restart-strategy.type": "none"}
        self.quiet = cluster.submit(
            counting(10**12, QUIET_KEYS_PER_SECOND), {INTERVAL: f"{1000 // QUIET_KEYS_PER_SECOND} ms", **undisturbed}
        )
        self.shaken = cluster.submit(STATEFUL, {INTERVAL: "200 ms", **restarting("50 ms")})
        self.steady = cluster.submit(STATEFUL, {INTERVAL: SHORTEST, **undisturbed})
        for job in (self.quiet, self.shaken, self.steady):
            job.await_checkpoints(1)
        wait(lambda: self.steady.executors() and self.quiet.executors(), 0.1)
        self.lasting_executors = {job.id: job.executors() for job in (self.steady, self.quiet)}

    def shake(self, number: int) -> None:
        """Rescales and kills in turn."""
        if number % 2 == 0:
            self.cluster.rescale(self.shaken, 1 if number % 4 else 2)
        else:
            kill_executor(self.shaken)
        self.shaken.await_tasks()
        self.shaken.await_checkpoints(1)

    def run_short_job(self, number: int) -> None:
        if number % KILLED_EVERY:
            self.cluster.submit(counting(100, 10_000), {INTERVAL: "100 ms"}).await_end()
            return
        # No new executor may come and take over the folder of the killed one.
        job = self.cluster.submit(counting(10**12, 100), {INTERVAL: "100 ms", **restarting("1 h")})
        job.await_checkpoints(2)
        kill_executor(job)
        job.cancel()
        # A job that is cancelled after a failure leaves its checkpoints to the user.
        shutil.rmtree(self.cluster.folder / "checkpoints" / job.id, ignore_errors=True)


def kill_executor(job: Job) -> None:
    before = [failure["timestamp"] for failure in job.failures()]
    wait(job.executors, 0.1)
    kill(job.executors()[:1])
    wait(lambda: [failure["timestamp"] for failure in job.failures()] != before, 0.05)


class Chore(threading.Thread):
    """Repeats a step, spread evenly over the run."""

    def __init__(self, step: Callable[[int], None], count: int, progress: Callable[[], float]) -> None:
        super().__init__(daemon=True)
        self.step, self.count, self.progress = step, count, progress
        self.done = 0
        self.stopped = threading.Event()
        self.error: Exception | None = None

    def run(self) -> None:
        try:
            while self.done < self.count and not self.stopped.wait(0.02):
                if self.progress() >= self.done / self.count:
                    self.step(self.done)
                    self.done += 1
        except Exception as error:
            self.error = error

    def is_done(self) -> bool:
        if self.error:
            raise self.error
        return self.done == self.count
