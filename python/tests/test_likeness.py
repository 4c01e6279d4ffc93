"""Corners in which a job must give what PyFlink 2.3 gives."""

import asyncio
import copy
import enum
import operator
import pickle
import socket
import sys
import time
from collections import namedtuple
from datetime import datetime, timedelta, timezone
from datetime import time as clock
from decimal import Decimal
from functools import reduce
from types import SimpleNamespace

import cloudpickle
import numpy
import pytest

import flott
from flott import datastream as ds
from flott.datastream import Instant, Types
from flott.datastream.translation import Translation
from flott.stage.pickles import key_bytes
from flott.stage.store import PAGE_ITEMS, PagedMap
from flott.tableapi import (
    ChangelogMode,
    EnvironmentSettings,
    JsonQueryOnEmptyOrError,
    JsonQueryWrapper,
    Over,
    Schema,
    Slide,
    StreamTableEnvironment,
    TableEnvironment,
    Tumble,
    col,
    lit,
)
from flott.tableapi.expressions import FUNCTIONS
from flott_host.pyflink import AggregateFunction, DataTypes, MapView, Row, RowKind, udaf, udf

cloudpickle.register_pickle_by_value(sys.modules[__name__])


@pytest.fixture(scope="module")
def batch():
    tables = TableEnvironment.create(EnvironmentSettings.in_batch_mode())
    tables.get_config().set("parallelism.default", 2)
    yield tables
    tables._streams.close()


@pytest.fixture
def env():
    env = ds.StreamExecutionEnvironment()
    env.set_parallelism(1)
    yield env
    env.close()


def collected(**streams):
    """The values of each stream, from one job."""
    first, *others = (stream.map(lambda value, name=name: (name, value)) for name, stream in streams.items())
    pairs = list(first.union(*others).execute_and_collect())
    return {name: [value for own, value in pairs if own == name] for name in streams}


def timed(stream):
    return stream.assign_timestamps_and_watermarks(
        ds.WatermarkStrategy.for_monotonous_timestamps().with_timestamp_assigner(lambda row, _: row[1])
    )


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
        "sql, in parentheses": (batch.sql_query(f"( (SELECT * FROM {table} ORDER BY (i) DESC) )").select(s).limit(1), "d"),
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


RULES = ds.MapStateDescriptor("rules")


class Slow(ds.Source):
    is_bounded = True

    def read(self, position):
        for n in range(position or 0, 3):
            time.sleep(0.2)
            yield n, n + 1


class Join(ds.BroadcastProcessFunction):
    def __init__(self, mark=None):
        self.mark = mark

    def process_element(self, value, ctx):
        yield value, len(ctx.get_broadcast_state(RULES).keys())

    def process_broadcast_element(self, value, ctx):
        ctx.get_broadcast_state(RULES).put(value, value)
        if self.mark and value == 2 and not self.mark.exists():
            self.mark.touch()
            raise OSError("once")


def test_a_batch_reads_its_broadcast_input_first_also_through_a_failure(env, tmp_path):
    env.set_runtime_mode(ds.RuntimeExecutionMode.BATCH).set_parallelism(2)
    env.enable_checkpointing(50).set_restart_strategy(ds.RestartStrategies.fixed_delay_restart(1, 10))
    env.get_checkpoint_config().set_checkpoint_storage_dir(tmp_path / "checkpoints")
    numbers, rules = env.from_collection(range(1000)), env.from_source(Slow()).broadcast(RULES)
    inputs = {"plain": numbers, "spread": numbers.rebalance(), "keyed": numbers.key_by(lambda n: n % 3)}
    for name, stream in inputs.items():
        joined = stream.connect(rules).process(Join(tmp_path / "failed")).map(lambda pair: "{} {}".format(*pair), Types.STRING())
        joined.sink_to(ds.FileSink.for_row_format(str(tmp_path / name), ds.Encoder.simple_string_encoder()).build())
    env.execute()
    assert (tmp_path / "failed").exists()
    for name in inputs:
        lines = [line for file in tmp_path.glob(f"{name}/part*") for line in file.read_text().splitlines()]
        assert sorted(lines) == sorted(f"{n} 3" for n in range(1000)), name


class Ticking(ds.KeyedProcessFunction):
    def process_element(self, value, ctx):
        for at in (4 * 10**12, 5, 6):
            ctx.timer_service().register_processing_time_timer(at)
        ctx.timer_service().register_event_time_timer(7)

    def on_timer(self, timestamp, ctx):
        yield ctx.timestamp(), ctx.time_domain().name
        if timestamp == 5:
            ctx.timer_service().delete_processing_time_timer(6)
            ctx.timer_service().register_processing_time_timer(5 * 10**12)


def add(one, other):
    return one[0], one[1] + other[1]


def test_in_a_batch_processing_time_ends_with_the_rows_of_a_key(env):
    env.set_runtime_mode(ds.RuntimeExecutionMode.BATCH)
    rows = env.from_collection([("a", 5), ("a", 1)])
    keyed, century = rows.key_by(lambda row: row[0]), ds.Time.days(36500)
    assert collected(
        tumbling=keyed.window(ds.TumblingProcessingTimeWindows.of(century)).reduce(add),
        session=timed(rows).key_by(lambda row: row[0]).window(ds.ProcessingTimeSessionWindows.with_gap(century)).reduce(add),
        timers=keyed.process(Ticking()),
        joined=rows.connect(env.from_source(Slow()).broadcast(RULES)).process(Join()),
    ) == {
        "tumbling": [("a", 6)],
        "session": [("a", 6)],
        "timers": [(7, "EVENT_TIME"), (5, "PROCESSING_TIME"), (4 * 10**12, "PROCESSING_TIME"), (5 * 10**12, "PROCESSING_TIME")],
        "joined": [(("a", 5), 3), (("a", 1), 3)],
    }


class Heartbeat(ds.KeyedProcessFunction):
    def process_element(self, value, ctx):
        self.on_timer(4 * 10**12, ctx)

    def on_timer(self, timestamp, ctx):
        ctx.timer_service().register_processing_time_timer(timestamp + 1000)


def test_a_batch_refuses_timers_without_end(env):
    env.set_runtime_mode(ds.RuntimeExecutionMode.BATCH)
    with pytest.raises(flott.Error, match="would never end"):
        list(env.from_collection([1]).key_by(abs).process(Heartbeat()).execute_and_collect())


class Counter(ds.MapFunction):
    def open(self, context):
        self.count = 0

    def map(self, _):
        self.count += 1
        return self.count

    map1 = map2 = get_key = map


