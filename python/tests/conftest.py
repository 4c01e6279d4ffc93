import pytest

import flott


@pytest.fixture
def con(tmp_path, monkeypatch):
    with flott.connect(settings={"parallelism.default": 1}) as connection:
        # After the start, as in a notebook.
        monkeypatch.chdir(tmp_path)
        (tmp_path / "orders.csv").write_text("id,city,price\n1,Oslo,2.5\n2,Köln,\n3,Oslo,4\n")
        yield connection


@pytest.fixture
def ticks():
    return "CREATE TABLE ticks (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '50');"


@pytest.fixture
def check_failures(tmp_path):
    """Jobs that fail at run time, which must say the same embedded and on a cluster."""

    def check(con):
        file = tmp_path / "numbers.csv"
        file.write_text("1\nmany\n")
        con.sql(f"CREATE TABLE numbers (n INT) WITH ('connector' = 'filesystem', 'path' = '{file}', 'format' = 'csv')")
        con.sql("CREATE TABLE strict (n INT NOT NULL) WITH ('connector' = 'blackhole')")
        with pytest.raises(flott.Error) as raised:
            con.sql("SELECT * FROM numbers").rows()
        assert (raised.value.code, raised.value.subject) == ("bad-record", str(file))
        file.write_text("1\n")
        with pytest.raises(flott.Error) as raised:
            con.submit("INSERT INTO strict SELECT NULLIF(n, 1) FROM numbers").wait(60)
        assert (raised.value.code, raised.value.subject) == ("null-value", "n")
        assert raised.value.remedy.startswith("filter such rows out")

    return check
