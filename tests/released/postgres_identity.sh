#!/usr/bin/env bash
# Gives a stopped PostgreSQL what the frozen captures know of their server: its system id, and the id of its next table.
# Its log then begins at a segment, which is two hexadecimal digits.
#
# usage: tests/released/postgres_identity.sh DATA SEGMENT
set -euo pipefail

psql=$("$(dirname "$0")/../../scripts/lib/postgres.sh" fetch)
as_owner=()
[ "$(id -u)" != 0 ] || as_owner=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups)
cd "$1"
# The file begins with the system id. pg_resetwal writes its checksum anew.
printf FLOTTOLF | dd of=global/pg_control conv=notrunc status=none
"${as_owner[@]}" "$(dirname "$psql")/pg_resetwal" --force -o 100000 -l "0000000100000000000000$2" .