def test_each_operator_has_its_own_copy_of_a_function(env):
    numbers, counter, seen = env.from_collection([7, 8]).map(abs), Counter(), []

    def note(n):
        seen.append(n)
        return len(seen)

    assert collected(
        objects=numbers.map(counter).map(counter),
        closures=numbers.map(note).map(note),
        methods=numbers.map(seen.append).map(lambda _: len(seen)),
        selector=numbers.map(counter).key_by(counter).process(Keys()),
        both=numbers.connect(numbers).map(counter),
    ) == {"objects": [1, 2], "closures": [1, 2], "methods": [0, 0], "selector": [1, 2], "both": [1, 2, 3, 4]}


class Keys(ds.KeyedProcessFunction):
    def process_element(self, value, ctx):
        yield ctx.get_current_key()

    process_element1 = process_element2 = process_element


class Letter(str, enum.Enum):
    A = "a"


def test_the_values_of_a_key_type_are_one_key(env):
    pair = [Types.INT(), Types.DOUBLE()]
    cases = {
        "long": (Types.LONG(), [1, numpy.int64(1), True]),
        "string": (Types.STRING(), ["a", Letter.A, numpy.str_("a")]),
        "double": (Types.DOUBLE(), [0.0, 0, numpy.float64(0), False]),
        "boolean": (Types.BOOLEAN(), [True, 1, numpy.True_]),
        "decimal": (Types.BIG_DEC(), [Decimal(2), 2]),
        "bytes": (Types.PRIMITIVE_ARRAY(Types.BYTE()), [b"a", bytearray(b"a")]),
        "named": (Types.ROW_NAMED(["a", "b"], pair), [Row(a=1, b=2.0), Row(1, 2), Row(b=2, a=True)]),
        "row": (Types.ROW(pair), [Row(f0=1, f1=None), Row(1, None), Row(f0=True, f1=None)]),
        "tuple": (Types.TUPLE([Types.LIST(pair[1]), pair[0]]), [([1.0], 2), namedtuple("Pair", "a b")([1], numpy.int32(2))]),
        "mistaken": (Types.INT(), [1.5]),
        "nothing": (Types.INT(), [None]),
    }
    places = env.from_collection(range(12)).map(abs)
    selectors = {name: (lambda at, keys=keys: keys[at % len(keys)], type) for name, (type, keys) in cases.items()}
    streams = {name: places.key_by(*selector).process(Keys()) for name, selector in selectors.items()}
    found = collected(**streams, connected=places.connect(places).key_by(bool, lambda at: min(at, 1), Types.INT()).process(Keys()))
    wanted = {name: {key_bytes(keys[0])} for name, (_, keys) in cases.items()} | {"connected": {b"i0", b"i1"}}
    assert {name: set(map(key_bytes, keys)) for name, keys in found.items()} == wanted
    # A key of its type keeps the bytes that it has without one.
    for type, key in [(type, Row(*keys[0]) if name == "row" else keys[0]) for name, (type, keys) in cases.items()]:
        assert key_bytes(type.key_converter()(key)) == key_bytes(key)


class Days(ds.KeyedProcessFunction):
    def process_element(self, value, ctx):
        ctx.timer_service().register_event_time_timer(1)
        yield repr(ctx.get_current_key())

    def on_timer(self, timestamp, ctx):
        yield repr(ctx.get_current_key())


def test_the_current_key_has_the_form_that_was_selected(env):
    midnight, price = datetime(2020, 1, 1, tzinfo=timezone(timedelta(hours=2))), Decimal("1.50")
    keys = {"zone": midnight, "decimal": price, "zero": -0.0, "within": ("a", [Row(at=midnight)])}
    one = env.from_collection([1])
    keyed = {name: one.key_by(lambda _, key=key: key) for name, key in keys.items()}
    keyed["typed"] = one.key_by(lambda _: (Row(1, price),), Types.TUPLE([Types.ROW([Types.INT(), Types.BIG_DEC()])]))
    keyed["numbered"] = one.key_by(Row, Types.ROW([Types.INT()]))
    keys |= {"typed": (Row(f0=1, f1=price),), "numbered": Row(f0=1)}
    window = timed(env.from_collection([("a", 1)])).key_by(lambda _: midnight).window(ds.TumblingEventTimeWindows.of(10))
    both = env.from_collection(["1.50", "1.5"]).key_by(Decimal).process(Keys()).map(str)
    found = collected(
        **{name: stream.process(Days()) for name, stream in keyed.items()}, window=window.apply(lambda key, *_: [key.day]), both=both
    )
    assert found == {name: [repr(key)] * 2 for name, key in keys.items()} | {"window": [1], "both": ["1.50", "1.5"]}


@pytest.mark.parametrize(
    ("keys", "type", "words"),
    [
        ([(Row(a=1, b=2),), (Row(b=2, a=1),)], None, "names in two orders"),
        ([Row.of_kind(RowKind.DELETE, 1)], None, "of the kind -D"),
        ([Row.of_kind(RowKind.DELETE, 1)], Types.ROW([Types.INT()]), "of the kind -D"),
    ],
)
def test_rows_that_would_be_keyed_against_their_equality_are_refused(env, keys, type, words):
    with pytest.raises(flott.Error, match=words):
        list(env.from_collection(range(len(keys))).key_by(keys.__getitem__, type).process(Keys()).execute_and_collect())


def test_a_long_map_finds_a_row_by_any_order_of_its_names():
    store = SimpleNamespace(key=b"", cached_items=0, used_pages={})
    new, stored = PagedMap("new"), PagedMap("stored", {}, 4, 1)
    for n in range(4 * PAGE_ITEMS):
        new.put(store, Row(b=n, a=0), None)
    assert all(Row(a=0, b=n) in new.page_of(store, Row(a=0, b=n)) for n in range(4 * PAGE_ITEMS))
    # Pages that were split by the given order stay so, also after another snapshot.
    for paged, values in (stored, lambda n: (n, 0)), (new, lambda n: (0, n)):
        again = pickle.loads(pickle.dumps(paged))
        assert all(again.number_of(Row(b=n, a=0)) == paged.number_of(values(n)) for n in range(50))


