#!/usr/bin/env bash
# Starts a cluster: the coordinators of conf/coordinators and the workers of conf/workers, here or over ssh. Waits until all
# workers are registered, and prints the address of the REST API. Running processes are left alone. If one fails to
# start, prints its last output and stops those just started. Hosts that ssh does not reach are left out, if most
# coordinators remain; the exit code is 3 then.
#
# usage: scripts/start-cluster.sh [-D key=value]...
#
# conf/coordinators: one HOST[:REST-PORT[:CONTROL-PORT]] per line; one, three or five of them (default ports 8081 and 6123).
# conf/workers: one HOST per line; a host listed twice gets two workers. With `-D coordinator.launcher=local` it may be missing:
# the coordinator starts workers on its own host when jobs need them.
# With `-D sql-gateway.endpoint.rest.address=HOST`, the SQL gateway starts there, and the dashboard has a worksheet.
# -D settings go to every process and override conf/flott.yaml. FLOTT_CONFIG_DIR, FLOTT_LOG_DIR, FLOTT_BIN: see scripts/lib/cluster.sh.
# shellcheck source=lib/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/cluster.sh"

properties=()
while [ $# -gt 0 ]; do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    -D) [ $# -ge 2 ] || wrong "-D expects key=value"; properties+=(-D "$2"); shift 2 ;;
    -D*) properties+=(-D "${1#-D}"); shift ;;
    *) wrong "unknown argument '$1'" ;;
  esac
done
find_flott
mapfile -t coordinators < <(host_lines "$FLOTT_CONFIG_DIR/coordinators")
mapfile -t workers < <(host_lines "$FLOTT_CONFIG_DIR/workers")
case ${#coordinators[@]} in
  [1-7]) ;;
  *) fail "$FLOTT_CONFIG_DIR/coordinators has ${#coordinators[@]} lines; a group has one to seven coordinators" ;;
esac

# host, REST port and control port of a line of conf/coordinators.
split_line() { IFS=: read -r host rest_port control_port <<<"$1"; }

find_group

# setting KEY: its value from the file or -D, if set.
setting() {
  local value pair
  value=$({ sed -n "s/^${1//./\\.}:[[:space:]]*//p" "$FLOTT_CONFIG_DIR/flott.yaml" 2>/dev/null || true; } | tail -n 1)
  for pair in "${properties[@]}"; do
    case "$pair" in "$1="*) value=${pair#*=} ;; esac
  done
  echo "$value"
}

# Where coordinators keep their logs.
data_dir=$(setting coordinator.data-dir)
# A coordinator that starts workers on demand needs no list of them.
launcher=$(setting coordinator.launcher)
case "${launcher,,}" in
  '' | none) ;;
  *) [ -e "$FLOTT_CONFIG_DIR/workers" ] || workers=() ;;
esac

