"""Formats, catalogs and aggregates of PyFlink's API, under `flott run`."""

import json
import random
import subprocess

import pytest

from flott.datastream import AvroRowDeserializationSchema, CsvSchema, Duration
from flott.gateway import executable
from flott.tableapi import CsvTableSource, Tumble, col, lit
from flott.tableapi.expression_strings import read

START = """
from pyflink.common import *
from pyflink.datastream import *
from pyflink.table import *
from pyflink.table.expressions import *
env = StreamExecutionEnvironment.get_execution_environment()
env.set_parallelism(1)
tables = StreamTableEnvironment.create(env)
batch = TableEnvironment.create(EnvironmentSettings.in_batch_mode())
sales = [("a", 1, 1.5), ("a", 5, None), ("b", 2, 2.5), ("a", 3, 4.0)], ["k", "n", "x"]

def show(table):
    rows = []
    for row in table.execute().collect():
        (rows.remove if row.get_row_kind().value % 2 else rows.append)(list(row))
    print(*table.get_schema().get_field_names(), sorted(rows))
"""


@pytest.fixture
def run(tmp_path):
    def lines_of(body):
        (tmp_path / "job.py").write_text(START + body)
        done = subprocess.run([executable(), "run", "job.py"], capture_output=True, text=True, timeout=240, cwd=tmp_path)
        return done.stdout.splitlines() + done.stderr.splitlines()[:1] * done.returncode

    return lines_of


def test_files_are_matched_by_position(run, tmp_path):
    (tmp_path / "in.csv").write_text('n,k,all\n"y,z",,\nx,1,1;2\n')
    body = """
schema = CsvSchema.builder().add_string_column("k").add_number_column("n").add_array_column("all", ";", DataTypes.INT())
source = FileSource.for_record_stream_format(CsvReaderFormat.for_schema(schema.set_use_header().build()), "in.csv")
rows = env.from_source(source.build(), WatermarkStrategy.no_watermarks(), "in")
type = "ROW<k STRING, n BIGINT, `all` ARRAY<INT>>"
rows.sink_to(FileSink.for_bulk_format("parquet", ParquetBulkWriters.for_row_type(type)).build())
plain = CsvSchema.builder().add_string_column("k").add_number_column("n").set_column_separator("|").set_use_header().build()
rows.map(lambda row: (row.k, row.n)).sink_to(FileSink.for_bulk_format("csv", CsvBulkWriters.for_schema(plain)).build())
env.execute()
env.from_source(FileSource.for_bulk_file_format(ParquetColumnarRowInputFormat(type), "parquet").build()).map(repr).print()
env.execute()
"""
    assert run(body) == ["Row(k='y,z', n=None, all=[])", "Row(k='x', n=1, all=[1, 2])"]
    assert [file.read_text() for file in tmp_path.glob("csv/part*")] == ['"k"|"n"\n"y,z"|\n"x"|1\n']


def test_calls_of_pyflink_1(run, tmp_path):
    (tmp_path / "in.csv").write_text('any,names\n"a,1\n')
    body = """
tables.register_table_source("t", CsvTableSource("in.csv", ["k", "n"], [DataTypes.STRING(), DataTypes.INT()], ignore_first_line=True))
tables.sql_update("CREATE TABLE shown (k STRING, n INT) WITH ('connector' = 'print')")
tables.scan("t").insert_into("shown")
tables.execute("old")
env.set_state_backend(HashMapStateBackend()).set_restart_strategy(RestartStrategies.failure_rate_restart(1, 1000, 10))
env.read_text_file("in.csv").print()
env.execute()
"""
    assert run(body) == ['+I["a, 1]', "any,names", '"a,1']


def test_expressions_and_catalogs(run):
    body = """
table = batch.from_elements([("abcdef", 1, 2, Row(p=1, q="u"))], ["s", "x", "y", "r"])
show(table.select(col("s").cast(DataTypes.VARCHAR(3)).alias("v"), col("s").overlay("X", 2, 3).alias("o"), rand_integer(100, 7).alias("n")))
show(table.select(with_columns(range_(3, 3)), without_columns(col("s"), range_("y", "r")), col("r").flatten))
batch.create_catalog("own", CatalogDescriptor.of("own", Configuration().set_string("type", "generic_in_memory")))
print(batch.list_catalogs())
"""
    assert run(body) == ["v o n [['abc', 'aXef', 36]]", "y x r$p r$q [[2, 1, 1, 'u']]", "['default_catalog', 'own']"]


def test_a_table_aggregate(run):
    body = """
class Largest(TableAggregateFunction):
    def create_accumulator(self):
        return []
    def accumulate(self, seen, n):
        seen.append(n)
    def emit_value(self, seen):
        yield from sorted(seen)[-2:]
    def get_result_type(self):
        return DataTypes.BIGINT()
show(tables.from_elements(*sales).group_by(col("k")).flat_aggregate(call(Largest(), col("n")).alias("top")))
"""
    assert run(body) == ["k top [['a', 3], ['a', 5], ['b', 2]]"]


