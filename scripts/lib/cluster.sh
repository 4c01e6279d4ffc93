# Sourced by the cluster start and stop scripts: file locations and process management.
# shellcheck shell=bash
#
# FLOTT_BIN       the flott command; default: bin/flott of the archive, else the one built by cargo, else the one in PATH
# FLOTT_CONFIG_DIR  folder of flott.yaml, coordinators and workers; default: conf/ at the top if it exists, else deploy/conf/
# FLOTT_LOG_DIR   log directory; default: log of this project
# FLOTT_PID_DIR   PID file directory; default: FLOTT_LOG_DIR
# FLOTT_SSH_OPTS  ssh options for remote hosts

set -euo pipefail

FLOTT_ROOT=${FLOTT_ROOT:-$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)}
if [ -z "${FLOTT_CONFIG_DIR:-}" ]; then
  if [ -d "$FLOTT_ROOT/conf" ]; then FLOTT_CONFIG_DIR=$FLOTT_ROOT/conf; else FLOTT_CONFIG_DIR=$FLOTT_ROOT/deploy/conf; fi
fi
FLOTT_LOG_DIR=${FLOTT_LOG_DIR:-$FLOTT_ROOT/log}
FLOTT_PID_DIR=${FLOTT_PID_DIR:-$FLOTT_LOG_DIR}

# Shutdown grace period before a process is killed, in seconds.
END_SECONDS=${FLOTT_END_SECONDS:-15}
# Coordinator startup timeout, in seconds.
# shellcheck disable=SC2034  # for the scripts that source this
START_SECONDS=${FLOTT_START_SECONDS:-30}

usage() { sed -n '2,/^[^#]/{/^# shellcheck/d;/^#/s/^# \{0,1\}//p}' "$0"; }
say() { printf '%s\n' "$*"; }
fail() { printf 'flott: %s\n' "$*" >&2; exit 1; }
wrong() { printf 'flott: %s; see %s --help\n' "$1" "$0" >&2; exit 2; }

# The flott command, in FLOTT_BIN.
find_flott() {
  local target=${CARGO_TARGET_DIR:-${FLOTT_CACHE:-${HOME:-/tmp}/.cache/flott}/target} candidate
  if [ -n "${FLOTT_BIN:-}" ]; then
    [ -x "$FLOTT_BIN" ] || fail "FLOTT_BIN is $FLOTT_BIN, which is not executable"
    return
  fi
  # Prefer a build inside this clone; the quickstart's binary is slower.
  for candidate in "$FLOTT_ROOT/bin/flott" "$FLOTT_ROOT/target/release/flott" "$target/release/flott" "$(command -v flott || true)" "$target/debug/flott"; do
    if [ -n "$candidate" ] && [ -x "$candidate" ]; then FLOTT_BIN=$candidate; return; fi
  done
  fail "there is no flott command; build it with scripts/quickstart.sh or: cargo build --release --bin flott, or set FLOTT_BIN"
}

# host_lines FILE: its lines without comments and blanks; localhost if there is no such file.
host_lines() {
  if [ -e "$1" ]; then sed -e 's/#.*//' -e 's/[[:space:]]//g' -e '/^$/d' "$1"; else echo localhost; fi
}

is_here() {
  case "$1" in
    localhost | 127.* | ::1 | '[::1]') return 0 ;;
    *) [ "$1" = "$(hostname 2>/dev/null || true)" ] ;;
  esac
}

# exists PID: whether the process is running. Zombies do not count.
exists() {
  kill -0 "$1" 2>/dev/null || return 1
  ! grep -q '^[^)]*) Z' "/proc/$1/stat" 2>/dev/null
}

# is_ours PID ROLE INSTANCE: whether `launch` started this process. The PID may have been reused by another
# program, even an editor in this checkout.
is_ours() {
  local words
  [ -d /proc/self ] || return 0
  mapfile -d '' -t words 2>/dev/null <"/proc/$1/cmdline" || return 1
  [ "${words[1]:-}" = "$2" ] && [[ "${words[2]:-} ${words[3]:-}" = "-D env.log.dir="*"/$2-$3" ]]
}

# living ROLE INSTANCE: the PID from the pid file, if that process is ours and running.
living() {
  local pid pid_file=$FLOTT_PID_DIR/flott-$1-$2.pid
  [ -s "$pid_file" ] || return 1
  read -r pid <"$pid_file" || return 1
  [[ $pid =~ ^[0-9]+$ ]] && exists "$pid" && is_ours "$pid" "$1" "$2" || return 1
  echo "$pid"
}

