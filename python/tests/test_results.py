import asyncio
import compileall
import os
import signal
import subprocess
import sys
import threading
import time
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from itertools import islice
from pathlib import Path

import pandas
import polars
import pyarrow
import pyarrow.compute
import pytest

import flott

BY_CITY = "SELECT city, COUNT(*) AS n FROM 'orders.csv' GROUP BY city"


def eventually(is_so):
    deadline = time.monotonic() + 90
    while not is_so():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def has_job(con):
    names = subprocess.run(["cat", *Path(f"/proc/{con._gateway.process.pid}/task").glob("*/comm")], capture_output=True).stdout
    return b"flott-job" in names


@pytest.mark.parametrize("mode", ["batch", "streaming"])
def test_every_kind_of_frame_has_the_final_rows(con, mode):
    result, wanted = (
        con.sql(f"SET 'execution.runtime-mode' = '{mode}'; SET 'table.exec.batch-size' = '1'; {BY_CITY}"),
        {"Oslo": 2, "Köln": 1},
    )
    for rows in (result.rows(), result.polars().rows(), result.pandas().values, [row.values() for row in result.arrow().to_pylist()]):
        assert (len(rows), dict(rows)) == (2, wanted)
    assert "| Oslo | 2 |" in repr(result)
    assert result.schema == {"city": "STRING", "n": "BIGINT"}
    assert result.filter(flott.col("n") > 9).polars().shape == (0, 2)


def test_values_come_back_as_they_went_in(con):
    moment = datetime(2026, 3, 1, 12, 30, 5, 123456)
    values = ["'; DROP TABLE t; -- \\ ? ${x}\n😀", -(2**62), 0.1, float("inf"), Decimal("-12345678901234567890.1200"), True, b"\0\xff"]
    values += [
        date(1969, 7, 20),
        moment,
        moment.replace(tzinfo=timezone(timedelta(hours=2))),
        timedelta(days=3, milliseconds=5),
        ["a", None],
    ]
    result = con.sql(f"SELECT {', '.join('?' * len(values))}, '?' -- ?", values)
    for row in (result.rows()[0], result.arrow().to_pylist()[0].values(), result.polars().row(0)):
        assert list(row) == [*values, "?"]
    nested = con.sql("SELECT MAP[1, 'a'] AS m, CAST(ROW('b') AS ROW<s STRING>) AS r, TIME '10:00:00' IS NULL AS t")
    assert nested.rows() == [({1: "a"}, {"s": "b"}, False)]
    assert nested.arrow().to_pylist() == [{"m": [(1, "a")], "r": {"s": "b"}, "t": False}]


def test_errors_have_line_and_column(con):
    with pytest.raises(flott.Error, match="cty") as raised:
        con.sql("SELECT id,\n  cty FROM 'orders.csv'")
    assert (raised.value.line, raised.value.column) == (2, 3)
    with pytest.raises(flott.Error, match="Oslo"):
        con.sql("SELECT CAST(city AS INT) FROM 'orders.csv'").rows()
    assert repr(con.sql("DESCRIBE 'orders.csv'")).startswith("CREATE TABLE `orders`")
    assert con.sql("SHOW TABLES").pandas().empty


def test_a_stream_is_an_iterator_that_ends_with_its_loop(con, ticks):
    counts = con.sql(ticks + "SELECT COUNT(*) FROM ticks")
    assert [change.kind for change in islice(counts, 3)] == ["+I", "-U", "+U"]
    with pytest.raises(flott.Error, match="never ends"):
        counts.polars()
    assert "never ends" in repr(counts)
    assert len(con.sql("SELECT * FROM ticks LIMIT 3").pandas()) == 3
    eventually(lambda: not has_job(con))


def test_ctrl_c_cancels_the_job_and_keeps_the_session(con, ticks):
    con.sql(ticks + "CREATE TABLE sink (n INT) WITH ('connector' = 'blackhole')")
    signal.signal(signal.SIGINT, signal.default_int_handler)
    threading.Thread(target=lambda: (eventually(lambda: has_job(con)), os.kill(os.getpid(), signal.SIGINT))).start()
    with pytest.raises(KeyboardInterrupt):
        con.sql("INSERT INTO sink SELECT * FROM ticks")
    eventually(lambda: not has_job(con))
    job = con.table("ticks").insert_into("sink")
    assert job.status() == "RUNNING"
    job.cancel()
    with pytest.raises(flott.Cancelled):
        job.wait()