def test_an_aggregate_of_pandas(run):
    body = """
mixed = udaf(lambda n, x: n.max() + x.mean(), result_type=DataTypes.DOUBLE(), func_type="pandas")(col("n"), col("x")).alias("m")
table = batch.from_elements(*sales)
show(table.group_by(col("k")).select(col("k"), mixed))
kind = udaf(lambda x: str(x.dtype), result_type=DataTypes.STRING(), func_type="pandas")
show(table.select(kind(col("x").cast(DataTypes.FLOAT())).alias("d")))
show(table.where(col("n") > 9).select(mixed))
"""
    rows, kind, refusal = run(body)
    assert kind == "d [['float32']]"
    assert rows == "k m [['a', 7.75], ['b', 4.5]]"
    assert "an aggregate of pandas over no rows is not supported" in refusal


def test_a_mistake_has_its_line(run):
    assert f"job.py:{len(START.splitlines()) + 1}: " in run("batch.from_elements(*sales).select(col('absent'))")[0]


def record(name, **fields):
    return {"type": "record", "name": name, "fields": [{"name": own, "type": type} for own, type in fields.items()]}


def avro(**fields):
    return AvroRowDeserializationSchema(avro_schema_string=json.dumps(record("all", **fields)))


def test_the_columns_of_an_avro_schema():
    price = {"type": "bytes", "logicalType": "decimal", "precision": 5, "scale": 2}
    schema = avro(start=record("geo.Place", x=["null", "long"]), stops={"type": "array", "items": "geo.Place"}, price=price)
    assert schema.type().columns() == [("start", "ROW<`x` BIGINT>"), ("stops", "ARRAY<ROW<`x` BIGINT>>"), ("price", "DECIMAL(5, 2)")]


def test_a_length_by_keyword():
    assert Duration.of_seconds(seconds=2).to_milliseconds() == 2000


@pytest.mark.parametrize(
    ("call", "words"),
    [
        (lambda: avro(either=["int", "string"]), "an Avro union"),
        (lambda: CsvSchema().add_array_column("a", ";").add_array_column("b", " "), "several separators"),
        (lambda: CsvTableSource("in.csv", ["n"], ["INT"], lenient=True), "this lenient"),
        (lambda: col("s").lpad(pad="x", length=2), "lpad with the keywords"),
    ],
)
def test_what_would_give_other_rows_is_refused(call, words):
    with pytest.raises(NotImplementedError, match=words):
        call()


def test_random_strings_have_the_precedence_of_python():
    draw = random.Random(7)

    def text(depth):
        if not depth:
            return draw.choice(["a", "b", "3", "12"])
        both = f"{text(draw.randrange(depth))} {draw.choice('+-*/%')} {text(depth - 1)}"
        return f"({both})" if draw.random() < 0.3 else both

    for _ in range(300):
        whole = text(draw.randrange(1, 6))
        as_python = whole.replace("3", "lit(3)").replace("12", "lit(12)")
        assert str(read(whole)) == str(eval(as_python, {"a": col("a"), "b": col("b"), "lit": lit})), whole
        with pytest.raises(ValueError, match="cannot be read"):
            read(whole + draw.choice([" +", ")", " (", " a"]))


def test_strings_of_pyflink_1_are_expressions(run):
    body = """
table = batch.from_elements(*sales)
show(table.where("n > 1 && k != 'it''s'").group_by("k").select("k, count(1) as c, n.sum + 1L as s, sum(x) * 1.0 / n.max as r"))
show(table.select("k.upperCase() + '!' as loud, (n % 2 === 0).?(-1.abs, 0) as even, cast(n, STRING) as s").order_by("s.desc").fetch(1))
show(table.filter("k = 'b' || k = 'a' && n = 5").select("n"))
show(table.alias("a, b, c").drop_columns("a, c").join(table.filter("x.isNull"), "b = n").rename_columns("b as m").select("m, k"))
batch.register_function("tenfold", udf(lambda n: n * 10, result_type=DataTypes.BIGINT()))
batch.register_function("twice", udtf(lambda n: [n, n], result_types=DataTypes.BIGINT()))
show(table.join_lateral("twice(n) as (t)").add_columns("tenfold(t) as p").select("p.sum as all, count.distinct(k) as kinds"))
tables.execute_sql('''CREATE TABLE t (n INT, ts AS TO_TIMESTAMP_LTZ(n, 0), WATERMARK FOR ts AS ts) WITH
    ('connector' = 'datagen', 'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '3')''')
windows = tables.from_path("t").window(Tumble.over("2.seconds").on("ts").alias("w"))
show(windows.group_by("w").select("w.end.extract(SECOND) as e, n.sum as s"))
show(tables.from_path("t").over_window(Over.order_by("ts").preceding("1.rows").alias("w")).select("n.sum over w as s"))
show(tables.from_data_stream(env.from_collection([(1, 2)], Types.ROW([Types.INT(), Types.INT()])), "a, b"))
"""
    assert run(body) == [
        "k c s r [['a', 2, 9, 0.8], ['b', 1, 3, 1.25]]",
        "loud even s [['A!', 0, '5']]",
        "n [[5]]",
        "m k [[5, 'a']]",
        "all kinds [[220, 2]]",
        "e s [[2, 1], [4, 5]]",
        "s [[0], [1], [3], [5]]",
        "a b [[1, 2]]",
    ]


