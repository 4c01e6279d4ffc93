"""Divides the tests into lanes. A lane is one process that runs its tests one after another, with its own servers."""

import math
import re
from collections import defaultdict
from dataclasses import dataclass

# System tests that share a server, by the start of their names. The first match counts.
# A test in the wrong lane still passes, but starts a server of its own.
SERVERS = {
    "registry": r"registry::|tables::(formats|kafka)::",
    "kafka": r"kafka::(?!faults|logins|lost_markers)|availability::kafka_to_database::|released::.*kafka"
    r"|(sql_shell|databases::(pipelines|held|queries))::.*(kafka|topic)",
    "hadoop": r"yarn::|hdfs::|storage::hdfs::|remote_files::|databases::warehouse::|(databases|sql_shell)::.*hdfs",
    "clouds": r"storage::clouds::|object_store::in_",
    "hive": r"databases::(hive|iceberg_catalogs)::",
    "iceberg": r"databases::(iceberg_tables::|pipelines::.*iceberg)",
    "hbase": r"databases::hbase::",
    "search": r"databases::(search::|pipelines::.*search|.*search_index)",
    "clickhouse": r"databases::(clickhouse::|pipelines::.*clickhouse)",
    "mongodb": r"databases::mongodb::",
    "mysql": r"databases::(mysql(_cdc)?::|migrations::of_m)",
    "postgres": r"databases::(postgres_cdc|migrations|resync)::",
    "jdbc": r"databases::(jdbc|catalogs|lookups|held|typed|chaos|queries|pipelines)::",
}

# `quick` leaves out the tests that need a server, a cluster, Java or Python packages, and the slow ones.
NOT_QUICK = [
    r"tests (?!tidy::|documents::)",
    r"sql (user_functions::(java|python)|(answers|restarts|random|captures|keys|released|golden::random_joins)::|shipment::tests::every)",
    r"engine/state (windows|operators|tests::incremental)::",
]

# A longer lane is split, or the other cores would idle at the end.
LANE_SECONDS = 30
# Each part of a server's lane starts that server. So it is split only if it also outlasts its share of the whole run.
SERVER_LANE_SECONDS = 300


@dataclass(frozen=True)
class Test:
    crate: str
    """The crate's folder, such as `sql/planner`."""
    binary: str
    name: str

    def __str__(self) -> str:
        return f"{self.crate} {self.name}"


@dataclass
class Lane:
    title: str
    tests: list[Test]
    seconds: float


def is_quick(test: Test) -> bool:
    return not any(re.match(names, str(test)) for names in NOT_QUICK)


def server_of(test: Test) -> str | None:
    return next((server for server, names in SERVERS.items() if test.crate == "tests" and re.match(names, test.name)), None)


def plan(tests: list[Test], recorded: dict[str, float], at_once: int) -> list[Lane]:
    """The lanes, longest first. `recorded` has the wall seconds of earlier runs."""

    def seconds(test: Test) -> float:
        return recorded.get(str(test), {"tests": 8, "sql": 2}.get(test.crate, 0.1))

    groups: dict[tuple[str, str | None, str], list[Test]] = defaultdict(list)
    for test in tests:
        server = server_of(test)
        title = server or (f"tests/{test.name.split('::')[0]}" if test.crate == "tests" else test.crate)
        groups[test.binary, server, title].append(test)
    server_seconds = max(SERVER_LANE_SECONDS, sum(map(seconds, tests)) / at_once)
    lanes: list[Lane] = []
    for (_, server, title), members in groups.items():
        count = math.ceil(sum(map(seconds, members)) / (server_seconds if server else LANE_SECONDS))
        parts = [Lane(title, [], 0) for _ in range(max(count, 1))]
        for test in sorted(members, key=seconds, reverse=True):
            shortest = min(parts, key=lambda lane: lane.seconds)
            shortest.tests.append(test)
            shortest.seconds += seconds(test)
        lanes += [lane for lane in parts if lane.tests]
    return sorted(lanes, key=lambda lane: lane.seconds, reverse=True)
