"""Runs a script on a cluster with two workers of one slot each, so that half of all exchanged rows cross a socket."""

import os
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import processes
from cluster import Cluster, running, wait

from engines import Cost, Failure, with_settings

SETTINGS = {"parallelism.default": "2", "execution.checkpointing.interval": "1 s", "execution.checkpointing.dir": "file://${WORK}/state"}


@dataclass
class Workers:
    cluster: Cluster

    def cpu(self) -> float:
        """Of the three coordinators, the workers, their executors, and the clients that have ended."""
        servers = [int(file.read_text()) for file in (self.cluster.folder / "log").glob("*.pid")]
        # The executors of a job end with it, and their workers then have their time.
        wait(lambda: not processes.children(servers, zombies=True))
        of_servers = sum(processes.cpu_seconds(server) + processes.reaped_cpu_seconds(server) for server in servers)
        return of_servers + os.times().children_user + os.times().children_system

    def run(self, script: str) -> Cost:
        with tempfile.TemporaryDirectory(dir=self.cluster.folder) as folder:
            path = Path(folder) / "job.sql"
            path.write_text(with_settings(SETTINGS, script).replace("${WORK}", folder))
            cpu, start = self.cpu(), time.monotonic()
            try:
                self.cluster.run(self.cluster.programs / "flott", "sql", "-f", path)
            except subprocess.SubprocessError as error:
                raise Failure(str(error)) from error
            seconds = time.monotonic() - start
            return Cost(self.cpu() - cpu, seconds)


@contextmanager
def two_workers(executable: str) -> Iterator[Workers]:
    with tempfile.TemporaryDirectory() as programs:
        Path(programs, "flott").symlink_to(Path(executable).resolve())
        with running(Path(programs)) as cluster:
            workers = Workers(cluster)
            # The first job uploads the executable.
            workers.run("SELECT COUNT(*) FROM (VALUES (1), (2));")
            yield workers
