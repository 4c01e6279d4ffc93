"""Serves the alerts and the rules. Usage: serve.py PORT"""

import os
import sys
import threading
import time
from collections import deque
from importlib import import_module
from typing import Any

from live_page import Markup, serve, table, tag, tiles

ALERTS = import_module("pymongo").MongoClient(os.environ["MONGODB_URI"]).alerts.alerts
REDIS = import_module("redis").from_url(os.environ["REDIS_URL"], decode_responses=True, socket_timeout=10)
RULES = ["burst_payments", "burst_seconds", "takeover_amount", "takeover_seconds"]

# From the sending of a payment until MongoDB reports its alert.
latencies_ms: deque[float] = deque(maxlen=1000)


def follow() -> None:
    for change in ALERTS.watch([{"$match": {"operationType": "insert"}}]):
        latencies_ms.append(time.time() * 1000 - change["fullDocument"]["paid_ms"])


def line(alert: Any) -> list[object]:
    clock, rule = time.strftime("%H:%M:%S", time.localtime(alert["paid_ms"] / 1000)), tag("b", alert["rule"], class_=alert["rule"])
    return [clock, rule, f"{alert.get('name') or 'unknown'} ({alert['account']})", f"€{alert['amount']}", alert["detail"]]


def content() -> Markup:
    figures: dict[str, object] = {"Alerts": f"{ALERTS.estimated_document_count():,}"}
    if times := sorted(latencies_ms.copy()):
        figures["Payment to alert, median"] = f"{times[len(times) // 2]:.0f} ms"
        figures[f"p99 of the last {len(times):,}"] = f"{times[len(times) * 99 // 100]:.0f} ms"
    return tag(
        "div",
        tiles(figures),
        table(["Paid", "Rule", "Account", "Amount", "Why"], map(line, ALERTS.find().sort("paid_ms", -1).limit(10))),
        tag("h2", "Rules"),
        table(["tier", *RULES], ([tier, *REDIS.hmget(f"rules:{tier}", RULES)] for tier in ("standard", "business"))),
    )


if __name__ == "__main__":
    ALERTS.create_index("paid_ms")
    threading.Thread(target=follow, daemon=True).start()
    serve(int(sys.argv[1]), "Payment alerts", content)
