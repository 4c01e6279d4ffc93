"""The rows of a query: as changes, tuples, or a data frame."""

from __future__ import annotations

import contextlib
import html
import os
import time
from collections.abc import AsyncGenerator, Generator, Iterable, Iterator, Sequence
from importlib.util import find_spec
from itertools import chain
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, TypeVar

from .errors import Error
from .optional import library
from .values import converter

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow

    from .connection import Connection
    from .gateway import Page

Kind = Literal["+I", "-U", "+U", "-D"]
Row = tuple[Any, ...]
T = TypeVar("T")

KINDS: dict[str, Kind] = {"INSERT": "+I", "UPDATE_BEFORE": "-U", "UPDATE_AFTER": "+U", "DELETE": "-D"}
KIND_COLUMN = "$kind"
PREVIEW_ROWS = 20
PREVIEW_SECONDS = 2
CELL_WIDTH_MAX = 60
ROW_GROUP_BYTES = 64 << 20


class Change(NamedTuple):
    """An insert, the old or the new row of an update, or a delete."""

    kind: Kind
    row: Row


def changes_in(pages: Iterable[Page]) -> Iterator[Change]:
    for page in pages:
        converters = [converter(column["logicalType"]) for column in page.head["results"]["columns"]]
        for row in page.head["results"]["data"]:
            yield Change(KINDS[row["kind"]], tuple([to(value) for to, value in zip(converters, row["fields"], strict=True)]))


def fold(changes: Iterable[tuple[bool, object, T]]) -> list[T]:
    """What remains of a changelog. Each change has whether it retracts, its row, and what to keep for it."""
    kept: dict[int, T] = {}
    places: dict[str, list[int]] = {}
    for place, (retracts, row, value) in enumerate(changes):
        # As text, since lists have no hash and NaN equals nothing.
        key = repr(row)
        if not retracts:
            places.setdefault(key, []).append(place)
            kept[place] = value
        elif key in places:
            del kept[places[key].pop()]
            if not places[key]:
                del places[key]
    return list(kept.values())


def remaining(rows: Iterable[Row]) -> list[int]:
    """The positions of the rows that are never retracted. The last field is the number of the kind."""
    return fold((row[-1] % 2 == 1, row[:-1], place) for place, row in enumerate(rows))


def final_rows(changes: pyarrow.Table) -> pyarrow.Table:
    arrow = library("pyarrow")
    rows = (row for batch in changes.to_batches() for row in zip(*(column.to_pylist() for column in batch.columns), strict=True))
    return changes.drop_columns(KIND_COLUMN).take(arrow.array(remaining(rows), arrow.int64()))


def cell(value: str | None) -> str:
    text = "<NULL>" if value is None else value if value.isprintable() else repr(value)[1:-1]
    return text if len(text) <= CELL_WIDTH_MAX else text[: CELL_WIDTH_MAX - 1] + "…"


def as_html(names: Sequence[str], rows: Sequence[Sequence[str | None]], remarks: Sequence[str]) -> str:
    def line(tag: str, values: Sequence[str | None]) -> str:
        return "<tr>" + "".join(f"<{tag}>{html.escape(cell(value))}</{tag}>" for value in values) + "</tr>"

    # Notebooks would set the text between two dollar signs as a formula.
    table = f'<table class="tex2jax_ignore mathjax_ignore"><thead>{line("th", names)}</thead>'
    return f"{table}<tbody>{''.join(line('td', row) for row in rows)}</tbody></table>" + "".join(f"<p>{one}</p>" for one in remarks)


def as_table(names: Sequence[str], rows: Sequence[Sequence[str | None]]) -> str:
    lines = [list(map(cell, row)) for row in (names, *rows)]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    head, *body = ("| " + " | ".join(map(str.rjust, line, widths)) + " |" for line in lines)
    border = "+-" + "-+-".join("-" * width for width in widths) + "-+"
    return "\n".join([border, head, border, *body, border])


