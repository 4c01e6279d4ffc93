#!/usr/bin/env bash
# Starts or stops one worker on this host.
#
# usage: scripts/worker.sh start [INSTANCE] [-D key=value]...             in the background
#        scripts/worker.sh start-foreground [INSTANCE] [-D key=value]...  here, until Ctrl-C
#        scripts/worker.sh restart [INSTANCE] [-D key=value]...           with the arguments that it has, and these
#        scripts/worker.sh copy INSTANCE NEW [-D key=value]...            starts worker NEW likewise
#        scripts/worker.sh name [INSTANCE]      as `flott cluster drain-worker` expects it
#        scripts/worker.sh stop [INSTANCE]
#        scripts/worker.sh stop-all     without draining
#        scripts/worker.sh list         the instances that run
#        scripts/worker.sh status [INSTANCE]
#        scripts/worker.sh check [INSTANCE]     fails, with its last output, if it has exited since starting
#
# INSTANCE numbers the workers on a host; default 1. Logs, including job logs, are in
# $FLOTT_LOG_DIR/worker-INSTANCE. Unless a setting names the coordinators, they are those of conf/coordinators.
# shellcheck source=lib/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/cluster.sh"

action=${1:-}
[ $# -eq 0 ] || shift
instance=1
if [[ ${1:-} =~ ^[0-9]+$ ]]; then instance=$1; shift; fi

# Sets `group`, unless these arguments or the configuration say where the coordinators are.
find_coordinators() {
  local recalled=("$@") recalled_environment=("${!FLOTT_CONF_@}" "${FLOTT_PROPERTIES:-}")
  group=()
  has_setting '--config|coordinator(:|[._](host|port|members))|jobmanager[._]rpc' || find_group
}

case "$action" in
  -h | --help) usage ;;
  start)
    find_flott
    find_coordinators "$@"
    launch worker "$instance" "${group[@]}" "$@"
    ;;
  start-foreground)
    find_flott
    find_coordinators "$@"
    arguments=(worker "${group[@]}")
    [ ! -e "$FLOTT_CONFIG_DIR/flott.yaml" ] || arguments+=(--config "$FLOTT_CONFIG_DIR/flott.yaml")
    exec "$FLOTT_BIN" "${arguments[@]}" "$@"
    ;;
  restart)
    find_flott
    recall worker "$instance"
    override "$@"
    end worker "$instance"
    launch worker "$instance" "${recalled[@]}"
    ;;
  copy)
    [[ ${1:-} =~ ^[0-9]+$ ]] || wrong "copy expects two instances"
    find_flott
    recall worker "$instance"
    override "${@:2}"
    # A single data port is taken; a range has others.
    has_setting 'data.port[:=].*[0-9] *[-,] *[0-9]' || recalled+=(-D worker.data.port=0)
    launch worker "$1" "${recalled[@]}" -D "worker.id=$HOSTNAME-worker-$1-$$"
    ;;
  name)
    logs=$FLOTT_LOG_DIR/worker-$instance
    # Only its log has the name of a worker of 0.1.1.
    name=$(head -n 1 "$logs/.worker-0" 2>/dev/null) \
      || name=$(grep -hs ' worker name=' "$logs"/flott-worker.log* | sort | sed -n '$s/.* worker name=\([^ ]*\).*/\1/p') || true
    [ -n "$name" ] || fail "$logs does not have the name of worker $instance; flott cluster status lists all names"
    say "$name"
    ;;
  stop) end worker "$instance" ;;
  stop-all) for instance in $(instances worker); do end worker "$instance" INT; done ;;
  list) for instance in $(instances worker); do ! living worker "$instance" >/dev/null || say "$instance"; done ;;
  status)
    pid=$(living worker "$instance") || { say "worker $instance is not running"; exit 1; }
    say "worker $instance is running (process $pid)"
    ;;
  check) check_alive worker "$instance" ;;
  *) wrong "start, start-foreground, restart, copy, name, stop, stop-all, list, status or check is expected, not '$action'" ;;
esac