def test_a_killed_program_leaves_neither_process_nor_files(ticks):
    program = f"""import flott, os
for change in flott.sql("{ticks} SELECT * FROM ticks"):
    print(flott.default_connection()._gateway.folder, flush=True)
    os.kill(os.getpid(), 9)"""
    # The output ends only with the child, which shares it.
    folder = subprocess.run([sys.executable, "-c", program], stdout=subprocess.PIPE, text=True, timeout=120).stdout.strip()
    assert folder and not os.path.exists(folder)


@pytest.mark.parametrize("make", [dict, pyarrow.table, polars.DataFrame, pandas.DataFrame])
def test_frames_are_tables(con, make):
    query = "WITH o AS (SELECT * FROM 'orders.csv') SELECT id, country FROM o JOIN c USING (city) ORDER BY id DESC"
    first = con.sql(query, c=make({"city": ["Oslo"], "country": ["NO"]}))
    second = con.sql(query, c=make({"city": ["Köln"], "country": ["DE"]}))
    assert (first.rows(), second.rows()) == ([(3, "NO"), (1, "NO")], [(2, "DE")])


def test_large_integers_keep_their_digits_beside_nulls(con):
    con.register("ids", {"id": [2**60 + 1, None]})
    assert con.table("ids").pandas()["id"][0] == 2**60 + 1
    nested = con.sql("SELECT ARRAY[id, NULL] AS items, CAST(ROW(id) AS ROW<n BIGINT>) AS fields FROM ids").pandas()
    assert (int(nested["items"][0][0]), int(nested["fields"][0]["n"])) == (2**60 + 1, 2**60 + 1)


@pytest.mark.parametrize("columns", ["arrow", "pandas", "polars", None])
def test_a_function_is_defined_by_a_decorator_and_can_be_defined_again(con, columns):
    for factor in (2, 3):

        @con.udf("BIGINT", columns=columns)
        def scaled(values, factor=factor):
            return pyarrow.compute.multiply(values, factor) if columns == "arrow" else values * factor

        assert con.sql("SELECT SUM(scaled(id)) FROM 'orders.csv'").rows() == [(6 * factor,)]


def test_a_function_that_is_defined_again_loses_its_bytecode_under_a_prefix(con, tmp_path, monkeypatch):
    monkeypatch.setattr("sys.pycache_prefix", str(tmp_path))
    con.udf("BIGINT", name="again")(lambda values: values)
    compileall.compile_dir(con._gateway.folder, quiet=2)
    [compiled] = tmp_path.rglob(f"flott_udf_*{b'again'.hex()}*.pyc")
    con.udf("BIGINT", name="again")(lambda values: values)
    assert not compiled.exists()


def test_a_registered_frame_can_be_hidden_and_built_on(con):
    con.register("r", {"n": [1]})
    assert con.sql("SELECT * FROM r", r={"n": [7]}).rows() == [(7,)]
    con.register("r", con.sql("SELECT n + 1 AS n FROM r"))
    assert con.table("r").rows() == [(2,)]
    with pytest.raises(flott.Error, match="register"):
        con.sql("CREATE VIEW v AS SELECT * FROM t", t={"n": [1]})


def test_a_retraction_finds_its_row_to_the_nanosecond(con):
    con.sql("SET 'execution.runtime-mode' = 'streaming'; SET 'table.exec.batch-size' = '1'")
    times = {"k": [1, 2, 1], "t": pyarrow.array([1, 2, 5000], pyarrow.timestamp("ns"))}
    assert con.sql("SELECT MAX(t) AS t FROM x GROUP BY k", x=times).polars()["t"].cast(int).sort().to_list() == [2, 5000]


def test_polars_needs_no_pyarrow(con, monkeypatch):
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    assert con.sql("SELECT n + 1 FROM x", x=polars.DataFrame({"n": [1]})).polars().rows() == [(2,)]


def test_a_running_job_keeps_its_working_directory(con, ticks, tmp_path, monkeypatch):
    changes = con.sql(f"{ticks} SELECT * FROM ticks").changes()
    next(changes)
    monkeypatch.chdir(tmp_path.parent)
    with pytest.raises(flott.Error, match="working directory"):
        con.sql("SHOW TABLES")
    changes.close()
    assert len(con.sql(f"SELECT * FROM '{tmp_path.name}/orders.csv'").rows()) == 3


def test_errors_have_codes(con, check_failures):
    check_failures(con)
    with pytest.raises(flott.Error) as raised:
        con.sql("SELECT (1")
    assert raised.value.code == "syntax-error"
    with pytest.raises(flott.Error) as raised:
        con.sql("SELECT cty FROM 'orders.csv'")
    assert (raised.value.code, raised.value.subject, raised.value.suggestion) == ("unknown-column", "cty", "city")


