#!/usr/bin/env bash
# A real Redis on the loopback, for tests and for trying things out.
#
#   scripts/lib/redis.sh start DIR   starts it, waits until it answers, and prints its URL; its keys stay in DIR
#   scripts/lib/redis.sh stop DIR    stops it
#   scripts/lib/redis.sh serve       runs it in its own directory until stdin closes; the input lines "kill", "stop"
#                                    and "start [OPTION]..." do that
#   scripts/lib/redis.sh fetch       only installs it, and prints the path of redis-cli
#
# It logs each write before it answers, but does not wait for the disk. So its data survives a kill but not a power cut. If it
# cannot be installed, the exit code is 77, and the reason is printed.
#
# REDIS_VERSION   default: the system's; any other comes from conda-forge, and needs micromamba
# REDIS_PORT      default 6379
# REDIS_OPTIONS   more options of the server, such as "--maxmemory 64mb"; they override those below
# REDIS_SENTINEL  if set, it is a sentinel with these lines as its configuration
# FLOTT_CACHE     where downloads are kept; default ~/.cache/flott

# shellcheck source=server.sh
. "$(dirname "${BASH_SOURCE[0]}")/server.sh"

PORT=${REDIS_PORT:-6379}
OPTIONS=${REDIS_OPTIONS:-}

fetch() {
  if [ -n "${REDIS_VERSION:-}" ]; then
    conda "redis-$REDIS_VERSION" "redis-server=$REDIS_VERSION"
    PROGRAMS=$SERVERS/redis-$REDIS_VERSION/bin
  elif command -v redis-server >/dev/null; then
    PROGRAMS=$(dirname "$(command -v redis-server)")
  else
    unpacked redis redis-server redis-tools
    PROGRAMS=$SERVERS/redis/usr/bin
  fi
  echo "$PROGRAMS/redis-cli"
}

launch_in() {
  local dir=$1 role=(--save '' --appendonly yes --appendfsync no) options
  mkdir -p "$dir/data"
  if [ -n "${REDIS_SENTINEL:-}" ]; then
    # A sentinel keeps its state in this file.
    [ -e "$dir/sentinel.conf" ] || echo "$REDIS_SENTINEL" >"$dir/sentinel.conf"
    role=("$dir/sentinel.conf" --sentinel)
  fi
  read -ra options <<<"$OPTIONS"
  launch "$dir" "$PROGRAMS/redis-server" "${role[@]}" --port "$PORT" --bind 127.0.0.1 --dir "$dir/data" "${options[@]}"
}

answers() { [[ "$("$PROGRAMS/redis-cli" -h 127.0.0.1 -p "$PORT" ping)" =~ ^(PONG|NOAUTH) ]]; }
address() { echo "REDIS_URL=redis://127.0.0.1:$PORT"; }

main "$@"
