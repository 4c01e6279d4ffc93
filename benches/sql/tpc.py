"""Tables and queries derived from TPC-H and TPC-DS. The figures are not comparable with published TPC results."""

import csv
import math
import re
import shutil
import subprocess
from pathlib import Path

from engines import Failure, duckdb

Row = list[str | None]


def generate(data: Path, suite: str, scale: float) -> Path:
    """Returns the folder of the Parquet files, which are made once."""
    folder = data / f"{suite}-{scale:g}"
    if not folder.exists():
        partial = folder.with_name(f"{folder.name}-partial")
        shutil.rmtree(partial, ignore_errors=True)
        subprocess.run(["tpcgen-cli", suite, "parquet", "-s", f"{scale:g}", "-o", partial], check=True, capture_output=True)
        partial.rename(folder)
    return folder


def duckdb_views(folder: Path) -> str:
    return "".join(f"CREATE VIEW {path.stem} AS FROM '{path}';\n" for path in sorted(folder.glob("*.parquet")))


def tables(folder: Path) -> str:
    columns = duckdb(duckdb_views(folder), "SELECT table_name, column_name, data_type FROM duckdb_columns() WHERE NOT internal", rows=True)
    return "".join(
        f"CREATE TABLE `{path.stem}` ({', '.join(f'`{name}` {kind}' for table, name, kind in columns if table == path.stem)}) "
        f"WITH ('connector' = 'filesystem', 'path' = 'file://{path}', 'format' = 'parquet');\n"
        for path in sorted(folder.glob("*.parquet"))
    )


def statements(path: Path) -> tuple[str, list[str]]:
    """The views and the queries of a file, with intervals and quotes as Flink spells them, and names in one case."""
    text = re.sub(r"--.*", "", path.read_text()).replace('"', "`")
    text = re.sub(r"(?i)interval '(\d+) days'|\b(\d+) days\b(?![^`\n]*`)", lambda found: f"interval '{found[1] or found[2]}' day", text)
    text = re.sub(r"('[^']*')|\w+", lambda found: found[1] or found[0].lower(), text)
    # DuckDB reserves this word, which q90 has as an alias.
    text = text.replace(") at,", ") `at`,")
    parts = [part.strip() for part in text.split(";") if part.strip() and not part.strip().lower().startswith("drop")]
    views = "".join(f"{part};\n" for part in parts if part.lower().startswith("create"))
    return views, [part for part in parts if not part.lower().startswith("create")]


def files(queries: Path) -> list[Path]:
    return sorted(queries.glob("*.sql"), key=lambda path: int(re.sub(r"\D", "", path.stem) or 0))


def compare(output: str, wanted: list[Row]) -> None:
    """Flott's CSV against DuckDB's rows, in any order. Averages have different scales, so numbers may differ slightly."""

    def value(text: str | None) -> tuple[float, str]:
        try:
            return float(text or ""), ""
        except ValueError:
            return 0, text or ""

    def rows(all_rows: list[Row]) -> list[list[tuple[float, str]]]:
        return sorted(([value(text) for text in row] for row in all_rows), key=lambda row: [(round(one, 3), text) for one, text in row])

    found: list[Row] = [list(row) or [None] for row in csv.reader(output.splitlines()[1:])]
    if len(found) != len(wanted):
        raise Failure(f"{len(found)} rows, but DuckDB has {len(wanted)}")
    for ours, theirs in zip(rows(found), rows(wanted), strict=True):
        pairs = zip(ours, theirs, strict=True)
        if not all(math.isclose(one[0], other[0], rel_tol=1e-9, abs_tol=1e-5) and one[1] == other[1] for one, other in pairs):
            raise Failure(f"the row {ours} is {theirs} in DuckDB")


def with_integer_arithmetic(query: str) -> str:
    """For DuckDB: as in Flink, the quotient, average and deviation of integers are integers. A macro cannot have a window."""
    macros = "".join(
        f"CREATE MACRO flink_{name}(x) AS IF(typeof(min(x)) IN ('INTEGER', 'BIGINT'), trunc({name}(x)), {name}(x));"
        for name in ("avg", "stddev_samp")
    )
    query = re.sub(r"\b(avg|stddev_samp)\s*\((?!\s*sum)", r"flink_\1(", query)
    # The macros give doubles, so q39's quotient of two of them needs truncating too.
    return f"SET integer_division = true; {macros} {query.replace('stdev/mean', 'trunc(stdev/mean)')}"
