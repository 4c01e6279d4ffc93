#!/usr/bin/env bash
# SQL on stored input, beside Apache Flink and DuckDB. Needs Linux, Python 3.15 with pip, and a JDK 17 for Flink.
#
#   scripts/sql-bench.sh streams                  jobs as people write them, beside Flink at its fastest
#   scripts/sql-bench.sh circuits                 three of those jobs, beside hand-built circuits of the dbsp crate
#   scripts/sql-bench.sh network                  those jobs on two workers, against one process
#   scripts/sql-bench.sh cliffs --seconds 10      random queries whose cost grows faster than their work
#   scripts/sql-bench.sh everyday                 ordinary queries that invite such growth
#   scripts/sql-bench.sh shapes                   ordinary jobs over a shop's data
#   scripts/sql-bench.sh tpch --queries DIR       DIR is tpch/queries of https://github.com/apache/datafusion-benchmarks
#   scripts/sql-bench.sh nexmark --queries DIR    DIR is nexmark-flink/src/main/resources/queries of https://github.com/nexmark/nexmark
#   scripts/sql-bench.sh --help                   all suites and options, and what is measured
#
# FLOTT_BIN     the executable to measure; default: builds the release one
# FLOTT_CACHE   where tools and input are kept; default ~/.cache/flott

set -euo pipefail

SCRIPTS=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
PACKAGES=(duckdb==2.0.1 tpcgen-cli==4.0.0)
CACHE=${FLOTT_CACHE:-${HOME:-/tmp}/.cache/flott}
TOOLS=$CACHE/tools/sql-bench-$({ python3 --version; echo "${PACKAGES[*]}"; } | cksum | cut -d ' ' -f 1)

if [ $# -gt 0 ] && [[ " $* " != *" --help "* && " $* " != *" -h "* ]]; then
  if [ -z "${FLOTT_BIN:-}" ]; then
    # shellcheck source=lib/setup.sh
    source "$SCRIPTS/lib/setup.sh"
    (cd "$FLOTT_ROOT" && cargo build --locked --release -p flott-sql --bin flott)
    FLOTT_BIN=$CARGO_TARGET_DIR/release/flott
  fi
  if [ ! -d "$TOOLS" ]; then
    python3 -m pip install --quiet --target "$TOOLS.$$" "${PACKAGES[@]}"
    # Another run may have installed them meanwhile.
    mv -T "$TOOLS.$$" "$TOOLS" 2>/dev/null || rm -r "$TOOLS.$$"
  fi
fi
# The jobs must run in the measured process.
unset FLOTT_COORDINATOR
export PYTHONPATH=$TOOLS:$SCRIPTS/../benches/availability:$SCRIPTS/../benches/checkpoints PATH=$TOOLS/bin:$PATH
exec python3 -B "$SCRIPTS/../benches/sql/main.py" --flott "${FLOTT_BIN:-}" --data "$CACHE/sql-bench" "$@"