# recall ROLE INSTANCE: sets `recalled` to the arguments of a running process, without those for one start only. The next
# `launch` gets its directory and its environment.
recall() {
  local pid words
  pid=$(living "$1" "$2") || fail "$1 $2 is not running, so its arguments are unknown; use 'start' with them"
  [ -r "/proc/$pid/environ" ] || fail "the arguments of $1 $2 cannot be read from /proc; stop it, and start it again"
  "$FLOTT_BIN" "$1" --help >/dev/null || fail "$FLOTT_BIN does not run on this host; $1 $2 keeps running"
  FLOTT_BIN=$(realpath --no-symlinks "$FLOTT_BIN")
  mapfile -d '' -t words <"/proc/$pid/cmdline"
  mapfile -d '' -t recalled_environment <"/proc/$pid/environ"
  recalled_directory=$(readlink "/proc/$pid/cwd")
  [ -d "$recalled_directory" ] || recalled_directory=$PWD
  recalled=()
  set -- "${words[@]:4}"
  while [ $# -gt 0 ]; do
    case "$1" in
      --rebuild) shift ;;
      --rebuild=*) ;;
      *) recalled+=("$1") ;;
    esac
    shift
  done
}

# override [-D key=value]...: sets these in `recalled`, in place of earlier values.
override() {
  local index is_new
  while [ $# -gt 0 ]; do
    [[ $1 != -D?* ]] || set -- -D "${1#-D}" "${@:2}"
    [[ $1 = -D && ${2:-} = *=* ]] || wrong "-D key=value is expected, not '$1'"
    is_new=true
    for index in "${!recalled[@]}"; do
      [[ ${recalled[index]} != "${2%%=*}="* ]] || recalled[index]=$2 is_new=false
    done
    ! $is_new || recalled+=(-D "$2")
    shift 2
  done
}

# has_setting PATTERN: whether the recalled process has such an argument, variable or line of configuration.
has_setting() {
  { printf '%s\n' "${recalled[@]}" "${recalled_environment[@]}"; cat "$FLOTT_CONFIG_DIR/flott.yaml" 2>/dev/null || true; } \
    | grep -iE "^[^#]*($1)" >/dev/null
}

# Not with `env`, whose arguments every user could read.
restore_context() {
  local pair
  [ -n "${recalled_directory:-}" ] || return 0
  cd "$recalled_directory"
  for pair in $(compgen -e); do export -n "${pair?}"; done
  for pair in "${recalled_environment[@]}"; do
    [[ $pair = FLOTT_BIN=* ]] || export "${pair?}" 2>/dev/null || true
  done
}

# launch ROLE INSTANCE ARGUMENT...: starts `flott ROLE` in the background, unless it runs already.
launch() {
  local role=$1 instance=$2 pid_file logs pid
  shift 2
  pid_file=$FLOTT_PID_DIR/flott-$role-$instance.pid
  logs=$FLOTT_LOG_DIR/$role-$instance
  if pid=$(living "$role" "$instance"); then
    say "$role $instance is already running (process $pid)"
    return
  fi
  mkdir -p "$logs" "$FLOTT_PID_DIR"
  local arguments=("$role" -D "env.log.dir=$logs")
  [[ ! -e $FLOTT_CONFIG_DIR/flott.yaml || " $* " = *" --config "* ]] || arguments+=(--config "$FLOTT_CONFIG_DIR/flott.yaml")
  # New session, so it outlives the terminal and does not get its Ctrl-C.
  (restore_context; exec setsid "$FLOTT_BIN" "${arguments[@]}" "$@") </dev/null >"$logs/flott-$role.out" 2>&1 &
  pid=$!
  echo "$pid" >"$pid_file"
  # It is not recognised as ours until it has exec'd flott.
  until is_ours "$pid" "$role" "$instance" || ! exists "$pid"; do sleep 0.002; done
  say "$role $instance started (process $pid, logs in $logs)"
}

# Whether a launched process is alive; if not, prints its last output and stops tracking it.
check_alive() {
  local role=$1 instance=$2 logs=$FLOTT_LOG_DIR/$1-$2/flott-$1
  living "$role" "$instance" >/dev/null && return
  if [ -s "$logs.out" ]; then tail -n 10 "$logs.out"; else tail -n 10 "$logs.log"; fi >&2 2>/dev/null || true
  rm -f "$FLOTT_PID_DIR/flott-$role-$instance.pid"
  fail "$role $instance has ended; its log is $FLOTT_LOG_DIR/$role-$instance"
}

# end ROLE INSTANCE [SIGNAL]: asks a process to exit, and kills it if it does not.
end() {
  local role=$1 instance=$2 pid_file pid deadline
  pid_file=$FLOTT_PID_DIR/flott-$role-$instance.pid
  if ! pid=$(living "$role" "$instance"); then
    say "$role $instance is not running"
    rm -f "$pid_file"
    return
  fi
  kill "-${3:-TERM}" "$pid" 2>/dev/null || true
  deadline=$((SECONDS + END_SECONDS))
  while exists "$pid"; do
    if [ "$SECONDS" -ge "$deadline" ]; then
      say "$role $instance (process $pid) did not exit within $END_SECONDS s; killing it"
      kill -KILL "$pid" 2>/dev/null || true
      break
    fi
    sleep 0.02
  done
  rm -f "$pid_file"
  say "$role $instance ended (process $pid)"
}

# instances ROLE: those that have a pid file here.
instances() {
  local file name
  for file in "$FLOTT_PID_DIR/flott-$1"-*.pid; do
    [ -e "$file" ] || continue
    name=${file##*/flott-"$1"-}
    echo "${name%.pid}"
  done
}

# over_ssh HOST COMMAND
over_ssh() {
  # shellcheck disable=SC2206 # Options are words.
  local options=(-o BatchMode=yes -o ConnectTimeout=10 ${FLOTT_SSH_OPTS:-})
  # shellcheck disable=SC2029  # the caller quotes for the other host
  ssh "${options[@]}" "$1" "$2"
}

# on HOST SCRIPT ARGUMENT...: runs a script of this project there.
on() {
  local host=$1 command
  shift
  command=$(printf '%q ' env "FLOTT_CONFIG_DIR=$FLOTT_CONFIG_DIR" "FLOTT_LOG_DIR=$FLOTT_LOG_DIR" "FLOTT_PID_DIR=$FLOTT_PID_DIR" \
    ${FLOTT_BIN:+"FLOTT_BIN=$FLOTT_BIN"} "$FLOTT_ROOT/scripts/$1" "${@:2}")
  over_ssh "$host" "$command" || fail "host $host: scripts/$1 failed (Flott has to be at $FLOTT_ROOT there too)"
}

# find_down HOST...: sets `down` to those that ssh does not reach. Asks all at once, since each may take ten seconds.
down=()
find_down() {
  local host
  mapfile -t down < <(
    for host in $(printf '%s\n' "$@" | sort -u); do
      is_here "$host" || { over_ssh "$host" true </dev/null >/dev/null || echo "$host"; } &
    done
    wait
  )
}

is_down() { [[ " ${down[*]} " = *" $1 "* ]]; }

# run_on HOST SCRIPT ARGUMENT...: the same, without ssh for this host.
run_on() {
  if is_here "$1"; then "$FLOTT_ROOT/scripts/$2" "${@:3}"; else on "$@"; fi
}

# rest_address HOST URL: how to reach the coordinator on HOST that listens on URL.
rest_address() {
  local address=${2#*://}
  is_here "$1" || address=$1:${address##*:}
  # Certificates cover hostnames, not the wildcard address.
  [ "${2%%://*}" != https ] || address=https://${address/#0.0.0.0:/localhost:}
  echo "$address"
}

# REST security settings, which other processes read from the file.
client_properties() { echo "${FLOTT_PROPERTIES-$(sed -n '/^security\./p' "$FLOTT_CONFIG_DIR/flott.yaml" 2>/dev/null || true)}"; }

# coordinator_members: the value of coordinator.members for conf/coordinators.
coordinator_members() {
  host_lines "$FLOTT_CONFIG_DIR/coordinators" | awk -F: '{ all = all (NR > 1 ? ", " : "") $1 ":" ($3 ? $3 : 6123) } END { print "[" all "]" }'
}

# Sets `group` to the flags that lead a process to the coordinators of conf/coordinators. The configuration has what a single
# line leaves out.
find_group() {
  local lines host control_port
  mapfile -t lines < <(host_lines "$FLOTT_CONFIG_DIR/coordinators")
  group=()
  if [ ${#lines[@]} -gt 1 ]; then
    group=(-D "coordinator.members=$(coordinator_members)")
  else
    IFS=: read -r host _ control_port <<<"${lines[0]:-localhost}"
    is_here "$host" || group=(-D "coordinator.host=$host")
    [ -z "$control_port" ] || group+=(-D "coordinator.port=$control_port")
  fi
}

# coordinator_instances: "HOST INSTANCE CONTROL-PORT" of each line of conf/coordinators. One that runs keeps its instance, since
# lines move when members are replaced. The others get the lowest that are left.
coordinator_instances() {
  local host port instance line lines
  local -A running=() taken=()
  mapfile -t lines < <(host_lines "$FLOTT_CONFIG_DIR/coordinators" | awk -F: '{ print $1, ($3 ? $3 : 6123) }')
  for host in $(printf '%s\n' "${lines[@]%% *}" | sort -u); do
    ! is_down "$host" || continue
    # The scripts of an older installation cannot list them.
    while read -r instance port; do
      [[ " ${lines[*]} " = *" $host $port "* ]] || continue
      running[$host $port]=$instance taken[$host $instance]=1
    done < <(run_on "$host" coordinator.sh list 2>/dev/null </dev/null)
  done
  for line in "${lines[@]}"; do
    read -r host port <<<"$line"
    instance=1
    while [ -n "${taken[$host $instance]:-}" ]; do instance=$((instance + 1)); done
    instance=${running[$line]:-$instance}
    taken[$host $instance]=1
    echo "$host $instance $port"
  done
}
