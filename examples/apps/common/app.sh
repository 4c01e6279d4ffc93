# shellcheck shell=bash
# What each application's run.sh needs: the executable, a folder, servers and processes that all end with it.
set -euo pipefail
[ $# = 0 ] || { sed -n '2,/^# shellcheck/{/^# shellcheck/d;s/^# \{0,1\}//p}' "$0"; exit 0; }

here=$(cd "$(dirname "$0")" && pwd)
scripts=$here/../../../scripts
export PYTHONPATH=$here/../common PYTHONDONTWRITEBYTECODE=1
unset FLOTT_COORDINATOR
servers=()
declare -A children=()

quit() { echo "${here##*/}: $*" >&2; exit 1; }
request() { curl --silent --show-error --fail --noproxy '*' --max-time 60 "$@"; }

stop() {
  local name
  trap '' INT TERM HUP
  for name in "${!children[@]}"; do kill "${children[$name]}" 2>/dev/null || true; done
  wait
  for name in "${servers[@]}"; do "$scripts/lib/$name.sh" stop "$work/$name" & done
  wait
  rm -rf "$work"
}

# begin PORT: the page's, unless PAGE_PORT is set.
begin() {
  local tool
  page_port=${PAGE_PORT:-$1}
  for tool in python3 curl; do command -v "$tool" >/dev/null || quit "$tool is missing; install it"; done
  ! (: <>"/dev/tcp/127.0.0.1/$page_port") 2>/dev/null || quit "port $page_port is in use; choose another with PAGE_PORT"
  if [ -z "${FLOTT_BIN:-}" ]; then
    # shellcheck source=../../../scripts/lib/setup.sh
    . "$scripts/lib/setup.sh"
    say "building (slow the first time; kept in $CARGO_TARGET_DIR)"
    build_for_trying
    FLOTT_BIN=$CARGO_TARGET_DIR/debug/flott
  fi
  work=$(mktemp -d "${TMPDIR:-/tmp}/flott-${here##*/}.XXXXXX")
  # As root, the servers run as another user.
  chmod a+x "$work"
  trap stop EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM HUP
}

# server NAME: starts that of scripts/lib/NAME.sh.
server() {
  echo "Starting $1"
  servers+=("$1")
  "$scripts/lib/$1.sh" start "$work/$1" >/dev/null
}

# spawn WHAT COMMAND...
spawn() {
  echo "Starting $1"
  "${@:2}" </dev/null &
  children[$1]=$!
}

check() {
  local name
  for name in "${!children[@]}"; do kill -0 "${children[$name]}" 2>/dev/null || quit "$name has ended"; done
}

# await PATH TEXT: waits until the page's server answers with that text.
await() {
  local deadline=$((SECONDS + 180))
  until [[ $(request "http://127.0.0.1:$page_port$1" 2>/dev/null) == *"$2"* ]]; do
    check
    [ "$SECONDS" -lt "$deadline" ] || quit "no row has reached the page in three minutes"
    sleep 0.3
  done
}
