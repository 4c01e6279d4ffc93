"""Programs of PyFlink under `flott run`. Beside each is what PyFlink 2.3 prints; scripts/lib/function-tools.sh writes that."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from flott.gateway import executable

PROGRAMS = Path(__file__).with_name("programs")
START = """
from pyflink.datastream import *
env = StreamExecutionEnvironment.get_execution_environment()
env.set_parallelism(1)
"""


def flott_run(*words, cwd=None):
    return subprocess.run([executable(), "run", *map(str, words)], capture_output=True, text=True, timeout=240, cwd=cwd)


@pytest.mark.parametrize("name", ["operators", "windows", "tables"])
def test_a_program_prints_what_pyflink_does(name):
    done = flott_run(PROGRAMS / f"{name}.py")
    assert done.returncode == 0, done.stderr
    assert sorted(done.stdout.splitlines()) == sorted((PROGRAMS / f"{name}.out").read_text().splitlines())


@pytest.mark.parametrize(
    ("body", "words"),
    [
        ("env.from_collection([1]).cache()", ["job.py:5", "DataStream.cache is not supported"]),
        (
            "from pyflink.datastream.connectors.pulsar import PulsarSource\nPulsarSource.builder()",
            ["PulsarSource.builder is not supported"],
        ),
        (
            "def f(n):\n    return 1 // n\nenv.from_collection([1, 0]).map(f).print()",
            ["for the row 0", 'job.py", line 6, in f', "return 1 // n", "ZeroDivisionError"],
        ),
        ("import os\nenv.from_collection([1]).map(os._exit).print()", ["its process ended"]),
        (
            "import threading\nlock = threading.Lock()\nenv.from_collection([1]).map(lambda n: lock).print()",
            ["cannot be sent to its tasks", "in open()"],
        ),
        (
            """import threading
class Keep(KeyedProcessFunction):
    def open(self, context):
        self.state = context.get_state(ValueStateDescriptor("guard", Types.PICKLED_BYTE_ARRAY()))
    def process_element(self, value, ctx):
        self.state.update(threading.Lock())
env.from_collection([7]).key_by(abs).process(Keep()).print()""",
            ["for the row 7", "the state 'guard' cannot be pickled"],
        ),
        ("env.from_collection([1]).key_by(lambda n: {n}).sum().print()", ["{1} cannot be a key"]),
        ("env.from_collection([1]).key_by(abs).window(TumblingEventTimeWindows.of(5)).sum().print()", ["a row without a timestamp"]),
    ],
)
def test_a_mistake_is_named(tmp_path, body, words):
    (tmp_path / "job.py").write_text(f"{START}{body}\nenv.execute()\n")
    done = flott_run("job.py", cwd=tmp_path)
    assert done.returncode == 1
    assert all(word in done.stderr for word in words), done.stderr
    assert "/flott/stage/" not in done.stderr


def test_files_are_read_and_written_and_a_module_is_found_beside_the_job(tmp_path):
    (tmp_path / "in.txt").write_text("to be\nor not to be\n")
    (tmp_path / "words.py").write_text("def split(line):\n    return line.split()\n")
    (tmp_path / "job.py").write_text(f"""{START}
import sys, words
env.set_runtime_mode(RuntimeExecutionMode.BATCH)
source = FileSource.for_record_stream_format(StreamFormat.text_line_format(), sys.argv[1]).build()
pairs = env.from_source(source, WatermarkStrategy.no_watermarks(), "lines").flat_map(words.split)
counts = pairs.map(lambda word: (word, 1), Types.TUPLE([Types.STRING(), Types.INT()])).key_by(lambda pair: pair[0]).sum(1)
names = OutputFileConfig.builder().with_part_prefix("counts").with_part_suffix(".txt").build()
counts.sink_to(FileSink.for_row_format("out", Encoder.simple_string_encoder()).with_output_file_config(names).build())
env.execute()
""")
    done = flott_run("job.py", "in.txt", cwd=tmp_path)
    assert done.returncode == 0, done.stderr
    lines = [line for file in tmp_path.glob("out/counts-*.txt") for line in file.read_text().splitlines()]
    assert sorted(lines) == ["(be,2)", "(not,1)", "(or,1)", "(to,2)"]


PATHS = [f"in/{at}" for at in range(3)]


@pytest.mark.parametrize("chains, paths, more", [(True, PATHS, ""), (True, PATHS, ".monitor_continuously(99)"), (False, ["in"], "")])
def test_files_that_overlap_in_time_lose_no_row(tmp_path, chains, paths, more):
    (tmp_path / "in").mkdir()
    for at in range(3):
        (tmp_path / f"in/{at}").write_text("".join(f"{time}\n" for time in range(0, 9001, 10 ** at)))
    (tmp_path / "job.py").write_text(f"""{START}
