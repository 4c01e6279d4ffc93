"""The DataStream API beyond what PyFlink can judge: order, large state, calls of services, and own sources and sinks."""

import asyncio
import functools
import random
import sys
import time
from collections import Counter
from decimal import Decimal
from types import SimpleNamespace

import cloudpickle
import pytest
from programs import ledger_files

import flott
from flott import datastream as ds
from flott.datastream.endpoints import Callback
from flott.stage.state import AggregatingState, ValueState
from flott.stage.store import PAGE_ITEMS, Store
from flott.tableapi import StreamTableEnvironment, udf
from flott_host.pyflink import Refusal

cloudpickle.register_pickle_by_value(sys.modules[__name__])
cloudpickle.register_pickle_by_value(ledger_files)


@pytest.fixture
def env():
    env = ds.StreamExecutionEnvironment()
    env.set_parallelism(2)
    yield env
    env.close()


def timed(env, rows):
    strategy = ds.WatermarkStrategy.for_bounded_out_of_orderness(10**6).with_timestamp_assigner(lambda row, _: row[1])
    return env.from_collection(rows).assign_timestamps_and_watermarks(strategy).key_by(lambda row: row[0])


class Chained(ds.KeyedProcessFunction):
    def process_element(self, value, ctx):
        ctx.timer_service().register_event_time_timer(value[1] * 10)

    def on_timer(self, timestamp, ctx):
        if timestamp % 10 == 0:
            ctx.timer_service().register_event_time_timer(timestamp + 5)
        yield ctx.get_current_key(), timestamp


def test_the_timers_of_a_key_fire_once_and_in_order_also_if_timers_set_them(env):
    rows = [(0 if n % 2 else n % 50, n) for n in range(6000)] * 2
    random.Random(46).shuffle(rows)
    fired = list(timed(env, rows).process(Chained()).execute_and_collect())
    for key in (0, 2, 48):
        assert [at for own, at in fired if own == key] == sorted(n * 10 + more for own, n in set(rows) if own == key for more in (0, 5))


def test_sessions_merge_in_any_order(env):
    rows = [(key, at) for key in "ab" for at in range(3000) if at % 1000 < 990]
    random.Random(46).shuffle(rows)
    sessions = timed(env, rows).window(ds.EventTimeSessionWindows.with_gap(2))
    listed = sessions.apply(lambda key, window, inputs: [(key, window.start, len(set(inputs)))])
    counted = sessions.reduce(lambda one, other: (one[0], min(one[1], other[1]), sum((*one[2:], *other[2:])) + 1))
    wanted = [(key, start, count) for key in "ab" for start in (0, 1000, 2000) for count in (989, 990)]
    assert sorted(listed.union(counted).execute_and_collect()) == wanted


def test_a_session_that_would_lose_its_state_is_refused(env):
    class Firings(ds.ProcessWindowFunction):
        def process(self, key, context, elements):
            yield context.window_state().get_state(ds.ValueStateDescriptor("firings")).value()

    def sessions():
        return timed(env, [("a", 1), ("a", 2)]).window(ds.EventTimeSessionWindows.with_gap(2))

    assert list(sessions().process(Firings()).execute_and_collect()) == [None]
    with pytest.raises(flott.Error, match="use global_state"):
        list(sessions().trigger(ds.CountTrigger.of(1)).process(Firings()).execute_and_collect())


def test_a_trigger_by_the_clock_fires_again_for_a_window_that_the_clock_has_passed():
    timers, store = [], Store(None)
    store.record, trigger, window = {}, ds.ContinuousProcessingTimeTrigger.of(5), ds.TimeWindow(0, 10)
    planned = AggregatingState(ValueState(store, "planned"), trigger.next.function)
    ctx = SimpleNamespace(get_partitioned_state=lambda _: planned, get_current_processing_time=lambda: 20)
    ctx.register_processing_time_timer = timers.append
    for _ in range(2):
        trigger.on_element(None, 1, window, ctx)
        assert trigger.on_processing_time(timers.pop(), window, ctx).is_fire() and not timers


class Model(ds.KeyedProcessFunction):
    """Does the same to its state and to Python's own collections."""

    def open(self, context):
        context._task.store.cached_max = 2
        self.entries, self.items = context.get_map_state(ds.MapStateDescriptor("m")), context.get_list_state(ds.ListStateDescriptor("l"))
        self.models = {}

    def process_element(self, value, ctx):
        key, verb, n = value
        entries, items = self.models.setdefault(key, ({}, []))
        if verb == "put":
            self.entries[n, "x"] = entries[n, "x"] = len(items)
            self.items.add(n)
            items.append(n)
        elif verb == "remove":
            self.entries.remove((n, "x"))
            entries.pop((n, "x"), None)
        elif verb == "clear":
            for one in (self.entries, self.items, entries, items):
                one.clear()
        else:
            yield dict(self.entries.items()) == entries and list(self.items.get()) == items, len(entries)
        assert self.entries.get((n, "x")) == entries.get((n, "x"))


