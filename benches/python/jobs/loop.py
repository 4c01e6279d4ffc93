"""The functions of the same jobs, called by a loop with a dict. No engine that calls them for each row can be faster."""

import sys
from collections.abc import Iterable

Row = tuple[str, int, int]
job, path = sys.argv[1:]


class Value:
    def __init__(self) -> None:
        self.all: dict[str, int] = {}
        self.key = ""

    def value(self) -> int | None:
        return self.all.get(self.key)

    def update(self, value: int) -> None:
        self.all[self.key] = value


def parse(line: str) -> Row:
    key, cents, time = line.split(",")
    return key, int(cents), int(time)


def key_of(row: Row) -> str:
    return row[0]


def time_of(row: Row) -> int:
    return row[2]


def add(one: Row, other: Row) -> Row:
    return one[0], one[1] + other[1], 0


def process_element(row: Row, state: Value) -> Iterable[str]:
    total = (state.value() or 0) + row[1]
    state.update(total)
    if total % 1000 == 0:
        yield f"={row[0]},{total}"


def process(rows: Iterable[Row]) -> None:
    state = Value()
    for row in rows:
        state.key = key_of(row)
        for line in process_element(row, state):
            print(line)


def window(rows: Iterable[Row]) -> None:
    sums: dict[tuple[str, int], Row] = {}
    for row in rows:
        place = key_of(row), time_of(row) // 60_000
        sums[place] = add(sums[place], row) if place in sums else row
    for row in sums.values():
        print(f"={row[0]},{row[1]}")


with open(path) as lines:
    {"process": process, "window": window}[job](map(parse, lines))
