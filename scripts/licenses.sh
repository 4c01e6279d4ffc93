#!/usr/bin/env bash
# Checks the dependencies against deny.toml: their licences, their sources, and crates that occur in several versions.
# It needs no network once cargo has the crates. The exit code is 77 if cargo-deny cannot be installed.
#
# usage: scripts/licenses.sh
case "${1:-}" in
  -h | --help) sed -n '2,/^case/{/^#/s/^# \{0,1\}//p}' "$0"; exit 0 ;;
esac
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
deny=$(scripts/lib/tool.sh cargo-deny)
cargo fetch --quiet --locked
"$deny" --offline --locked --workspace check licenses bans sources
