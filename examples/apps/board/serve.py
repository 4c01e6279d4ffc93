"""Serves the board. Usage: serve.py PORT CLICKHOUSE_URL"""

import json
import sys
from decimal import Decimal
from typing import Any
from urllib.request import ProxyHandler, build_opener

from live_page import Markup, serve, table, tag, tiles

CITIES = "SELECT city, sum(orders), sum(revenue) FROM board.live FINAL GROUP BY city ORDER BY 3 DESC"
# A minute is equal if both runs have the same rows for it.
MINUTES = """
SELECT start_at, sumIf(revenue, is_live),
  arraySort(groupArrayIf((city, orders, revenue), is_live)) = arraySort(groupArrayIf((city, orders, revenue), NOT is_live))
FROM (SELECT *, true AS is_live FROM board.live FINAL UNION ALL SELECT *, false FROM board.batch FINAL)
GROUP BY start_at ORDER BY start_at DESC LIMIT 60"""


def rows(query: str) -> list[Any]:
    with build_opener(ProxyHandler({})).open(sys.argv[2], f"{query} FORMAT JSONCompactEachRow".encode(), timeout=10) as answer:
        return [json.loads(line, parse_float=Decimal) for line in answer]


def content() -> Markup:
    cities, minutes = rows(CITIES), rows(MINUTES)[::-1]
    highest = max([1, *(revenue for _, revenue, _ in minutes)])
    bars = (
        tag("div", style=f"height: {revenue / highest:.1%}", title=f"{start[:16]} UTC: €{revenue:,.2f}", class_="equal" if is_equal else "")
        for start, revenue, is_equal in minutes
    )
    totals: dict[str, object] = {
        "Orders": f"{sum(int(orders) for _, orders, _ in cities):,}",
        "Revenue": f"€{sum(revenue for _, _, revenue in cities):,.2f}",
        "Minutes equal in batch": f"{sum(is_equal for _, _, is_equal in minutes)} of {len(minutes)}",
    }
    return tag(
        "div",
        tiles(totals),
        tag("h2", "Revenue by minute"),
        tag("div", *bars, class_="bars"),
        tag("p", "Green: the last batch run over Hive gave the same figures."),
        table(["City", "Orders", "Revenue"], ([city, f"{int(orders):,}", f"€{revenue:,.2f}"] for city, orders, revenue in cities[:20])),
    )


if __name__ == "__main__":
    serve(int(sys.argv[1]), "Order board", content)
