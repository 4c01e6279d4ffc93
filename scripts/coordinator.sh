#!/usr/bin/env bash
# Starts or stops one coordinator on this host.
#
# usage: scripts/coordinator.sh start [INSTANCE] [-D key=value]...             in the background; waits until it answers
#        scripts/coordinator.sh start-foreground [INSTANCE] [-D key=value]...  here, until Ctrl-C
#        scripts/coordinator.sh restart [INSTANCE]                            with the arguments that it has
#        scripts/coordinator.sh stop [INSTANCE]
#        scripts/coordinator.sh stop-all
#        scripts/coordinator.sh list                                          the instances that run, with their control ports
#        scripts/coordinator.sh status [INSTANCE]
#
# INSTANCE numbers the coordinators on a host; default 1. Logs are in $FLOTT_LOG_DIR/coordinator-INSTANCE.
# With a trailing --join, a new coordinator waits to be added to a group: flott cluster add-coordinator HOST:CONTROL-PORT.
# shellcheck source=lib/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/cluster.sh"

action=${1:-}
[ $# -eq 0 ] || shift
instance=1
if [[ ${1:-} =~ ^[0-9]+$ ]]; then instance=$1; shift; fi
address_file=$FLOTT_PID_DIR/flott-coordinator-$instance.address

# The REST URL. The file includes the scheme only for https.
url() {
  local address
  address=$(cat "$address_file" 2>/dev/null || echo '?')
  case "$address" in https://*) echo "$address" ;; *) echo "http://$address" ;; esac
}

# argument KEY ARGUMENT...: the last value that the arguments give KEY.
argument() {
  local key=$1 pair value=''
  shift
  for pair in "$@"; do
    case "$pair" in "$key="*) value=${pair#*=} ;; esac
  done
  echo "$value"
}

# log_directory DIR ARGUMENT...: finds this coordinator's Raft log, if any. Whether scripts/start-cluster.sh uses DIR or
# DIR/INSTANCE depends on the coordinator count, and INSTANCE on the order of the lines; both may have changed. So the address that a
# coordinator has left in its directory decides.
log_directory() {
  local place host port owner found='' base=${1%/"$instance"} places=("$1" "$1/$instance")
  host=$(argument coordinator.host "$@") port=$(argument coordinator.port "$@")
  for place in "$1" "$base" "$base"/*; do
    # One that joins may take the address of a removed member; the later one counts.
    if [[ " $* " != *" --join "* && -d $place/log && -f $place/address && (-z $found || $place/address -nt $found/address) ]]; then
      owner=$(<"$place/address")
      [ "$owner" != "${host:-${owner%:*}}:$port" ] || found=$place
    fi
  done
  if [ -n "$found" ]; then echo "$found"; return; fi
  [ "$instance" != 1 ] || places+=("${1%/1}")
  for place in "${places[@]}"; do
    [ -d "$place/log" ] || continue
    if [[ " $* " != *" --join "* && -n $host && -n $port && -n $(argument coordinator.members "$@") && -f $place/address ]]; then
      fail "$place belongs to the coordinator $(<"$place/address"); move the directory of $host:$port into $base"
    fi
    echo "$place"
    return
  done
  echo "$1"
}

await_address() {
  local deadline=$((SECONDS + START_SECONDS))
  until [ -s "$address_file" ]; do
    check_alive coordinator "$instance"
    [ "$SECONDS" -lt "$deadline" ] || fail "coordinator $instance does not answer after $START_SECONDS s"
    sleep 0.01
  done
  say "REST API: $(url)"
}

case "$action" in
  -h | --help) usage ;;
  start)
    find_flott
    if ! living coordinator "$instance" >/dev/null; then
      rm -f "$address_file"
    elif [[ " $*" = *" --rebuild"* ]]; then
      fail "coordinator $instance is running; stop it before --rebuild"
    fi
    arguments=("$@")
    data_dir=$(argument coordinator.data-dir "$@")
    if [ -n "$data_dir" ]; then
      data_dir=$(log_directory "$data_dir" "$@")
      arguments+=(-D "coordinator.data-dir=$data_dir")
    fi
    launch coordinator "$instance" --address-file "$address_file" "${arguments[@]}"
    await_address
    ;;
  restart)
    find_flott
    recall coordinator "$instance"
    has_setting 'coordinator.data[-_]+dir|\sdata-dir:' \
      || fail "coordinator $instance has no coordinator.data-dir, so it would lose its jobs; it keeps running"
    end coordinator "$instance"
    rm -f "$address_file"
    launch coordinator "$instance" "${recalled[@]}"
    await_address
    ;;
  start-foreground)
    find_flott
    arguments=(coordinator)
    [ ! -e "$FLOTT_CONFIG_DIR/flott.yaml" ] || arguments+=(--config "$FLOTT_CONFIG_DIR/flott.yaml")
    exec "$FLOTT_BIN" "${arguments[@]}" "$@"
    ;;
  stop)
    end coordinator "$instance"
    rm -f "$address_file"
    ;;
  stop-all)
    for instance in $(instances coordinator); do "${BASH_SOURCE[0]}" stop "$instance"; done
    ;;
  list)
    for instance in $(instances coordinator); do
      pid=$(living coordinator "$instance") || continue
      mapfile -d '' -t arguments <"/proc/$pid/cmdline" || continue
      port=$(argument coordinator.port "${arguments[@]#-D}")
      say "$instance ${port:-6123}"
    done
    ;;
  status)
    pid=$(living coordinator "$instance") || { say "coordinator $instance is not running"; exit 1; }
    say "coordinator $instance is running (process $pid), REST API: $(url)"
    ;;
  *) wrong "start, start-foreground, restart, stop, stop-all, list or status is expected, not '$action'" ;;
esac
