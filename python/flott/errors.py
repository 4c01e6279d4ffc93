"""Exceptions and warnings."""

import re


class Error(Exception):
    """A statement or job failed. `line` and `column` count from 1, and are None if the error has no place in the SQL."""

    def __init__(self, message: str) -> None:
        super().__init__(message)
        place = re.match(r"<sql>:(\d+):(\d+): ", message)
        self.line = int(place[1]) if place else None
        self.column = int(place[2]) if place else None


class Cancelled(Error):
    """The job was cancelled."""


class SqlWarning(UserWarning):
    """A statement runs, but perhaps not as meant: rows were dropped, state grows without bound, or a setting is ignored."""
