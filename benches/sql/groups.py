"""Aggregates of one large group: their cost, their memory, and what a checkpoint writes once few rows come."""

import subprocess
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from engines import Failure, Settings, with_settings

SLOW_ROWS_PER_SECOND = 10
CHECKPOINTS = 5
# The values are all different, and in no order.
VALUE = "MOD(id * 48271, 2147483647)"
# Each has a title, the settings of batch mode or none, and a call over the values `v` of a table.
QUERIES: list[tuple[str, Settings, str, str]] = [
    ("`PERCENTILE`", {}, "PERCENTILE(v, 0.99)", "inserts"),
    ("the same in batch mode", {"execution.runtime-mode": "batch"}, "PERCENTILE(v, 0.99)", "inserts"),
    ("`LAST_VALUE` of an updating table", {}, "LAST_VALUE(v)", "updates"),
]


def source(name: str, first: int, last: int, rate: int) -> str:
    return f"""CREATE TABLE {name} (id BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '{rate}',
        'fields.id.kind' = 'sequence', 'fields.id.start' = '{first}', 'fields.id.end' = '{last}');"""


def script(call: str, table: str, rows: int, is_endless: bool = False) -> str:
    """It prints the number of rows so far. The union makes `updates` an updating table without a second large state."""
    ids = "(SELECT id FROM bulk UNION ALL SELECT id FROM slow)" if is_endless else "bulk"
    return f"""{source("bulk", 1, rows, 10**9)}{source("slow", rows + 1, 10**9, SLOW_ROWS_PER_SECOND)}
        CREATE VIEW inserts AS SELECT {VALUE} AS v FROM {ids};
        CREATE VIEW updates AS SELECT v FROM inserts UNION ALL SELECT COUNT(*) FROM inserts;
        SELECT COUNT(*), {call} FROM {table};"""


def files(folder: Path) -> dict[Path, int]:
    sizes = {}
    # Checkpoints come and go meanwhile.
    with suppress(FileNotFoundError):
        for path in filter(Path.is_file, folder.rglob("*")):
            sizes[path] = path.stat().st_size
    return sizes


def checkpoint_kib(executable: str, call: str, table: str, rows: int) -> float:
    """The average of some checkpoints, from the second one after the bulk of the rows."""
    with tempfile.TemporaryDirectory(prefix="flott-bench-") as folder:
        settings = {"parallelism.default": "1", "execution.checkpointing.interval": "1 s", "execution.checkpointing.dir": folder}
        command = [executable, "sql", "-o", "csv", "-e", with_settings(settings, script(call, table, rows, is_endless=True))]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
            try:
                if not any(line.startswith("+") and int(line.split(",")[1]) > rows for line in process.stdout or []):
                    raise Failure("the job has ended")
                seen: dict[Path, int] = {}
                # The bytes of all files so far, as each checkpoint completes.
                totals: list[int] = []
                while len(totals) < CHECKPOINTS + 3:
                    if process.poll() is not None:
                        raise Failure("the job has ended")
                    now = files(Path(folder))
                    is_new = any(path.name == "_metadata" and path not in seen for path in now)
                    seen |= now
                    totals += [sum(seen.values())] if is_new else []
                    time.sleep(0.05)
                return (totals[-1] - totals[2]) / CHECKPOINTS / 1024
            finally:
                process.terminate()
