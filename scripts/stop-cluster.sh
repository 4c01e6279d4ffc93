#!/usr/bin/env bash
# Stops the cluster that scripts/start-cluster.sh has started: the SQL gateway, workers, then coordinators.
# With a coordinator.data-dir, jobs that can restart resume at the next start.
# Hosts that ssh does not reach are left out; the exit code is 3 then.
#
# usage: scripts/stop-cluster.sh
# shellcheck source=lib/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/cluster.sh"

case "${1:-}" in
  '') ;;
  -h | --help) usage; exit 0 ;;
  *) wrong "unknown argument '$1'" ;;
esac

mapfile -t workers < <(host_lines "$FLOTT_CONFIG_DIR/workers" | sort -u)
mapfile -t coordinators < <(host_lines "$FLOTT_CONFIG_DIR/coordinators" | cut -d: -f1 | sort -u)
gateway=$(cat "$FLOTT_PID_DIR/sql-gateway.host" 2>/dev/null || true)
find_down "${workers[@]}" "${coordinators[@]}" ${gateway:+"$gateway"}

if [ -n "$gateway" ] && ! is_down "$gateway"; then
  on "$gateway" sql-gateway.sh stop
  rm "$FLOTT_PID_DIR/sql-gateway.host"
fi
! living sql-gateway 1 >/dev/null || "$FLOTT_ROOT/scripts/sql-gateway.sh" stop
ending=()
for host in "${workers[@]}"; do
  is_here "$host" || is_down "$host" || on "$host" worker.sh stop-all
done
for instance in $(instances worker); do
  # Not TERM, on which a worker may wait for its jobs to move.
  end worker "$instance" INT &
  ending+=($!)
done
for process in "${ending[@]}"; do wait "$process"; done
for host in "${coordinators[@]}"; do
  is_here "$host" || is_down "$host" || on "$host" coordinator.sh stop-all
done
"$FLOTT_ROOT/scripts/coordinator.sh" stop-all
[ ${#down[@]} -eq 0 ] || { echo "flott: ssh does not reach ${down[*]}; run this script again to stop the processes there" >&2; exit 3; }
