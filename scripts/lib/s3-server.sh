#!/usr/bin/env bash
# Versity's S3 gateway, a real S3 server over a folder, for the tests of snapshots in object stores.
#
#   scripts/lib/s3-server.sh fetch             builds it into the cache, once, and prints where it is
#   scripts/lib/s3-server.sh run PORT FOLDER   serves FOLDER, one bucket per subdirectory, on a loopback port;
#                                              ROOT_ACCESS_KEY and ROOT_SECRET_KEY are the credentials
#
# Skipped (exit code 77, with the reason) if both Go and pip are missing, or there is no network.
#
# FLOTT_CACHE   where it is kept; default ~/.cache/flott

set -euo pipefail

VERSION=1.8.0
CACHE=${FLOTT_CACHE:-${HOME:-/tmp}/.cache/flott}
SERVER=$CACHE/versitygw-$VERSION/versitygw

left_out() { printf 'left out: %s\n' "$*" >&2; exit 77; }

# shellcheck source=go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

# Take a lock: parallel tests need it at the same time.
fetch() {
  mkdir -p "$CACHE"
  exec 9>"$CACHE/versitygw.lock"
  flock 9
  if [ ! -x "$SERVER" ]; then
    local work
    work=$(mktemp -d "$CACHE/versitygw.XXXXXX")
    # shellcheck disable=SC2064  # expand the path now
    trap "chmod -R u+w '$work'; rm -rf '$work'" EXIT
    go_install "github.com/versity/versitygw/cmd/versitygw@v$VERSION" "$work" 9>&-
    mkdir -p "$(dirname "$SERVER")"
    mv "$work/bin/versitygw" "$SERVER"
  fi
  echo "$SERVER"
}

case ${1:-} in
  fetch) fetch ;;
  run) exec "$SERVER" --quiet --keep-alive --port "127.0.0.1:$2" posix "$3" ;;
  *) sed -n '2,10p' "${BASH_SOURCE[0]}"; exit 2 ;;
esac
