#!/usr/bin/env bash
# Stops the cluster that scripts/start-cluster.sh has started: the SQL gateway, workers, then coordinators.
# With a coordinator.data-dir, jobs that can restart resume at the next start.
#
# usage: scripts/stop-cluster.sh
# shellcheck source=lib/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/cluster.sh"

case "${1:-}" in
  '') ;;
  -h | --help) usage; exit 0 ;;
  *) wrong "unknown argument '$1'" ;;
esac

if [ -f "$FLOTT_PID_DIR/sql-gateway.host" ]; then
  on "$(<"$FLOTT_PID_DIR/sql-gateway.host")" sql-gateway.sh stop
  rm "$FLOTT_PID_DIR/sql-gateway.host"
fi
! living sql-gateway 1 >/dev/null || "$FLOTT_ROOT/scripts/sql-gateway.sh" stop
ending=()
for host in $(host_lines "$FLOTT_CONFIG_DIR/workers" | sort -u); do
  is_here "$host" || on "$host" worker.sh stop-all
done
for instance in $(instances worker); do
  # Not TERM, on which a worker may wait for its jobs to move.
  end worker "$instance" INT &
  ending+=($!)
done
for process in "${ending[@]}"; do wait "$process"; done
for host in $(host_lines "$FLOTT_CONFIG_DIR/coordinators" | cut -d: -f1 | sort -u); do
  is_here "$host" || on "$host" coordinator.sh stop-all
done
"$FLOTT_ROOT/scripts/coordinator.sh" stop-all
