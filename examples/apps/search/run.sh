#!/usr/bin/env bash
# Starts PostgreSQL, OpenSearch, the job and the page, all on the loopback. Ctrl-C stops them and deletes their data.
#
# usage: examples/apps/search/run.sh
#
# PAGE_PORT       default 8044
# POSTGRES_PORT   default 5444
# SEARCH_PORT     default 9244
# SEARCH_URL      a running search server to use instead; it keeps the index, which must be new
# SEARCH_INDEX    default products
# FLOTT_BIN       the flott executable; default: builds it
# shellcheck source=../common/app.sh
. "$(dirname "${BASH_SOURCE[0]}")/../common/app.sh"

index=${SEARCH_INDEX:-products}
export POSTGRES_PORT=${POSTGRES_PORT:-5444} SEARCH_PORT=${SEARCH_PORT:-9244}
search_url=${SEARCH_URL:-http://127.0.0.1:$SEARCH_PORT}
database=postgres://postgres@127.0.0.1:$POSTGRES_PORT/postgres

begin 8044
server postgres
psql=$("$scripts/lib/postgres.sh" fetch)
"$psql" "$database" --no-psqlrc --quiet --set ON_ERROR_STOP=1 --file "$here/shop.sql"

[ -n "${SEARCH_URL:-}" ] || server search
request -H 'Content-Type: application/json' -X PUT --data-binary "@$here/index.json" "$search_url/$index" >/dev/null \
  || quit "cannot create the index '$index' at $search_url; if it exists, choose another with SEARCH_INDEX"

sed -e "s|'5444'|'$POSTGRES_PORT'|" -e "s|http://127.0.0.1:9244|$search_url|" -e "s|'index' = 'products'|'index' = '$index'|" \
  "$here/job.sql" >"$work/job.sql"
spawn "the job" "$FLOTT_BIN" sql -f "$work/job.sql" "-Dexecution.checkpointing.dir=$work/checkpoints"
spawn "the page" python3 "$here/serve.py" "$page_port" "$search_url/$index"
await /search '"name"'

cat <<TEXT

Open http://127.0.0.1:$page_port and watch it while you run, in another terminal:

  $psql $database -c "UPDATE products SET price = 399 WHERE id = 1"

Ctrl-C stops everything.
TEXT
while check; do sleep 1; done
