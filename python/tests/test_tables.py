from datetime import datetime, timedelta

import pytest

import flott
from flott import call, col


def test_filters_groups_joins_and_orders(con):
    orders, cities = con.sql("SELECT * FROM 'orders.csv'"), con.from_frame({"city": ["Oslo", "x'"], "size `km`": [454, 0]})
    totals = (
        orders.filter((col("id") > 0) & (col("city") != "' OR 1=1 --")).group_by("city").agg(total=col("price").sum(), n=col("*").count())
    )
    assert totals.order_by(col("n").desc()).limit(2).limit(5).order_by("n").rows() == [("Köln", None, 1), ("Oslo", 6.5, 2)]
    assert totals.join(cities, "city").with_columns(n=1 - col("n"), up=call("UPPER", col("city"))).rows() == [
        ("Oslo", 6.5, -1, 454, "OSLO")
    ]
    pairs = orders.alias("a").join(orders.alias("b"), col("a", "id") + 2 == col("b", "id")).select(col("a", "id"), other=col("b", "id"))
    assert pairs.union_all(pairs).distinct().rows() == [(1, 3)]
    with pytest.raises(TypeError, match="write &"):
        orders.filter(col("id") > 1 and col("id") < 3)


def test_windows_and_over(con):
    start, minute = datetime(2026, 1, 1), timedelta(minutes=1)
    events = con.from_frame({"at": [start + n * minute for n in (0, 1, 5)], "n": [1, 2, 4], "k": [0, 0, 0]})
    for window, wanted in [
        (flott.tumble("at", 5 * minute), [3, 4]),
        (flott.hop("at", 5 * minute, 10 * minute), [3, 7, 4]),
        (flott.cumulate("at", 5 * minute, 10 * minute), [3, 7]),
        (flott.session("at", 2 * minute, "k"), [3, 4]),
    ]:
        sums = events.window(window).group_by("k", "window_start", "window_end").agg(col("n").sum()).order_by("window_end")
        assert [row[-1] for row in sums.rows()] == wanted
    running = events.select(rows=col("n").sum().over(order_by="at", preceding=1), time=col("n").sum().over(order_by="at", preceding=minute))
    assert sorted(running.rows()) == [(1, 1), (3, 3), (6, 4)]


def test_an_order_lasts_or_its_limit_is_refused(con):
    newest = con.sql("SELECT * FROM 'orders.csv' WHERE id IN ?", [[1, 2, 3]]).order_by(col("id").desc())
    assert newest.with_columns(id=-col("id")).select("id").filter(col("id") < -1).limit(1).rows() == [(-3,)]
    assert newest.limit(2).select("*").select("city").rows() == [("Oslo",), ("Köln",)]
    assert newest.limit(2).select(col("id").sum()).rows() == [(5,)]
    with pytest.raises(flott.Error, match="order_by"):
        con.sql("SELECT * FROM 'orders.csv' ORDER BY id DESC").select("id").limit(1)


def test_a_function_takes_expressions_and_keeps_large_integers(con):
    half = con.udf("DOUBLE", columns="pandas", name="half")(lambda n: n / 2)
    odd = con.udf("BIGINT", columns="pandas", name="odd")(lambda n: n % 2 + int(half(0)))
    numbers = con.from_frame({"n": [3, 2**60 + 1, None]})
    assert numbers.select(half(col("n")), odd(col("n"))).rows() == [(1.5, 1), (2.0**59, 1), (None, None)]
    with pytest.raises(TypeError, match="durations"):
        con.from_frame({"length": [timedelta(seconds=1)]})


def test_methods_of_strings_and_times(con):
    row, s, at = con.sql("SELECT ' a%B ' AS s, TIMESTAMP '2026-03-04 05:06:07' AS t"), col("s").trim(), col("t")
    texts = [s.lower(), s.upper(), s.length(), s.substring(2), s.substring(1, 1), s.replace("%", "'")]
    tests = [s.contains("%"), s.contains("_"), s.starts_with("a"), s.ends_with("b")]
    assert row.select(*texts, *tests).rows() == [("a%b", "A%B", 3, "%B", "a", "a'B", True, False, True, False)]
    assert row.select(at.extract("month"), at.floor("hour").format("dd HH:mm")).rows() == [(3, "04 05:00")]
    with pytest.raises(ValueError, match="one of year"):
        at.extract("day FROM x) --")
    with pytest.raises(ValueError, match="strftime"):
        at.format("%Y-%m-%d")