@pytest.mark.parametrize("text", ["", "a b", "a,", "(a", "a.", "'a", "a.cast(TEXT)", "a AND b", "f(", "a as 1", "-"])
def test_a_string_that_is_no_expression_is_named(text):
    with pytest.raises(ValueError, match="cannot be read"):
        Tumble.over(text)


WRITE = """
def write(value):
    with open("written", "a") as file:
        print(value, file=file)
numbers = env.from_collection([1, 2], Types.INT())
"""


@pytest.mark.parametrize(
    ("body", "lines"),
    [
        ("numbers.key_by(lambda n: n).map(write); env.execute()", []),
        ("numbers.map(write); numbers.print(); env.execute(); numbers.print(); env.execute()", ["1", "2"] * 2),
        ("numbers.map(write).assign_timestamps_and_watermarks(WatermarkStrategy.for_monotonous_timestamps()); env.execute()", []),
        ("tables.from_data_stream(numbers.map(write, Types.INT())); env.execute()", []),
        ("tables.to_data_stream(tables.from_data_stream(numbers.map(write, Types.INT()))).map(len).print(); env.execute()", ["1", "1"]),
        ("list(numbers.map(write).execute_and_collect()); numbers.print(); env.execute()", ["1", "2"]),
    ],
)
def test_an_operator_without_a_sink_runs_once(run, tmp_path, body, lines):
    assert run(WRITE + body) == lines
    assert (tmp_path / "written").read_text() == "1\n2\n"


def test_a_function_reads_its_own_metrics(run):
    body = """
class Counting(MapFunction):
    def open(self, context):
        self.group = context.get_metrics_group().add_group("own")
        self.group.gauge("any", lambda: 0)
    def map(self, n):
        self.group.counter("sum").inc(n)
        self.group.meter("rows", time_span_in_seconds=5).mark_event()
        return self.group.counter("sum").get_count(), self.group.meter("rows").get_count()
print(list(env.from_collection([5, 7]).map(Counting()).execute_and_collect()))
"""
    assert run(body) == ["[(5, 1), (12, 2)]"]


def test_a_table_of_upserts(run):
    body = """
changes = [("INSERT", "a", 1), ("UPDATE_AFTER", "b", 2), ("UPDATE_AFTER", "a", 5), ("INSERT", "c", 9), ("DELETE", "c", None)]
changes += [("DELETE", "d", 4), ("UPDATE_AFTER", "a", 5), ("UPDATE_AFTER", "c", 3)]
rows = env.from_collection(changes).map(lambda one: Row.of_kind(RowKind[one[0]], *one[1:]), Types.ROW([Types.STRING(), Types.INT()]))
table = tables.from_changelog_stream(rows, Schema.new_builder().primary_key("f0").build(), ChangelogMode.upsert())
show(table)
show(table.select(col("f1").sum.alias("s")))
try:
    tables.from_changelog_stream(rows, None, ChangelogMode.upsert())
except ValueError as error:
    print(error)
"""
    *shown, refusal = run(body)
    assert "needs a schema whose primary key" in refusal
    assert shown == ["f0 f1 [['a', 5], ['b', 2], ['c', 3]]", "s [[10]]"]


def test_a_drop_tells_whether_its_object_existed(run):
    body = """
tables.create_temporary_view("v", tables.from_elements(*sales))
tables.create_temporary_function("f", udf(abs, result_type="INT"))
print(tables.drop_temporary_view(view_path="v"), tables.drop_temporary_view("v"), tables.drop_table("t"), tables.drop_view("no.v"))
print(tables.drop_temporary_function("f"), tables.drop_temporary_function("f"), tables.drop_temporary_system_function("f"))
tables.drop_table("absent", False)
"""
    views, functions, refusal = run(body)
    assert (views, functions) == ("True False False False", "True False False")
    assert "absent" in refusal


