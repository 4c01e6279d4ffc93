"""One formula over two columns of a Parquet file: in SQL, and as each kind of function in Python."""

from pathlib import Path
from subprocess import check_output

from engines import SCRIPTS, Settings, duckdb

MODULE = """
from pyflink.table.udf import udf

@udf(result_type="DOUBLE", func_type="arrow")
def over_arrow(price, quantity):
    import pyarrow.compute
    return pyarrow.compute.multiply(price, quantity)

@udf(result_type="DOUBLE", func_type="pandas")
def over_pandas(price, quantity):
    return price * quantity

def over_rows(price: float, quantity: float) -> float:
    return price * quantity
"""
FORMULAS = {"sql": "price * quantity"} | {kind: f"over_{kind}(price, quantity)" for kind in ("arrow", "pandas", "rows")}


def generate(data: Path, rows: int) -> Path:
    """Returns the folder of the module and the file, which is made once."""
    folder = data / f"functions-{rows}"
    if not (folder / "formula.py").exists():
        folder.mkdir(exist_ok=True)
        sales = f"SELECT hash(i) % 100000 / 4 AS price, (i % 7)::DOUBLE AS quantity FROM range({rows}) t(i)"
        duckdb(f"COPY ({sales}) TO '{folder}/sales.parquet'")
    (folder / "formula.py").write_text(MODULE)
    return folder


def settings(folder: Path) -> Settings:
    libraries = check_output([SCRIPTS / "function-tools.sh", "python"], text=True).strip()
    return {"python.files": str(folder / "formula.py"), "python.pythonpath": libraries}


def script(formula: str, folder: Path) -> str:
    functions = [f"CREATE FUNCTION over_{kind} AS 'formula.over_{kind}' LANGUAGE PYTHON;" for kind in ("arrow", "pandas", "rows")]
    return f"""{"".join(functions)}
        CREATE TABLE sales (price DOUBLE, quantity DOUBLE)
        WITH ('connector' = 'filesystem', 'path' = 'file://{folder}/sales.parquet', 'format' = 'parquet');
        CREATE TABLE results (total DOUBLE) WITH ('connector' = 'blackhole');
        INSERT INTO results SELECT {formula} FROM sales;"""
