"""A job in Python through kills, rescales and an upgrade."""

import contextlib
import os
import random
import signal
import subprocess
import tarfile
import time
from pathlib import Path

import flott
from flott.gateway import executable

LEDGER = Path(__file__).with_name("programs") / "ledger.py"
SETTINGS = [
    "-Dexecution.checkpointing.interval=200ms",
    "-Drestart-strategy.type=fixed-delay",
    "-Drestart-strategy.fixed-delay.attempts=999",
]
SETTINGS += ["-Drestart-strategy.fixed-delay.delay=100ms"]


class Ledger:
    def __init__(self, folder):
        self.folder, self.limit = folder, 0
        self.allow(1500)

    def allow(self, more):
        self.limit += more
        (self.folder / "draft").write_text(str(self.limit))
        (self.folder / "draft").rename(self.folder / "limit")

    def lines(self):
        return [line.split() for file in self.folder.glob("*.txt") for line in file.read_text().splitlines()]

    def settle(self):
        """Waits for all that the watermark lets out, and finds each line once."""
        wanted = [["total", str(n), str(sum(range(n % 3, n + 1, 3)))] for n in range(self.limit - 1001)]
        starts = [start + key for start in range(0, self.limit - 100, 100) for key in range(5)]
        wanted += [["window", str(first), str(sum(range(first, first + 100 - first % 5, 5)))] for first in starts]
        deadline = time.monotonic() + 200
        while len(lines := self.lines()) < len(wanted) and time.monotonic() < deadline:
            time.sleep(0.1)
        assert sorted(line[:3] for line in lines) == sorted(wanted)

    def kill(self, draw):
        """The process of a stage, or its executor."""
        newest = max(self.folder.glob("process-*"), key=os.path.getmtime)
        with contextlib.suppress(ProcessLookupError):
            os.kill(int(draw.choice(newest.name.split("-")[1:])), signal.SIGKILL)


def command(*words):
    done = subprocess.run([executable(), *map(str, words)], capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_a_state_folder_resumes_after_a_kill_and_after_an_interrupt(tmp_path):
    ledger = Ledger(tmp_path)
    for parallelism, ending in [(1, signal.SIGKILL), (2, signal.SIGINT), (1, signal.SIGTERM)]:
        words = ["run", f"-p{parallelism}", "--state", tmp_path / "state", SETTINGS[0], LEDGER, tmp_path, "1"]
        with subprocess.Popen([executable(), *words], start_new_session=True) as job:
            try:
                ledger.settle()
                ledger.allow(300)
                time.sleep(0.1)
            finally:
                os.killpg(job.pid, ending)


def test_it_is_exact_on_a_cluster(tmp_path):
    ledger, draw, cluster = Ledger(tmp_path), random.Random(os.environ["SEED"]), ["-m", os.environ["TEST_CLUSTER"]]
    command("run", *cluster, "-d", "-p1", *SETTINGS, f"-Dexecution.checkpointing.dir={tmp_path / 'checkpoints'}", LEDGER, tmp_path, 1)
    with flott.connect(cluster[1]) as connection:
        (job,) = connection.jobs()
        for fault in range(int(os.environ["FAULTS"])):
            ledger.settle()
            ledger.allow(400)
            time.sleep(draw.random() / 2)
            job.rescale(2 - fault // 3 % 2) if fault % 3 == 1 else ledger.kill(draw)
        ledger.settle()
        if os.environ["UPGRADES"]:
            command("upgrade", *cluster, job.id, LEDGER, tmp_path, 2)
            ledger.allow(400)
            ledger.settle()
            assert {line[3] for line in ledger.lines()} == {"1", "2"}
            (job,) = connection.jobs()
        job.cancel()


def test_a_released_checkpoint_opens(tmp_path):
    """It has each kind of state and timers. The archive also has the lines from before it."""
    with tarfile.open(LEDGER.with_name("ledger-state.tar.gz")) as archive:
        for member in archive:
            if member.isfile():
                (tmp_path / member.name).parent.mkdir(parents=True, exist_ok=True)
                (tmp_path / member.name).write_bytes(archive.extractfile(member).read())
    ledger = Ledger(tmp_path)
    ledger.allow(1500)
    with subprocess.Popen([executable(), "run", "-p2", "--state", tmp_path / "state", SETTINGS[0], LEDGER, tmp_path, "1"]) as job:
        try:
            ledger.settle()
        finally:
            job.terminate()
