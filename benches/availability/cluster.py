"""A cluster on this host, started through the scripts, with the job of tests/programs/load.rs."""

import http.client
import json
import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
PATIENCE_SECONDS = 120


def wait(condition: Callable[[], object], pause: float = 0.01, seconds: float = PATIENCE_SECONDS) -> None:
    deadline = time.time() + seconds
    while not condition():
        if time.time() > deadline:
            raise TimeoutError(f"nothing happened for {seconds:.0f} s")
        time.sleep(pause)


def free_ports(count: int) -> list[int]:
    with ExitStack() as held:
        return [held.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


def ask(port: int, path: str) -> Any:
    """The answer, or None unless a leader serves it."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
    try:
        connection.request("GET", path)
        answer = connection.getresponse()
        return json.load(answer) if answer.status == 200 else None
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()


class Cluster:
    def __init__(self, programs: Path, folder: Path, workers: int, slots: int) -> None:
        self.programs, self.folder, self.job = programs, folder, ""
        ports = free_ports(6)
        self.rest, self.control = ports[:3], ports[3:]
        (folder / "coordinators").write_text("".join(f"localhost:{ports[n]}:{ports[n + 3]}\n" for n in range(3)))
        (folder / "workers").write_text("localhost\n" * workers)
        settings = {"coordinator.data-dir": folder / "data", "io.tmp.dirs": folder, "worker.slots": slots}
        (folder / "flott.yaml").write_text("".join(f"{key}: {value}\n" for key, value in settings.items()))

    def run(self, *command: str | Path) -> str:
        own = {
            "FLOTT_BIN": str(self.programs / "flott"),
            "FLOTT_CONFIG_DIR": str(self.folder),
            "FLOTT_LOG_DIR": str(self.folder / "log"),
            "FLOTT_PID_DIR": str(self.folder / "log"),
            "FLOTT_COORDINATOR": ",".join(f"localhost:{port}" for port in self.rest),
        }
        return subprocess.run(command, env=os.environ | own, check=True, stdout=subprocess.PIPE, text=True, timeout=PATIENCE_SECONDS).stdout

    def start(self) -> None:
        """Starts the processes that do not run."""
        self.run(ROOT / "scripts/start-cluster.sh")

    def stop(self) -> None:
        self.run(ROOT / "scripts/stop-cluster.sh")

    def process(self, name: str) -> int:
        return int((self.folder / f"log/flott-{name}.pid").read_text())

    def get(self, path: str, member: int = 0) -> Any:
        return ask(self.rest[member], path)

    def of_job(self, path: str = "", member: int = 0) -> Any:
        return self.get(f"/jobs/{self.job}{path}", member)

    def leader(self, member: int = 0) -> int | None:
        members = (self.get("/coordinators", member) or {}).get("coordinators", [])
        return next((self.control.index(int(one["address"].split(":")[1])) for one in members if one["role"] == "LEADER"), None)

    def set_rate(self, rate: int) -> None:
        with (self.folder / "rates").open("a") as rates:
            rates.write(f"{time.time() * 1000:.0f} {rate}\n")

    def submit(self, parallelism: int, microseconds: int, kind: str, *settings: str) -> None:
        usual = ["execution.checkpointing.interval=1 s", f"execution.checkpointing.dir={self.folder}/checkpoints"]
        flags = ["-d", "--json", f"-p{parallelism}", *(f"-D{pair}" for pair in [*usual, *settings])]
        said = self.run(self.programs / "flott", "run", *flags, self.programs / "test_job", "load", self.folder, str(microseconds), kind)
        self.job = json.loads(said.splitlines()[0])["job"]
        wait(lambda: all(vertex["status"] == "RUNNING" for vertex in self.of_job()["vertices"]), 0.1)

    def checkpoints(self, member: int = 0) -> list[Any]:
        """The latest completed ones, oldest first."""
        history = (self.of_job("/checkpoints", member) or {}).get("history", [])
        return sorted((one for one in history if one["status"] == "COMPLETED"), key=lambda one: one["id"])

    def output_times(self) -> list[float]:
        return sorted(int(word) / 1000 for word in (self.folder / "times").read_text().split())


@contextmanager
def running(programs: Path, workers: int = 2, slots: int = 1) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(programs, Path(folder), workers, slots)
        try:
            cluster.start()
            yield cluster
        finally:
            cluster.stop()
