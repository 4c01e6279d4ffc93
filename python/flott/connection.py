"""A session: its tables, functions and settings."""

from __future__ import annotations

import os
import re
import sys
import threading
from collections.abc import Callable, Mapping, Sequence

from . import frames as staging
from .errors import Error
from .functions import Columns, Function, Registered, module_of, module_with
from .gateway import Gateway
from .jobs import Job
from .shipping import remove_bytecode
from .tables import Table
from .text import TOKENS, bind, identifier, literal, rows_as_query, with_tables

SETS_FILES = r"((?i:\bSET)\s*'python\.files'\s*=\s*)'((?:[^']|'')*)'"
LOOPBACK = r"(https?://)?(localhost|127\.[\d.]+|\[::1\])(:\d+)?/?"


def connect(
    address: str | None = None, *, token: str | None = None, settings: Mapping[str, object] | None = None, frames_folder: str | None = None
) -> Connection:
    """Opens a session. Its jobs run on the cluster at `address` (HOST:PORT,..), or else on this machine.

    `settings` are as for SET. `frames_folder` is where data frames are stored for workers on other hosts.
    """
    pairs = {key: str(value).lower() if isinstance(value, bool) else str(value) for key, value in (settings or {}).items()}
    return Connection(address, {**pairs, **({"security.token": token} if token else {})}, frames_folder)


