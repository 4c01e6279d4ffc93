"""Edits of a program that would give its state another meaning."""

import builtins
import re
import subprocess
import time
from collections import OrderedDict

import pytest

from flott.datastream.fingerprints import fingerprint
from flott.gateway import executable

START = """
import time
from pyflink.datastream import *
from pyflink.datastream.state import ValueStateDescriptor
from pyflink.datastream.window import *
from flott.datastream import Source, WatermarkStrategy

class Numbers(Source):
    def read(self, position):
        for n in range(position or 0, 10**9):
            yield n, n + 1
            time.sleep(0.01)

class Total(KeyedProcessFunction):
    def __init__(self, factor):
        self.factor = factor
    def open(self, context):
        self.total = context.get_state(ValueStateDescriptor("total"))
    def process_element(self, n, ctx):
        self.total.update((self.total.value() or 0) + n * self.factor)
        yield self.total.value()

env = StreamExecutionEnvironment.get_execution_environment()
times = WatermarkStrategy.for_monotonous_timestamps().with_timestamp_assigner(lambda n, _: n)
keyed = env.from_source(Numbers(), times, "numbers").key_by(lambda n: n % 2)
"""


def run(folder, body):
    """Runs the job for two checkpoints. Returns its messages if it fails before them."""
    (folder / "job.py").write_text(f"{START}{body}\nenv.execute()\n")
    words = ["run", "-p1", "--state", "state", "-Dexecution.checkpointing.interval=200ms", "-Drestart-strategy.type=none", "job.py"]
    before, seen, deadline = set(folder.glob("state/*/*/*/_metadata")), set(), time.monotonic() + 200
    with open(folder / "errors", "w") as errors, subprocess.Popen([executable(), *words], cwd=folder, stderr=errors) as job:
        while job.poll() is None and len(seen) < 2 and time.monotonic() < deadline:
            seen |= set(folder.glob("state/*/*/*/_metadata")) - before
            time.sleep(0.05)
        job.terminate()
    return (folder / "errors").read_text() if len(seen) < 2 else None


def windows(assigner, function="reduce(max)"):
    return f"keyed.window({assigner}).{function}.uid('windows').print().uid('out')"


def test_windows_of_another_kind_are_refused(tmp_path):
    assert run(tmp_path, windows("TumblingEventTimeWindows.of(10**6)")) is None
    for body, words in [
        (windows("EventTimeSessionWindows.with_gap(5)"), "sessions by event time"),
        (windows("TumblingProcessingTimeWindows.of(10**6)"), "processing time"),
        (windows("TumblingEventTimeWindows.of(10**6)", "apply(lambda key, window, rows: rows)"), "their rows"),
    ]:
        errors = run(tmp_path, body) or ""
        assert words in errors and "another uid" in errors, errors
    assert run(tmp_path, windows("SlidingEventTimeWindows.of(100, 50)")) is None


@pytest.mark.parametrize(
    "call, first, swapped, edited",
    [
        ("process(Total(own))", "1, 2", "2, 1", "2, 3"),
        ("filter(lambda n: str(n % 3) in own).key_by(lambda n: 0).process(Total(1))", "{'0'}, {'1'}", "{'1'}, {'0'}", "{'0'}, {'2'}"),
        ("reduce(lambda total, n: total + n * own)", "1, 2", "2, 1", "3, 2"),
        ("reduce(own)", "min, lambda a, b: a + b", "lambda a, b: a + b, min", "min, lambda a, b: a - b"),
    ],
)
def test_operators_without_a_uid_do_not_trade_their_state(tmp_path, call, first, swapped, edited):
    body = "for own in ({}):\n    keyed." + call + ".print()"
    assert run(tmp_path, body.format(first)) is None
    assert "changed places" in (run(tmp_path, body.format(swapped)) or "")
    assert run(tmp_path, body.format(edited)) is None


def test_the_uid_that_a_refusal_names_keeps_the_state(tmp_path):
    body = "for own, uid in {}:\n    totals = keyed.process(Total(own))\n    (totals.uid(uid) if uid else totals).print().uid(str(own))"
    assert run(tmp_path, body.format([(1, None), (2, None)])) is None
    stem = re.search(r"the uid '(.*?)-1of2'", run(tmp_path, body.format([(2, None), (1, None)])))[1]
    assert run(tmp_path, body.format([(2, f"{stem}-2of2"), (1, f"{stem}-1of2")])) is None


@pytest.mark.parametrize("kind", [dict, builtins.frozendict, OrderedDict])
def test_a_fingerprint_sees_the_items_of_a_mapping(kind):
    assert fingerprint(kind(a=1)) == fingerprint(kind(a=1)) != fingerprint(kind(a=2))


def test_a_fingerprint_sees_slots_and_evaluates_no_proxy():
    class Rule:
        __slots__ = ("pattern",)

        def __init__(self, pattern):
            self.pattern = re.compile(pattern)

    class Lazy:
        def __getattribute__(self, name):
            pytest.fail(f"{name} was read")

    assert fingerprint(Lazy(), Rule("a")) == fingerprint(Lazy(), Rule("a")) != fingerprint(Lazy(), Rule("b"))