def test_rows():
    assert "a" in Row(a=1) and "b" not in Row(a="b") and 1 in Row(1)
    assert Row(a=[Row(x=1)], b={"k": [Row(y=2)]}).as_dict(True) == {"a": [{"x": 1}], "b": {"k": [{"y": 2}]}}
    assert Row(a=1) != Row(b=1) and Row(1) != Row.of_kind(RowKind.DELETE, 1)
    assert Row(a=1, b=2) == Row(b=2, a=1) != Row(a=2, b=1)
    assert Row(a=1, b=2).get_fields_by_names(["b"]) == [2] and Row(1, 2).get_fields_by_names(["x", "y"]) == [1, 2]


def test_equal_rows_are_those_of_pyflink_and_have_one_hash():
    assert len({Row(a=1, b=2), Row(b=2, a=1)}) == 1
    assert Row(a=1) != Row(1) != Row(a=1) and None not in Row(a=None)


def test_what_functions_of_release_0_1_2_may_ask_of_a_row(con, tmp_path):
    (tmp_path / "old.py").write_text("""
from pyflink.common import Row
from pyflink.table import MapView
from pyflink.table.udf import udf
KNOWN = {Row("v", None), Row(z="w", y=None)}
def raises():
    try:
        MapView()["k"]
    except KeyError:
        return True
def ask(row):
    found = ["v" in row, None in row, row in KNOWN, Row("w", None) in KNOWN, row == Row(x="v", y=None), row != Row(a=None, b="v")]
    found += [raises(), Row(all=[row], one=row).as_dict(True) == {"all": [row], "one": {"b": "v", "a": None}}]
    return str([at for at, holds in enumerate([*found, "a" in row, "c" not in row]) if not holds])
ask = udf(ask, result_type="STRING")
""")
    con.sql(f"SET 'python.files' = '{tmp_path / 'old.py'}'; CREATE FUNCTION ask AS 'old.ask' LANGUAGE PYTHON")
    assert con.sql("SELECT ask(CAST(ROW('v', NULL) AS ROW<b STRING, a INT>))").rows() == [("[]",)]


def test_the_functions_of_a_program_have_the_rows_of_pyflink(batch):
    ask = udf(lambda row: ["v" in row, row == Row("v", 1), row == Row(b=1, a="v")], result_type="ARRAY<BOOLEAN>")
    table = batch.from_elements([(Row(a="v", b=1),)], ["r"]).select(ask(col("r")), col("r"))
    assert list(table.execute().collect()) == [Row([False, False, True], Row("v", 1))]


def test_values_cross_an_exchange_unchanged(env):
    plain = [None, True, 1 << 70, -0.0, float("nan"), "K", "\ud800é", b"R", (), ("a", 1, None, 2.5, b"")]
    others = [bytearray(b"a"), numpy.float64(1), (numpy.int8(1),), (Letter.A,), ([1],), Row(1), Decimal("1.0")]
    keys = ["", "a", "é", "\ud800", 1, ("a", 1), ("a", True), ("a", 1.0)]

    def across(values, keys):
        pairs = env.from_collection(range(len(values))).map(values.__getitem__).key_by(lambda _, rest=keys * 20: rest.pop())
        return pairs.process(WithKey())

    cases = {"plain": (plain, keys[:2]), "text": (plain, keys[:4]), "mixed": (plain + others, keys)}
    assert collected(**{name: across(*case) for name, case in cases.items()}) == {
        name: list(map(repr, zip(values, reversed(keys * 20), strict=False))) for name, (values, keys) in cases.items()
    }


class WithKey(ds.KeyedProcessFunction):
    def process_element(self, value, ctx):
        yield repr((value, ctx.get_current_key()))


class Stamp(ds.ProcessFunction):
    def process_element(self, value, ctx):
        yield ctx.timestamp()


def test_the_result_of_a_window_has_the_time_of_what_fired_it(env):
    keyed = timed(env.from_collection([("a", at) for at in (1, 2, 11, 12)])).key_by(lambda row: row[0])
    tumbling = ds.TumblingEventTimeWindows.of(10)
    pairs = keyed.count_window(2).reduce(add)
    assert collected(
        count=pairs.process(Stamp()),
        then=pairs.key_by(lambda row: row[0]).window(tumbling).reduce(add),
        early=keyed.window(tumbling).trigger(ds.CountTrigger(2)).reduce(add).process(Stamp()),
        plain=keyed.window(tumbling).reduce(add).process(Stamp()),
    ) == {"count": [2, 12], "then": [("a", 3), ("a", 23)], "early": [2, 12], "plain": [9, 19]}


class Buffer(ds.KeyedProcessFunction):
    def open(self, context):
        self.items, self.kept = context.get_list_state(ds.ListStateDescriptor("items")), None

    def process_element(self, n, ctx):
        long = list(range(n, n + 3 * PAGE_ITEMS + 5))
        if n == 0:
            self.items.add_all(long)
            items = self.items.get()
            self.items.clear()
            yield list(items) == list(items) == long and not list(self.items.get())
            self.items.add_all(reversed(long))
            second = self.items.get()
            self.items.update([-1] * 2 * PAGE_ITEMS)
            yield list(items) == long and list(second) == long[::-1]
            self.kept = self.items.get()
            self.items.update([-2] * PAGE_ITEMS)
        elif n == 9999:
            yield list(self.kept) == [-1] * 2 * PAGE_ITEMS and list(self.items.get()) == [-2] * PAGE_ITEMS


def test_the_items_of_a_long_list_outlast_its_state(env):
    assert list(env.from_collection(range(10_000)).key_by(lambda _: 0).process(Buffer()).execute_and_collect()) == [True] * 3


class Entries(ds.KeyedProcessFunction):
    def open(self, context):
        self.entries = context.get_map_state(ds.MapStateDescriptor("entries"))

    def process_element(self, count, ctx):
        self.entries.put_all(dict.fromkeys(range(count)))
        keys = self.entries.keys()
        self.entries.clear()
        yield len(list(keys))


def test_a_long_map_that_was_cleared_gives_no_part_of_its_entries(env):
    with pytest.raises(flott.Error, match="cleared while it was read"):
        list(env.from_collection([3 * PAGE_ITEMS]).key_by(abs).process(Entries()).execute_and_collect())


NAMED = Types.ROW_NAMED(["x"], [Types.FLOAT()])
SIDE = ds.OutputTag("side", NAMED)


class Split(ds.ProcessFunction):
    def process_element(self, value, ctx):
        yield SIDE, Row(value)
        yield Row(value)


