"""Makes up accounts and their activity. Usage: feed.py prepare | feed.py EVENTS_A_SECOND"""

import itertools
import json
import os
import random
import sys
import time
import uuid
from collections.abc import Iterator
from importlib import import_module

TOPIC = "alerts-activity"
ACCOUNTS = 20_000
FRAUD_SHARE = 0.01
NAMES = ["Ada", "Bilal", "Chiara", "Dmitri", "Eun-ji", "Femi", "Greta"]
HOMES = ["Germany", "Portugal", "Poland"]
RULES = {
    "standard": {"burst_payments": 5, "burst_seconds": 10, "takeover_amount": 500, "takeover_seconds": 60},
    "business": {"burst_payments": 20, "burst_seconds": 10, "takeover_amount": 2000, "takeover_seconds": 60},
}
KAFKA = {"bootstrap.servers": os.environ["KAFKA_ADDRESS"], "linger.ms": 0, "enable.idempotence": True, "log_level": 3}


def prepare() -> None:
    store = import_module("redis").from_url(os.environ["REDIS_URL"]).pipeline(transaction=False)
    for tier, rules in RULES.items():
        store.hset(f"rules:{tier}", mapping=rules)
    for at in range(ACCOUNTS):
        account = {"name": NAMES[at % len(NAMES)], "home": HOMES[at % len(HOMES)], "tier": "standard" if at % 10 else "business"}
        store.hset(f"account:{at}", mapping=account)
    store.execute()
    admin = import_module("confluent_kafka.admin")
    client = admin.AdminClient(KAFKA)
    client.create_topics([admin.NewTopic(TOPIC, 2)])[TOPIC].result(timeout=60)


def payment(least: int, most: int) -> dict[str, object]:
    return {"kind": "payment", "amount": random.randint(100 * least, 100 * most) / 100}


def visit(account: int) -> Iterator[dict[str, object]]:
    dice = random.random()
    is_takeover, is_burst = dice < FRAUD_SHARE, dice > 1 - FRAUD_SHARE
    yield {"kind": "login", "country": random.choice(["Atlantis", "Ruritania"]) if is_takeover else HOMES[account % len(HOMES)]}
    for _ in range(random.randint(3, 8) if is_burst else 1):
        yield payment(100, 3000) if is_takeover else payment(2, 120)


def feed(rate: float) -> None:
    producer, began, numbers = import_module("confluent_kafka").Producer(KAFKA), time.monotonic(), itertools.count()
    while True:
        account = random.randrange(ACCOUNTS)
        for event in visit(account):
            time.sleep(max(0, began + next(numbers) / rate - time.monotonic()))
            event |= {"id": uuid.uuid4().hex, "account": account, "at_ms": time.time_ns() // 1_000_000}
            producer.produce(TOPIC, json.dumps(event), str(account))
            producer.poll(0)


if __name__ == "__main__":
    prepare() if sys.argv[1] == "prepare" else feed(float(sys.argv[1]))
