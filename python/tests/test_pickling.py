"""Programs as people write them today, and objects of their classes as state and as keys."""

import builtins
import io
import pickle
import subprocess
import time
import uuid
import zlib
from dataclasses import dataclass, field
from datetime import datetime
from decimal import Decimal
from pathlib import Path

import pytest

import flott
from flott.datastream import Types
from flott.gateway import executable
from flott.shipping import modules_beside
from flott.stage import classes
from flott.stage.chain import Collected, Output
from flott.stage.pickles import OPENS_OBJECTS, key_bytes, stable_hash
from flott.stage.state import BroadcastState, MapState
from flott.stage.store import PAGE_ITEMS, PagedMap, Store
from flott_host.pyflink import MapView, Refusal

NEWER_SYNTAX = """
import enum, functools
from dataclasses import dataclass
from decimal import Decimal
from typing import TYPE_CHECKING, NamedTuple
import flott
from flott.datastream import StreamExecutionEnvironment
from pyflink.table import EnvironmentSettings, TableEnvironment
from pyflink.table.udf import AggregateFunction, udaf
lazy import json
lazy import xml.dom
if TYPE_CHECKING:
    from collections.abc import Sequence

type Cents = int
type Tree = int | list[Tree]
MISSING = sentinel("MISSING")

@dataclass(slots=True)
class Node:
    value: Cents
    next: Node | None = None

class Tier(enum.Enum):
    GOLD = "gold", 20
    def __init__(self, _, discount):
        self.discount = discount

class Point(NamedTuple):
    parts: Sequence[int]

@functools.cache
def fib(n: Cents) -> Tree:
    return n if n < 2 else fib(n - 1) + fib(n - 2)

@functools.singledispatch
def kind(value):
    return "other"

@kind.register
def _(value: int):
    return "int"

def describe(n: int) -> Sequence[object]:
    return [json.dumps([n]), xml.dom.XML_NAMESPACE[:4], fib(n), kind(n), kind(""), Tier.GOLD.discount, Point(n), Node(n, Node(0)), MISSING]

env = StreamExecutionEnvironment.get_execution_environment()
rows = env.from_collection([10]).map(describe).rebalance().map(lambda row: [*row, row[-1] is MISSING])
assert list(rows.execute_and_collect()) == [[*describe(10), True]]

@dataclass(frozen=True)
class Price:
    amount: Decimal

prices = env.from_collection([Price(Decimal("1.0")), Price(Decimal("1.00"))]).map(lambda price: (price, 1))
assert [n for _, n in prices.key_by(lambda row: row[0]).reduce(lambda a, b: (a[0], a[1] + b[1])).execute_and_collect()] == [1, 2]

@flott.udf("STRING", columns=None)
def described(n):
    return repr(describe(n))

class Sum(AggregateFunction):
    @dataclass
    class Total:
        n: int = 0
    def create_accumulator(self):
        return Sum.Total()
    def accumulate(self, total, n):
        total.n += n
    def get_value(self, total):
        return total.n

tables = TableEnvironment.create(EnvironmentSettings.in_batch_mode())
tables.create_temporary_function("total", udaf(Sum(), result_type="BIGINT"))
assert [row[0] for row in tables.execute_sql("SELECT total(n) FROM (VALUES 1, 2) AS v (n)").collect()] == [3]
assert flott.sql("SELECT described(10)").rows() == [(repr(describe(10)),)]
"""

RESUMED = """
import enum, sys, time
from collections import defaultdict
from dataclasses import dataclass
from flott.datastream import *
import model

@dataclass(frozen=True, slots=True)
class Tags:
    all: frozenset[str]

WAITS = len(sys.argv) == 1

class Twice(Source):
    is_bounded = True
    def read(self, position):
        for n in range(position or 0, 2):
            while n == 1 and WAITS:
                time.sleep(0.05)
            yield n, n + 1

def make(kind):
    class Made:
        label = kind
    return Made

# The second run sends them in the other order.
MADE = {kind: make(kind) for kind in sorted("ab", reverse=WAITS)}

def main():
    class Phase(enum.Enum):
        OPEN = 1

    class Event:
        pass

    @dataclass(frozen=True)
    class Paid(Event):
        cents: int

    @dataclass(frozen=True)
    class Local:
        n: int

    class Keep(KeyedProcessFunction):
        @dataclass
        class Nested:
            n: int

        def open(self, context):
            self.value = context.get_state(ValueStateDescriptor("value"))
            self.map = context.get_map_state(MapStateDescriptor("map"))

        def process_element(self, row, ctx):
            n, event = row
            values = [Phase.OPEN, Keep.Nested(1), Tags(frozenset()), Local(1), model.Row(1), event, defaultdict(lambda: 0)]
            keys = [key for at in range(300) for key in (Tags(frozenset(["a", "b", "c", str(at)])), Local(at))]
            if n == 0:
                self.value.update((values, [MADE[kind]() for kind in "ab"]))
                self.map.put_all(dict.fromkeys(keys, 1))
                open("stored", "w").close()
            else:
                stored, made = self.value.value()
                is_same = stored == values and list(map(type, made)) == [MADE["a"], MADE["b"]]
                yield is_same, isinstance(event, Event), sum(map(self.map.contains, keys))

    env = StreamExecutionEnvironment.get_execution_environment()
    events = env.from_source(Twice()).uid("twice").map(lambda n: (n, Paid(5))).uid("paid")
    events.key_by(lambda row: "k").process(Keep()).uid("keep").print()
    env.execute()

main()
"""

