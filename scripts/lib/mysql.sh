#!/usr/bin/env bash
# A real MySQL or MariaDB on the loopback, set up for change capture, for tests and for trying things out.
#
#   scripts/lib/mysql.sh start DIR   starts it, waits until it answers, and prints its URL; its databases stay in DIR
#   scripts/lib/mysql.sh stop DIR    stops it
#   scripts/lib/mysql.sh serve       runs it in its own directory until stdin closes; the input lines "kill", "stop"
#                                    and "start [OPTION]..." do that
#   scripts/lib/mysql.sh fetch       only installs it, and prints the path of its client
#
# The user root needs no password. The server does not wait for the disk, so its data survives a kill but not a power cut.
# If it cannot be installed, the exit code is 77, and the reason is printed.
#
# MYSQL_SERVER   mysql, the default, which comes from conda-forge and needs micromamba; or mariadb, the system's
# MYSQL_VERSION  of MySQL; default 9.6.0; also 8.4 and 8.0
# MYSQL_PORT     default 3306
# MYSQL_OPTIONS  more options of the server, such as --server-id=2; they override those below
# MYSQL_TLS      a folder with server.crt and server.key; default: MySQL signs its own certificate, MariaDB has no TLS
# FLOTT_CACHE    where downloads and the empty database are kept; default ~/.cache/flott

# shellcheck source=server.sh
. "$(dirname "${BASH_SOURCE[0]}")/server.sh"

PRODUCT=${MYSQL_SERVER:-mysql}
VERSION=${MYSQL_VERSION:-9.6.0}
PORT=${MYSQL_PORT:-3306}
OPTIONS=${MYSQL_OPTIONS:-}
PATH=$PATH:/usr/sbin
# Unlike the other servers, these run as root if told to.
AS_USER=()
[ "$(id -u)" != 0 ] || AS_USER=(--user=root)

initialise_mysql() {
  local users=$1.sql
  # Its own root@localhost is only for the socket, since no names are resolved.
  printf '%s\n' "CREATE USER root@'127.0.0.1';" "GRANT ALL ON *.* TO root@'127.0.0.1' WITH GRANT OPTION;" >"$users"
  "$SERVER" --no-defaults "${AS_USER[@]}" --datadir="$1" --initialize-insecure --init-file="$users" --innodb-redo-log-capacity=8M \
    --innodb-doublewrite=OFF >"$1.log" 2>&1 || fail "mysqld --initialize failed: $(tail -n 3 "$1.log")"
  # Each copy gets a server UUID of its own.
  rm "$users" "$1.log" "$1/auto.cnf"
}

initialise_mariadb() {
  mariadb-install-db --no-defaults "${AS_USER[@]}" --datadir="$1" --auth-root-authentication-method=normal --skip-test-db \
    --innodb-log-file-size=32M >"$1.log" 2>&1 || fail "mariadb-install-db failed: $(tail -n 3 "$1.log")"
  rm "$1.log"
}

fetch() {
  case $PRODUCT in
    mysql)
      conda "mysql-$VERSION" "mysql-server=$VERSION" "mysql-client=$VERSION"
      SERVER=$SERVERS/mysql-$VERSION/bin/mysqld CLIENT=$SERVERS/mysql-$VERSION/bin/mysql
      OWN=(--mysqlx=OFF --gtid-mode=ON --enforce-gtid-consistency=ON --innodb-redo-log-capacity=64M)
      ;;
    mariadb)
      hash mariadbd mariadb 2>/dev/null || debian mariadb-server-core mariadb-client-core
      SERVER=$(command -v mariadbd) CLIENT=$(command -v mariadb)
      VERSION=$("$SERVER" --no-defaults --version | grep -oE '[0-9]+\.[0-9]+' | sed -n 1p)
      OWN=(--innodb-log-file-size=32M)
      ;;
    *) fail "MYSQL_SERVER is mysql or mariadb, not $PRODUCT" ;;
  esac
  once "$PRODUCT-$VERSION-empty" "initialise_$PRODUCT"
  echo "$CLIENT"
}

launch_in() {
  local dir=$1 tls=() options
  copy_once "$SERVERS/$PRODUCT-$VERSION-empty" "$dir/data"
  [ -z "${MYSQL_TLS:-}" ] || tls=(--ssl-cert="$MYSQL_TLS/server.crt" --ssl-key="$MYSQL_TLS/server.key")
  read -ra options <<<"$OPTIONS"
  # A server that starts deletes the temporary tables in its tmpdir, so no two may share one.
  launch "$dir" "$SERVER" --no-defaults "${AS_USER[@]}" --datadir="$dir/data" --tmpdir="$dir" --port="$PORT" --bind-address=127.0.0.1 \
    --socket=mysql.sock --skip-name-resolve --max-connections=300 --character-set-server=utf8mb4 --default-time-zone=+00:00 --server-id=1 --log-bin=binlog \
    --binlog-format=ROW --binlog-row-image=FULL --binlog-row-metadata=FULL --sync-binlog=0 --innodb-flush-log-at-trx-commit=2 \
    "${OWN[@]}" "${tls[@]}" "${options[@]}"
}

answers() { "$CLIENT" --no-defaults --host=127.0.0.1 --port="$PORT" --user=root --connect-timeout=5 --execute='DO 1'; }
address() { echo "MYSQL_URL=mysql://root@127.0.0.1:$PORT"; }

main "$@"