def test_a_declared_type_is_applied_where_pyflink_serialises(env):
    numbers = env.from_collection([0.1]).map(abs)
    shared, strategy = numbers.map(Row, NAMED), ds.WatermarkStrategy.no_watermarks().with_timestamp_assigner(lambda *_: 0)
    split = numbers.process(Split(), NAMED)
    found = collected(
        side=numbers.process(Split()).get_side_output(SIDE).map(repr),
        main=split.map(repr),
        beside=split.get_side_output(SIDE).map(repr),
        in_a_map=numbers.map(lambda x: {0: Row(x)}, Types.MAP(Types.INT(), NAMED)).rebalance().map(lambda rows: repr(rows[0])),
        first=shared.map(repr),
        second=shared.map(repr),
        timed=numbers.map(Row, NAMED).assign_timestamps_and_watermarks(strategy).map(repr),
        chained=numbers.map(lambda x: {"y": x}, NAMED).map(repr),
    )
    assert found == dict.fromkeys(found, ["Row(x=0.10000000149011612)"]) | {"chained": ["{'y': 0.1}"]}


def test_a_stream_has_instants(env):
    tables, at = StreamTableEnvironment.create(env), Instant.of_epoch_milli(1500)
    type = Types.ROW_NAMED(["t", "all", "named"], [one := Types.INSTANT(), Types.LIST(one), Types.MAP(Types.STRING(), Types.ROW([one]))])
    rows = [Row(t=at, all=[at, None], named={"k": Row(f0=at)}), Row(t=None, all=None, named=None)]
    once = tables.to_data_stream(tables.from_data_stream(env.from_collection(rows, type)))
    assert list(tables.to_data_stream(tables.from_data_stream(once)).execute_and_collect()) == rows


class Most(AggregateFunction):
    def create_accumulator(self):
        return MapView()

    def accumulate(self, counts, value):
        del counts["absent"]
        counts[value] = (counts[value] or 0) + 1

    def get_value(self, counts):
        return max(counts.values())


def test_a_map_view_has_none_for_a_missing_key(env):
    table = StreamTableEnvironment.create(env).from_elements("aab", ["v"])
    assert rows_of(table.select(udaf(Most(), result_type=DataTypes.INT())(col("v"))))[-1] == (2,)


def test_elements_are_matched_by_name(batch):
    both = DataTypes.ROW([DataTypes.FIELD("a", DataTypes.STRING()), DataTypes.FIELD("b", DataTypes.STRING())])
    cases = [
        ([Row(b="B", a="A")], both, [{"a": "A", "b": "B"}]),
        ([Row(b="B", c="C", a="A"), ("A", "B"), {"b": "B"}], both, [{"a": "A", "b": "B"}] * 2 + [{"a": None, "b": "B"}]),
        ([{"b": 1, "a": "x"}], ["b", "a"], [{"a": "x", "b": 1}]),
        ([{"b": 1}, {"a": "x", "b": 2}], None, [{"a": None, "b": 1}, {"a": "x", "b": 2}]),
        ([Row(b=1, a=2), Row(a=3, b=4)], None, [{"a": 2, "b": 1}, {"a": 3, "b": 4}]),
        ([Row(b=1, a="x")], ["a", "b"], [{"a": "x", "b": 1}]),
        ([(Row(b=1, a="x"),), (Row(a="y", b=2),)], ["r"], [{"r": {"a": "x", "b": 1}}, {"r": {"a": "y", "b": 2}}]),
        ([(1, 2, 3)], ["a"], [{"a": 1, "_2": 2, "_3": 3}]),
    ]
    found = [batch.from_elements(rows, schema).to_pandas() for rows, schema, _ in cases]
    found = [frame.astype(object).where(frame.notna(), None).to_dict("records") for frame in found]
    assert found == [wanted for *_, wanted in cases]


def test_plus_joins_strings(batch):
    table, s, i = batch.from_elements([("a", 1), ("b", 2)], ["s", "i"]), col("s"), col("i")
    sums = table.order_by(i.desc).filter(s + s != lit("a") + s).select(s + "x", "x" + s, s + i + i, s + (i + i), i + i, lit("1 + ") + s)
    assert rows_of(sums) == [("bx", "xb", "b22", "b4", 4, "1 + b")]
    assert sorted(rows_of(table.group_by(s + s).select(s + s, i.sum + 1))) == [("aa", 2), ("bb", 3)]
    assert letters(table.order_by((s + s).desc).select(s)) == "ba"
    with pytest.raises(flott.Error, match="'\\+' cannot be applied to \\(BOOLEAN"):
        table.select(s + s, (i > 0) + i)


def test_each_plus_costs_at_most_two_plans(batch, monkeypatch):
    table, s, i, count = batch.from_elements([("a", 1)], ["s", "i"]), col("s"), col("i"), 8
    left, right = reduce(operator.add, [i] * count + [s] * count), reduce(lambda rest, one: one + rest, [s] * count)
    fields = [lit("é😀\n" * 20 + "(é😀" * 20), *[i + i] * count, left, right, *[s.upper_case + s] * count]
    plans, run = [], batch._program.run
    monkeypatch.setattr(batch._program, "run", lambda script: plans.append(script) or run(script))
    sums = table.select(*fields)
    assert len(plans) <= 2 * plans[0].count("+") + 1
    assert rows_of(sums)[0][1:] == (*[2] * count, f"{count}{'a' * count}", "a" * count, *["Aa"] * count)


class Endless(ds.Source):
    def read(self, position):
        return [(("a", 1), 1), (("a", 2), 2)][position or 0 :]


def test_the_automatic_mode_is_batch_if_all_sources_end(env, tmp_path):
    env.set_runtime_mode(ds.RuntimeExecutionMode.AUTOMATIC)
    sources = env.from_collection([("a", 1), ("a", 2)]), env.from_source(Endless())
    bounded, endless = (rows.key_by(lambda row: row[0]).sum(1) for rows in sources)
    assert list(bounded.execute_and_collect()) == [("a", 3)]
    assert endless.execute_and_collect(limit=2) == [("a", 1), ("a", 3)]
    (tmp_path / "in").write_text("a\na\n")
    assert list(env.read_text_file(str(tmp_path / "in")).key_by(len).sum().execute_and_collect()) == ["aa"]
    with pytest.raises(NotImplementedError, match="AUTOMATIC"):
        StreamTableEnvironment.create(env)


def test_times_are_printed_as_in_java():
    type = Types.TUPLE([Types.SQL_TIMESTAMP(), Types.SQL_TIMESTAMP(), Types.SQL_TIME()])
    times = datetime(2020, 1, 1), datetime(2020, 1, 1, 1, 2, 10, 120_456), clock(1, 2, 3, 4000)
    assert type.printed(times) == "(2020-01-01 00:00:00.0,2020-01-01 01:02:10.12,01:02:03)"


