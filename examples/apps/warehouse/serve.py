"""Serves the last rows of each table of the warehouse. Usage: serve.py PORT CLICKHOUSE_URL"""

import json
import sys
from typing import Any
from urllib.request import ProxyHandler, build_opener

from live_page import Markup, serve, table, tag, tiles


def ask(query: str) -> Any:
    with build_opener(ProxyHandler({})).open(sys.argv[2], f"{query} FORMAT JSONCompact".encode(), timeout=10) as answer:
        return json.load(answer, parse_float=str)


def content() -> Markup:
    counts: dict[str, object] = {}
    parts: list[Markup] = []
    for (name,) in ask("SELECT name FROM system.tables WHERE database = 'warehouse' ORDER BY name")["data"]:
        rows = "warehouse.`" + name.replace("\\", "\\\\").replace("`", "\\`") + "` FINAL"
        counts[name] = f"{int(ask(f'SELECT count() FROM {rows}')['data'][0][0]):,}"
        last = ask(f"SELECT * EXCEPT (_version, _is_deleted) FROM {rows} ORDER BY 1 DESC LIMIT 3")
        parts += [tag("h2", name), table((column["name"] for column in last["meta"]), last["data"])]
    return tag("div", tiles(counts), *parts)


if __name__ == "__main__":
    serve(int(sys.argv[1]), "The warehouse in ClickHouse", content)
