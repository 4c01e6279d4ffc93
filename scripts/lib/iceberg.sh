#!/usr/bin/env bash
# Iceberg's own REST catalog on the loopback, over SQLite and local files, for tests and for trying things out.
#
#   scripts/lib/iceberg.sh start DIR   starts it, waits until it answers, and prints its URI; DIR/data has its tables
#   scripts/lib/iceberg.sh stop DIR    stops it
#   scripts/lib/iceberg.sh serve       runs it in its own directory until stdin closes; the input lines "kill", "stop"
#                                      and "start" do that
#   scripts/lib/iceberg.sh fetch       only downloads it
#   scripts/lib/iceberg.sh python ...  runs python3 with pyiceberg
#
# The same process reads and writes tables with Iceberg's Java library: iceberg/Judge.java lists the commands for POST /judge.
# It needs a JDK 17, Maven and pip. If one of them or the network is missing, the exit code is 77, and the reason is printed.
#
# ICEBERG_PORT   default 8181
# FLOTT_CACHE    where it is kept; default ~/.cache/flott

# shellcheck source=server.sh
. "$(dirname "${BASH_SOURCE[0]}")/server.sh"

PORT=${ICEBERG_PORT:-8181}
VERSION=1.12.0 HADOOP=3.4.3 PYICEBERG=0.12.0
SOURCES=$(cd "$(dirname "${BASH_SOURCE[0]}")/iceberg" && pwd)
JARS=$SERVERS/iceberg-$VERSION
CLASSES=iceberg-classes-$(cat "$SOURCES"/*.java | cksum | cut -d' ' -f1)

# The servlet that leads requests to a catalog is in the jar of iceberg-core's tests.
assemble() {
  jars "$1" "$(for part in core data parquet orc; do dependency org.apache.iceberg "iceberg-$part" $VERSION; done)" \
    "$(dependency org.apache.iceberg iceberg-core $VERSION '<classifier>tests</classifier>')" \
    "$(for part in api runtime; do dependency org.apache.hadoop "hadoop-client-$part" $HADOOP; done)" \
    "$(dependency org.eclipse.jetty.ee10 jetty-ee10-servlet 12.1.15)" "$(dependency org.xerial sqlite-jdbc 3.54.1.0)" \
    "$(dependency org.slf4j slf4j-simple 2.0.18)"
}

compile() { javac -nowarn -proc:none -cp "$JARS/*" -d "$1" "$SOURCES"/*.java 2>"$1/log" || fail "$(cat "$1/log")"; }

install_python() {
  python3 -m pip install --quiet --disable-pip-version-check --target "$1" "pyiceberg[pyarrow,hive,pyiceberg-core]==$PYICEBERG" >"$1/log" 2>&1 \
    || left_out "pip cannot fetch pyiceberg: $(tail -n 3 "$1/log")"
}

fetch() {
  command -v javac >/dev/null || left_out "Iceberg needs a JDK, which is missing; install Java 17 (Debian, Ubuntu: default-jdk-headless)"
  once "iceberg-$VERSION" assemble
  once "$CLASSES" compile
  once "pyiceberg-$PYICEBERG" install_python
}

launch_in() {
  mkdir -p "$1/data"
  launch "$1" java "${QUICK_JVM[@]}" -Xmx512m -Djava.net.preferIPv4Stack=true -Duser.timezone=UTC \
    -Dfile.encoding=UTF-8 -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$SERVERS/$CLASSES:$JARS/*" Rest "$1/data" "$PORT"
}

answers() { (: <>"/dev/tcp/127.0.0.1/$PORT"); }
address() { echo "ICEBERG_URI=http://127.0.0.1:$PORT"; }

# Without it, Java cannot name files in other scripts than Latin.
export LC_ALL=C.UTF-8
if [ "${1:-}" = python ]; then
  once "pyiceberg-$PYICEBERG" install_python
  PYTHONPATH=$SERVERS/pyiceberg-$PYICEBERG exec python3 "${@:2}"
fi
main "$@"
