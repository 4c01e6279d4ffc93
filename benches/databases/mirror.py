"""A captured table is copied into another database with default settings: latency, a backlog, and one large transaction."""

import subprocess
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path

from common import COLUMNS, KEY, Failure, Figure
from jobs import Process, flott
from servers import Database

COMMITS_PER_SECOND = 1000
CHANGES_PER_COMMIT = 5
WARM_UP_SECONDS = 2
BACKLOG_PER_TRANSACTION = 1000
AT_ONCE = ", 'sink.delivery-guarantee' = 'at-least-once'"


def copying(source: Database, sink: Database, table: str, columns: str, state: Path, more: str = "") -> AbstractContextManager[Process]:
    """The same arguments resume the job."""
    sql = f"""
        CREATE TABLE origin ({columns}, {KEY}) WITH ({source.cdc(table)});
        CREATE TABLE mirror ({columns}, {KEY}) WITH ({sink.jdbc(table)}{more});
        INSERT INTO mirror SELECT * FROM origin"""
    return flott(sql, flags=["--state", state])


def wait_for_key(job: Process, sink: Database, table: str, key: int) -> None:
    job.until(f"the key {key} arrives", lambda: sink.run(f"SELECT id FROM {table} WHERE id = {key}"))


def wait_for_rows(job: Process, sink: Database, table: str, rows: int) -> None:
    job.until(f"{rows} rows arrive", lambda: sink.run(f"SELECT COUNT(*) FROM {table}") == str(rows))


def reach_the_log(job: Process, source: Database, sink: Database, table: str) -> None:
    """Adds two rows. The first may come with the snapshot."""
    for key in (-1, -2):
        source.run(f"INSERT INTO {table} (id) VALUES ({key})")
        wait_for_key(job, sink, table, key)


def memory(source: Database, sink: Database, work: Path, rows: int) -> Iterator[Figure]:
    source.create("items")
    sink.create("items")
    with copying(source, sink, "items", COLUMNS, work) as job:
        reach_the_log(job, source, sink, "items")
        source.fill("items", range(rows), rows)
        wait_for_key(job, sink, "items", rows - 1)
        wait_for_rows(job, sink, "items", rows + 2)
        peak = job.peak_megabytes()
    yield Figure(f"{source.title}, one transaction of {rows:,} rows, peak MB", peak, "at most 300", peak <= 300)


def backlog(source: Database, sink: Database, work: Path, rows: int) -> Iterator[Figure]:
    """The job is stopped while the rows are written. The time counts from its next start."""

    def rate(table: str, more: str) -> float:
        source.create(table)
        sink.create(table)
        with copying(source, sink, table, COLUMNS, work / table, more) as job:
            reach_the_log(job, source, sink, table)
            job.until("a checkpoint is complete", lambda: any((work / table).glob("*/*/chk-*/_metadata")))
        source.fill(table, range(rows), BACKLOG_PER_TRANSACTION)
        began = time.monotonic()
        with copying(source, sink, table, COLUMNS, work / table, more) as job:
            wait_for_key(job, sink, table, rows - 1)
            seconds = time.monotonic() - began
            wait_for_rows(job, sink, table, rows + 2)
        if source.is_postgres:
            source.run("SELECT pg_terminate_backend(active_pid, 10000) FROM pg_replication_slots")
            source.run(f"SELECT pg_drop_replication_slot('{source.name}')")
        return rows / seconds

    held, at_once = rate("held", ""), rate("at_once", AT_ONCE)
    name = f"{source.title}, a backlog of {rows:,} rows, rows a second"
    yield Figure(name, held, "0.9 times", held >= 0.9 * at_once, "at-least-once", at_once)


def write_steadily(database: Database, commits: int) -> float:
    """Stamps each row with the server's time before its commit. Returns the commits per second."""
    now = "EXTRACT(EPOCH FROM statement_timestamp()) * 1000000" if database.is_postgres else "UNIX_TIMESTAMP(NOW(6)) * 1000000"
    began = time.monotonic()
    with subprocess.Popen(database.command(), bufsize=0, stdin=subprocess.PIPE) as client:
        for commit in range(commits):
            first = commit * CHANGES_PER_COMMIT
            time.sleep(max(0, began + commit / COMMITS_PER_SECOND - time.monotonic()))
            values = ", ".join(f"({key}, {now})" for key in range(first, first + CHANGES_PER_COMMIT))
            assert client.stdin
            client.stdin.write(f"INSERT INTO events VALUES {values};\n".encode())
    if client.returncode:
        raise Failure("the writer failed")
    return commits / (time.monotonic() - began)


def latency(source: Database, sink: Database, work: Path, seconds: int) -> Iterator[Figure]:
    """From before the commit in the source to the commit in PostgreSQL, which records its time."""
    table = "CREATE TABLE events (id BIGINT PRIMARY KEY, micros BIGINT)"
    source.run(table + ("; ALTER TABLE events REPLICA IDENTITY FULL" if source.is_postgres else ""))
    sink.run(table)
    commits = (WARM_UP_SECONDS + seconds) * COMMITS_PER_SECOND
    with copying(source, sink, "events", "id BIGINT, micros BIGINT", work) as job:
        reach_the_log(job, source, sink, "events")
        rate = write_steadily(source, commits)
        wait_for_rows(job, sink, "events", commits * CHANGES_PER_COMMIT + 2)
    milliseconds = "EXTRACT(EPOCH FROM pg_xact_commit_timestamp(xmin)) * 1000 - micros / 1000.0"
    shares = ", ".join(f"percentile_cont({share}) WITHIN GROUP (ORDER BY {milliseconds})" for share in (0.5, 0.99))
    first = WARM_UP_SECONDS * COMMITS_PER_SECOND * CHANGES_PER_COMMIT
    figures = map(float, sink.run(f"SELECT {shares} FROM events WHERE id >= {first}").split())
    for value, (share, goal) in zip(figures, [("median", 50), ("p99", 250)], strict=True):
        name = f"{source.title}, commit to visible at {rate:,.0f} transactions a second, {share} in ms"
        yield Figure(name, value, f"at most {goal}", value <= goal and rate > 0.95 * COMMITS_PER_SECOND)