class Connection:
    """Made by `connect`. Threads may share it."""

    def __init__(self, address: str | None, settings: Mapping[str, str], frames_folder: str | None) -> None:
        is_local = not address or all(re.fullmatch(LOOPBACK, one.strip()) for one in address.split(","))
        defaults = {"table.dml-sync": "true", "python.client.executable": sys.executable}
        if is_local:
            defaults |= {"python.executable": sys.executable, "python.pythonpath": os.pathsep.join(map(os.path.abspath, sys.path))}
        self.address, self._gateway = address, Gateway(address, {**defaults, **settings})
        self._frames_folder = frames_folder or (str(self._gateway.folder) if is_local else None)
        # What the definitions of the session read.
        self._kept: dict[object, Table] = {}
        self._function_files: list[str] = []
        self._lock = threading.RLock()
        if address:
            try:
                self._gateway.command("list")
            except Error as error:
                self.close()
                error.args = (f"{error}\nconnect takes the REST address of a coordinator, and token= if the cluster has tokens",)
                raise

    def __enter__(self) -> Connection:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def is_closed(self) -> bool:
        return not self._gateway.close.alive

    def close(self) -> None:
        """Ends the session and its queries. Jobs that were submitted to a cluster go on."""
        self._gateway.close()

    def sql(self, script: str, parameters: Sequence[object] = (), /, **frames: object) -> Table:
        """Runs statements, and waits for their jobs. A query at the end is only checked: it runs each time its rows are read.

        Each `?` stands for one of `parameters`. `frames` are data frames or tables, by their names in the script.
        """
        script = bind(script, parameters)
        if not frames:
            return self._run(script)
        if re.search(r"(?i)\bcreate\s+(\w+\s+){0,3}view\b", re.sub(TOKENS, " ", script)):
            raise Error("these frames last for one call, and a view for longer; name them with register()")
        tables = {name: self.from_frame(frame) for name, frame in frames.items()}
        with self._lock:
            views = []
            try:
                for name, one in tables.items():
                    self._run(f"CREATE {'OR REPLACE ' * (name in self._kept)}TEMPORARY VIEW {identifier(name)} AS {one.query}")
                    views.append(name)
                result = self._run(script)
            finally:
                for name in views:
                    self._run(f"DROP TEMPORARY VIEW {identifier(name)}")
                    if name in self._kept:
                        self.register(name, self._kept.pop(name))
        result.query = with_tables(result.query, {name: one.query for name, one in tables.items()})
        result._inputs = list(tables.values())
        return result

    def _keeping_functions(self, script: str) -> str:
        """Adds the files of decorated functions to each new value of 'python.files'."""

        def extend(found: re.Match[str]) -> str:
            missing = [literal(file)[1:-1] for file in self._function_files if file not in found[0]] if found[1] else []
            return found[0][:-1] + ",".join([""] * bool(found[2]) + missing) + "'" if missing else found[0]

        return re.sub(f"{TOKENS}|{SETS_FILES}", extend, script) if self._function_files else script

    def _run(self, script: str) -> Table:
        with self._gateway.execute(self._keeping_functions(script), plan_only=True) as operation:
            heads = [page.head for page in operation.pages("PLAIN_TEXT") if "results" in page.head]
        rows = [tuple(row["fields"]) for head in heads for row in head["results"]["data"]]
        query = heads[0]["flott"]["query"]
        result = Table(self, query or rows_as_query([column["name"] for column in heads[0]["results"]["columns"]], rows))
        result._head, result._rows = heads[0], None if query else rows
        return result

    def submit(self, script: str, parameters: Sequence[object] = (), /, *, from_savepoint: str | None = None) -> Job:
        """Starts the INSERT or statement set that ends `script`, and does not wait for its end."""
        # The job may read the frames of any view, also after that is replaced.
        self._kept.update({id(one): one for one in list(self._kept.values())})
        settings = {}
        if from_savepoint:
            settings["execution.state-recovery.path"] = from_savepoint if ":/" in from_savepoint else os.path.abspath(from_savepoint)
        if job := self._submit(bind(script, parameters), settings):
            return job
        raise Error("the script does not end with an INSERT or a statement set; run it with sql()")

    def _submit(self, script: str, settings: Mapping[str, str]) -> Job | None:
        settings = {"table.dml-sync": "false" if self.address else "true", **settings}
        return Job._started_by(self._gateway.execute(script, settings, plan_only=True), is_embedded=not self.address)

    def jobs(self) -> list[Job]:
        """The cluster's jobs that have not ended."""
        return [Job(self._gateway, one["jid"]) for one in self._gateway.command("list")["jobs"]]

    def job(self, id: str) -> Job:
        """The cluster's job whose id begins so."""
        return Job(self._gateway, self._gateway.command("info", "--", id)["jid"])

    def table(self, *path: str) -> Table:
        """A table or view, by its name, or by catalog, database and name."""
        return self._run(f"SELECT * FROM {'.'.join(map(identifier, path))}")

    def from_frame(self, frame: object) -> Table:
        """A copy of a pandas or polars frame, of Arrow data, or of a dict of columns."""
        if isinstance(frame, Table):
            return frame._of(self)
        if self._frames_folder is None:
            raise Error("workers on other hosts cannot read this frame; connect with frames_folder=, a folder that they all see")
        file = staging.StoredFrame(frame, self._frames_folder)
        return Table(self, f"SELECT * FROM {literal(file.path)}", [file])

    def register(self, name: str, frame: object) -> None:
        """Makes a frame or table a temporary view."""
        source, old = self.from_frame(frame), self._kept.get(name)
        if old and isinstance(frame, Table) and re.search(rf"\b{re.escape(name)}\b", source.query):
            # It may read what had this name so far.
            source = Table(self, with_tables(f"SELECT * FROM ({source.query})", {name: old.query}), [source, old])
        self._run(f"CREATE OR REPLACE TEMPORARY VIEW {identifier(name)} AS {source.query}")
        self._kept[name] = source

    def udf(
        self, returns: str, *, columns: Columns = "arrow", name: str | None = None, deterministic: bool = True
    ) -> Callable[[Function], Function]:
        """A decorator that makes a function callable in SQL. `returns` is a SQL type.

        It gets and returns whole `columns`: arrays of "arrow", or series of "pandas" or "polars". With None, single values.
        """
        return self._decorator(returns, name, lambda call: module_of(call, returns, columns, deterministic))

    def udtf(self, returns: str, *, name: str | None = None) -> Callable[[Function], Function]:
        """A decorator for a table function: it gets single values, and yields rows of the type `returns`."""
        return self._decorator(returns, name, lambda call: module_with(call, f"function = udtf(call, result_types={returns!r})"))

    def udaf(self, returns: str, *, name: str | None = None) -> Callable[[Function], Function]:
        """A decorator for an aggregate: it gets a group's values as series of pandas. The job keeps all of them."""
        declaration = f"function = udaf(call, result_type={returns!r}, func_type='exact series')"
        return self._decorator(returns, name, lambda call: module_with(call, declaration))

    def _decorator(self, returns: str, name: str | None, module: Callable[[Function], str]) -> Callable[[Function], Function]:
        if not isinstance(returns, str):
            raise TypeError('the decorator needs the SQL type of the result, as in @udf("DOUBLE")')

        def register(function: Function) -> Function:
            # The module's name is a part of the plan, which a savepoint holds.
            own = identifier(name or function.__name__)
            file = self._gateway.folder / f"flott_udf_{own.lower().encode().hex()}.py"
            file.write_text(module(function))
            remove_bytecode(file)
            with self._lock:
                self._function_files += [str(file)] * (str(file) not in self._function_files)
                files = self._gateway.request("GET", self._gateway.session).head["properties"].get("python.files", "")
                files = ",".join(dict.fromkeys(filter(None, [*files.split(","), str(file)])))
                self._run(
                    f"SET 'python.files' = {literal(files)}; DROP TEMPORARY SYSTEM FUNCTION IF EXISTS {own};"
                    f"CREATE TEMPORARY SYSTEM FUNCTION {own} AS '{file.stem}.function' LANGUAGE PYTHON"
                )
            return Registered(name or function.__name__, function)

        return register
