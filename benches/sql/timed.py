"""Jobs that follow event time: `OVER`, distinct counts in windows, a temporal join, and Nexmark's pattern queries.

At scale 1 there are a million payments, 10 ms apart and up to a second out of order, of 10,000 accounts in 100 currencies. For every
ten payments there is one new rate. With a hot key, one account has half of the payments, and one currency half of the payments and rates.
"""

from pathlib import Path

import nexmark
from engines import duckdb
from shop import Shape

PATTERNS = ["q0", "q1", "q2", "q3"]
TIME = "ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND"
TABLES = {
    "payments": f"id BIGINT, account STRING, currency STRING, amount DECIMAL(10, 2), {TIME}",
    "rates": f"currency STRING, rate DECIMAL(10, 4), {TIME}",
}
VERSIONS = """CREATE VIEW versions AS SELECT currency, rate, ts
    FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY currency ORDER BY ts DESC) AS place FROM rates) WHERE place = 1;\n"""


def over(name: str, title: str, frame: str) -> Shape:
    query = f"""SELECT id, COUNT(*) OVER w, SUM(amount) OVER w, MAX(amount) OVER w FROM payments
        WINDOW w AS (PARTITION BY account ORDER BY ts {frame} PRECEDING AND CURRENT ROW)"""
    return Shape(name, title, False, "id BIGINT, payments BIGINT, total DECIMAL(38, 2), highest DECIMAL(10, 2)", query)


def distinct(window: str, title: str, intervals: str) -> Shape:
    query = f"""SELECT currency, COUNT(DISTINCT account), COUNT(*) FROM {window}(TABLE payments, DESCRIPTOR(ts), {intervals})
        GROUP BY window_start, window_end, currency"""
    return Shape(window.lower(), title, False, "currency STRING, accounts BIGINT, payments BIGINT", query)


SHAPES = [
    over("rows", "`OVER` the last 20 rows", "ROWS BETWEEN 19"),
    over("range", "`OVER` the last 10 minutes", "RANGE BETWEEN INTERVAL '10' MINUTE"),
    over("unbounded", "`OVER` all earlier rows", "RANGE BETWEEN UNBOUNDED"),
    distinct("HOP", "distinct count of the last 10 minutes, each minute", "INTERVAL '1' MINUTE, INTERVAL '10' MINUTE"),
    distinct("CUMULATE", "distinct count of the day so far, each minute", "INTERVAL '1' MINUTE, INTERVAL '1' DAY"),
    Shape(
        "temporal",
        "temporal join",
        False,
        "id BIGINT, account STRING, converted DECIMAL(21, 6)",
        """SELECT p.id, p.account, p.amount * v.rate
           FROM payments p JOIN versions FOR SYSTEM_TIME AS OF p.ts AS v ON p.currency = v.currency""",
    ),
]


def script(shape: Shape, folder: Path) -> str:
    tables = [
        f"CREATE TABLE {name} ({columns}) WITH ('connector' = 'filesystem', 'path' = 'file://{folder}/{name}.csv', 'format' = 'csv');\n"
        for name, columns in TABLES.items()
    ]
    sink = f"CREATE TABLE results ({shape.columns}) WITH ('connector' = 'blackhole');\n"
    return "".join(tables) + VERSIONS + sink + f"INSERT INTO results {shape.query};\n"


def pattern_script(queries: Path, query: str, folder: Path, is_hot: bool) -> str:
    """With a hot key, the view gives the bids at even milliseconds to one auction and bidder."""
    text = nexmark.script(queries, query, folder, nexmark.in_files(folder))
    is_even = "MOD(EXTRACT(MILLISECOND FROM `dateTime`), 2) = 0"
    for key in ("auction", "bidder") if is_hot else ():
        text = text.replace(f"bid.{key},", f"CASE WHEN {is_even} THEN 0 ELSE bid.{key} END AS {key},")
    return text


def generate(data: Path, payments: int, is_hot: bool) -> Path:
    """Returns the folder of the files, which are made once."""
    folder = data / f"payments-{payments}{'-hot' if is_hot else ''}"
    if not (folder / "complete").exists():
        folder.mkdir(parents=True, exist_ok=True)
        duckdb(f"""
            CREATE MACRO pick(i, salt, n) AS (hash(i * 16 + salt) % n::UBIGINT)::BIGINT;
            CREATE MACRO one_of(i, salt, n) AS CASE WHEN {is_hot} AND pick(i, 0, 2) = 0 THEN 0 ELSE pick(i, salt, n) END;
            COPY (SELECT i, 'account-' || one_of(i, 1, {max(1, payments // 100)}), 'C' || one_of(i, 2, 100),
                    (pick(i, 3, 100000) / 100)::DECIMAL(10, 2), TIMESTAMP '2026-01-01' + to_milliseconds(i * 10 + pick(i, 4, 900))
                  FROM range({payments}) t(i)) TO '{folder}/payments.csv' (HEADER false);
            COPY (SELECT 'C' || one_of(i, 5, 100), (pick(i, 6, 100000) / 10000)::DECIMAL(10, 4),
                    TIMESTAMP '2026-01-01' + to_milliseconds(i * 100)
                  FROM range({payments // 10}) t(i)) TO '{folder}/rates.csv' (HEADER false);""")
        (folder / "complete").touch()
    return folder