MODEL = """
from dataclasses import dataclass

def make():
    @dataclass
    class Made:
        n: int
    return Made

Row = make()
"""


def test_a_program_may_use_newer_syntax(tmp_path):
    (tmp_path / "job.py").write_text(NEWER_SYNTAX)
    done = subprocess.run([executable(), "run", "-p1", "job.py"], cwd=tmp_path, capture_output=True, text=True, timeout=240)
    assert done.returncode == 0, done.stderr


def test_restored_objects_are_of_the_classes_of_the_running_program(tmp_path):
    (tmp_path / "job.py").write_text(RESUMED)
    (tmp_path / "model.py").write_text(MODEL)
    command = [executable(), "run", "-p1", "--state", "state", "-Dexecution.checkpointing.interval=200ms", "job.py"]
    seen, deadline = set(), time.monotonic() + 200
    with subprocess.Popen(command, cwd=tmp_path) as job:
        # The first two may have begun before the row was stored.
        while job.poll() is None and len(seen - {0}) < 3 and time.monotonic() < deadline:
            if (tmp_path / "stored").exists():
                numbers = (int(path.parent.name.removeprefix("chk-")) for path in tmp_path.glob("state/*/*/*/_metadata"))
                seen.add(max(numbers, default=0))
            time.sleep(0.05)
        job.terminate()
    (tmp_path / "stored").unlink()
    done = subprocess.run([*command, "resumed"], cwd=tmp_path, capture_output=True, text=True, timeout=240)
    assert (done.stdout, (tmp_path / "stored").exists()) == ("(True, True, 600)\n", False), done.stderr


@dataclass(frozen=True)
class Key:
    part: object


@dataclass(frozen=True)
class Noted:
    n: int
    note: str = field(compare=False)


class Name:
    def __init__(self, text):
        self.text = text

    def __eq__(self, other):
        return self.text.lower() == other.text.lower()


class Caseless(str):
    def __eq__(self, other):
        return self.lower() == other.lower()

    def __hash__(self):
        return hash(self.lower())


EQUAL_KEYS = [
    (Key(Decimal("1.0")), Key(Decimal("1.00"))),
    (Key(datetime.fromisoformat("2026-01-01 01:00+00:00")), Key(datetime.fromisoformat("2026-01-01 02:00+01:00"))),
    (Noted(1, "a"), Noted(1, "b")),
    (uuid.UUID(int=7, is_safe=uuid.SafeUUID.safe), uuid.UUID(int=7)),
]
UNORDERED_KEYS = [(Key(frozenset([0, 8])), Key(frozenset([8, 0]))), (builtins.frozendict(a=1, b=2), builtins.frozendict(b=2, a=1))]


@pytest.mark.parametrize("one, other", EQUAL_KEYS)
def test_equal_keys_have_equal_bytes(one, other):
    assert one == other and key_bytes(one) == key_bytes(other)


@pytest.mark.parametrize("key, _", UNORDERED_KEYS)
def test_a_key_without_an_order_is_refused(key, _):
    with pytest.raises(Refusal, match="no fixed order"):
        key_bytes(key)


@pytest.mark.parametrize("one, other", [*EQUAL_KEYS, *UNORDERED_KEYS])
def test_equal_keys_of_a_map_have_one_page(one, other):
    assert one == other and stable_hash(one, OPENS_OBJECTS) == stable_hash(other, OPENS_OBJECTS)


class Pages(dict):
    def add(self, _verb, _key, name, value=b""):
        self[name] = value

    def fetch(self, _key, name):
        return self.get(name, b"")


@pytest.mark.parametrize("put, asked", [(Caseless, Caseless), (str, Caseless), (lambda text: Key((Caseless(text),)),) * 2])
def test_a_long_map_finds_keys_by_their_own_equality(put, asked):
    store, paged, count = Store(pages := Pages()), PagedMap("m"), 3 * PAGE_ITEMS
    for n in range(count):
        paged.put(store, put(f"k{n}"), n)
    paged.flush(store, b"")
    paged = pickle.loads(pickle.dumps(paged))
    assert sorted(paged.page_of(store, asked(f"K{n}")).get(asked(f"K{n}"), -1) for _, n in paged.items(store)) == list(range(count))
    assert not paged.put(store, asked("K1"), 1) and not any(pages.values())


def path_of(text):
    return Path("a", "b") if text == "A" else Path(f"{text}/b")


