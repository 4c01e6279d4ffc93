#!/usr/bin/env bash
# Sets up what is missing, builds the SQL shell, and runs it. Afterwards `flott sql` works too.
#
# usage: scripts/sql.sh                           opens a prompt
#        scripts/sql.sh -f examples/revenue.sql   runs a script; all arguments go to `flott sql`
case "${1:-}" in
  -h | --help) sed -n '2,/^case/{/^#/s/^# \{0,1\}//p}' "$0"; exit 0 ;;
esac

# Standard input and output belong to the statements and their results.
# shellcheck source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh" </dev/null >&2
install_openssl_headers </dev/null >&2

say "building (slow the first time; kept in $CARGO_TARGET_DIR)"
# As in the quickstart: a dev build with its hot paths optimised.
optimised=()
for crate in flott flott-connectors flott-dataflow flott-state flott-table flott-tables flott-expr; do
  optimised+=(--config "profile.dev.package.$crate.opt-level=1")
done
(cd "$FLOTT_ROOT" && cargo build --locked "${optimised[@]}" -p flott -p flott-sql)

exec "$CARGO_TARGET_DIR/debug/flott" sql "$@"
