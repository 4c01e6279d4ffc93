"""The measured jobs, in SQL that Flott and Flink both run."""

from pathlib import Path

# As good as no limit.
FULL_SPEED = 1_000_000_000


def table(name: str, columns: str, connector: str, options: dict[str, object] | None = None) -> str:
    pairs = ", ".join(f"'{key}' = '{value}'" for key, value in {"connector": connector, **(options or {})}.items())
    return f"CREATE TABLE {name} ({columns}) WITH ({pairs});\n"


def between(column: str, low: int, high: int) -> dict[str, object]:
    return {f"fields.{column}.min": low, f"fields.{column}.max": high}


def sequence(column: str, last: int) -> dict[str, object]:
    return {f"fields.{column}.kind": "sequence", f"fields.{column}.start": 1, f"fields.{column}.end": last}


def small(folder: Path, updates_per_second: int) -> str:
    """A GROUP BY of 1,000 orders, joined with 100 customers. Their folders are monitored, so the job never ends."""
    script = ""
    for name, columns, lines in [
        ("orders", "id INT, amount INT", [f"{number},1\n" for number in range(1000)]),
        ("customers", "id INT, name STRING", [f"{number},customer {number}\n" for number in range(100)]),
    ]:
        (folder / name).mkdir(parents=True, exist_ok=True)
        (folder / name / "rows.csv").write_text("".join(lines))
        script += table(name, columns, "filesystem", {"path": folder / name, "format": "csv", "source.monitor-interval": "1 h"})
    changes = "orders"
    if updates_per_second:
        options = {"rows-per-second": updates_per_second, **between("id", 0, 999), **between("amount", 1, 100)}
        script += table("updates", "id INT, amount INT", "datagen", options)
        changes = "(SELECT * FROM orders UNION ALL SELECT * FROM updates)"
    return (
        script
        + table("sink", "id INT, name STRING, total BIGINT", "blackhole")
        + f"""INSERT INTO sink SELECT o.id, c.name, o.total
              FROM (SELECT id, SUM(CAST(amount AS BIGINT)) AS total FROM {changes} GROUP BY id) o
              JOIN customers c ON MOD(o.id, 100) = c.id;\n"""
    )


def generated(name: str, rows: int, keys: int) -> str:
    """Rows of about 100 bytes, with random keys."""
    options = {"rows-per-second": FULL_SPEED, "number-of-rows": rows, "fields.text.length": 80}
    return table(name, "id BIGINT, amount BIGINT, text STRING", "datagen", options | between("id", 1, keys) | between("amount", 1, 1000))


def aggregate(megabytes: int) -> str:
    """Each group is updated four times."""
    keys = megabytes * 10_000
    return (
        generated("events", 4 * keys, keys)
        + table("sink", "id BIGINT, events BIGINT, total BIGINT, text STRING", "blackhole")
        + "INSERT INTO sink SELECT id, COUNT(*), SUM(amount), MAX(text) FROM events GROUP BY id;\n"
    )


def join(megabytes: int, tables: int) -> str:
    """A row has one partner on average. Each join has its own key, and stores the result of the one before."""
    stored_rows = tables + sum(range(2, tables))
    rows = megabytes * 10_000 // stored_rows
    names = [f"t{number}" for number in range(tables)]
    joins = "".join(f" JOIN t{n + 1} ON MOD(t{n}.id * 7 + t{n}.amount, {rows}) + 1 = t{n + 1}.id" for n in range(tables - 1))
    return (
        "".join(generated(name, rows, rows) for name in names)
        + table("sink", ", ".join(f"{name} STRING" for name in names), "blackhole")
        + f"INSERT INTO sink SELECT {', '.join(f'{name}.text' for name in names)} FROM t0{joins};\n"
    )


def loaded(megabytes: int) -> str:
    """Stores random strings of 1,000 bytes, and prints a piece of 200 of them each second."""
    rows = megabytes * 1000
    return (
        table(
            "stored",
            "id BIGINT, text STRING",
            "datagen",
            {"rows-per-second": FULL_SPEED, "fields.text.length": 1000, **sequence("id", rows)},
        )
        + table("probes", "id BIGINT, place INT", "datagen", {"rows-per-second": 200, **between("id", 1, rows), **between("place", 1, 990)})
        + table("sink", "piece STRING", "print")
        # The piece depends on both sides, so no planner can store less than the whole string.
        + "INSERT INTO sink SELECT SUBSTRING(s.text, p.place, 4) FROM probes p JOIN stored s ON p.id = s.id;\n"
    )


def three_aggregates() -> str:
    keys = between("a", 1, 100) | between("b", 1, 100) | between("c", 1, 100)
    counts = " UNION ALL ".join(f"SELECT {key}, COUNT(*) FROM events GROUP BY {key}" for key in "abc")
    return (
        table("events", "a INT, b INT, c INT", "datagen", {"rows-per-second": 400, **keys})
        + table("sink", "id INT, events BIGINT", "blackhole")
        + f"INSERT INTO sink {counts};\n"
    )
