#!/usr/bin/env bash
# Sets up what is missing, builds, and runs four jobs in an embedded cluster: a word count of real text, a
# windowed job on a stream of auction bids, streaming SQL, and batch SQL on a CSV file.
#
# usage: scripts/quickstart.sh [PATH]     a file or folder of text; without one, this project's own documents
case "${1:-}" in
  -h | --help) sed -n '2,/^case/{/^#/s/^# \{0,1\}//p}' "$0"; exit 0 ;;
esac

# shellcheck source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"

[ $# -le 1 ] || { echo "usage: scripts/quickstart.sh [PATH]" >&2; exit 2; }
input=${1:-$FLOTT_ROOT/docs}
[ -e "$input" ] || { echo "flott: there is no file or folder $input" >&2; exit 2; }
# Relative to the caller's directory, not the project.
input=$(cd "$(dirname "$input")" && pwd)/$(basename "$input")

cd "$FLOTT_ROOT"
# The jobs run here, also for someone who has a cluster.
unset FLOTT_COORDINATOR
built=$CARGO_TARGET_DIR/debug
run() { printf '$ %s\n' "$*" >&2; "$@"; }

# The word count needs no SQL and no connector, so it comes first.
say "building the engine (minutes the first time; kept in $CARGO_TARGET_DIR)"
build_for_trying --example word_count

say "1 of 4: the most frequent words in $input"
run "$built/examples/word_count" --input "$input" --top 20

say "building SQL and the connectors"
build_for_trying

say "2 of 4: the auctions with the most bids, by windows of event time"
run "$built/flott" run "$built/examples/nexmark_windows"

say "3 of 4: a streaming job in SQL"
run "$built/flott" sql --output table -f examples/live_sales.sql

say "4 of 4: the best-selling products in examples/data/orders.csv, with batch SQL"
run "$built/flott" sql --output table -f examples/best_sellers.sql

say "done; README.md says what to do next. To use the flott command: export PATH=$built:\$PATH"
