#!/usr/bin/env bash
# Sets up what is missing, builds, and runs two jobs in an embedded cluster: a word count of real text and a
# windowed job on a stream of auction bids.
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

say "1 of 3: building (the first time 11 to 20 minutes on two cores; kept in $CARGO_TARGET_DIR)"
cd "$FLOTT_ROOT"
# A release build takes twice as long. The tests share most of this build, and its hot paths are optimised.
optimised=()
for crate in flott flott-connectors flott-dataflow flott-state; do
  optimised+=(--config "profile.dev.package.$crate.opt-level=1")
done
cargo build --locked "${optimised[@]}" --bin flott --example word_count --example nexmark_windows

built=$CARGO_TARGET_DIR/debug
run() { printf '$ %s\n' "$*" >&2; "$@"; }

say "2 of 3: the most frequent words in $input"
run "$built/flott" run "$built/examples/word_count" --input "$input" --top 20

say "3 of 3: the auctions with the most bids, by windows of event time"
run "$built/flott" run "$built/examples/nexmark_windows"

say "done; README.md says what to do next, and scripts/sql.sh adds SQL. To use the flott command: export PATH=$built:\$PATH"