def test_a_stream_of_a_table_has_its_event_time(env, tmp_path):
    (tmp_path / "in.csv").write_text("a,1970-01-01 00:00:01\na,1970-01-01 00:00:05\na,1970-01-01 00:00:11\n")
    tables = StreamTableEnvironment.create(env)
    options = f"'connector' = 'filesystem', 'path' = '{tmp_path}/in.csv', 'format' = 'csv'"
    tables.execute_sql(f"CREATE TABLE t (k STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ({options})")
    ones = tables.to_data_stream(tables.sql_query("SELECT ts, k FROM t")).map(lambda _: 1)
    assert list(ones.window_all(ds.TumblingEventTimeWindows.of(10_000)).reduce(operator.add).execute_and_collect()) == [2, 1]


def test_a_function_has_the_values_of_its_call(env):
    elements = [[1], [2]]
    numbers, streams = env.from_collection(elements), {}
    elements[0][0] = 9
    for wanted in (1, 2):
        streams[f"n{wanted}"] = numbers.filter(lambda one: one[0] == wanted).key_by(lambda _: wanted).map(lambda _: wanted)  # noqa: B023
    streams["later"] = numbers.map(lambda one: later(one))

    def later(one):
        return -one[0]

    assert collected(**streams) == {"n1": [1], "n2": [2], "later": [-1, -2]}


@pytest.mark.parametrize("count", [3, 2 * PAGE_ITEMS + 9])
def test_items_of_state_change_in_place_whatever_their_number(env, count):
    class Ageing(ds.KeyedProcessFunction):
        def open(self, context):
            self.list = context.get_list_state(ds.ListStateDescriptor("list", Types.PICKLED_BYTE_ARRAY()))
            self.map = context.get_map_state(ds.MapStateDescriptor("map", Types.INT(), Types.PICKLED_BYTE_ARRAY()))

        def process_element(self, value, _context):
            if value == 0:
                self.list.add_all([0] for _ in range(count))
                self.map.put_all({at: [0] for at in range(count)})
            for item in [*self.list.get(), *self.map.values()]:
                item[0] += 1
            yield sum(item[0] for item in [*self.list.get(), *self.map.values()])
            # As after a restore.
            store = self.list.store
            store.flush()
            store.records.clear()
            store.load([store.key])

    class Doubling(ds.ProcessAllWindowFunction):
        def process(self, _context, elements):
            elements.sort()
            for element in elements:
                element[0] *= 2
            yield sum(element[0] for element in elements)

    aged = env.from_collection(range(3)).key_by(lambda _: 0).process(Ageing())
    window = timed(env.from_collection([[1, 0] for _ in range(count)])).window_all(ds.TumblingEventTimeWindows.of(10)).process(Doubling())
    assert collected(aged=aged, window=window) == {"aged": [2 * count, 4 * count, 6 * count], "window": [2 * count]}


def test_the_table_api_sorts_null_last(batch):
    table = batch.from_elements([(1, "a"), (None, "n"), (2, "b")], ["i", "s"])
    assert [letters(table.order_by(key)) for key in (col("i"), col("i").desc)] == ["abn", "nba"]


def test_a_datetime_with_a_zone_does_not_depend_on_the_number_of_rows(batch):
    noon = datetime(2026, 1, 1, 12, tzinfo=timezone(timedelta(hours=5)))
    for count in (1, 201):
        table = batch.from_elements([(noon,)] * count, DataTypes.ROW([DataTypes.FIELD("ts", DataTypes.TIMESTAMP(3))]))
        assert rows_of(table.distinct()) == [(noon.astimezone().replace(tzinfo=None),)]


def test_a_table_keeps_the_meaning_of_its_names(env):
    tables = StreamTableEnvironment.create(env)
    table, steps = tables.from_elements([(1,)], ["n"]), []
    for _ in range(3):
        tables.create_temporary_view("v", table)
        steps.append(table := tables.sql_query("WITH w AS (SELECT n * 2 AS n FROM v) SELECT * FROM w"))
        tables.drop_temporary_view("v")
    assert [rows_of(step) for step in (*steps, steps[0].select(col("n") + 1))] == [[(2,)], [(4,)], [(8,)], [(3,)]]

    tables.execute_sql("CREATE VIEW orders AS SELECT 'first'")
    first = tables.from_path("orders")
    tables.execute_sql("CREATE DATABASE other")
    tables.use_database("other")
    tables.execute_sql("CREATE VIEW numbers AS SELECT 1 AS n")
    assert letters(first) + letters(first.distinct()) == "firstfirst"

    derived = tables.from_path("numbers").select(col("n"))
    tables.execute_sql("CREATE OR REPLACE VIEW numbers AS SELECT 2 AS n")
    with pytest.warns(flott.SqlWarning, match="'numbers' has been dropped or changed"):
        rows_of(derived)


def test_a_row_loses_no_value():
    row = Row.of_kind(RowKind.DELETE, name="ada", n=5)
    other = copy.copy(row)
    other.n = -5
    assert (row.n, other.n, other.get_row_kind()) == (5, -5, RowKind.DELETE)
    with pytest.raises(TypeError, match="no names"):
        Row("ada", 5).as_dict()
    with pytest.raises(ValueError, match="not both"):
        Row("ada", n=5)


