"""Change capture: the snapshot and the log beside Debezium."""

import os
from collections.abc import Iterator
from pathlib import Path

from common import COLUMNS, KEY, SCRIPTS, Failure, Figure
from jobs import Process, flott, last_checkpoint, start, wait_for_checkpoint
from servers import Database

PER_TRANSACTION = 1000
# Debezium's uncounted share of the rows.
WARM_UP = 0.4


def counting(database: Database, *counts: int) -> str:
    """A job that reads every column, and prints a line when it has exactly one of these numbers of rows."""
    return f"""
        CREATE TABLE items ({COLUMNS}, {KEY}) WITH ({database.cdc("items")});
        CREATE TABLE totals (n BIGINT, ids BIGINT, quantities BIGINT, prices BIGINT, names BIGINT, times BIGINT)
          WITH ('connector' = 'print');
        INSERT INTO totals SELECT COUNT(*), SUM(id), COUNT(quantity), COUNT(price), COUNT(name), COUNT(updated) FROM items
        HAVING COUNT(*) IN ({", ".join(map(str, counts))})"""


def wait_for_count(job: Process, rows: int) -> None:
    """The keys are the numbers from 0."""
    while f"[{rows}, " not in (line := job.line()):
        pass
    if f"[{rows}, {rows * (rows - 1) // 2}, {rows}, {rows}, {rows}, {rows}]" not in line:
        raise Failure(f"wrong totals for {rows} rows: {line}")


def debezium(database: Database, rows: int) -> list[str | Path]:
    settings = {
        "name": "peer",
        "topic.prefix": "peer",
        "offset.storage": "org.apache.kafka.connect.storage.MemoryOffsetBackingStore",
        "database.hostname": "127.0.0.1",
        "database.port": str(database.port),
        "database.user": database.user,
        "database.password": "",
    }
    if database.is_postgres:
        settings |= {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "plugin.name": "pgoutput",
            "database.dbname": database.name,
            "database.sslmode": "disable",
            "table.include.list": "public.items",
        }
    else:
        settings |= {
            "connector.class": "io.debezium.connector.mysql.MySqlConnector",
            "database.server.id": "4711",
            "database.include.list": database.name,
            "table.include.list": f"{database.name}.items",
            "include.schema.changes": "false",
            "schema.history.internal": "io.debezium.relational.history.MemorySchemaHistory",
        }
    return [SCRIPTS / "debezium.sh", "run", str(rows), *map("=".join, settings.items())]


def warm_speed(peer: Process, rows: range) -> float:
    while (first := int(peer.line())) < rows.start + len(rows) * WARM_UP:
        pass
    if first >= rows.stop:
        raise Failure("no rows were left after Debezium's warm-up; raise --rows")
    before = peer.cpu_seconds()
    while int(peer.line()) < rows.stop:
        pass
    return (rows.stop - first) / max(peer.cpu_seconds() - before, 1 / os.sysconf("SC_CLK_TCK"))


def reading(database: Database, work: Path, rows: int, wanted: set[str]) -> Iterator[Figure]:
    """Both read the snapshot and wait. Then the log is written, and each reads it."""

    def figure(what: str, speed: float, peer: float, times: int) -> Figure:
        return Figure(f"{database.title} {what}, rows per CPU-second", speed, f"{times} times", speed >= times * peer, "Debezium", peer)

    stored, logged = range(rows), range(rows, 2 * rows)
    database.create("items")
    database.fill("items", stored, rows)
    database.run("VACUUM ANALYZE items" if database.is_postgres else "ANALYZE TABLE items")
    sql = counting(database, stored.stop, logged.stop)
    with flott(sql, work / "snapshot") as job:
        wait_for_count(job, stored.stop)
        speed = rows / job.cpu_seconds()
        wait_for_checkpoint(job, work / "snapshot")
    with start(debezium(database, rows)) as peer:
        snapshot = figure("snapshot", speed, warm_speed(peer, stored), 15)
        if "snapshot" in wanted:
            yield snapshot
        if "log" not in wanted:
            return
        database.fill("items", logged, PER_TRANSACTION)
        if peer.process.stdin:
            peer.process.stdin.write(b"\n")
        peer_speed = warm_speed(peer, logged)
    with flott(sql, work / "log", ["-s", str(last_checkpoint(work / "snapshot"))]) as job:
        wait_for_count(job, logged.stop)
        yield figure("log", rows / job.cpu_seconds(), peer_speed, 15)