@pytest.mark.parametrize("make", [Name, Caseless, lambda text: [1, Key(Name(text))], path_of])
def test_equal_keys_that_would_have_two_states_are_refused(make, capsys):
    encode = Collected(Output(Types.PICKLED_BYTE_ARRAY())).key_encoder()
    assert [encode(make(text), b"")[0] for text in "aba"] == [key_bytes(make(text)) for text in "aba"]
    assert capsys.readouterr().out.count("its own __eq__") == 1
    with pytest.raises(Refusal, match="are equal, but"):
        encode(make("A"), b"")


@pytest.mark.parametrize("count", [4, 3 * PAGE_ITEMS])
def test_maps_give_iterators(count):
    store = Store(Pages())
    store.record = {}
    for entries in (MapState(store, "m"), BroadcastState({}, "b", False), view := MapView()):
        entries.put_all((n, -n) for n in range(count))
        keys, values, items = entries.keys(), entries.values(), entries.items()
        assert next(items) == (first := next(keys), next(values))
        assert sorted([first, *keys]) == list(range(count)) and next(keys, None) is None
    assert len(view.keys()) == count and pickle.loads(pickle.dumps(view)) == dict(view) == dict(view.items())
    entries = MapState(store, "m")
    if count < PAGE_ITEMS:
        values = entries.values()
        assert (sum(values), len(values), sum(values), values[0], pickle.loads(pickle.dumps(values))) == (-6, 4, -6, 0, [0, -1, -2, -3])
        values.sort()
        next(iter(values))
        with pytest.raises(ValueError, match="was changed"):
            values.remove()
    for value in (values := entries.values()):
        if value % 2:
            values.remove()
    assert sorted(entries) == list(range(0, count, 2))


def test_a_stored_map_keeps_its_pages():
    keys, stored = list(map(Key, range(9))), pickle.loads(pickle.dumps(PagedMap("m", {}, 8, 2000, True)))
    assert [stored.number_of(key) for key in keys] == [zlib.crc32(pickled(key)) % 8 for key in keys]
    assert len({stable_hash(Key(n), OPENS_OBJECTS) % 8 for n in range(99)}) == 8


def pickled(key):
    writer = pickle.Pickler(buffer := io.BytesIO(), 4)
    writer.fast = True
    writer.dump(key)
    return buffer.getvalue()


def test_a_stored_object_gets_no_class_that_it_may_not_have(monkeypatch):
    monkeypatch.setattr(classes, "JOB", {"one": ("A", "1", True), "two": ("B", "1", False), "three": ("B", "2", False)})
    monkeypatch.setattr(classes, "SUCCESSORS", {})
    for stored, token in [(("A", "edited", True), "one"), (("B", "2", True), "three"), (("Removed", "", True), "old Removed")]:
        assert classes.running_token(f"old {stored[0]}", stored) == token
    for stored in [("A", "2", False), ("B", "3", True)]:
        with pytest.raises(Refusal, match="several classes"):
            classes.running_token("other", stored)


def test_modules_that_are_not_imported_yet_travel_too(tmp_path):
    (tmp_path / "rules").mkdir()
    files = dict.fromkeys(["rules/__init__.py", "util.py", "unused.py"], "")
    files |= {"job.py": "lazy import rules.a, os", "rules/a.py": "def f():\n from util import g"}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    assert modules_beside(tmp_path / "job.py", []) == {tmp_path / "rules", tmp_path / "util.py"}


ANNOTATED = """
from decimal import Decimal
from typing import TYPE_CHECKING, Literal, NamedTuple, NewType
if TYPE_CHECKING:
    from numbers import Real
type Ratio = float
type Number = Real
type Tree = list[Tree]
Id = NewType("Id", int)
class Pair(NamedTuple):
    n: int
    s: str

def shown(ratio: Ratio, pair: Pair, pairs: list[tuple[Id, str]] | None, other: Number) -> Literal["a", "b"]:
    return repr((ratio, pair, pairs, other))
def optional(pair: Pair, other: Real = None) -> str:
    return repr(pair)
def money() -> Decimal: ...
def tree() -> Tree: ...
"""


def test_arguments_have_their_annotated_types(con, tmp_path):
    (tmp_path / "annotated.py").write_text(ANNOTATED)
    con.sql(f"SET 'python.files' = '{tmp_path / 'annotated.py'}'")
    for name in ("shown", "optional", "money", "tree"):
        con.sql(f"CREATE FUNCTION {name} AS 'annotated.{name}' LANGUAGE PYTHON")
    rows = con.sql("SELECT shown(1, ROW(2, 'b'), ARRAY[ROW(3, 'c')], 4)").rows()
    assert rows == [("(1.0, Pair(n=2, s='b'), [(3, 'c')], 4)",)]
    assert con.sql("SELECT optional(ROW(1, 'a')), optional('ab')").rows() == [("Pair(n=1, s='a')", "'ab'")]
    for name, annotation in [("money", "Decimal"), ("tree", r"list\[.*Tree\]")]:
        with pytest.raises(flott.Error, match=f"the annotation {annotation} of its result has no SQL type"):
            con.sql(f"SELECT {name}()").rows()