def test_upserts_keep_the_deletes_of_a_filter_and_inserts_take_no_retraction(env):
    env.set_parallelism(1)
    tables, type = StreamTableEnvironment.create(env), Types.ROW_NAMED(["k", "v"], [Types.STRING(), Types.INT()])
    tables.get_config().set("table.exec.batch-size", 1)

    def slowly():
        for value in (1, 10):
            yield Row("a", value)
            time.sleep(0.5)

    def kinds(query):
        table = tables.sql_query(query)
        changes = tables.to_changelog_stream(table, changelog_mode=ChangelogMode.upsert())
        return [str(row.get_row_kind()) for row in changes.execute_and_collect()]

    tables.create_temporary_view("w", tables.from_data_stream(env.from_source(slowly, type_info=type)))
    # The two rows may come in one batch.
    sums = "SELECT k, SUM(v) AS s FROM w GROUP BY k"
    assert kinds(sums) in (["+I", "+U"], ["+I"])
    assert kinds(f"{sums} HAVING SUM(v) < 5") in (["+I", "-D"], [])
    assert kinds(f"{sums} HAVING SUM(v) < 50") in (["+I", "-D", "+I"], ["+I"])
    largest = "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY v DESC) AS r FROM w) WHERE r = 1"
    assert kinds(largest) in (["+I", "+U"], ["+I"])
    top = tables.sql_query(f"{sums} ORDER BY s DESC LIMIT 3")
    with pytest.raises(NotImplementedError, match="need their key"):
        tables.to_changelog_stream(top, changelog_mode=ChangelogMode.upsert())
    *_, last = tables.to_changelog_stream(top, Schema().primary_key("k"), ChangelogMode.upsert()).execute_and_collect()
    assert (str(last.get_row_kind())[0], *last) == ("+", "a", 11)
    first = tables.sql_query(f"SELECT * FROM ({sums}) LIMIT 1")
    assert tables.to_changelog_stream(first, changelog_mode=ChangelogMode.upsert()).get_name() == "map"
    changes = env.from_collection([Row("a", 1), Row.of_kind(RowKind.DELETE, "a", 1)], type)
    with pytest.raises(flott.Error, match="use from_changelog_stream"):
        list(tables.from_data_stream(changes).execute().collect())


def test_own_assigners_and_functions_of_windows_are_called(env):
    class Shifted(ds.TumblingEventTimeWindows):
        def assign_windows(self, element, timestamp, context):
            start = ds.TimeWindow.get_window_start_with_offset(timestamp, 5, 10)
            return [ds.TimeWindow(start, start + 10)]

    class Count(ds.WindowFunction):
        def apply(self, key, window, inputs):
            yield window.start, self.process(inputs)

        def process(self, inputs):
            return len(list(inputs))

    class Own(ds.TimestampAssigner):
        def extract_timestamp(self, value, record_timestamp):
            return value

    times = ds.WatermarkStrategy.for_monotonous_timestamps().with_timestamp_assigner(Own())
    windows = env.from_collection([6, 12]).assign_timestamps_and_watermarks(times).key_by(lambda _: 0).window(Shifted(10, 0))
    assert list(windows.apply(Count()).execute_and_collect()) == [(5, 2)]


def test_a_map_may_feed_a_side_output_and_that_of_two_streams_may_emit_nothing(env):
    class Ruled(ds.CoMapFunction):
        def map1(self, value):
            return value

        def map2(self, rule):
            self.rule = rule

    odd, numbers = ds.OutputTag("odd"), env.from_collection([0, 1, 2])
    split = numbers.map(lambda n: (odd, n) if n % 2 else n)
    assert collected(
        ruled=numbers.connect(env.from_collection(["rule"])).map(Ruled()),
        main=split,
        side=split.get_side_output(odd),
        unread=numbers.map(lambda n: (odd, n) if n else None),
    ) == {"ruled": [0, 1, 2], "main": [0, 2], "side": [1], "unread": [None]}


def test_a_function_of_pandas_gets_a_literal_as_one_value(batch):
    table = batch.from_elements([("ab", 1), ("cd", 2)], ["s", "i"])
    tagged = udf(lambda s, k: s + f"-{k}", result_type="STRING", func_type="pandas")
    found = udf(lambda part, s: s.str.contains(part), result_type="BOOLEAN", func_type="pandas")
    doubled = udf(lambda n: n.mul(2), result_type="INT", func_type="pandas")
    assert sorted(rows_of(table.select(tagged(col("s"), 2), found("a", col("s")), doubled(4)))) == [("ab-2", True, 8), ("cd-2", False, 8)]


def test_rows_of_expressions_and_calls_with_keywords(batch):
    row, type = FUNCTIONS["row"], DataTypes.ROW([DataTypes.FIELD("n", DataTypes.BIGINT()), DataTypes.FIELD("s", DataTypes.STRING())])
    rows = [row(2, "abc"), row(lit(1) + 1, "d")]
    assert batch.from_elements(rows).get_schema().get_field_names() == ["f0", "f1"]
    table = batch.from_elements(rows, type)
    assert table.get_schema().get_field_names() == type.field_names() == ["n", "s"]
    assert sorted(rows_of(table.select(col("s").substring(length=2, begin_index=1)))) == [("ab",), ("d",)]
    assert rows_of(table.select(col("n").sum0.distinct)) == [(2,)]
    with pytest.raises(NotImplementedError, match="an interval of anything but"):
        _ = col("n").days


def test_a_window_whose_result_is_none_emits_nothing_and_a_timeout_of_zero_is_none(env):
    class Several(ds.AggregateFunction):
        def create_accumulator(self):
            return 0

        def add(self, value, count):
            return count + 1

        def get_result(self, count):
            return count if count > 1 else None

    class Slow(ds.AsyncFunction):
        async def async_invoke(self, value):
            await asyncio.sleep(0.05)
            return [value]

        def timeout(self, value):
            return ["timeout"]

    keyed = timed(env.from_collection([("a", 1), ("a", 20), ("a", 21)])).key_by(lambda row: row[0])
    assert collected(
        counts=keyed.window(ds.TumblingEventTimeWindows.of(ds.Time.milliseconds(10))).aggregate(Several()),
        calls=ds.AsyncDataStream.ordered_wait(env.from_collection([1]), Slow(), ds.Time.milliseconds(0), 10),
    ) == {"counts": [2], "calls": [1]}


def test_a_group_of_nulls_is_a_series_of_floats_and_sum0_takes_a_window(batch):
    table = batch.from_elements([("a", 1.0, 1), ("b", None, None)], ["k", "x", "n"])
    gaps = udaf(lambda x, n: int(numpy.isnan(x).sum() + numpy.isnan(n).sum()), result_type="INT", func_type="pandas")
    assert sorted(rows_of(table.group_by(col("k")).select(col("k"), gaps(col("x"), col("n"))))) == [("a", 0), ("b", 2)]
    window = Over.order_by(col("k").desc).preceding(FUNCTIONS["UNBOUNDED_ROW"]).alias("w")
    assert sorted(rows_of(table.over_window(window).select(col("k"), col("n").sum0.over(col("w"))))) == [("a", 1), ("b", 0)]


def test_own_merging_of_sessions_is_refused():
    with pytest.raises(NotImplementedError, match="merge_windows"):
        type("Own", (ds.EventTimeSessionWindows,), {"merge_windows": print})


