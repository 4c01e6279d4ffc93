#!/usr/bin/env bash
# Simulates a cluster under faults, deterministically, and checks its invariants (tests/simulation/README.md).
# A failing seed prints the line that replays it. The last line reads: seeds=N faults=F checkpoints=C failed=0
#
# usage: scripts/simulate.sh [--seeds N] [--seed S] [--jobs J]   N seeds from S on; default: 100 from 0, on all cores
#        scripts/simulate.sh --seed S                            that seed, with its trace; RUST_LOG=flott=info adds logs
#        scripts/simulate.sh --takeover                          times a new leader of 1,000 workers and 100,000 subtasks
#
# SIMULATE_PROFILE   dev builds sooner and runs slower; default: simulation
case "${1:-}" in
  -h | --help) sed -n '2,/^case/{/^#/s/^# \{0,1\}//p}' "$0"; exit 0 ;;
esac
# shellcheck source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"
cd "$FLOTT_ROOT"
say "building"
exec cargo run --locked --quiet --profile "${SIMULATE_PROFILE:-simulation}" -p flott-simulation -- "$@"
