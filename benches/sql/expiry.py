"""The size of checkpoints and of the process over time, for endless jobs with new keys and one hot key."""

import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from engines import Failure, Settings, with_settings

ROWS_PER_SECOND = 20_000
# Every tenth row has the key 0, and the others are new.
TABLES = f"""
    CREATE TABLE generated (id BIGINT, amount INT) WITH ('connector' = 'datagen', 'rows-per-second' = '{ROWS_PER_SECOND}',
      'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '1000000000000');
    CREATE VIEW events AS SELECT id, IF(MOD(id, 10) = 0, 0, id) AS k, amount FROM generated;
    CREATE TABLE results (a BIGINT, b BIGINT) WITH ('connector' = 'blackhole');
"""
QUERIES = {
    "distinct count": "SELECT k, COUNT(DISTINCT amount) FROM events GROUP BY k",
    "left join": "SELECT a.id, b.amount FROM events a LEFT JOIN events b ON a.k = b.id",
    "top 3 over sums": """SELECT id, total FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY total DESC) AS place
        FROM (SELECT k, id, SUM(CAST(amount AS BIGINT)) AS total FROM events GROUP BY k, id)) WHERE place <= 3""",
    "`IN`": "SELECT id, amount FROM events WHERE id - 5 IN (SELECT k FROM events)",
    "`NOT EXISTS`": """SELECT id, amount FROM events a
        WHERE NOT EXISTS (SELECT * FROM events b WHERE b.k = a.id AND b.amount > a.amount)""",
}


def size_mib(folder: Path) -> float:
    total = 0
    # Checkpoints come and go meanwhile.
    with suppress(FileNotFoundError):
        for path in folder.rglob("*"):
            with suppress(FileNotFoundError):
                total += path.stat().st_size if path.is_file() else 0
    return total / 2**20


def follow(executable: str, query: str, settings: Settings, seconds: int, points: int) -> Iterator[tuple[float, float]]:
    """The largest size of the checkpoints, and then the resident memory, in MiB, for each of so many periods."""
    with tempfile.TemporaryDirectory(prefix="flott-bench-") as folder:
        settings = {"parallelism.default": "1", "execution.checkpointing.interval": "1 s", "execution.checkpointing.dir": folder} | settings
        script = with_settings(settings, f"{TABLES}INSERT INTO results {query};")
        with subprocess.Popen([executable, "sql", "-e", script], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
            try:
                for _ in range(points):
                    sizes = []
                    for _ in range(seconds // points):
                        time.sleep(1)
                        sizes.append(size_mib(Path(folder)))
                    if process.poll() is not None:
                        raise Failure(process.communicate()[1])
                    yield max(sizes), int(Path(f"/proc/{process.pid}/statm").read_text().split()[1]) / 256
            finally:
                process.terminate()