source = FileSource.for_record_stream_format(StreamFormat.text_line_format(), *{paths}){more}.build()
lines = env.from_source(source, WatermarkStrategy.for_monotonous_timestamps().with_timestamp_assigner(lambda line, _: int(line)))
counts = lines.map(lambda _: 1).window_all(TumblingEventTimeWindows.of(3000)).reduce(lambda one, other: one + other)
with counts.execute_and_collect() as rows:
    print(next(rows), next(rows), next(rows))
""")
    settings = [f"-Dpipeline.operator-chaining.enabled={str(chains).lower()}", "-Dpipeline.auto-watermark-interval=1ms"]
    done = flott_run("-p", "1", *settings, "job.py", cwd=tmp_path)
    assert done.stdout.split() == ["3330"] * 3, done.stderr


def test_a_restart_is_reported_with_its_cause(tmp_path):
    body = "env.enable_checkpointing(1000).from_collection([0]).map(lambda n: 1 / n).print()\nenv.execute()"
    (tmp_path / "job.py").write_text(START + body)
    done = flott_run("-Drestart-strategy.type=fixed-delay", "-Drestart-strategy.fixed-delay.delay=1ms", tmp_path / "job.py")
    assert any("ZeroDivisionError" in line and "is restarted" in line for line in done.stderr.splitlines()), done.stderr


def test_the_name_pyflink_is_not_installed():
    done = subprocess.run([sys.executable, "-c", "import flott.datastream.api, flott.tableapi, pyflink"], capture_output=True, text=True)
    assert "No module named 'pyflink'" in done.stderr


def test_a_later_stage_gets_values_of_a_class_that_it_never_names(tmp_path):
    body = "class S: n = 7\nenv.from_collection([1]).map(lambda _: S()).key_by(lambda s: s.n).map(lambda s: s.n).print()\nenv.execute()"
    (tmp_path / "job.py").write_text(START + body)
    assert flott_run(tmp_path / "job.py").stdout == "7\n"


def test_only_the_embedded_packages_are_compiled_where_bytecode_is_not_written(tmp_path):
    (tmp_path / "helper.py").touch()
    (tmp_path / "job.py").write_text("import helper")
    own = {"XDG_CACHE_HOME": str(tmp_path / "cache"), "PYTHONDONTWRITEBYTECODE": "1", "PYTHONPYCACHEPREFIX": ""}
    subprocess.run([executable(), "run", "job.py"], check=True, timeout=240, cwd=tmp_path, env=os.environ | own)
    compiled = {path.name.partition(".")[0] for path in tmp_path.rglob("*.pyc")}
    assert {"launch", "serving"} <= compiled and "helper" not in compiled


def test_the_automatic_mode_may_be_a_setting(tmp_path):
    (tmp_path / "job.py").write_text(f"{START}env.from_collection([1, 1]).key_by(abs).sum().print()\nenv.execute()")
    assert flott_run("-Dexecution.runtime-mode=automatic", tmp_path / "job.py").stdout == "2\n"


def test_a_task_imports_no_client():
    program = """
import sys, flott.stage.serving, flott.stage.chain, flott.stage.windowing, flott.stage.endpoints
assert not {"flott.connection", "subprocess"} & set(sys.modules)
assert flott.text.literal and set(flott.__all__) <= set(dir(flott))
from flott import *
"""
    subprocess.run([sys.executable, "-S", "-c", program], check=True, timeout=60)
