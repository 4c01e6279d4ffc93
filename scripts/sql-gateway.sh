#!/usr/bin/env bash
# Starts or stops the SQL gateway on this host.
#
# usage: scripts/sql-gateway.sh start [-m HOST:PORT] [-i FILE] [-D key=value]...   in the background; waits until it answers
#        scripts/sql-gateway.sh stop
#
# Without -m or FLOTT_COORDINATOR, jobs run in the gateway's process. Logs are in $FLOTT_LOG_DIR/sql-gateway-1.
# shellcheck source=lib/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/cluster.sh"

address_file=$FLOTT_PID_DIR/flott-sql-gateway-1.address
case "${1:-}" in
  -h | --help) usage ;;
  start)
    find_flott
    living sql-gateway 1 >/dev/null || rm -f "$address_file"
    launch sql-gateway 1 --address-file "$address_file" "${@:2}"
    deadline=$((SECONDS + START_SECONDS))
    until [ -s "$address_file" ]; do
      check_alive sql-gateway 1
      [ "$SECONDS" -lt "$deadline" ] || fail "the SQL gateway does not answer after $START_SECONDS s"
      sleep 0.01
    done
    say "SQL gateway: $(<"$address_file")"
    ;;
  stop)
    end sql-gateway 1
    rm -f "$address_file"
    ;;
  *) wrong "start or stop is expected, not '${1:-}'" ;;
esac
