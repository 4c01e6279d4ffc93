"""Runs `async def` functions for the rows of a batch, several at a time."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from inspect import CORO_CREATED, getcoroutinestate, isawaitable, iscoroutine
from typing import Any

OPTIONS = "table.exec.async-scalar."
NOT_CALLED = object()


class Loop:
    """One event loop for the life of a function, so that its connections last."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        asyncio.set_event_loop(self.loop)

    def map(self, call: Callable[[Any], Awaitable[Any]], rows: Sequence[Any], concurrency: int, done: list[Any]) -> list[Any]:
        """The results in the order of the rows. `done` grows with each."""
        results, waiting = [None] * len(rows), enumerate(rows)

        async def work() -> None:
            for at, row in waiting:
                results[at] = await call(row)
                done.append(None)

        async def work_together() -> None:
            workers = [asyncio.ensure_future(work()) for _ in range(min(concurrency, len(rows)))]
            try:
                await asyncio.gather(*workers)
            finally:
                for worker in workers:
                    worker.cancel()

        self.loop.run_until_complete(work_together())
        return results


class Retrying:
    """A scalar function under the session's options. `keep` copies a result, before another call can change it."""

    def __init__(self, function: Callable[..., Any], keep: Callable[[Any], Any], options: Mapping[str, str], done: list[Any]) -> None:
        def option(name: str, default: int) -> int:
            return int(options.get(OPTIONS + name, default))

        self.function, self.keep, self.done, self.loop = function, keep, done, Loop()
        self.concurrency = option("max-concurrent-operations", 256)
        self.timeout, self.delay = option("timeout", 30_000) / 1000, option("retry-delay", 100) / 1000
        self.attempts = 1 if options.get(OPTIONS + "retry-strategy") == "NO_RETRY" else option("max-attempts", 3)

    def call_all(self, rows: Sequence[Any], returned: Sequence[Any] = ()) -> list[Any]:
        """`returned` has what the first call for each row has given, if those are made already."""
        calls = [(row, returned[at] if returned else NOT_CALLED) for at, row in enumerate(rows)]
        try:
            return self.loop.map(lambda pair: self.call(*pair), calls, self.concurrency, self.done)
        finally:
            # After an error, each would warn that it was never awaited.
            for one in returned:
                if iscoroutine(one) and getcoroutinestate(one) == CORO_CREATED:
                    one.close()

    async def attempt(self, row: Sequence[Any], returned: Any) -> Any:
        result = self.function(*row) if returned is NOT_CALLED else returned
        return self.keep(await result if isawaitable(result) else result)

    async def attempt_all(self, row: Sequence[Any], returned: Any) -> Any:
        for _ in range(self.attempts - 1):
            try:
                return await self.attempt(row, returned)
            except Exception:  # noqa: BLE001
                returned = NOT_CALLED
                await asyncio.sleep(self.delay)
        return await self.attempt(row, returned)

    async def call(self, row: Sequence[Any], returned: Any) -> Any:
        call = asyncio.ensure_future(self.attempt_all(row, returned))
        if not await ends_within(call, self.timeout):
            raise TimeoutError(f"the call for {row!r:.200} took more than {self.timeout:g} s; if it needs that, raise '{OPTIONS}timeout'")
        return call.result()


async def ends_within(call: asyncio.Future[Any], seconds: float) -> bool:
    """Cancels a call that does not. `wait_for` would not tell its timeout from one that the call raises."""
    try:
        return bool((await asyncio.wait([call], timeout=seconds))[0])
    finally:
        call.cancel()