def test_numbers_get_their_declared_types_between_stages(env):
    numbers, one = [Types.INT(), Types.LONG(), Types.BOOLEAN(), Types.DOUBLE()], env.from_collection([0])

    def through(value, type):
        return one.map(lambda _: value, type).rebalance().map(repr)

    tables = StreamTableEnvironment.create(env)
    assert collected(
        tuple=through((-2.7, True, 2, 3), Types.TUPLE(numbers)),
        row=through(Row(numpy.int64(2), None, numpy.bool(False), numpy.float64(0.5)), Types.ROW(numbers)),
        alone=through(2.5, Types.INT()),
        list=through([1, None], Types.LIST(Types.DOUBLE())),
        chained=one.map(lambda _: 2.5, Types.INT()).map(repr),
        atomic=tables.to_append_stream(tables.sql_query("SELECT CAST(1.5 AS FLOAT)"), Types.FLOAT()),
    ) == {
        "tuple": ["(-2, 1, True, 3.0)"],
        "row": ["Row(f0=2, f1=None, f2=False, f3=0.5)"],
        "alone": ["2"],
        "list": ["[1.0, None]"],
        "chained": ["2.5"],
        "atomic": [1.5],
    }


def test_a_number_is_a_boolean_and_a_frame_goes_by_position(batch):
    import pandas

    table, n = batch.from_elements([(0,), (2,)], ["n"]), col("n")
    frame = udf(lambda n: pandas.DataFrame({"b": n, "a": n + 1}), result_type="ROW<a BIGINT, b BIGINT>", func_type="pandas")
    assert sorted(rows_of(table.select(udf(lambda n: n, result_type="BOOLEAN")(n)))) == [(False,), (True,)]
    assert sorted(rows_of(table.map(frame(n)))) == [(0, 1), (2, 3)]


@pytest.mark.parametrize("tasks", [None, 3])
def test_partition_custom_chooses_the_task(env, tasks):
    class InTurn(ds.Partitioner):
        def open(self, _context):
            self.turn = -1

        def partition(self, _key, count):
            self.turn += 1
            return self.turn % count

    class WithTask(ds.MapFunction):
        def open(self, context):
            self.task = context.get_index_of_this_subtask()

        def map(self, value):
            return value, self.task

    env.set_parallelism(2)
    numbers, count = env.from_collection(range(7)), tasks or 2
    by_key = numbers.partition_custom(lambda key, count: key % count, lambda n: n + 1).map(WithTask())
    in_turn = numbers.partition_custom(InTurn(), str).map(WithTask())
    for stream in (by_key, in_turn) if tasks else ():
        stream.set_parallelism(tasks)
    found = collected(by_key=by_key, in_turn=in_turn)
    assert sorted(found["by_key"]) == [(n, (n + 1) % count) for n in range(7)]
    assert sorted(found["in_turn"]) == [(n, n % count) for n in range(7)]
    with pytest.raises(flott.Error, match="the partitioner returned 2, but there are 2 tasks"):
        list(numbers.partition_custom(lambda _, count: count, str).execute_and_collect())


def test_triggers_and_lifetimes_answer_for_their_settings(env):
    assert ds.PurgingTrigger.of(ds.CountTrigger.of(2)).can_merge() and ds.EventTimeTrigger().can_merge()
    assert not ds.PurgingTrigger.of(ds.NeverTrigger()).can_merge() and str(ds.GlobalWindow()) == "GlobalWindow"
    builder = ds.StateTtlConfig.Builder(ds.Time.seconds(1))
    first = builder.set_ttl_time_characteristic(ds.StateTtlConfig.TtlTimeCharacteristic.ProcessingTime).build()
    second = builder.set_ttl(ds.Time.seconds(2)).update_ttl_on_read_and_write().build()
    assert [(one.get_ttl().to_milliseconds(), one.get_update_type().name) for one in (first, second)] == [
        (1000, "OnCreateAndWrite"),
        (2000, "OnReadAndWrite"),
    ]
    assert env.from_collection([1]).get_execution_config().get_parallelism() == 1


@pytest.fixture
def events(env, tmp_path):
    rows = [("a", 1, 1), ("a", 2, 2), ("a", 5, 2), ("b", 3, 4), ("a", 4, 7), ("a", 6, 12), ("b", 3, 13)]
    (file := tmp_path / "events.csv").write_text("".join(f"{k},{v},2024-01-01 00:00:{second:02}\n" for k, v, second in rows))
    tables = StreamTableEnvironment.create(env)
    tables.execute_sql(
        "CREATE TABLE events (k STRING, v INT, ts TIMESTAMP(3), pt AS PROCTIME(), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) "
        f"WITH ('connector' = 'filesystem', 'path' = '{file}', 'format' = 'csv')"
    )
    return tables.from_path("events")


def test_group_windows_count_rows(events):
    rows, k, v, w = FUNCTIONS["row_interval"], col("k"), col("v"), col("w")

    def grouped(window, *keys):
        return events.window(window.on(col("pt")).alias("w")).group_by(w, *keys)

    pairs = grouped(Tumble.over(rows(2)), k).select(k, v.sum)
    assert (pairs.get_schema().get_field_names(), sorted(rows_of(pairs))) == (["k", "EXPR$0"], [("a", 3), ("a", 9), ("b", 6)])
    assert rows_of(grouped(Slide.over(rows(3)).every(rows(2)), k).select(v.sum + k.count, k)) == [(11, "a"), (18, "a")]
    assert rows_of(grouped(Tumble.over("3.rows")).select(v.sum)) == [(8,), (13,)]
    with pytest.raises(NotImplementedError, match="slides by more than its size"):
        grouped(Slide.over(rows(2)).every(rows(3))).select(v.sum)
    with pytest.raises(ValueError, match="has no start"):
        grouped(Tumble.over(rows(2))).select(w.start)
    with pytest.raises(ValueError, match="both in rows or both in time"):
        grouped(Slide.over(rows(2)).every(lit(1).seconds)).select(v.sum)


def test_a_group_window_takes_aggregate(events):
    k, w, five = col("k"), col("w"), Tumble.over(lit(5).seconds).on(col("ts")).alias("w")
    both = udaf(lambda rows: Row(len(rows), rows.iloc[:, -1].sum()), result_type="ROW<a INT, b INT>", func_type="pandas")
    aggregated = events.drop_columns(col("pt")).window(five).group_by(w, k).aggregate(both.alias("c", "d"))
    table = aggregated.select(k, w.end, w.rowtime.alias("time"), col("c"), col("d") + 1)
    assert [(k, end.second, *rest) for k, end, _, *rest in sorted(rows_of(table))] == [
        ("a", 5, 3, 9),
        ("a", 10, 1, 5),
        ("a", 15, 1, 7),
        ("b", 5, 1, 4),
        ("b", 15, 1, 4),
    ]
    again = table.window(Tumble.over(lit(1).minutes).on(col("time")).alias("w")).group_by(w).select(col("c").sum)
    assert rows_of(again) == [(7,)]


