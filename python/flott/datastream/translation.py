"""Translates a graph into SQL. Operators that follow each other without an exchange become one stage, in one process."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from ..errors import warn
from ..stage.chain import Chain, Link, Output, TableRows
from ..stage.endpoints import SinkStage, SourceStage
from ..stage.operators import AsyncCalls, Identity, Operator, Spread
from ..stage.pickles import Pickled
from ..stage.windowing import Windows
from ..text import identifier, literal, with_clause
from .common import Unsupported, WatermarkStrategy
from .endpoints import Columns, Sink, Source, TableSink, TableSource
from .graph import Edge, Node, Query, told_apart, upstream
from .typeinfo import PICKLED

TIME, CLOCK = "`$time`", "`$clock`"
# Keeps the tables and functions of streams apart from those of the user and from the built-in ones.
PREFIX = "py:"
NO_TIME = "CAST(NULL AS TIMESTAMP_LTZ(3))"


@dataclass(eq=False)
class Stage:
    head: Node
    link: Link
    tasks: int | None
    view: str = ""
    outputs: list[Output] = field(default_factory=list)
    columns: list[str] = field(default_factory=list)
    # Its input, its broadcast input, and the route of the first.
    inputs: list[list[str]] = field(default_factory=lambda: [[], []])
    route: str = "forward"
    table: TableRows | None = None
    has_clock: bool = False
    # Whether its rows wait for the end of its broadcast input, and whether they have keys only for that.
    waits: bool = False
    hides_keys: bool = False
    # The input from each path of its source. If those are monitored and get watermarks, it runs once for each.
    paths: list[str] = field(default_factory=list)
    path_views: list[str] = field(default_factory=list)

    def keeps_paths_apart(self, strategy: WatermarkStrategy) -> bool:
        """A union of paths mixes their times. Bounded ones stay in it, and so get no watermark before their end."""
        if len(self.paths) <= 1 or self.path_views:
            return True
        source = self.head.inputs[0].node
        if "source.monitor-interval" not in source.work.options[0]:
            return False
        if not strategy.idle_ms:
            warn(f"the watermark of '{source.name}' waits for each of its paths; if one may get no new files, use with_idleness")
        self.path_views = [f"{self.view[:-1]}-path{at + 1}`" for at in range(len(self.paths))]
        return True


@dataclass
class Place:
    """Where a node runs. Its watermarks are made once its rows leave the stage."""

    stage: Stage
    link: Link
    watermarks: WatermarkStrategy | None
    marker: Edge | None = None


class TableOfStream(NamedTuple):
    """A view. It is defined after the stages with lower numbers, and before the others, which may read it."""

    edges: Sequence[Edge]
    number: int
    define: Callable[[Translation], str]


def of_path(name: str, at: int) -> str:
    return f"{name}-path{at + 1}" if at else name


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def outline(part: Any) -> object:
    """What tells a key selector, a window or a source from its neighbours, and is the same in every version of Python."""
    if isinstance(part, Pickled):
        return outline(part.value)
    if isinstance(part, TableSource):
        return [options.get("topic") or options.get("topic-pattern") for options in part.options]
    if isinstance(part, Windows):
        return [value for key in ("size", "slide", "offset", "gap") if type(value := getattr(part.assigner, key, None)) is int]
    if code := getattr(getattr(part, "get_key", part), "__code__", None):
        return code.co_names, [one for one in code.co_consts if type(one) in (int, str) and one != part.__doc__]
    return getattr(part, "__name__", None)


def delayed(time: str, strategy: WatermarkStrategy) -> str:
    """A watermark says that no row with its time or an earlier one will follow."""
    seconds, rest = divmod((strategy.delay_ms or 0) + 1, 1000)
    return f"{time} - INTERVAL '{seconds}.{rest:03}' SECOND"


def with_watermarks(query: str, time: str, watermark: str, tasks: int | None, idle_ms: int = 0, on_event: bool = False) -> str:
    marked = f"TABLE (SELECT *, {watermark} AS `$watermark` FROM ({query}))"
    return f"TABLE(ASSIGN_WATERMARKS({marked}, DESCRIPTOR({time}, `$watermark`), {tasks or 0}, {idle_ms}, {int(on_event)}))"


class Translation:
    """`finish` defines what `inserts` and the queries of `rows` read. `store` keeps a stage, and returns its class."""

    def __init__(self, ends: Sequence[Node], is_batch: bool, store: Callable[[str, object], str]) -> None:
        self.is_batch, self.store = is_batch, store
        self.definitions: list[str] = []
        self.inserts: list[str] = []
        self.stages: list[Stage] = []
        self.places: dict[Node, Place] = {}
        self.tables: dict[Node, Query] = {}
        self.scans: dict[Node, list[str]] = {}
        self.names: dict[Node, str] = {}
        self.paths: dict[Node, str] = {}
        self.counts: Counter[str] = Counter()
        self.timed: set[Node] = set()
        nodes = list(upstream(ends))
        for node in nodes:
            self.paths[node] = self.path(node)
        self.alike = Counter(self.stem(node) for node in nodes)
        for node in nodes:
            self.add(node)

    def path(self, node: Node) -> str:
        inputs = [(self.paths[edge.node], edge.tag, outline(edge.key)) for edge in node.inputs]
        return digest(repr([node.kind, outline(node.work), *inputs]))

    def stem(self, node: Node) -> str:
        return (node.uid or f"{node.kind}-{self.paths.get(node) or self.path(node)}").lower()

    def name(self, node: Node) -> str:
        """Names its state. Without a uid, an edit of what precedes it gives it another name. Twins are told apart by their order."""
        if node not in self.names:
            stem = self.stem(node)
            self.counts[stem] += 1
            if node.uid and self.alike[stem] > 1:
                raise ValueError(f"two operators have the uid '{node.uid}'")
            is_alone = self.alike[stem] <= 1 and self.counts[stem] == 1
            self.names[node] = PREFIX + (stem if is_alone else f"{stem}-{self.counts[stem]}of{self.alike[stem]}")
        return self.names[node]

    def add(self, node: Node) -> None:
        if node.watermarks or any(edge.node in self.timed for edge in node.inputs):
            self.timed.add(node)
        if isinstance(node.work, Operator):
            self.add_operator(node)
        elif isinstance(node.work, Query):
            self.tables[node] = node.work
            self.timed |= {node} if node.work.time else set()
        elif isinstance(node.work, TableSource):
            self.add_table(node, node.work)
        elif isinstance(node.work, Source):
            stage = self.store(self.name(node), SourceStage(self.name(node), node.code or node.work, node.type))
            options = {"connector": "python", "stage": stage, "scan.bounded": str(node.work.is_bounded).lower(), "scan.parallelism": "1"}
            self.create_table(self.name(node), ["v BYTES"], options)
        else:
            self.add_sink(node)

    def create_table(self, name: str, columns: Sequence[str], options: dict[str, str]) -> None:
        own = identifier(name)
        self.definitions.append(f"DROP TEMPORARY TABLE IF EXISTS {own}")
        self.definitions.append(f"CREATE TEMPORARY TABLE {own} ({', '.join(columns)}) {with_clause(options)}")

    def add_table(self, node: Node, source: TableSource) -> None:
        names, columns = [name for name, _ in source.type.columns()], [f"{identifier(name)} {ty}" for name, ty in source.type.columns()]
        more = {"scan.parallelism": str(node.tasks)} if node.tasks else {}
        if source.time_key:
            columns.append(f"{TIME} TIMESTAMP_LTZ(3) METADATA FROM {literal(source.time_key)} VIRTUAL")
            if node.watermarks and node.watermarks.delay_ms is not None:
                columns.append(f"WATERMARK FOR {TIME} AS {delayed(TIME, node.watermarks)}")
                more |= {"scan.watermark.idle-timeout": f"{node.watermarks.idle_ms} ms"} if node.watermarks.idle_ms else {}
                more |= node.watermarks.alignment
        tables = [of_path(self.name(node), at) for at in range(len(source.options))]
        for name, options in zip(tables, source.options, strict=True):
            self.create_table(name, columns, options | more)
        self.scans[node] = [f"SELECT * FROM {identifier(name)}" for name in tables]
        query = " UNION ALL ".join(self.scans[node])
        self.tables[node] = Query(query, names, "$time" if source.time_key else None, is_atomic=not source.type.names)

    def tasks_of(self, node: Node) -> int | None:
        return self.places[node].stage.tasks if node in self.places else 1 if isinstance(node.work, Source) else node.tasks

    def is_chained(self, node: Node) -> bool:
        edge, *others = node.inputs
        before = self.places.get(edge.node)
        if others or not before or edge.route != "forward" or isinstance(node.work, AsyncCalls):
            return False
        return node.tasks in (None, before.stage.tasks) and (before.watermarks is None or node.work.keeps_rows and not node.has_side_output)

    def add_operator(self, node: Node) -> None:
        link, first = Link(node.code or node.work, makes_watermarks=bool(node.watermarks)), node.inputs[0]
        if self.is_chained(node):
            before = self.places[first.node]
            before.link.readers.append((first.tag, link))
            before.link.types[first.tag] = first.row_type()
            self.places[node] = Place(before.stage, link, node.watermarks or before.watermarks, node.marker or before.marker)
            return
        routes = {edge.route for edge in node.inputs} - {"to_all"}
        route = next(one for one in ("key", "broadcast", "rebalance", "forward") if one in routes)
        if route == "broadcast" and len(routes) > 1:
            raise ValueError("a union of a broadcast stream with another is not supported; broadcast the union")
        # Rows of one task stay there, and so keep their order.
        is_single = route == "forward" and all(self.tasks_of(edge.node) == 1 for edge in node.inputs if edge.route != "to_all")
        stage = Stage(node, link, node.tasks or (1 if is_single else None))
        stage.route = "rebalance" if is_single and stage.tasks != 1 else route
        edges = node.inputs
        stage.waits = self.is_batch and "process_broadcast_element" in getattr(node.work, "methods", ())
        if stage.waits and route != "key":
            if route == "broadcast":
                raise Unsupported("in batch mode, connecting two broadcast streams is not supported")
            # Only keyed state spills to disk, and is in checkpoints.
            spread = Spread(keeps_order=stage.route == "forward" or stage.tasks == 1)
            edges = [edge if edge.route == "to_all" else edge._replace(key=spread, key_type=None) for edge in edges]
            stage.route, route, stage.hides_keys = "key", "key", True
        if len(node.inputs) == 1 and route != "key" and (table := self.tables.get(first.node)):
            time = f"{identifier(table.time)} AS {TIME}" if table.time else NO_TIME
            selected = f"SELECT {time}, {', '.join(map(identifier, table.columns))}"
            stage.inputs[0].append(f"{selected} FROM ({table.sql})")
            stage.paths = [f"{selected} FROM ({scan})" for scan in self.scans.get(first.node, [])]
            stage.table = TableRows(None if table.is_atomic else table.columns[table.has_kind :], table.has_kind)
        else:
            for edge in edges:
                key = "" if route != "key" else "X'' AS k, " if edge.route == "to_all" else "k, "
                rows = self.pickles(edge, is_for_stage=True)
                stage.inputs[edge.route == "to_all"].append(f"SELECT {key}{TIME}, {edge.input} AS input, v FROM ({rows})")
        stage.view = f"`$stage{len(self.stages)}`"
        self.stages.append(stage)
        self.places[node] = Place(stage, link, node.watermarks)

    def in_python(self, edge: Edge) -> Edge:
        """The same rows as the output of a stage."""
        if edge.node in self.places:
            return edge
        self.add(node := Node("read", Identity(), edge.node.type, [Edge(edge.node)], number=edge.node.number))
        return edge._replace(node=node)

    def leave(self, edge: Edge, output: Output, columns: str, time: str = TIME) -> str:
        """A query of `$time` and `columns` for the rows of an edge."""
        place = self.places[edge.node]
        tag, stage, strategy = self.tag(edge, output), place.stage, place.watermarks
        rows = f"SELECT tag, {TIME}, {columns} FROM {stage.view} WHERE tag"
        if not strategy or strategy.delay_ms is None or self.is_batch:
            return f"{rows} = {tag}"
        if not place.marker:
            watermark = delayed(time, strategy) if stage.keeps_paths_apart(strategy) else NO_TIME
            each = (f"SELECT tag, {TIME}, {columns} FROM {view} WHERE tag = {tag}" for view in stage.path_views or [stage.view])
            marked = (with_watermarks(one, time, watermark, stage.tasks, strategy.idle_ms) for one in each)
            return " UNION ALL ".join(f"SELECT * FROM {one}" for one in marked)
        place.marker.node.markers_in_use.add(place.marker.tag)
        rows += f" IN ({tag}, {self.tag(place.marker, Output(PICKLED))})"
        watermark = f"CASE WHEN tag = {tag} THEN {delayed(time, strategy)} ELSE {time} END"
        return f"SELECT * FROM {with_watermarks(rows, time, watermark, 1, on_event=True)} WHERE tag = {tag}"

    def tag(self, edge: Edge, output: Output) -> int:
        place = self.places[edge.node]
        place.link.readers.append((edge.tag, output))
        place.stage.outputs.append(output)
        return len(place.stage.outputs) - 1

    def pickles(self, edge: Edge, is_for_stage: bool = False) -> str:
        if isinstance(edge.node.work, Source) and not edge.key:
            return f"SELECT {NO_TIME} AS {TIME}, v FROM {identifier(self.name(edge.node))}"
        edge = self.in_python(edge)
        return self.leave(edge, Output(edge.row_type(), edge.key, key_type=edge.key_type, is_for_stage=is_for_stage), "k, v")

    def rows(self, edges: Sequence[Edge], columns: Columns, with_clock: bool = False) -> str:
        """A query of `$time` and these columns. `$clock` is the same time as a TIMESTAMP."""
        queries = []
        for edge in map(self.in_python, edges):
            stage, selected = self.places[edge.node].stage, []
            for name, definition in columns.definitions:
                selected.append(f"c{len(stage.columns)} AS {identifier(name)}")
                stage.columns.append(f"c{len(stage.columns)} {definition.partition(' METADATA')[0]}")
            output = Output(edge.row_type(), None, columns.fields, len(selected))
            stage.has_clock |= with_clock
            queries.append(self.leave(edge, output, ", ".join(selected + [CLOCK] * with_clock), CLOCK if with_clock else TIME))
        names = ", ".join([TIME, *[CLOCK] * with_clock, *(identifier(name) for name, _ in columns.definitions)])
        return " UNION ALL ".join(f"SELECT {names} FROM ({query})" for query in queries)

    def add_sink(self, node: Node) -> None:
        name, work, type = self.name(node), node.work, node.type
        if isinstance(work, Sink):
            stage = self.store(name, SinkStage(name, node.code or work))
            columns = Columns([("v", "BYTES")], tuple, {"connector": "python", "stage": stage})
            rows = " UNION ALL ".join(f"SELECT v FROM ({self.pickles(edge)})" for edge in node.inputs)
        else:
            printing = Columns([("line", "STRING")], lambda value: (work + type.printed(value),), {"connector": "python"})
            columns = work.columns(type) if isinstance(work, TableSink) else printing
            rows = self.rows(node.inputs, columns)
        if columns.time_key:
            time = ("$time", f"TIMESTAMP_LTZ(3) METADATA FROM {literal(columns.time_key)}")
            columns = replace(columns, definitions=[*columns.definitions, time])
        tasks = node.tasks or (1 if all(self.tasks_of(edge.node) == 1 and edge.route == "forward" for edge in node.inputs) else None)
        options: dict[str, Any] = columns.options | ({"sink.parallelism": str(tasks)} if tasks else {})
        self.create_table(name, [f"{identifier(own)} {ty}" for own, ty in columns.definitions], options)
        selected = ", ".join(identifier(own) for own, _ in columns.definitions)
        self.inserts.append(f"INSERT INTO {identifier(name)} SELECT {selected} FROM ({rows})")

    def finish(self, tables: Sequence[TableOfStream]) -> list[str]:
        """All definitions, once every other reader is known."""
        views = [(table.number, 1, [table.define(self)]) for table in tables]
        twins: dict[str, list[Node]] = {}
        for stage in self.stages:
            if any(edge.route in ("key", "to_all") for edge in stage.head.inputs):
                twins.setdefault(self.stem(stage.head), []).append(stage.head)
        orders = {stem: told_apart(heads) for stem, heads in twins.items() if len(heads) > 1}
        for stage in self.stages:
            name, is_keyed = self.name(stage.head), stage.route == "key"
            sorts = self.is_batch and stage.head in self.timed and not stage.hides_keys
            chain = Chain(name, stage.link, stage.outputs, is_keyed, stage.table, self.is_batch, sorts, stage.waits, stage.hides_keys)
            chain.key_type, chain.twins = stage.head.inputs[0].key_type, orders.get(self.stem(stage.head), ())
            clock = [f"{CLOCK} TIMESTAMP(3)"] * stage.has_clock
            result = f"ROW<{', '.join(['tag INT', 'k BYTES', f'{TIME} TIMESTAMP_LTZ(3)', 'v BYTES', *stage.columns, *clock])}>"
            first, *others = (" UNION ALL ".join(queries) for queries in stage.inputs if queries)
            stored, statements = literal(self.store(name, chain)), []
            copies = zip(stage.path_views, stage.paths, strict=True) if stage.path_views else [(stage.view, first)]
            for at, (view, rows) in enumerate(copies):
                own = of_path(name, at)
                settings = map(literal, [own, result, stage.route, stage.tasks or 0])
                arguments = [f"TABLE ({rows})", *settings, *(f"TABLE ({other})" for other in others)]
                statements += [
                    f"DROP TEMPORARY SYSTEM FUNCTION IF EXISTS {identifier(own)}",
                    f"CREATE TEMPORARY SYSTEM FUNCTION {identifier(own)} AS {stored} LANGUAGE PYTHON",
                    f"CREATE OR REPLACE TEMPORARY VIEW {view} AS SELECT * FROM TABLE(PROCESS_STREAM({', '.join(arguments)}))",
                ]
            if union := " UNION ALL ".join(f"SELECT * FROM {view}" for view in stage.path_views):
                statements.append(f"CREATE OR REPLACE TEMPORARY VIEW {stage.view} AS {union}")
            views.append((stage.head.number, 0, statements))
        return self.definitions + [statement for *_, own in sorted(views, key=lambda view: view[:2]) for statement in own]
