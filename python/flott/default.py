"""The functions of the module, which share one embedded connection."""

import os
import threading
from collections.abc import Callable, Sequence

from .connection import Connection, connect
from .functions import Columns, Function
from .jobs import Job
from .tables import Table

# By process, since a forked child must not use its parent's session.
_connections: dict[int, Connection] = {}
_lock = threading.Lock()


def default_connection() -> Connection:
    """The connection of `flott.sql`. After it is closed, a new one takes its place."""
    with _lock:
        if os.getpid() not in _connections or _connections[os.getpid()].is_closed:
            _connections[os.getpid()] = connect()
        return _connections[os.getpid()]


def sql(script: str, parameters: Sequence[object] = (), /, **frames: object) -> Table:
    """See `Connection.sql`."""
    return default_connection().sql(script, parameters, **frames)


def submit(script: str, parameters: Sequence[object] = (), /, *, from_savepoint: str | None = None) -> Job:
    """See `Connection.submit`."""
    return default_connection().submit(script, parameters, from_savepoint=from_savepoint)


def table(*path: str) -> Table:
    """See `Connection.table`."""
    return default_connection().table(*path)


def from_frame(frame: object) -> Table:
    """See `Connection.from_frame`."""
    return default_connection().from_frame(frame)


def register(name: str, frame: object) -> None:
    """See `Connection.register`."""
    default_connection().register(name, frame)


def udf(returns: str, *, columns: Columns = "arrow", name: str | None = None, deterministic: bool = True) -> Callable[[Function], Function]:
    """See `Connection.udf`."""
    return default_connection().udf(returns, columns=columns, name=name, deterministic=deterministic)


def udtf(returns: str, *, name: str | None = None) -> Callable[[Function], Function]:
    """See `Connection.udtf`."""
    return default_connection().udtf(returns, name=name)


def udaf(returns: str, *, name: str | None = None) -> Callable[[Function], Function]:
    """See `Connection.udaf`."""
    return default_connection().udaf(returns, name=name)