gateway=$(setting sql-gateway.endpoint.rest.address)
find_down "${coordinators[@]%%:*}" "${workers[@]}" ${gateway:+"$gateway"}
reached=0
for host in "${coordinators[@]%%:*}"; do is_down "$host" || reached=$((reached + 1)); done
[ $((2 * reached)) -gt ${#coordinators[@]} ] \
  || fail "ssh does not reach ${down[*]}, and a cluster needs most of its coordinators; nothing was started"
mapfile -t workers < <(for host in "${workers[@]}"; do is_down "$host" || echo "$host"; done)

addresses=
outputs=$(mktemp -d)
launched=()
coordinators_starting=()
status_check=
is_ready=false

# On failure, stop only the processes that this run started.
finish() {
  local code=$? index ended=()
  trap - EXIT
  if [ "$code" -ne 0 ] && ! $is_ready; then
    [ -z "$status_check" ] || kill "$status_check" 2>/dev/null || true
    for index in "${!coordinators_starting[@]}"; do
      wait "${coordinators_starting[$index]}" || true
      note_launched "${coordinator_places[$index]}" "$outputs/$index"
    done
    for index in "${launched[@]}"; do
      # shellcheck disable=SC2086 # Host, script and instance are words.
      set -- $index
      run_on "$1" "$2" stop "$3" >"$outputs/stop" 2>&1 &
      ended+=($!)
    done
    for index in "${ended[@]}"; do wait "$index" || true; done
    [ ${#ended[@]} -eq 0 ] || printf 'flott: stopped the processes that this script had started\n' >&2
  fi
  rm -rf "$outputs"
  exit "$code"
}
trap finish EXIT

# note_launched "HOST SCRIPT INSTANCE" FILE: records a launch that the script reported in FILE.
note_launched() {
  if grep -q 'started (process' "$2"; then launched+=("$1"); fi
}

mapfile -t numbers < <(coordinator_instances | cut -d ' ' -f 2)
coordinator_places=()
for index in "${!coordinators[@]}"; do
  split_line "${coordinators[$index]}"
  ! is_down "$host" || continue
  own=()
  after=()
  if [ ${#coordinators[@]} -gt 1 ]; then own+=(-D "coordinator.host=$host" -D "coordinator.port=${control_port:-6123}"); fi
  # Members on one host need a directory each. One that has run before finds its own; see coordinator.sh.
  if [ -n "$data_dir" ]; then
    after=(-D "coordinator.data-dir=$data_dir")
    [ ${#coordinators[@]} -eq 1 ] || after=(-D "coordinator.data-dir=$data_dir/${numbers[index]}")
  fi
  [ -z "${rest_port:-}" ] || own+=(-D "rest.port=$rest_port" -D "rest.bind-port=$rest_port")
  coordinator_places[index]="$host coordinator.sh ${numbers[index]}"
  run_on "$host" coordinator.sh start "${numbers[index]}" "${group[@]}" "${own[@]}" "${properties[@]}" "${after[@]}" >"$outputs/$index" 2>&1 &
  coordinators_starting[index]=$!
done
# Start concurrently: workers find their coordinators themselves.
declare -A instance_of=()
worker_places=()
for host in "${workers[@]}"; do
  instance_of[$host]=$((${instance_of[$host]:-0} + 1))
  place="$host worker.sh ${instance_of[$host]}"
  run_on "$host" worker.sh start "${instance_of[$host]}" "${group[@]}" "${properties[@]}" >"$outputs/worker"
  note_launched "$place" "$outputs/worker"
  cat "$outputs/worker"
  worker_places+=("$place")
done

# check_workers WHERE: fails if a worker has exited, `here` or on `all` hosts.
check_workers() {
  local place host script instance
  for place in "${worker_places[@]}"; do
    read -r host script instance <<<"$place"
    if is_here "$host"; then
      living worker "$instance" >/dev/null || check_alive worker "$instance"
    elif [ "$1" = all ]; then
      on "$host" "$script" check "$instance"
    fi
  done
}

# Wait in completion order, to catch the first failure.
while [ ${#coordinators_starting[@]} -gt 0 ]; do
  for index in "${!coordinators_starting[@]}"; do
    ! exists "${coordinators_starting[$index]}" || continue
    process=${coordinators_starting[$index]}
    unset "coordinators_starting[$index]"
    code=0
    wait "$process" || code=$?
    note_launched "${coordinator_places[$index]}" "$outputs/$index"
    [ "$code" -eq 0 ] || { cat "$outputs/$index" >&2; fail "a coordinator did not start"; }
  done
  check_workers here
  sleep 0.01
done
for index in "${!coordinators[@]}"; do
  split_line "${coordinators[$index]}"
  ! is_down "$host" || continue
  said=$(sed -n 's/^REST API: //p' "$outputs/$index" | tail -n 1)
  addresses+=${addresses:+,}$(rest_address "$host" "$said")
  cat "$outputs/$index"
done
FLOTT_PROPERTIES=$(client_properties) \
  "$FLOTT_BIN" cluster status -m "$addresses" --wait "${#workers[@]}" --timeout "$START_SECONDS s" "${properties[@]}" \
  >/dev/null 2>"$outputs/status" &
status_check=$!
while exists "$status_check"; do
  check_workers here
  sleep 0.01
done
if ! wait "$status_check"; then
  cat "$outputs/status" >&2
  check_workers all
  fail "the workers did not register; their logs are in $FLOTT_LOG_DIR"
fi
status_check=
if [ -n "$gateway" ] && ! is_down "$gateway"; then
  run_on "$gateway" sql-gateway.sh start -m "$addresses" "${properties[@]}"
  is_here "$gateway" || { mkdir -p "$FLOTT_PID_DIR"; echo "$gateway" >"$FLOTT_PID_DIR/sql-gateway.host"; }
fi
[ ${#workers[@]} -eq 1 ] && s= || s=s
first=${addresses%%,*}
case "$first" in https://*) ;; *) first=http://$first ;; esac
say "the cluster is ready: ${#workers[@]} worker$s, REST API at $first"
say "try: export FLOTT_COORDINATOR=$addresses; flott cluster status"
is_ready=true
[ ${#down[@]} -eq 0 ] || { echo "flott: ssh does not reach ${down[*]}; run this script again to start the processes there" >&2; exit 3; }