def test_long_lists_and_maps_survive_a_small_cache(env):
    draw = random.Random(46)
    verbs = draw.choices(["put", "remove", "compare"], [3000, 1000, 4], k=30_000)
    rows = [(draw.randrange(3), verb, draw.randrange(5000)) for verb in verbs]
    rows[9000] = (0, "clear", 0)
    results = list(env.from_collection(rows).key_by(lambda row: row[0]).process(Model()).execute_and_collect())
    assert all(is_equal for is_equal, _ in results)
    assert max(size for _, size in results) > 8 * PAGE_ITEMS


class Slow(ds.AsyncFunction):
    def open(self, context):
        self.attempts, self.running, self.most, self.results = Counter(), 0, 0, [[]]

    async def async_invoke(self, n):
        self.attempts[n] += 1
        self.running += 1
        self.most = max(self.most, self.running)
        try:
            await asyncio.sleep(60 if n == 7 else 0.02 * (n % 3))
        finally:
            self.running -= 1
        if n == 5 and self.attempts[n] < 3:
            raise OSError("refused")
        # Each call returns the same objects.
        self.results[0][:] = n, self.attempts[n], self.most
        return self.results

    def timeout(self, n):
        self.results[0][:] = n, None, 0
        return self.results


def test_calls_keep_their_order_and_their_limit_and_are_retried_or_time_out(env):
    retries = ds.AsyncRetryStrategy.fixed_delay(5, 1, exception_predicate=lambda error: isinstance(error, OSError))
    calls = ds.AsyncDataStream.ordered_wait_with_retry(env.from_collection(range(200)), Slow(), ds.Time.seconds(5), retries, 10)
    results = list(calls.execute_and_collect())
    assert [row[:2] for row in results] == [[n, {5: 3, 7: None}.get(n, 1)] for n in range(200)]
    assert max(row[2] for row in results) == 10


def test_sql_calls_an_async_function_for_several_rows_at_a_time(env):
    running = []

    async def most(n):
        running.append(n)
        await asyncio.sleep(0.05)
        count = len(running)
        running.remove(n)
        return count

    async def stuck(n):
        await asyncio.sleep(60)

    tables = StreamTableEnvironment.create(env)
    tables.get_config().set("table.exec.async-scalar.max-concurrent-operations", 7)
    tables.create_temporary_system_function("most", udf(most, result_type="INT"))
    tables.create_temporary_system_function("stuck", udf(stuck, result_type="INT"))
    numbers = tables.from_elements(range(40), ["n"])
    assert max(row[0] for row in tables.execute_sql(f"SELECT most(n) FROM {numbers}").collect()) == 7
    tables.get_config().set("table.exec.async-scalar.timeout", "100 ms")
    with pytest.raises(flott.Error, match="took more than 0.1 s"):
        list(tables.execute_sql(f"SELECT stuck(n) FROM {numbers}").collect())


def wrapped(function):
    return lambda *arguments: function(*arguments)


def test_sql_awaits_what_a_function_returns_and_keeps_each_result(env):
    shared, failed = [], set()

    async def listed(n):
        await asyncio.sleep(0)
        if n == 1 and n not in failed:
            failed.add(n)
            raise OSError("once")
        shared[:] = [n]
        return shared

    class Listing:
        async def __call__(self, n):
            return await listed(n)

    functions = {
        "plain": listed,
        "behind": wrapped(listed),
        "bound": functools.partial(Listing()),
        "at_times": lambda n: listed(n) if n % 2 else [n],
        "blocking": functools.wraps(listed)(lambda n: asyncio.run(asyncio.sleep(0, [n]))),
    }
    tables = StreamTableEnvironment.create(env)
    tables.get_config().set("table.exec.batch-size", 3).set("table.exec.async-scalar.retry-delay", "1 ms")
    for name, function in functions.items():
        tables.create_temporary_system_function(name, udf(function, result_type="ARRAY<BIGINT>"))
    rows = tables.execute_sql(f"SELECT {', '.join(f'{name}(n)' for name in functions)} FROM {tables.from_elements(range(6), ['n'])}")
    assert sorted(map(list, rows.collect())) == [[[n]] * len(functions) for n in range(6)]


def test_an_async_function_is_refused_where_nothing_awaits_it(env):
    async def never(*_):
        return False

    numbers, late = env.from_collection([1]), type("Late", (ds.Sink, ds.KeyedProcessFunction), {"process_element": print, "open": never})()
    for call in (numbers.filter, numbers.map, numbers.sink_to, lambda _: numbers.process(late), lambda _: numbers.sink_to(late)):
        with pytest.raises(TypeError, match="never be awaited"):
            call(functools.partial(never))
    with pytest.raises(flott.Error, match="never be awaited"):
        list(numbers.filter(wrapped(never)).execute_and_collect())
    with pytest.raises(Refusal, match="never be awaited"):
        Callback(wrapped(never)).write(1)


