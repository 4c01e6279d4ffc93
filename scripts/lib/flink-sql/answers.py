"""Writes Flink's answers into .slt files; see scripts/flink-answers.sh."""

import argparse
import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[3]
TESTS = ROOT / "sql/tests/slt"
NOTE = "# Flink"
Answer = dict[str, Any]


class Record:
    """The lines between two blank lines."""

    def __init__(self, text: str) -> None:
        self.text = text
        question, _, answer = text.partition("\n----")
        self.has_answer = bool(answer) or NOTE in question
        self.lines = [line for line in question.split("\n") if not line.startswith(NOTE)]
        found = re.search(r"^((?:query|statement) [^\n]*)\n(.*)", question, re.M | re.S)
        self.head, self.sql = found.groups() if found else ("", "")
        self.answers: dict[str, Answer] = {}

    def runs_in(self, mode: str) -> bool:
        if not self.sql or f"skipif flink-{mode}" in self.lines:
            return False
        return all(line == f"onlyif {mode}" for line in self.lines if line.startswith("onlyif"))

    def table(self, answer: Answer) -> list[str]:
        # Flott's types have neither nullability nor lengths.
        types = [re.sub(r"(VAR)?CHAR\(\d+\)", "STRING", ty.replace(" NOT NULL", "")) for ty in answer["types"]]
        rows = [" | ".join("NULL" if value is None else value or "(empty)" for value in row) for row in answer["rows"]]
        header = " | ".join(f"{name} {ty}" for name, ty in zip(answer["names"], types))
        return [header, *(sorted(rows) if "rowsort" in self.head else rows)]

    def rewrite(self) -> str | None:
        """Puts the answers into the text, or returns why that is not possible."""
        errors = {mode: answer["error"] for mode, answer in self.answers.items() if "error" in answer}
        if self.head == "statement ok" or not self.answers:
            return str(errors) if errors else None
        notes = [f"{NOTE} refuses this in {' and '.join(errors)} mode."] if errors else []
        if self.head.startswith("statement error"):
            self.text = "\n".join((notes or [f"{NOTE} accepts this."]) + self.lines)
            return None
        tables = [self.table(answer) for answer in self.answers.values() if "error" not in answer]
        if not tables:
            return str(errors)
        if tables[0] != tables[-1]:
            return "\n".join(["streaming:", *tables[0], "batch:", *tables[-1]])
        self.text = "\n".join([*notes, *self.lines, "----", *tables[0]])
        return None


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/flink-answers.sh", description=__doc__)
    parser.add_argument("--new", action="store_true", help="skip records that have an answer")
    parser.add_argument("files", nargs="*", type=Path, default=sorted(TESTS.glob("*.slt")))
    args = parser.parse_args()
    files = {path: [Record(text) for text in path.read_text("utf-8").strip().split("\n\n")] for path in args.files}
    tables = (TESTS / "tables.sql").read_text("utf-8").split(";\n")[:-1]
    setup: list[Record] = []
    steps: list[tuple[str, Record]] = []
    for records in files.values():
        for mode in ("streaming", "batch"):
            first = [Record(f"statement ok\n{sql}") for sql in ["RESET", f"SET 'execution.runtime-mode' = '{mode}'", *tables]]
            setup += first
            steps += [(mode, one) for one in first + records if one.runs_in(mode) and not (args.new and one.has_answer)]
    script = "".join(f"{record.sql};\n" for _, record in steps).replace("${DATA}", f"file://{TESTS}/data")
    flink = subprocess.run([ROOT / "scripts/lib/flink-sql.sh", "run"], input=script.encode(), stdout=subprocess.PIPE)
    if flink.returncode:
        return flink.returncode
    for (mode, record), line in zip(steps, flink.stdout.splitlines(), strict=True):
        record.answers[mode] = json.loads(line)
    problems = [f"{one.sql}\n{why}\n" for records in [setup, *files.values()] for one in records if (why := one.rewrite())]
    for path, records in files.items():
        path.write_text("\n\n".join(record.text for record in records) + "\n", "utf-8")
    print(*problems, f"{len(files)} files written, {len(problems)} problems", sep="\n")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
