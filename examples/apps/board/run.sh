#!/usr/bin/env bash
# Starts Kafka, ClickHouse, a Hive metastore, the job and the page, all on the loopback. Ctrl-C stops them and deletes their data.
#
# usage: examples/apps/board/run.sh
#
# PAGE_PORT                                 default 8045
# KAFKA_PORT, CLICKHOUSE_PORT, HIVE_PORT    default 9145 (and the next), 8145, 9085
# KAFKA_ADDRESS, CLICKHOUSE_URL, HIVE_URI   running servers to use instead; they keep the topic and the databases `board`
# RATE                                      made-up orders a second; default 3
# FLOTT_BIN                                 the flott executable; default: builds it
# shellcheck source=../common/app.sh
. "$(dirname "${BASH_SOURCE[0]}")/../common/app.sh"

BATCH_SECONDS=15
export KAFKA_PORT=${KAFKA_PORT:-9145} CLICKHOUSE_PORT=${CLICKHOUSE_PORT:-8145} HIVE_PORT=${HIVE_PORT:-9085}

begin 8045
[ -n "${KAFKA_ADDRESS:-}" ] || server kafka
[ -n "${CLICKHOUSE_URL:-}" ] || server clickhouse
[ -n "${HIVE_URI:-}" ] || server hive
export KAFKA_ADDRESS=${KAFKA_ADDRESS:-127.0.0.1:$KAFKA_PORT} HIVE_URI=${HIVE_URI:-thrift://127.0.0.1:$HIVE_PORT}
export CLICKHOUSE_URL=${CLICKHOUSE_URL:-http://127.0.0.1:$CLICKHOUSE_PORT}

request "$CLICKHOUSE_URL" --data-binary 'CREATE DATABASE board' || quit "cannot create the database 'board' at $CLICKHOUSE_URL"
for table in live batch; do
  request "$CLICKHOUSE_URL" --data-binary "CREATE TABLE board.$table (
      start_at DateTime64(3, 'UTC'), city String, orders Int64, revenue Decimal(38, 2), _version UInt64, _is_deleted UInt8
    ) ENGINE = ReplacingMergeTree(_version, _is_deleted) ORDER BY (start_at, city)"
done

sql=("$FLOTT_BIN" sql -p 1 --var KAFKA_ADDRESS --var CLICKHOUSE_URL --var HIVE_URI -i "$here/tables.sql")
quietly() { "${sql[@]}" "$@" </dev/null 2>"$work/said" || quit "$(<"$work/said")"; }

echo "Writing the orders of the last half hour"
quietly -f "$here/feed.sql" --var ROWS=5000 --var RATE=100000 --var AGE=1800
spawn "the job" "${sql[@]}" -i "$here/stream.sql" -f "$here/board.sql" "-Dexecution.checkpointing.dir=$work/checkpoints"
[ "${RATE:=3}" = 0 ] || spawn "the feed" "${sql[@]}" -f "$here/feed.sql" --var ROWS=1000000000 --var "RATE=$RATE" --var AGE=3
spawn "the page" python3 "$here/serve.py" "$page_port" "$CLICKHOUSE_URL"
await /content Hamburg

cat <<TEXT

Open http://127.0.0.1:$page_port. Every $BATCH_SECONDS s, the same SQL file runs in batch over Hive, and the page compares the figures.
Ctrl-C stops everything.
TEXT
while check; do
  quietly -i "$here/batch.sql" -f "$here/board.sql"
  for _ in $(seq "$BATCH_SECONDS"); do sleep 1; done
done