def test_a_generator_is_a_source_and_says_that_it_cannot_replay(env):
    with pytest.warns(flott.SqlWarning, match="cannot replay"):
        numbers = env.from_source(lambda: (n * n for n in range(10**12)))
    assert numbers.execute_and_collect(limit=4) == [0, 1, 4, 9]


class Numbers(ds.Source):
    is_bounded = True

    def __init__(self, folder):
        self.folder = folder

    def read(self, position):
        for n in range(position or 0, 3000):
            # Some checkpoints complete before the failure.
            while n % 1000 == 500 and not (self.folder / f"committed-{n}").exists():
                time.sleep(0.01)
            yield n, n + 1

    def commit(self, position):
        (self.folder / f"committed-{position}").touch()


def test_own_sources_and_sinks_are_exact_through_failures(env, tmp_path):
    def fail_once(pair):
        if pair[1] % 1000 == 900 and not (tmp_path / f"failed-{pair[1]}").exists():
            (tmp_path / f"failed-{pair[1]}").touch()
            raise OSError("once")
        return pair[0]

    env.enable_checkpointing(50).set_restart_strategy(ds.RestartStrategies.fixed_delay_restart(5, 10))
    env.get_checkpoint_config().set_checkpoint_storage_dir(tmp_path / "checkpoints")
    keyed = env.from_source(Numbers(tmp_path)).map(lambda n: (n, n)).key_by(lambda pair: pair[1] % 7)
    keyed.reduce(lambda one, other: (one[0] + other[0], other[1])).map(fail_once).sink_to(ledger_files.Files(tmp_path))
    env.execute()
    totals = sorted(int(line) for file in tmp_path.glob("*.txt") for line in file.read_text().split())
    assert totals == sorted(sum(range(n % 7, n + 1, 7)) for n in range(3000))
    assert len(list(tmp_path.glob("failed-*"))) == 3


def test_overlapping_windows_share_no_value(env):
    def add(one, other):
        other[2] += one[2]
        return other

    windows = timed(env, [[0, 5000, 1] for _ in range(3)]).window(ds.SlidingEventTimeWindows.of(3000, 1000))
    assert [row[2] for row in windows.reduce(add).execute_and_collect()] == [3, 3, 3]


class Account(ds.KeyedProcessFunction):
    def open(self, context):
        self.account = context.get_state(ds.ValueStateDescriptor("account"))

    def process_element(self, cents, ctx):
        account = self.account.value() or {"cents": 0}
        account["cents"] += cents
        self.account.update(account)
        yield account


def test_a_later_function_cannot_change_state_through_a_row(env):
    def in_euros(account):
        account["cents"] /= 100
        return account["cents"]

    assert list(env.from_collection([100] * 3).key_by(lambda _: 0).process(Account()).map(in_euros).execute_and_collect()) == [1, 2, 3]


def test_equal_decimals_are_one_key(env):
    rows = [(Decimal(text), 1) for text in ("1.5", "1.50", "15E-1")]
    assert [row[1] for row in env.from_collection(rows).key_by(lambda row: row[0]).sum(1).execute_and_collect()] == [1, 2, 3]


def test_the_contents_of_a_long_window_can_be_sent_on(env):
    rows = [(key, 1) for key in "abcd" for _ in range(300 if key == "c" else 2)]
    whole = timed(env, rows).window(ds.TumblingEventTimeWindows.of(10)).apply(lambda key, _, inputs: [(key, inputs)])
    sizes = whole.key_by(lambda pair: pair[0]).map(lambda pair: (pair[0], len(pair[1])))
    assert sorted(sizes.execute_and_collect()) == [("a", 2), ("b", 2), ("c", 300), ("d", 2)]


def test_long_uids_with_one_beginning_keep_their_functions(env):
    keyed = env.from_collection([1]).key_by(lambda _: 0)
    debits, credits = keyed.map(lambda _: "debit").uid("u" * 80 + "a"), keyed.map(lambda _: "credit").uid("u" * 80 + "b")
    assert sorted(debits.union(credits).execute_and_collect()) == ["credit", "debit"]


def test_rows_keep_their_names_kinds_and_values_between_stages(env):
    def made(n):
        row = ds.Row.of_kind(ds.RowKind.DELETE if n == 1 else ds.RowKind.INSERT, n, [n])
        return ds.Row(b=[n], a=n) if n == 2 else row

    def typed(numbers, names):
        return env.from_collection(numbers).map(made, ds.Types.ROW_NAMED(names, [ds.Types.INT(), ds.Types.PICKLED_BYTE_ARRAY()]))

    rows = typed([0, 1, 2], ["a", "b"]).union(typed([3], ["x", "y"]), env.from_collection([(4,)])).key_by(lambda row: row[0])
    shown = rows.map(lambda row: f"{row.get_row_kind()} {row!r}" if isinstance(row, ds.Row) else repr(row))
    wanted = ["(4,)", "+I Row(a=0, b=[0])", "+I Row(a=2, b=[2])", "+I Row(x=3, y=[3])", "-D Row(a=1, b=[1])"]
    assert sorted(shown.execute_and_collect()) == wanted
