"""Nexmark's query files, their variables, and how each engine is given them."""

import re
from dataclasses import dataclass
from pathlib import Path

FLINK = Path(__file__).resolve().parents[2] / "scripts/lib/flink-sql.sh"
QUERIES = [f"q{number}" for number in range(24) if number != 6]
# As in flink/Events.java, so that windows hold the same events in every run.
BASE_TIME = "'base-time' = '1436918400000'"
SIDE_INPUT_ROWS = 10_000


class Failure(Exception):
    """An engine did not finish a query."""


@dataclass
class Suite:
    folder: Path
    work: Path
    events: int
    rate: int

    def __post_init__(self) -> None:
        (self.work / "data").mkdir(parents=True, exist_ok=True)
        (self.work / "data/side_input.txt").write_text("".join(f"{key},{key}\n" for key in range(SIDE_INPUT_ROWS)))

    def variables(self) -> dict[str, str]:
        return {
            "TPS": str(self.rate),
            "EVENTS_NUM": str(self.events),
            "PERSON_PROPORTION": "1",
            "AUCTION_PROPORTION": "3",
            "BID_PROPORTION": "46",
            "NEXMARK_TABLE": "datagen",
            "NEXMARK_DIR": str(self.work),
            "FLINK_HOME": str(self.work),
            "SUBMIT_TIME": "run",
            "SINK_DDL": "'connector' = 'blackhole'",
        }

    def path(self, name: str) -> Path:
        return self.folder / f"{name}.sql"

    def text(self, *names: str) -> str:
        text = "".join(self.path(name).read_text("utf-8") + "\n" for name in names)
        return re.sub(r"\$\{(\w+)\}", lambda found: self.variables().get(found[1], found[0]), text)


def for_flink(script: str) -> str:
    """Quotes `dateTime`: Flink 2.3 reserves the word, and q23 has it bare."""
    return re.sub(r"(?<!`)\bdateTime\b", "`dateTime`", script)
