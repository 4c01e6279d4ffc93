"""Corners in which a job must give what PyFlink 2.3 gives."""

import sys

import cloudpickle
import pytest

from flott.tableapi import EnvironmentSettings, TableEnvironment, col

cloudpickle.register_pickle_by_value(sys.modules[__name__])


@pytest.fixture(scope="module")
def batch():
    tables = TableEnvironment.create(EnvironmentSettings.in_batch_mode())
    tables.get_config().set("parallelism.default", 2)
    yield tables
    tables._streams.close()


def rows_of(table):
    return [tuple(row) for row in table.execute().collect()]


def letters(table):
    return "".join(row[-1] for row in rows_of(table))


def test_an_order_outlasts_the_next_calls(batch):
    table = batch.from_elements([(1, "a"), (4, "d"), (3, "c"), (2, "b")], ["i", "s"])
    down, s = table.order_by(col("i").desc), col("s")
    batch.create_temporary_view("down", down)

    def sql(selected, rest):
        return batch.sql_query(f"SELECT {selected} FROM {table} {rest}")

    cases = {
        "select": (down.select(s), "dcba"),
        "select, limit": (down.select(s).limit(1), "d"),
        "the name of the key anew": (down.select((-col("i")).alias("i"), s).limit(2), "dc"),
        "filter, star": (down.filter(col("i") < 4).select(col("*")).limit(2), "cb"),
        "alias": (down.alias("x", "y").fetch(1), "d"),
        "limit, select": (down.limit(3).drop_columns(col("i")), "dcb"),
        "limit, limit": (down.limit(3).limit(5, 1), "cb"),
        "offset, select": (down.offset(1).select(s).fetch(2), "cb"),
        "offset, offset": (down.offset(1).offset(1).fetch(1), "b"),
        "two keys": (table.order_by(col("i") % 2, s.desc).select(s), "dbca"),
        "another order": (down.select(s).order_by(s).select(s).limit(1), "a"),
        "aggregate": (down.select(s.min).limit(1), "a"),
        "view": (batch.from_path("down").select(s).limit(3), "dcb"),
        "sql": (sql("*", "ORDER BY i DESC -- last").limit(1), "d"),
        "sql, by position": (sql("-i, s", "ORDER BY 1 LIMIT 3").select(s).offset(1), "cb"),
        "sql, by an alias": (sql("-i AS i, s", "ORDER BY i NULLS LAST").select(s).limit(1), "d"),
        "sql, not selected": (sql("s", "ORDER BY MOD(i, 2), i DESC").select(s.upper_case), "DBCA"),
        "sql, by an aggregate": (sql("s", "GROUP BY s ORDER BY SUM(i) DESC").limit(1), "d"),
    }
    assert {name: letters(one) for name, (one, _) in cases.items()} == {name: wanted for name, (_, wanted) in cases.items()}
    batch.execute_sql("DROP TEMPORARY VIEW down")
    batch.execute_sql("CREATE TEMPORARY VIEW down AS SELECT 'z'")
    assert letters(batch.from_path("down").limit(1)) == "z"


def test_a_limit_after_a_lost_order_is_refused(batch):
    down = batch.from_elements([(1, "a"), (2, "b")], ["i", "s"]).order_by(col("i").desc)
    batch.create_temporary_view("sorted", down)
    for call in (
        lambda: batch.sql_query(f"SELECT s FROM {down}").select(col("s")).limit(1),
        lambda: batch.sql_query("SELECT s FROM sorted LIMIT 1"),
        lambda: batch.execute_sql(f"SELECT s FROM {down} LIMIT 1"),
        lambda: down.distinct().offset(1),
    ):
        with pytest.raises(NotImplementedError, match="order"):
            call()
    assert letters(batch.sql_query("SELECT s FROM sorted ORDER BY i LIMIT 1")) == "a"
