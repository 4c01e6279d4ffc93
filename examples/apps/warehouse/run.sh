#!/usr/bin/env bash
# Starts PostgreSQL, ClickHouse, the pipeline and the page, all on the loopback. Ctrl-C stops them and deletes their data.
#
# usage: examples/apps/warehouse/run.sh
#
# PAGE_PORT         default 8047
# POSTGRES_PORT     default 5447
# CLICKHOUSE_PORT   default 8147
# CLICKHOUSE_URL    a running server to use instead; it keeps the database `warehouse`, which must be new
# RATE              0 stops the made-up order of each second
# FLOTT_BIN         the flott executable; default: builds it
# shellcheck source=../common/app.sh
. "$(dirname "${BASH_SOURCE[0]}")/../common/app.sh"

export POSTGRES_PORT=${POSTGRES_PORT:-5447} CLICKHOUSE_PORT=${CLICKHOUSE_PORT:-8147}
clickhouse=${CLICKHOUSE_URL:-http://127.0.0.1:$CLICKHOUSE_PORT}
database=postgres://postgres@127.0.0.1:$POSTGRES_PORT/postgres

begin 8047
server postgres
psql=$("$scripts/lib/postgres.sh" fetch)
shop() { "$psql" "$database" --no-psqlrc --quiet --set ON_ERROR_STOP=1 "$@"; }
shop --file "$here/shop.sql"

[ -n "${CLICKHOUSE_URL:-}" ] || server clickhouse
request "$clickhouse" --data-binary 'CREATE DATABASE warehouse' || quit "cannot create the database 'warehouse' at $clickhouse"

sed -e "s|5447|$POSTGRES_PORT|" -e "s|http://127.0.0.1:8147|$clickhouse|" "$here/pipeline.yaml" >"$work/pipeline.yaml"
spawn "the pipeline" "$FLOTT_BIN" run --state "$work/state" "$work/pipeline.yaml"
spawn "the page" python3 "$here/serve.py" "$page_port" "$clickhouse"
await /content 20,000

cat <<TEXT

Open http://127.0.0.1:$page_port and watch it while you run, in another terminal:

  $psql $database -f $here/migration.sql
  $FLOTT_BIN verify $work/pipeline.yaml

Ctrl-C stops everything.
TEXT
while check; do
  [ "${RATE:-1}" = 0 ] || shop --command 'INSERT INTO orders DEFAULT VALUES' || true
  sleep 1
done
