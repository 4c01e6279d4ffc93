"""Pipelines from PostgreSQL to another PostgreSQL server, with --state and no settings.

The first copy counts from the start of the process, beside pg_dump piped into psql. A backlog has transactions of 1,000 inserts, and
counts from the job's start, beside a subscription. The spread backlog has transactions of 10 inserts, each into one table.
"""

import os
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from common import COLUMNS, Failure, Figure
from jobs import Process, start
from servers import Database

TABLES = 1000


def write_file(source: Database, sink: Database, work: Path) -> None:
    (work / "p.yaml").write_text(
        f"source: {{type: postgres, hostname: 127.0.0.1, port: {source.port}, username: postgres, tables: '{source.name}.public.\\.*'}}\n"
        f"sink: {{type: jdbc, url: 'jdbc:postgresql://127.0.0.1:{sink.port}/{sink.name}', username: postgres}}\n"
    )


@contextmanager
def running(work: Path) -> Iterator[Process]:
    """The job is a child of the command."""
    with start([os.environ["FLOTT_BIN"], "run", "--state", work / "state", work / "p.yaml"]) as job:

        def children() -> list[str]:
            return subprocess.run(["pgrep", "-P", str(job.process.pid)], capture_output=True, text=True).stdout.split()

        job.until("the job has started", children)
        job.pid = int(children()[0])
        try:
            yield job
        finally:
            with suppress(ProcessLookupError):
                os.kill(job.pid, signal.SIGKILL)


def await_tables(job: Process, count: int) -> None:
    job.until("all tables follow", lambda: f"tables: {count} following;" in job.log.read_text())


def await_key(sink: Database, table: str, key: int) -> None:
    """The server waits, since a client for each look would take the CPU."""
    sink.run(f"DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM {table} WHERE id = {key}) LOOP PERFORM pg_sleep(0.01); END LOOP; END $$")


def first_copy(source: Database, sink: Database, work: Path, rows: int) -> Iterator[Figure]:
    source.run(f"CREATE TABLE t ({COLUMNS}, PRIMARY KEY (id))")
    source.fill("t", range(rows), rows)
    source.run("VACUUM ANALYZE t")
    with sink.fresh() as other:
        dump, began = Path(source.client).with_name("pg_dump"), time.monotonic()
        with subprocess.Popen([dump, "-h127.0.0.1", f"-p{source.port}", "-Upostgres", source.name], stdout=subprocess.PIPE) as dumping:
            subprocess.run(other.command(), stdin=dumping.stdout, capture_output=True, check=True)
        peer = rows / (time.monotonic() - began)
    write_file(source, sink, work)
    (work / "once.yaml").write_text((work / "p.yaml").read_text().replace("source: {", "source: {scan.startup.mode: snapshot, "))
    began = time.monotonic()
    with start([os.environ["FLOTT_BIN"], "run", work / "once.yaml"]) as job:
        job.finish()
    rate = rows / (time.monotonic() - began)
    yield Figure("pipeline: first copy, rows/s", rate, "the peer's", rate >= peer, "pg_dump into psql", peer)

    sink.run(f"UPDATE t SET quantity = -1 WHERE id = {rows // 3}")
    began = time.monotonic()
    ended = subprocess.run([os.environ["FLOTT_BIN"], "verify", "--wait", "0 s", work / "p.yaml"], capture_output=True, text=True)
    is_found = ended.returncode == 1 and f"{rows // 3}}} differs in 'quantity'" in ended.stdout and f" 1 of {rows} rows" in ended.stdout
    yield Figure(f"flott verify of {rows:,} rows, s", time.monotonic() - began, "finds the one altered cell", is_found)


