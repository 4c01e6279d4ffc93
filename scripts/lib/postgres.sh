#!/usr/bin/env bash
# A real PostgreSQL on the loopback, set up for change capture, for tests and for trying things out.
#
#   scripts/lib/postgres.sh start DIR   starts it, waits until it answers, and prints its URL; its databases stay in DIR
#   scripts/lib/postgres.sh stop DIR    stops it
#   scripts/lib/postgres.sh serve       runs it in its own directory until stdin closes; the input lines "kill", "stop"
#                                       and "start [OPTION]..." do that
#   scripts/lib/postgres.sh fetch       only installs it, and prints the path of psql
#
# The user postgres needs no password; other users do. The server does not wait for the disk, so its data survives a kill but not
# a power cut. If it cannot be installed, the exit code is 77, and the reason is printed.
#
# POSTGRES_VERSION    default: the system's; a version that the system lacks comes from conda-forge, and needs micromamba;
#                     root keeps it in /var/cache/flott
# POSTGRES_PORT       default 5432
# POSTGRES_OPTIONS    more options of the server, such as "-c fsync=on"; they override those below
# POSTGRES_TLS        a folder with server.crt and server.key; default: no TLS
# POSTGRES_UNRELATED  if set, a new DIR gets a system identifier of its own, and is not a copy of the cached one
# FLOTT_CACHE         where downloads and the empty database are kept; default ~/.cache/flott

# shellcheck source=server.sh
. "$(dirname "${BASH_SOURCE[0]}")/server.sh"

PORT=${POSTGRES_PORT:-5432}
OPTIONS=${POSTGRES_OPTIONS:-}
# SIGKILL would leave its other processes behind; SIGQUIT ends all as in a crash. At SIGTERM it would wait for its clients.
KILL_SIGNAL=QUIT STOP_SIGNAL=INT

installed() { compgen -G "/usr/lib/postgresql/${POSTGRES_VERSION:-*}/bin/postgres" | sort -V | tail -n 1 || true; }
debian_version() { apt-cache depends postgresql 2>/dev/null | sed -n 's/.*Depends: postgresql-//p' | grep -x '[0-9]*'; }

# initialise FOLDER: in a place that the server's user can reach.
initialise() (
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  mkdir "$work/data"
  hand_over "$work" "$work/data"
  cd "$work"
  "${AS_SERVER[@]}" "$PROGRAMS/bin/initdb" --pgdata data --username postgres --auth trust --encoding UTF8 \
    --locale C --no-sync >log 2>&1 || fail "initdb failed: $(tail -n 3 log)"
  # The method md5 means SCRAM, unless a password is stored as MD5.
  printf 'host %s 127.0.0.1/32 %s\n' 'all postgres' trust 'replication postgres' trust 'all all' md5 'replication all' md5 >data/pg_hba.conf
  cp -a data/. "$1"
)

fetch() {
  local server major place=$SERVERS
  # The server's user cannot enter root's home.
  [ "$(id -u)" != 0 ] || place=/var/cache/flott
  server=$(installed)
  if [ -n "$server" ]; then
    PROGRAMS=${server%/bin/postgres}
  elif [ -z "${POSTGRES_VERSION:-}" ]; then
    major=$(debian_version) || { locked apt root_apt update; major=$(debian_version); } || left_out "PostgreSQL is missing; install it"
    SERVERS=$place unpacked "postgresql-debian-$major" "postgresql-$major" "postgresql-client-$major"
    PROGRAMS=$place/postgresql-debian-$major/usr/lib/postgresql/$major
  else
    SERVERS=$place conda "postgresql-$POSTGRES_VERSION" "postgresql=$POSTGRES_VERSION"
    PROGRAMS=$place/postgresql-$POSTGRES_VERSION
  fi
  EMPTY=postgresql-${POSTGRES_VERSION:-${PROGRAMS##*/}}-empty
  once "$EMPTY" initialise
  echo "$PROGRAMS/bin/psql"
}

launch_in() {
  local dir=$1 tls=() options
  [ -z "${POSTGRES_UNRELATED:-}" ] || [ -d "$dir/data" ] || initialise "$dir/data"
  copy_once "$SERVERS/$EMPTY" "$dir/data"
  hand_over "$dir" "$dir/data"
  if [ -n "${POSTGRES_TLS:-}" ]; then
    # The server wants to own its key.
    install -m 600 "$POSTGRES_TLS"/server.{crt,key} "$dir"
    hand_over "$dir" "$dir"/server.{crt,key}
    tls=(-c ssl=on -c "ssl_cert_file=$dir/server.crt" -c "ssl_key_file=$dir/server.key")
  fi
  # `end` has waited for the last server, which may be a zombie that PostgreSQL takes for alive.
  rm -f "$dir/data/postmaster.pid"
  read -ra options <<<"$OPTIONS"
  launch "$dir" "${AS_SERVER[@]}" "$PROGRAMS/bin/postgres" -D "$dir/data" -p "$PORT" -c listen_addresses=127.0.0.1 \
    -c unix_socket_directories= -c wal_level=logical -c max_connections=300 -c max_wal_senders=64 -c max_replication_slots=256 \
    -c max_prepared_transactions=32 -c fsync=off -c full_page_writes=off -c jit=off -c timezone=UTC "${tls[@]}" "${options[@]}"
}

answers() { "$PROGRAMS/bin/pg_isready" -q -h 127.0.0.1 -p "$PORT" -U postgres; }
address() { echo "POSTGRES_URL=postgres://postgres@127.0.0.1:$PORT/postgres"; }

main "$@"
