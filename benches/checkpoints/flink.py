"""A standalone Flink cluster in place of Flott's, with RocksDB and incremental checkpoints.

Its JIT compilers are not counted. Its `datagen` emits each second's rows at once: most frequent checkpoints then find no change,
and a pause may seem up to a second too long.
"""

import subprocess
import uuid
from contextlib import suppress
from pathlib import Path

from cluster import PATIENCE_SECONDS, ROOT, ask, free_ports, wait

import processes
from sql_cluster import CHECKPOINTS, Failure, Job, Settings, SqlCluster, flags

SCRIPT = str(ROOT / "scripts/lib/flink-sql.sh")
LOOPBACK = [
    "jobmanager.rpc.address",
    "jobmanager.bind-host",
    "taskmanager.host",
    "taskmanager.bind-host",
    "rest.address",
    "rest.bind-address",
]
SETTINGS = {
    **dict.fromkeys(LOOPBACK, "127.0.0.1"),
    "state.backend.type": "rocksdb",
    "execution.checkpointing.incremental": "true",
    "state.backend.rocksdb.use-bloom-filter": "true",
    "pipeline.object-reuse": "true",
    # Only this scheduler rescales a running job.
    "jobmanager.scheduler": "adaptive",
    "jobmanager.adaptive-scheduler.executing.cooldown-after-rescaling": "0 s",
    "s3.path.style.access": "true",
    # It would ask Amazon for them.
    "security.delegation.tokens.enabled": "false",
}
# Flink's start scripts would compute these.
WORKER_RESOURCES = {
    "taskmanager.cpu.cores": 1,
    "taskmanager.memory.managed.size": "1 gb",
    "taskmanager.memory.task.heap.size": "1 gb",
    "taskmanager.memory.task.off-heap.size": "0 b",
    "taskmanager.memory.framework.heap.size": "128 mb",
    "taskmanager.memory.framework.off-heap.size": "128 mb",
    "taskmanager.memory.network.min": "64 mb",
    "taskmanager.memory.network.max": "64 mb",
    "taskmanager.memory.jvm-metaspace.size": "256 mb",
    "taskmanager.memory.jvm-overhead.min": "192 mb",
    "taskmanager.memory.jvm-overhead.max": "192 mb",
}


def cpu_seconds_without_compilers(process: int) -> float:
    total = processes.cpu_seconds(process)
    for thread in Path(f"/proc/{process}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):
            if "CompilerThre" in (thread / "comm").read_text():
                total -= int((thread / "schedstat").read_text().split()[0]) / 1e9
    return total


class FlinkCluster(SqlCluster):
    warm_up_seconds = 20

    def start(self, workers: int, slots: int) -> None:
        plugins = subprocess.run([SCRIPT, "plugins"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
        self.environment |= {"FLINK_PLUGINS_DIR": plugins, "AWS_EC2_METADATA_DISABLED": "true"}
        self.rest, self.control = free_ports(2)
        self.settings = {**self.settings, **SETTINGS, "rest.port": self.rest, "jobmanager.rpc.port": self.control}
        self.folder.mkdir(parents=True, exist_ok=True)
        (self.folder / "config.yaml").write_text("parallelism.default: 1\n")
        self.launch("entrypoint.StandaloneSessionClusterEntrypoint", "coordinator", {})
        wait(lambda: self.servers["coordinator"].poll() is not None or ask(self.rest, "/overview"), 0.2)
        for number in range(1, workers + 1):
            self.launch("taskexecutor.TaskManagerRunner", f"worker-{number}", {**WORKER_RESOURCES, "taskmanager.numberOfTaskSlots": slots})
        wait(lambda: self.get("/overview")["taskmanagers"] == workers, 0.2)

    def launch(self, role: str, name: str, own: Settings) -> None:
        java = [SCRIPT, "java", f"-Djava.io.tmpdir={self.folder / name}", f"org.apache.flink.runtime.{role}"]
        self.spawn(name, [*java, "--configDir", str(self.folder), *flags({**self.settings, **own})])

    def submit(self, script: str, settings: Settings, parallelism: int = 1) -> Job:
        job = Job(self, uuid.uuid4().hex)
        own = {
            "$internal.pipeline.job-id": job.id,
            "execution.target": "remote",
            "parallelism.default": parallelism,
            CHECKPOINTS: (self.folder / "checkpoints").as_uri(),
        }
        pairs = [f"{key}={value}" for key, value in {**self.settings, **own, **settings}.items()]
        command = [SCRIPT, "java", "-XX:TieredStopAtLevel=1", str(Path(__file__).with_name("Submit.java")), script, *pairs]
        ended = subprocess.run(command, env=self.environment, capture_output=True, text=True, timeout=PATIENCE_SECONDS)
        if ended.returncode:
            raise Failure(ended.stderr[:2000])
        return job

    def cpu_seconds(self) -> dict[str, float]:
        workers = sum(map(cpu_seconds_without_compilers, self.workers().values()))
        return {"coordinator": cpu_seconds_without_compilers(self.coordinator()), "workers": workers}

    def rescale(self, job: Job, tasks: int, seconds: float = PATIENCE_SECONDS) -> None:
        wanted = {vertex["id"]: min(tasks, vertex["maxParallelism"]) for vertex in job.get()["vertices"]}
        body = {vertex: {"parallelism": {"lowerBound": count, "upperBound": count}} for vertex, count in wanted.items()}
        self.send("PUT", f"/jobs/{job.id}/resource-requirements", body)
        wait(lambda: {vertex["id"]: vertex["parallelism"] for vertex in job.get()["vertices"]} == wanted, 0.2, seconds)
        job.await_tasks()

    def printed(self) -> str:
        return "worker-*/console"
