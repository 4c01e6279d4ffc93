"""What happens to the cluster: three jobs that stay, faults for one of them, and short jobs."""

import shutil
import threading
from collections.abc import Callable

import jobs
from cluster import wait
from sql_cluster import INTERVAL, Failure, Job, SqlCluster, kill

SHORTEST = "10 ms"
KEYS_PER_SECOND = 20
KILLED_EVERY = 5

# So few keys that most checkpoints have most of them, however fast the machine is.
STATEFUL = (
    jobs.table(
        "events",
        "id INT, amount INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts",
        "datagen",
        {"rows-per-second": 400, **jobs.between("id", 1, 4), **jobs.between("amount", 1, 100)},
    )
    + jobs.table("sink", "id INT, events BIGINT, peak BIGINT", "blackhole")
    + """INSERT INTO sink SELECT totals.id, totals.events, peaks.peak
         FROM (SELECT id, COUNT(*) AS events FROM events GROUP BY id) totals
         JOIN (SELECT id, MAX(total) AS peak
               FROM (SELECT id, SUM(CAST(amount AS BIGINT)) AS total FROM TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '1' SECOND)
                     GROUP BY id, window_start, window_end)
               GROUP BY id) peaks ON totals.id = peaks.id;"""
)
# Each row has a new key, greater than all before.
COUNTING = (
    jobs.table("events", "id BIGINT", "datagen", {"rows-per-second": KEYS_PER_SECOND, **jobs.sequence("id", 10**12)})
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
        # It restarts too late for a new executor to take over the folder of a killed one.
        self.last_short = cluster.submit(COUNTING, {INTERVAL: f"{1000 // KEYS_PER_SECOND} ms", **restarting("1 h")})
        self.shaken = cluster.submit(STATEFUL, {INTERVAL: "200 ms", **restarting("50 ms")})
        for job in (self.last_short, self.shaken):
            job.await_checkpoints(1)
        self.savepoint = self.last_short.stop(cluster.folder / "savepoints")
        # Last, so that sampling starts while they are young.
        self.steady = cluster.submit(STATEFUL, {INTERVAL: SHORTEST})
        self.quiet = self.last_short.again(self.savepoint)
        wait(lambda: self.steady.executors() and self.quiet.executors(), 0.1)
        self.lasting_executors = {job.id: job.executors() for job in (self.steady, self.quiet)}

    def check(self) -> None:
        """A restart rewrites the working state, and would hide its growth."""
        for job in (self.steady, self.quiet):
            for failure in job.failures():
                raise Failure(f"an undisturbed job has failed: {failure['stacktrace']}")

    def shake(self, number: int) -> None:
        """Rescales and kills in turn."""
        if number % 2 == 0:
            self.cluster.rescale(self.shaken, 1 if number % 4 else 2)
        else:
            kill_executor(self.shaken)
        self.shaken.await_tasks()
        self.shaken.await_checkpoints(1)

    def run_short_job(self, number: int) -> None:
        # Each is a copy of the one before, which the coordinator still remembers.
        job = self.last_short = self.last_short.again(self.savepoint)
        job.await_checkpoints(1)
        if number % KILLED_EVERY == 0:
            kill_executor(job)
            job.cancel()
            # A job that is cancelled after a failure leaves its checkpoints to the user.
            shutil.rmtree(self.cluster.folder / "checkpoints" / job.id, ignore_errors=True)
        elif number % 2:
            shutil.rmtree(job.stop(self.cluster.folder / "savepoints"))
        else:
            job.cancel()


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
