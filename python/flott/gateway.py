"""A `flott sql-gateway` that serves this process alone, and the client of its REST protocol."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import tempfile
import time
import weakref
from collections.abc import Callable, Iterator, Mapping
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from .errors import Cancelled, Error, warn

if TYPE_CHECKING:
    import http.client

START_SECONDS = 60
REQUEST_SECONDS = 150
STOP_SECONDS = 15


def executable() -> str:
    """FLOTT_BIN, or the command that was installed with this package."""
    package = Path(__file__).parent
    # With `pip install --target`, and in an environment.
    places = [folder / "bin/flott" for folder in (package.parent, package.parent.parent.parent.parent)]
    found = os.environ.get("FLOTT_BIN") or next((str(place) for place in places if place.is_file()), None) or shutil.which("flott")
    if not found:
        raise Error("the flott executable is missing; install the wheel, or set FLOTT_BIN", {"code": "not-found"})
    return found


def stop(process: subprocess.Popen[bytes], folder: Path, owner: int) -> None:
    if os.getpid() != owner:
        return
    process.terminate()
    try:
        process.communicate(timeout=STOP_SECONDS)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()
    shutil.rmtree(folder, ignore_errors=True)


class Page(NamedTuple):
    head: Any
    arrow: bytes


class Gateway:
    """The process ends with this one, also after a kill, since its standard input closes."""

    def __init__(self, address: str | None, settings: Mapping[str, str]) -> None:
        self.token, self.folder = os.urandom(24).hex(), Path(tempfile.mkdtemp(prefix="flott-python-"))
        # Not as arguments, which other users can read.
        access = [f"{key}={value}" for key, value in settings.items() if key.startswith(("security.", "rest.", "client."))]
        access[:0] = json.loads(os.environ.get("FLOTT_DYNAMIC_PROPERTIES", "[]"))
        # A gateway does not start with the mode AUTOMATIC, which a job's program replaces.
        if "execution.runtime-mode" in settings:
            access = [pair for pair in access if "".join(pair.lower().split()) != "execution.runtime-mode=automatic"]
        self.environment = {**os.environ, "FLOTT_COORDINATOR": address or "", "FLOTT_DYNAMIC_PROPERTIES": json.dumps(access)}
        command = [executable(), "sql-gateway", "--private", "--address-file", str(self.folder / "address")]
        # In a session of its own, so that Ctrl-C cancels one statement and keeps the tables.
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0, env=self.environment, start_new_session=True)
        self.close = weakref.finalize(self, stop, self.process, self.folder, os.getpid())
        try:
            self.address = self._start()
            self.session = "/v2/sessions/" + self.request("POST", "/v2/sessions", {"properties": settings}).head["sessionHandle"]
        except BaseException:
            self.close()
            raise

    def _start(self) -> str:
        assert self.process.stdin
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(f"{self.token}\n".encode())
        # While the process starts, since it takes about as long.
        import_module("http.client")
        file, deadline = self.folder / "address", time.monotonic() + START_SECONDS
        while not file.exists():
            if self.process.poll() is not None or time.monotonic() > deadline:
                message = "flott did not start; check the address and the settings, and see its message on standard error"
                raise Error(message, {"code": "configuration"})
            time.sleep(0.002)
        return file.read_text().strip().removeprefix("http://")

    def request(self, method: str, path: str, body: object = None) -> Page:
        return self.receive(self.send(method, path, body))

    @contextlib.contextmanager
    def _talking(self) -> Iterator[None]:
        import http.client

        if not self.close.alive:
            raise Error("the connection is closed")
        try:
            yield
        except (OSError, ValueError, http.client.HTTPException) as error:
            # A signal handler of the user has raised it.
            if isinstance(error, TimeoutError) and error.args != ("timed out",) and error.errno is None:
                raise
            self.close()
            message = f"the flott process has ended (status {self.process.returncode}), and the session's tables are gone"
            raise Error(message, {"code": "io"}) from error

    def send(self, method: str, path: str, body: object = None) -> http.client.HTTPConnection:
        import http.client

        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json", "Flott-Error-Details": "true"}
        link = http.client.HTTPConnection(self.address, timeout=REQUEST_SECONDS)
        with self._talking():
            link.request(method, path, None if body is None else json.dumps(body).encode(), headers)
        return link

    def receive(self, link: http.client.HTTPConnection, on_head: Callable[[Any], None] = lambda _: None) -> Page:
        with contextlib.closing(link), self._talking():
            response = link.getresponse()
            head = json.loads(response.readline(), parse_float=str)
            on_head(head)
            page = Page(head, response.read())
        if response.status != 200:
            message = page.head["errors"][0].removesuffix('\nEncountered "<EOF>"')
            labels = page.head.get("error", {})
            raise (Cancelled if labels.get("code") == Cancelled.code else Error)(message, labels)
        return page

    def run(self, *words: str) -> str:
        """Runs a command for the cluster. Each has its own timeout."""
        if not self.environment["FLOTT_COORDINATOR"]:
            raise Error("this call needs a cluster; use flott.connect(address)")
        done = subprocess.run([executable(), *words], env=self.environment, capture_output=True, text=True)
        if done.returncode:
            # With --json, the last line has the error as data.
            message, start, rest = done.stderr.rpartition('\n{"error":')
            labels = json.loads(start + rest)["error"] if start else None
            raise Error((message or rest).strip().removeprefix("flott: "), labels)
        return done.stdout

    def command(self, name: str, *words: str) -> Any:
        return json.loads(self.run(name, "--json", *words))

    def execute(self, script: str, settings: Mapping[str, str] | None = None, *, plan_only: bool = False) -> Operation:
        # The handle is chosen here, so that Ctrl-C can end a statement whose request is not answered yet.
        handle = os.urandom(16).hex()
        operation = Operation(self, f"{self.session}/operations/{handle}")
        own = {"planOnly": plan_only, "workingDirectory": os.getcwd(), "operationHandle": handle}
        try:
            self.request("POST", f"{self.session}/statements", {"statement": script, "executionConfig": settings, **own})
        except KeyboardInterrupt:
            operation.__exit__()
            raise
        return operation


class Operation:
    """A statement. Leaving its `with` block ends its job."""

    def __init__(self, gateway: Gateway, path: str) -> None:
        self.gateway, self.path = gateway, path

    def __enter__(self) -> Operation:
        return self

    def __exit__(self, *_: object) -> None:
        with contextlib.suppress(Error):
            self.cancel()
            self.gateway.request("DELETE", f"{self.path}/close")

    def cancel(self) -> None:
        self.gateway.request("POST", f"{self.path}/cancel")

    def pages(self, row_format: str) -> Iterator[Page]:
        """Gives a page at least twice a second. Those before the job's start have no results."""
        asked = [self.gateway.send("GET", f"{self.path}/result/0?rowFormat={row_format}")]

        def ask_ahead(head: Any) -> None:
            """The gateway then writes the next page while this one is read."""
            if "nextResultUri" in head:
                asked.append(self.gateway.send("GET", head["nextResultUri"]))

        is_bulk = row_format == "ARROW"
        try:
            while asked:
                page = self.gateway.receive(asked.pop(), ask_ahead) if is_bulk else self.gateway.receive(asked.pop())
                for warning in page.head.get("flott", {}).get("warnings", ()):
                    warn(warning)
                yield page
                if not is_bulk:
                    ask_ahead(page.head)
        finally:
            for link in asked:
                link.close()
