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
