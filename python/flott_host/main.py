"""Answers the requests of one task until its pipe closes."""

# Python 3.9 has no `zip(strict=..)`.
# ruff: noqa: B905

from __future__ import annotations

import faulthandler
import json
import logging
import os
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable
from typing import Any

from . import calls, pyflink, wire
from .columns import Type, WrongType

HEARTBEAT_SECONDS = 0.2
FRAMES_MAX = 40


class Host:
    def __init__(self) -> None:
        # Whatever functions read or print must miss the pipes.
        self.requests, self.replies = os.fdopen(os.dup(0), "rb"), os.fdopen(os.dup(1), "wb")
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(2, 1)
        sys.stdout = sys.stderr
        self.lock = threading.Lock()
        self.done: list[Any] = []
        self.instances: list[calls.Instance] = []
        # Differs from its last result if a slow batch has made progress.
        self.progress: Callable[[], object] = lambda: len(self.done)
        self.zone, self.context = "UTC", pyflink.FunctionContext({})

    def send(self, words: list[str], body: bytes | memoryview = b"") -> None:
        with self.lock:
            wire.send(self.replies, words, body)

    def beat(self) -> None:
        """Tells the task that a slow batch makes progress."""
        before: object = 0
        while True:
            time.sleep(HEARTBEAT_SECONDS)
            now = self.progress()
            if now and now != before:
                self.send(["busy"])
            before = now

    def answer(self, verb: str, words: list[str], body: memoryview) -> None:
        if verb == "start":
            self.zone, self.context = words[0], pyflink.FunctionContext(dict(zip(words[1::2], words[2::2])))
            self.send(["ok"])
        elif verb in ("describe", "open", "stage"):
            paths = [os.path.dirname(path) if path.endswith(".py") else path for path in words[0].splitlines()]
            sys.path[:0] = [path for path in paths if path not in sys.path]
            if verb == "describe":
                self.send(["ok", *calls.describe(words[1])])
                return
            result, *parameters = (Type(json.loads(word), self.zone) for word in words[2:])
            if verb == "stage":
                from flott.stage.serving import serve

                serve(self, words[1], result, parameters)
                return
            self.instances.append(calls.Instance(words[1], result, parameters, self.context, self.done))
            self.send(["ok", str(len(self.instances) - 1)])
        elif verb == "literals":
            self.instances[int(words[0])].note_literals([int(word) for word in words[1:]])
            self.send(["ok"])
        elif verb == "close":
            self.instances[int(words[0])].answer("close")
            sys.stderr.flush()
            self.send(["ok"])
        else:
            self.send(["ok"], self.instances[int(words[0])].answer(verb, body))

    def serve(self) -> None:
        while request := wire.receive(self.requests):
            (verb, *words), body = request
            try:
                self.answer(verb, words, body)
            except (pyflink.Refusal, WrongType) as error:
                self.send(["error", str(error)])
            except (Exception, SystemExit) as error:  # noqa: BLE001
                self.send(["error", explain(error)])
            self.done.clear()


def explain(error: BaseException) -> str:
    """The error, and the traceback of the user's code."""
    own = (os.path.dirname(os.path.dirname(__file__)) + os.sep + "flott", "<frozen importlib")
    report = traceback.TracebackException.from_exception(error)
    report.stack[:] = [frame for frame in report.stack if not frame.filename.startswith(own)][-FRAMES_MAX:]
    lines = report.format() if report.stack else []
    return f"it raised {type(error).__name__}: {error!s:.1000}\n{''.join(lines)[-16_000:]}"


def main() -> None:
    host = Host()
    pyflink.install()
    pyflink.Declaration.runs_here = True
    logging.basicConfig(level=logging.INFO)
    # The handlers need no interpreter lock, so they also show a loop in native code.
    faulthandler.enable(all_threads=False)
    if hasattr(faulthandler, "register"):
        faulthandler.register(signal.SIGTERM, all_threads=False, chain=True)
    threading.Thread(target=host.beat, daemon=True).start()
    host.serve()
