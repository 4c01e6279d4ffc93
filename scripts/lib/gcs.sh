#!/usr/bin/env bash
# fake-gcs-server, an emulator of Google Cloud Storage, on the loopback. It has one bucket, named "bucket", in memory.
#
#   scripts/lib/gcs.sh start DIR   starts it, waits until it answers, and prints its address
#   scripts/lib/gcs.sh stop DIR    stops it
#   scripts/lib/gcs.sh serve       runs it in its own directory until stdin closes
#   scripts/lib/gcs.sh fetch       only builds it into the cache
#
# It checks no credentials. Its XML API cannot write, so gcs/front.py stands before it. If it cannot be built, the exit code
# is 77, and the reason is printed.
#
# GCS_PORT        default 4443
# GCS_INNER_PORT  the port of the emulator behind the front; default 4444
# FLOTT_CACHE     where it is kept; default ~/.cache/flott

# shellcheck source=server.sh
. "$(dirname "${BASH_SOURCE[0]}")/server.sh"
# shellcheck source=go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

VERSION=1.56.1
PORT=${GCS_PORT:-4443}
INNER_PORT=${GCS_INNER_PORT:-4444}
FRONT=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)/gcs/front.py

fetch() {
  command -v curl >/dev/null || left_out "curl tells when the emulator of Google Cloud Storage answers, and is missing; install it"
  command -v python3 >/dev/null || left_out "the front of the emulator of Google Cloud Storage needs python3; install it"
  once "fake-gcs-server-$VERSION" go_install "github.com/fsouza/fake-gcs-server@v$VERSION"
}

launch_in() {
  mkdir -p "$1/seed/bucket"
  # The emulator ends with the front, also after a kill.
  launch "$1" python3 "$FRONT" "$PORT" "$INNER_PORT" setpriv --pdeathsig KILL \
    "$SERVERS/fake-gcs-server-$VERSION/bin/fake-gcs-server" -scheme http -host 127.0.0.1 -port "$INNER_PORT" \
    -public-host "127.0.0.1:$INNER_PORT" -backend memory -data "$1/seed" -log-level error
}

answers() { curl --silent --fail --noproxy '*' --max-time 5 "http://127.0.0.1:$PORT/bucket?list-type=2"; }
address() { echo "STORAGE_EMULATOR_HOST=http://127.0.0.1:$PORT"; }

main "$@"