def test_a_notebook_shows_a_table_whose_text_stays_text(con):
    shown = con.sql("SELECT '<b>&' AS `<i>`")._repr_mimebundle_(include=None, exclude=None)
    assert "<th>&lt;i&gt;</th></tr></thead><tbody><tr><td>&lt;b&gt;&amp;</td>" in shown["text/html"]
    assert "| <b>& |" in shown["text/plain"]


def test_a_list_of_dicts_is_a_table_and_an_empty_list_holds_nothing(con):
    table = con.from_frame([{"a": 1}, {"a": 2, "b": "x"}])
    assert table.drop("a").rename({"b": "c"}).schema == {"c": "STRING"}
    counts = [len(con.sql(f"SELECT a FROM t WHERE a {test} ?", [[]], t=table).rows()) for test in ("IN", "NOT IN")]
    assert counts == [0, 2]


def test_a_decorated_function_outlasts_new_files_and_says_what_it_gets(con, tmp_path):
    con.udf("STRING", name="shout")(lambda text: text.upper())
    with pytest.raises(flott.Error, match="add columns=None"):
        con.sql("SET 'python.files' = ?; SELECT shout(city) FROM 'orders.csv'", [tmp_path]).rows()


def test_a_timeout_of_the_user_ends_a_slow_function_and_keeps_the_session(con, tmp_path):
    calls = tmp_path / "calls"

    @con.udf("BIGINT", columns=None)
    def slow(n):
        calls.write_text(str(os.getpid()))
        time.sleep(0.05)
        return n

    def give_up(*_):
        raise TimeoutError("too slow")

    def signal_at_first_call():
        eventually(calls.exists)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    signal.signal(signal.SIGUSR1, give_up)
    threading.Thread(target=signal_at_first_call).start()
    with pytest.raises(TimeoutError, match="too slow"):
        con.sql("SELECT slow(n) FROM t", t={"n": range(5000)}).rows()
    before = calls.stat().st_mtime_ns
    assert con.sql("SELECT 1").rows() == [(1,)]
    time.sleep(0.3)
    assert calls.stat().st_mtime_ns == before


def test_decorators_define_table_functions_and_aggregates(con):
    @con.udtf("ROW<word STRING, at INT>")
    def words(text):
        yield from ((word, at) for at, word in enumerate(text.split()))

    @con.udaf("DOUBLE")
    def middle(values):
        return values.median()

    assert con.sql("SELECT word, `at` FROM (VALUES ('a b')) t (s), LATERAL TABLE(words(s))").rows() == [("a", 0), ("b", 1)]
    assert con.sql("SELECT middle(n) FROM (VALUES (1), (2), (9)) t (n)").rows() == [(2.0,)]
    con.udaf("BIGINT", name="most")(lambda values: values.max())
    assert con.sql("SELECT most(n) FROM x", x={"n": [2**53 + 1, None]}).rows() == [(2**53 + 1,)]
    assert con.sql("SELECT most(n) FROM x WHERE n < 0", x={"n": [1]}).rows() == [(None,)]


def test_write_parquet_leaves_the_final_rows_or_no_file(con, tmp_path):
    path = tmp_path / "out" / "rows-10:30.parquet"
    path.parent.mkdir()
    con.sql("CREATE TABLE few (n INT) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence', 'fields.n.start' = '0', "
            "'fields.n.end' = '99')")  # fmt: skip
    with pytest.raises(flott.Error):
        con.sql("SELECT 1 / (n - 99) FROM few").write_parquet(path)
    assert not list(path.parent.iterdir())
    for query in ("SELECT n FROM few", "SELECT COUNT(*) AS n FROM few GROUP BY n < 10", "SELECT n FROM few WHERE n < 0"):
        con.sql(query).write_parquet(path)
        assert sorted(con.sql(f"SELECT n FROM '{path}'").rows()) == sorted(con.sql(query).rows())


def test_async_for_leaves_the_loop_free_and_cancels_its_job(con):
    con.sql("CREATE TABLE ticks (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '20')")

    async def read(query):
        return [row async for _, row in con.sql(query)]

    async def both():
        idle = asyncio.ensure_future(read("SELECT n FROM ticks WHERE n IS NULL"))
        assert len(await read("SELECT n FROM ticks LIMIT 3")) == 3
        idle.cancel()
        # A query's thread ends once it has cancelled its job.
        while set(threading.enumerate()) - before:
            await asyncio.sleep(0.05)

    before = set(threading.enumerate())
    asyncio.run(asyncio.wait_for(both(), 60))
