#!/usr/bin/env python3
"""Writes a real Flink's answers into the *.txt files here. With --new, only for lines that have none.

A line is `EXPRESSION => TYPE [VALUES]`, with a value for each row of columns.json, or `EXPRESSION => error: ..`.
A following `  differs: REASON => ANSWER` is Flott's deliberate answer. `zone NAME` sets the session's time zone.
A following `  overflows: [ROWS]` lists the rows, from 0, where Flott deliberately fails; the others must agree.

Expressions share a SELECT. If it fails, they are marked `=> retry`, and the next run asks each alone.
"""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
PER_SELECT = 100

columns = json.loads((HERE / "columns.json").read_text())
files = {path: path.read_text().splitlines() for path in sorted(HERE.glob("*.txt"))}
queries = []
for lines in files.values():
    zone, shared = "UTC", None
    for at, line in enumerate(lines):
        expression, _, answer = line.partition(" => ")
        if line.startswith("zone "):
            zone, shared = line[5:], None
        elif line[:1] in "# " or "--new" in sys.argv and answer not in ("", "retry"):
            continue
        elif answer.startswith(("error", "retry")):
            queries.append((zone, lines, {at: expression}))
        else:
            if shared is None or len(shared) == PER_SELECT:
                queries.append((zone, lines, shared := {}))
            shared[at] = expression

# The rows come from a file, so that Flink computes them at run time and not by folding constants.
with tempfile.NamedTemporaryFile("w", suffix=".json") as rows:
    for row in zip(*(values for _, values in columns.values())):
        print(json.dumps(dict(zip(columns, row))), file=rows, flush=True)
    texts = ", ".join(f"{name} STRING" for name in columns)
    casts = ", ".join(f"CAST({name} AS {kind}) AS {name}" for name, (kind, _) in columns.items())
    script = [
        f"CREATE TABLE texts ({texts}) WITH ('connector' = 'filesystem', 'path' = '{rows.name}', 'format' = 'json')",
        f"CREATE VIEW inputs AS SELECT {casts} FROM texts",
    ]
    for zone, _, expressions in queries:
        script += [f"SET 'table.local-time-zone' = '{zone}'", f"SELECT {', '.join(expressions.values())} FROM inputs"]
    output = subprocess.check_output([HERE.parents[3] / "scripts/lib/flink-sql.sh", "run"], input=";\n".join(script) + ";\n", text=True)

answers = [json.loads(line) for line in output.split("\n") if line.startswith("{")]
if any("error" in answer for answer in answers[:2]):
    sys.exit(str(answers[:2]))
for (_, lines, expressions), answer in zip(queries, answers[3::2], strict=True):
    if "error" in answer and len(expressions) > 1:
        print("run again with --new:", answer["error"], file=sys.stderr)
    for column, (at, expression) in enumerate(expressions.items()):
        if "error" in answer:
            result = "retry" if len(expressions) > 1 else "error: " + answer["error"].split(":")[0]
        else:
            values = json.dumps([row[column] for row in answer["rows"]], ensure_ascii=False)
            result = answer["types"][column].replace(" NOT NULL", "") + " " + values
        lines[at] = f"{expression} => {result}"
for path, lines in files.items():
    path.write_text("\n".join(lines) + "\n")