def test_fields_by_position_and_casts_to_intervals(batch):
    table, r = batch.sql_query("SELECT CAST(ROW(2, 'x') AS ROW<p INT, q STRING>) AS r"), col("r")
    start = lit("2024-01-01 00:00:00").to_timestamp
    fields = table.select(r.get(0), r.get(1).upper_case, r.get(1).alias("own"))
    assert (fields.get_schema().get_field_names(), rows_of(fields)) == (["r$_0", "_c1", "own"], [(2, "X", "x")])
    n, millis, months = r.get(0), DataTypes.INTERVAL(DataTypes.SECOND(3)), DataTypes.INTERVAL(DataTypes.YEAR(), DataTypes.MONTH())
    overlaps = [FUNCTIONS["temporal_overlaps"](start, lit(hours).hours, start + lit(2).hours, lit(1).hours) for hours in (1, 2)]
    assert rows_of(table.select(start + n.cast(millis), start + n.cast(months), *overlaps)) == [
        (datetime(2024, 1, 1, 0, 0, 0, 2000), datetime(2024, 3, 1), False, True)
    ]


def test_an_expression_has_fields_and_items(batch):
    table = batch.sql_query("SELECT CAST(ROW(2, ARRAY[5, 6]) AS ROW<p INT, q ARRAY<INT>>) AS r, MAP['k', 7] AS m")
    assert rows_of(table.select(table.r.p, col("r").q[2], table.m["k"])) == [(2, 6, 7)]
    with pytest.raises(TypeError, match="no items to loop over"):
        list(table.m)
    with pytest.raises(NotImplementedError, match="inet_aton is not supported"):
        table.m.inet_aton()
    with pytest.raises(TypeError, match="leave out the parentheses"):
        table.m.count()


def test_a_tilde_keeps_the_rows_with_null(batch):
    table, n = batch.from_elements([(1, "a"), (2, "b"), (None, "c")], ["n", "s"]).order_by(col("s")), col("n")
    assert letters(table.where(~(n > 1))) == letters(table.where(~n.in_(2, 3))) == "ac"
    assert letters(table.where(FUNCTIONS["not_"](n > 1))) == letters(table.where("!(n > 1)")) == "a"


def test_a_strategy_keeps_an_assigner_whose_result_is_not_used(env):
    strategy = ds.WatermarkStrategy.for_monotonous_timestamps()
    strategy.with_timestamp_assigner(lambda n, _: n)
    windows = env.from_collection([1, 2, 11]).assign_timestamps_and_watermarks(strategy).key_by(bool)
    assert list(windows.window(ds.TumblingEventTimeWindows.of(10)).reduce(operator.add).execute_and_collect()) == [3, 11]


def test_json_query_has_options(batch):
    json, wrapper, instead = lit('{"o": {"z": 1.0, "a": 2}, "n": 1}'), JsonQueryWrapper, JsonQueryOnEmptyOrError
    queries = [
        json.json_query("$.o"),
        json.json_query("$.n", wrapper.CONDITIONAL_ARRAY),
        json.json_query("$.o", wrapper.UNCONDITIONAL_ARRAY),
        json.json_query("lax $.b", on_empty=instead.EMPTY_ARRAY),
        json.json_query("strict $.b", on_error=instead.EMPTY_OBJECT),
    ]
    assert rows_of(batch.sql_query("SELECT 1").select(*queries)) == [('{"z":1.0,"a":2}', "[1]", '[{"a":2,"z":1.0}]', "[]", "{}")]


def script_of(stream):
    return "\n".join(Translation([stream._node], False, lambda name, _: name).finish([]))


def test_a_kafka_source_is_aligned(env):
    strategy = ds.WatermarkStrategy.for_monotonous_timestamps().with_watermark_alignment("all", ds.Duration.of_seconds(20), 500)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        source = ds.KafkaSource.builder().set_bootstrap_servers(f"127.0.0.1:{silent.getsockname()[1]}").set_topics("words")
        words = env.from_source(source.set_value_only_deserializer(ds.SimpleStringSchema()).build(), strategy.with_idleness(1000), "words")
        for option, value in [("group", "all"), ("max-drift", "20000 ms"), ("update-interval", "500 ms")]:
            assert f"'scan.watermark.alignment.{option}' = '{value}'" in script_of(words)
        assert "py:words" in StreamTableEnvironment.create(env).from_data_stream(words).explain()


def test_other_streams_warn_that_they_are_not_aligned(env, tmp_path):
    strategy = ds.WatermarkStrategy.for_monotonous_timestamps().with_watermark_alignment("all", 20)
    files = ds.FileSource.for_record_stream_format(ds.StreamFormat.text_line_format(), str(tmp_path)).build()
    with pytest.warns(flott.SqlWarning, match="'lines' is not aligned"):
        env.from_source(files, strategy, "lines")
    strategy = strategy.with_timestamp_assigner(lambda n, _: n).with_watermark_alignment("all", 30)
    with pytest.warns(flott.SqlWarning, match="this stream is not aligned"):
        windows = env.from_collection([1, 2, 11]).assign_timestamps_and_watermarks(strategy).key_by(bool)
    assert list(windows.window(ds.TumblingEventTimeWindows.of(10)).reduce(operator.add).execute_and_collect()) == [3, 11]


def test_a_hash_names_an_operator_without_a_uid(env):
    def summed(stream):
        return stream.key_by(bool).reduce(operator.add)

    sums = summed(env.from_collection([1, 2])).set_uid_hash("0F" * 16)
    sums = summed(sums).set_uid_hash("1" * 32).set_uid_hash("2" * 32)
    sums = summed(sums).set_uid_hash("3" * 32).uid("later")
    sums = summed(sums).uid("earlier").set_uid_hash("4" * 32)
    assert all(f"`py:{name}`" in script_of(sums) for name in ("0f" * 16, "2" * 32, "later", "earlier"))
    assert list(sums.execute_and_collect()) == [1, 6]
    with pytest.raises(ValueError, match="32 hexadecimal digits"):
        sums.set_uid_hash("own")
    with pytest.raises(ValueError, match="two operators have the uid"):
        script_of(summed(sums).set_uid_hash("2" * 32))