class Result:
    """A query. Each method that reads rows runs it again. Ctrl-C cancels its job, and so does leaving a loop."""

    def __init__(self, connection: Connection, query: str, inputs: Sequence[object] = ()) -> None:
        self.query, self._connection = query, connection
        # Keeps the files of data frames.
        self._inputs = inputs
        self._head: Any = None
        # Of a statement that is no query.
        self._rows: list[Row] | None = None

    def _planned(self) -> Any:
        self._head = self._head or self._connection._run(self.query)._head
        return self._head

    @property
    def columns(self) -> list[str]:
        return [column["name"] for column in self._planned()["results"]["columns"]]

    @property
    def schema(self) -> dict[str, str]:
        """The SQL type of each column."""
        return dict(zip(self.columns, self._planned()["flott"]["types"], strict=True))

    def explain(self) -> str:
        return repr(self._connection._run(f"EXPLAIN {self.query}"))

    def _pages(self, row_format: str, must_end: bool = False) -> Generator[Page, None, None]:
        with self._connection._gateway.execute(self.query) as operation:
            for page in operation.pages(row_format):
                if "results" in page.head:
                    if must_end and not page.head["flott"]["isBounded"]:
                        raise Error("this query never ends; iterate over its changes, or end it with LIMIT if its rows are never updated")
                    yield page

    def changes(self) -> Generator[Change, None, None]:
        """The changes as they happen. A slow reader backpressures the job."""
        if self._rows is not None:
            yield from (Change("+I", row) for row in self._rows)
            return
        with contextlib.closing(self._pages("JSON")) as pages:
            yield from changes_in(pages)

    def __iter__(self) -> Iterator[Change]:
        return self.changes()

    async def __aiter__(self) -> AsyncGenerator[Change, None]:
        """The changes, without blocking the event loop. Cancelling the task cancels the job."""
        import asyncio
        from concurrent.futures import ThreadPoolExecutor

        def batches() -> Generator[list[Change], None, None]:
            if self._rows is not None:
                yield list(self.changes())
                return
            with self._connection._gateway.execute(self.query) as operation:
                for page in operation.pages("JSON"):
                    yield list(changes_in([page] if "results" in page.head else []))

        # One thread, so that the query is closed after the read that is under way.
        source, thread = batches(), ThreadPoolExecutor(1)
        try:
            while (changes := await asyncio.wrap_future(thread.submit(next, source, None))) is not None:
                for change in changes:
                    yield change
        finally:
            thread.submit(source.close)
            thread.shutdown(wait=False)

    def rows(self) -> list[Row]:
        """The final rows."""
        if self._rows is not None:
            return list(self._rows)
        with contextlib.closing(self._pages("JSON", must_end=True)) as pages:
            first = next(pages)
            changes = changes_in(chain([first], pages))
            if not first.head["flott"]["isUpdating"]:
                return [row for _, row in changes]
            return fold((kind[0] == "-", row, row) for kind, row in changes)

    def batches(self) -> Generator[pyarrow.RecordBatch, None, None]:
        """The changes as they happen. If rows are updated, the column `$kind` has 0 to 3 for +I, -U, +U and -D."""
        ipc = library("pyarrow.ipc")
        with contextlib.closing(self._pages("ARROW")) as pages:
            for page in pages:
                yield from ipc.open_stream(page.arrow)

    def arrow(self) -> pyarrow.Table:
        """The final rows."""
        arrow, pages = library("pyarrow"), list(self._pages("ARROW", must_end=True))
        table = arrow.concat_tables(arrow.ipc.open_stream(page.arrow).read_all() for page in pages)
        return final_rows(table) if pages[0].head["flott"]["isUpdating"] else table

    def pandas(self) -> pandas.DataFrame:
        """The final rows. Integers with nulls get pandas' nullable types, since a float would round them."""
        frames, types, table = library("pandas"), library("pyarrow.types"), self.arrow()
        gappy = [column.type for column in table.columns if column.null_count and types.is_integer(column.type)]
        nullable = {one: getattr(frames, f"Int{one.bit_width}Dtype")() for one in gappy}
        # Inside arrays and rows, they stay Python's integers.
        return table.to_pandas(types_mapper=nullable.get, integer_object_nulls=True)

    def polars(self) -> polars.DataFrame:
        """The final rows."""
        frames, parts = library("polars"), []
        # The reader of polars copies each buffer.
        ipc = find_spec("pyarrow") and library("pyarrow.ipc")
        with contextlib.closing(self._pages("ARROW", must_end=True)) as pages:
            for page in pages:
                parts.append(frames.DataFrame(ipc.open_stream(page.arrow)) if ipc else frames.read_ipc_stream(page.arrow))
        frame = frames.concat(parts)
        if not page.head["flott"]["isUpdating"]:
            return frame
        # As numbers, since a datetime has no nanoseconds.
        return frame.drop(KIND_COLUMN)[remaining(frame.select(frames.all().to_physical()).iter_rows()), :]

    def write_parquet(self, path: str | os.PathLike[str]) -> None:
        """Writes the final rows to one file, which appears when it is whole. Only rows that are updated are held in memory."""
        arrow, parquet, draft = library("pyarrow"), library("pyarrow.parquet"), f"{os.fspath(path)}.{os.getpid()}.draft"
        try:
            # As a name, pyarrow would take a colon for that of a URL.
            with open(draft, "wb") as file, contextlib.closing(self._pages("ARROW", must_end=True)) as pages:
                first = next(pages)
                tables = (arrow.ipc.open_stream(page.arrow).read_all() for page in chain([first], pages))
                if first.head["flott"]["isUpdating"]:
                    tables = (table for table in [final_rows(arrow.concat_tables(tables))])
                table = next(tables)
                with parquet.ParquetWriter(file, table.schema) as writer:
                    for more in tables:
                        table = arrow.concat_tables([table, more])
                        if table.nbytes >= ROW_GROUP_BYTES:
                            writer.write_table(table)
                            table = table.schema.empty_table()
                    writer.write_table(table)
            os.replace(draft, path)
        finally:
            with contextlib.suppress(FileNotFoundError):
                os.remove(draft)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self.arrow().__arrow_c_stream__(requested_schema)

    def show(self, rows: int = PREVIEW_ROWS, seconds: float = PREVIEW_SECONDS) -> None:
        """Prints the first `rows`. An endless query runs for at most `seconds`."""
        print(self._preview(rows, seconds)["text/plain"])

    def __repr__(self) -> str:
        return self._repr_mimebundle_()["text/plain"]

    def _repr_mimebundle_(self, **_: object) -> dict[str, str]:
        """Both forms at once, so that a notebook runs the query once."""
        return self._preview(PREVIEW_ROWS, PREVIEW_SECONDS)

    def _preview(self, count: int, seconds: float) -> dict[str, str]:
        def shown(rows: Sequence[Row], *remarks: str) -> dict[str, str]:
            return {"text/plain": "\n".join([as_table(self.columns, rows), *remarks]), "text/html": as_html(self.columns, rows, remarks)}

        if self._rows is not None:
            is_text = self._head["flott"]["isDocument"] or self._head["resultKind"] == "SUCCESS"
            return {"text/plain": self._rows[0][0]} if is_text else shown(self._rows)

        def changes(pages: Iterable[Page]) -> Iterator[Any]:
            seen, deadline = 0, 0.0
            for page in pages:
                self._head, about, deadline = page.head, page.head["flott"], deadline or time.monotonic() + seconds
                yield from page.head["results"]["data"]
                seen += len(page.head["results"]["data"])
                if (seen > count and not about["isUpdating"]) or (time.monotonic() > deadline and not about["isBounded"]):
                    return

        with contextlib.closing(self._pages("PLAIN_TEXT")) as pages:
            rows = fold((KINDS[row["kind"]][0] == "-", row["fields"], row["fields"]) for row in changes(pages))
        more = [f"the first {count} rows"] if len(rows) > count else []
        endless = [] if self._head["flott"]["isBounded"] else ["a preview: this query never ends"]
        return shown(rows[:count], *more, *endless)
