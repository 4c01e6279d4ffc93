"""Times the way from a wheel to a result, ten million rows into polars beside DuckDB, and the gateway. Usage: measure.py WHEEL"""

import http.client
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from importlib import import_module
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve()
ROOT = HERE.parents[2]
QUERY = f"SELECT product, COUNT(*) AS n FROM '{ROOT}/examples/data/orders.csv' GROUP BY product ORDER BY n DESC LIMIT 3"
IMPORT = "import time; began = time.perf_counter(); import flott; print(time.perf_counter() - began)"
ROWS = """COPY (SELECT i AS id, (hash(i) % 100000)::DOUBLE / 100 AS price, 'customer-' || hash(i + 1) % 5000 AS name,
  TIMESTAMP '2026-01-01' + to_seconds(i) AS ts FROM range(10000000) t(i)) TO 'rows.parquet'"""


def run(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=600).stdout


def timed(work: Callable[[], object]) -> float:
    began = time.perf_counter()
    work()
    return time.perf_counter() - began


def report(what: str, seconds: list[float]) -> None:
    print(f"{what}: median {statistics.median(seconds):.3f} s, worst {max(seconds):.3f} s of {len(seconds)}", flush=True)


def frames() -> None:
    """Runs in the new environment."""
    duckdb, flott, query = import_module("duckdb"), import_module("flott"), "SELECT * FROM 'rows.parquet'"
    duckdb.sql(ROWS)
    ways: dict[str, Callable[[], Any]] = {"Flott": lambda: flott.sql(query).polars(), "DuckDB": lambda: duckdb.sql(query).pl()}
    assert ways["Flott"]().sort("id").equals(ways["DuckDB"]())
    rounds = [{name: timed(way) for name, way in ways.items()} for _ in range(7)]
    for name in ways:
        report(f"ten million rows into polars, {name}", [times[name] for times in rounds])


def call(port: int, method: str, path: str, body: object = None) -> Any:
    link = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    link.request(method, path, json.dumps(body or {}) if method == "POST" else None)
    return json.load(link.getresponse())


def first_row(port: int) -> float:
    """In a new session. The rest of the result is read afterwards."""
    session = "/v2/sessions/" + call(port, "POST", "/v2/sessions")["sessionHandle"]
    began, times = time.perf_counter(), []
    uri = f"{session}/operations/{call(port, 'POST', f'{session}/statements', {'statement': QUERY})['operationHandle']}/result/0"
    while uri:
        page = call(port, "GET", uri)
        times += [time.perf_counter() - began] * len(page.get("results", {}).get("data", []))
        uri = page.get("nextResultUri")
    call(port, "DELETE", session)
    return times[0]


def gateway(where: str, port: int) -> None:
    report(f"first row, {where}, the first query", [first_row(port)])
    report(f"first row, {where}", [first_row(port) for _ in range(20)])
    with ThreadPoolExecutor(20) as threads:
        report(f"first row, {where}, 20 sessions at once", list(threads.map(first_row, [port] * 20)))


def gateways(folder: str) -> None:
    held = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
    port, rest, control = (one.getsockname()[1] for one in held)
    for one in held:
        one.close()
    os.environ.update(dict.fromkeys(["FLOTT_CONFIG_DIR", "FLOTT_LOG_DIR", "FLOTT_PID_DIR"], folder))
    os.environ.update(FLOTT_BIN=f"{folder}/env/bin/flott", FLOTT_COORDINATOR="")
    own = ["-Dsql-gateway.endpoint.rest.address=localhost", f"-Dsql-gateway.endpoint.rest.port={port}"]
    try:
        run(ROOT / "scripts/sql-gateway.sh", "start", *own)
        gateway("embedded", port)
        run(ROOT / "scripts/sql-gateway.sh", "stop")
        run(ROOT / "scripts/start-cluster.sh", *own, f"-Drest.port={rest}", f"-Dcoordinator.port={control}", "-Dworker.slots=20")
        gateway("cluster", port)
    finally:
        run(ROOT / "scripts/stop-cluster.sh")


def main(wheel: Path, folder: str) -> None:
    os.chdir(folder)
    os.environ.pop("FLOTT_BIN", None)
    print(f"{wheel.name}: {wheel.stat().st_size / 1e6:.1f} MB")
    run(sys.executable, "-m", "venv", "env")
    install = ["env/bin/pip", "install", "--quiet", "--disable-pip-version-check"]
    report("pip install", [timed(lambda: run(*install, wheel))])
    report("first result", [timed(lambda: print(run("env/bin/python", "-c", f"import flott; print(flott.sql({QUERY!r}))"), end=""))])
    report("import flott", [float(run("env/bin/python", "-c", IMPORT)) for _ in range(10)])
    gateways(folder)
    run(*install, "polars==2.2.0", "duckdb==2.0.1", "pyarrow")
    print(run("env/bin/python", HERE, "--frames"), end="")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        frames() if sys.argv[1] == "--frames" else main(Path(sys.argv[1]).resolve(), temporary)