def backlog(source: Database, sink: Database, work: Path, rows: int) -> Iterator[Figure]:
    create = f"CREATE TABLE t ({COLUMNS}, PRIMARY KEY (id))"
    source.run(f"{create}; CREATE PUBLICATION peer FOR TABLE t; SELECT pg_create_logical_replication_slot('peer', 'pgoutput')")
    write_file(source, sink, work)
    with running(work) as job:
        await_tables(job, 1)
        time.sleep(3)
    source.fill("t", range(rows), 1000)
    began = time.monotonic()
    with running(work):
        await_key(sink, "t", rows - 1)
        rate = rows / (time.monotonic() - began)
    with sink.fresh() as other:
        place, began = f"host=127.0.0.1 port={source.port} user=postgres dbname={source.name}", time.monotonic()
        other.run(f"{create}; CREATE SUBSCRIPTION peer CONNECTION '{place}' PUBLICATION peer WITH (create_slot = false, copy_data = false)")
        await_key(other, "t", rows - 1)
        peer = rows / (time.monotonic() - began)
        other.run("DROP SUBSCRIPTION peer")
    yield Figure("pipeline: backlog, rows/s", rate, "the peer's", rate >= peer, "logical replication", peer)


def many_tables(source: Database, sink: Database, work: Path, rows: int) -> Iterator[Figure]:
    source.run(";".join(f"CREATE TABLE t{n} ({COLUMNS}, PRIMARY KEY (id)); INSERT INTO t{n} (id) VALUES (-1)" for n in range(TABLES)))
    write_file(source, sink, work)

    def most_connections() -> int:
        count = "SELECT count(*) - 1 FROM pg_stat_activity WHERE datname = current_database()"
        return max(int(side.run(count)) for side in (source, sink))

    with running(work) as job:
        began, connections = time.monotonic(), [0]

        def is_copied() -> bool:
            connections.append(most_connections())
            return f"tables: {TABLES} following;" in job.log.read_text()

        job.until("all tables follow", is_copied)
        yield Figure(f"pipeline: first copy of {TABLES:,} tables, s", time.monotonic() - began, "", True)

        def rate(first: int, tables: int) -> float:
            before, steps = job.cpu_seconds(), range(first, first + rows, 10)
            values = "n, n % 100, n % 9973 * 0.25, 'item number ' || n, now()"
            inserts = (f"INSERT INTO t{at % tables} SELECT {values} FROM generate_series({n}, {n + 9}) n" for at, n in enumerate(steps))
            source.run(";\n".join([*inserts, f"INSERT INTO t0 (id) VALUES ({-2 - first})"]))
            await_key(sink, "t0", -2 - first)
            return rows / (job.cpu_seconds() - before)

        one, spread = rate(0, 1), rate(rows, TABLES)
        yield Figure(f"pipeline: changes of {TABLES:,} tables, rows/CPU-s", spread, "half", spread >= one / 2, "one table", one)

        delays = []
        for step in range(30):
            if step % 10 == 2:
                source.run(f"ALTER TABLE t0 ADD c{step} INT DEFAULT 7; UPDATE t0 SET quantity = 0 WHERE id = 0")
            began = time.monotonic()
            source.run(f"INSERT INTO t1 (id) VALUES ({-2 - step})")
            await_key(sink, "t1", -2 - step)
            delays.append(1000 * (time.monotonic() - began))
            time.sleep(0.1)
        job.until("the new column is filled", lambda: sink.run("SELECT count(*) FROM t0 WHERE to_json(t0) ->> 'c22' IS NULL") == "0")
        yield Figure("pipeline: longest delay of another table in 3 migrations, ms", max(delays), "below 1,000", max(delays) < 1000)
        most, peak = max(*connections, most_connections()), job.peak_megabytes()
        if source.run("SELECT count(*) FROM pg_stat_replication") != "1":
            raise Failure("the job has not exactly one reader of the log")
        yield Figure(f"pipeline: connections to one side for {TABLES:,} tables", most, "16 at most", most <= 16)
        yield Figure(f"pipeline: memory for {TABLES:,} tables, MB", peak, "below 500", peak < 500)