def test_a_program_reads_its_settings(run):
    body = """
from typing import Generic
from pyflink.datastream.functions import IN, OUT
from pyflink.util import java_utils
class Own(Generic[IN, OUT]): pass
print(env.get_checkpoint_interval(), env.get_checkpointing_mode().name, env.get_max_parallelism(), env.get_config().get_parallelism())
settings = Configuration(j_configuration=java_utils.get_j_env_configuration(env._j_stream_execution_environment))
settings.set_string("execution.checkpointing.interval", "2 min")
env.get_checkpoint_config().set_checkpoint_timeout(500)
env.get_config().set_global_job_parameters({"a.b": "c"})
print(env.get_checkpoint_interval(), env.get_checkpoint_config().get_checkpoint_timeout(), env.get_config().get_global_job_parameters())
print(JobStatus.FINISHED.is_terminal_state(), JobStatus.SUSPENDED.is_globally_terminal_state(), CountTrigger.of(window_size=2).size)
env.from_collection([(1,)], TupleTypeInfo([Types.INT()]))._j_data_stream
"""
    month = "env.configure(Configuration().set_string('execution.checkpointing.interval', '1 month')); env.get_checkpoint_interval()"
    assert "'1 month'" in run(month)[-1]
    *lines, refusal = run(body)
    assert lines == ["-1 AT_LEAST_ONCE -1 1", "120000 500 {'a.b': 'c'}", "True False 2"]
    assert "DataStream._j_data_stream is not supported" in refusal


def test_upserts_of_a_join_or_a_union_need_their_key(run):
    body = """
env.set_parallelism(2)
tables.create_temporary_view("s", tables.from_data_stream(tables.to_data_stream(tables.from_elements(*sales))))
tables.create_temporary_view("t", tables.sql_query("SELECT k, SUM(n) AS n FROM s GROUP BY k"))
def upserts(query, *key):
    try:
        changes = tables.to_changelog_stream(tables.sql_query(query), Schema.new_builder().primary_key(*key), ChangelogMode.upsert())
    except NotImplementedError as error:
        return print(str(error).partition(",")[0])
    last = {row[0]: row for row in changes.execute_and_collect()}
    print(sorted(tuple(row) for row in last.values() if row.get_row_kind() is not RowKind.DELETE))
joined = "SELECT t.k, t.n, s.x FROM t LEFT JOIN s ON t.n = s.n"
upserts(joined)
upserts("SELECT * FROM t WHERE n < 5 UNION ALL SELECT * FROM t WHERE n >= 5")
upserts("SELECT a.k FROM t a JOIN t b ON a.n = b.n JOIN t c ON a.n = c.n")
upserts(joined, "k")
upserts(f"SELECT k, MAX(n) FROM ({joined}) GROUP BY k HAVING MAX(n) > 2")
upserts("SELECT a.n FROM s a JOIN s b ON a.n = b.n")
"""
    refusals = ["upserts of a join or a union need their key"] * 3
    assert run(body) == [*refusals, "[('a', 9, None), ('b', 2, 2.5)]", "[('a', 9)]", "[(1,), (2,), (3,), (5,)]"]


def test_a_float_that_is_declared_whole_loses_its_fraction(run):
    body = """
table = batch.from_elements([(29,), (-29,)], ["n"])
show(table.select(udf(lambda n: n / 5, result_type=DataTypes.BIGINT())(col("n")).alias("q")))
env.from_collection([29]).map(lambda n: ("a", n / 5), Types.TUPLE([Types.STRING(), Types.INT()])).print()
env.execute()
show(table.select(udf(lambda n: float("nan"), result_type=DataTypes.INT())(col("n"))))
"""
    *lines, refusal = run(body)
    assert lines == ["q [[-5], [5]]", "(a,5)"]
    assert "nan (float), which is no value of INT" in refusal


def test_the_pins_of_pyflink_are_installed_only_if_an_import_lacks(run, tmp_path):
    (tmp_path / "requirements.txt").write_text("--no-index\napache-flink==1.17.1\napache-beam==2.43.0\n")
    (tmp_path / "own.py").write_text("import json")
    assert run("import own; print('runs')") == ["runs"]
    (tmp_path / "own.py").write_text("def later(): import apache_beam")
    assert run("import own; print('runs')")[0].startswith("installing ")


def test_the_older_schema_of_a_table(run):
    body = """
schema = batch.from_elements([(1, "a"), (None, None)], ["n", "s"]).get_schema()
print(schema.get_field_data_type("n"), schema.get_field_data_type(1), schema.get_field_data_type("x"), schema.get_field_name(0))
print(schema, end="")
"""
    assert run(body) == ["BIGINT STRING None n", "root", " |-- n: BIGINT", " |-- s: STRING"]


def test_it_tells_the_version_of_its_api(run):
    assert run("from pyflink.version import __version__\nprint(__version__)") == ["2.3.0"]
