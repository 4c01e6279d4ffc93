#!/usr/bin/env bash
# A real Kafka broker on the loopback, for tests and for trying things out.
#
#   scripts/lib/kafka.sh start DIR               starts it, waits until it answers, and prints its address; its topics stay in DIR
#   scripts/lib/kafka.sh stop DIR                stops it
#   scripts/lib/kafka.sh serve                   runs it in its own directory until stdin closes; the input lines
#                                                "freeze" and "thaw" do that; any other kills it and restarts it with its data
#   scripts/lib/kafka.sh fetch                   only downloads it
#   scripts/lib/kafka.sh tool CLASS [ARGUMENT]...   one of Kafka's own tools, such as org.apache.kafka.tools.TopicCommand
#
# It needs Java 17 or later; Maven fetches Kafka on first use. If one of them or the network is missing, the exit code is 77,
# and the reason is printed.
#
# KAFKA_VERSION          default 4.4.0
# KAFKA_PORT             where clients connect; default 9092
# KAFKA_CONTROLLER_PORT  internal controller port; default KAFKA_PORT + 1
# KAFKA_SETTINGS         more lines of server.properties; they override those below
# KAFKA_LOG              its log file; default DIR/log
# FLOTT_CACHE            where Kafka is kept; default ~/.cache/flott

set -euo pipefail
# shellcheck source=jvm.sh
. "$(dirname "${BASH_SOURCE[0]}")/jvm.sh"

VERSION=${KAFKA_VERSION:-4.4.0}
CACHE=${FLOTT_CACHE:-${HOME:-/tmp}/.cache/flott}
JARS=$CACHE/kafka-$VERSION
PORT=${KAFKA_PORT:-9092}
CONTROLLER_PORT=${KAFKA_CONTROLLER_PORT:-$((PORT + 1))}
JAVA=(java "${QUICK_JVM[@]}" -Xss512k -Xmx256m -Djava.net.preferIPv4Stack=true)

# Allows for a loaded machine.
START_SECONDS=180
STOP_SECONDS=20

left_out() { printf 'left out: %s\n' "$*" >&2; exit 77; }
fail() { printf 'kafka.sh: %s\n' "$*" >&2; exit 1; }

check_java() {
  local found
  command -v java >/dev/null || left_out "Kafka runs on Java, which is missing; install Java 17 or later (Debian, Ubuntu: openjdk-17-jre-headless)"
  found=$(java -version 2>&1 | sed -nE 's/.* version "([0-9]+).*/\1/p' | head -n 1)
  [ "${found:-0}" -ge 17 ] || left_out "Kafka needs Java 17 or later, and this is ${found:-another}"
}

# Take a lock: parallel tests need it at the same time.
fetch() {
  check_java
  mkdir -p "$CACHE"
  exec 9>"$CACHE/kafka.lock"
  flock 9
  if [ ! -d "$JARS" ]; then
    local work
    command -v mvn >/dev/null || left_out "Maven fetches Kafka, and is missing; install it (Debian, Ubuntu: maven)"
    rm -rf "$CACHE"/kafka.new.*
    work=$(mktemp -d "$CACHE/kafka.new.XXXXXX")
    cat >"$work/pom.xml" <<POM
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>flott</groupId><artifactId>kafka</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>$VERSION</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>$VERSION</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
POM
    mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -f "$work/pom.xml" \
      -DincludeScope=runtime "-DoutputDirectory=$work/jars" >"$work/log" 2>&1 9>&- \
      || left_out "Kafka cannot be fetched: $(tail -n 3 "$work/log")"
    mv "$work/jars" "$JARS"
    rm -rf "$work"
  fi
  exec 9>&-
}

tool() { "${JAVA[@]}" -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$JARS/*" "$@"; }

settings() {
  cat <<SETTINGS
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:$CONTROLLER_PORT
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://127.0.0.1:$PORT,CONTROLLER://127.0.0.1:$CONTROLLER_PORT
advertised.listeners=PLAINTEXT://127.0.0.1:$PORT
log.dirs=$1/data
offsets.topic.replication.factor=1
offsets.topic.num.partitions=4
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=4
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
group.initial.rebalance.delay.ms=0
log.cleaner.dedupe.buffer.size=16777216
# Records with old timestamps would vanish at the next check of retention.
log.retention.ms=-1
${KAFKA_SETTINGS:-}
SETTINGS
}

# Whether the recorded PID is still DIR's broker and has not been reused.
is_up() { [ -s "$1/pid" ] && grep -qzxF "$1/server.properties" "/proc/$(cat "$1/pid")/cmdline" 2>/dev/null; }

start() {
  local dir=$1 log=${KAFKA_LOG:-$1/log} deadline=$((SECONDS + START_SECONDS))
  ! is_up "$dir" || fail "a broker is already running in $dir"
  fetch
  settings "$dir" >"$dir/server.properties"
  [ -e "$dir/data/meta.properties" ] \
    || tool kafka.tools.StorageTool format -t flottLocalKafka00001A -c "$dir/server.properties" >"$log" 2>&1 \
    || fail "cannot format the broker's folder: $(tail -n 3 "$log")"
  setsid "${JAVA[@]}" -cp "$JARS/*" kafka.Kafka "$dir/server.properties" >"$log" 2>&1 </dev/null &
  echo $! >"$dir/pid"
  # Suppress the shell's kill message.
  disown
  until grep -q 'Kafka Server started' "$log"; do
    if [ "$SECONDS" -ge "$deadline" ] || ! kill -0 "$(cat "$dir/pid")" 2>/dev/null; then
      tail -n 20 "$log" >&2
      stop "$dir"
      fail "the broker did not start; see $log"
    fi
    sleep 0.05
  done
  echo "KAFKA_BOOTSTRAP_SERVERS=127.0.0.1:$PORT"
}

stop() {
  local deadline=$((SECONDS + STOP_SECONDS))
  ! is_up "$1" || kill "$(cat "$1/pid")"
  while is_up "$1"; do
    [ "$SECONDS" -lt "$deadline" ] || kill -9 "$(cat "$1/pid")"
    sleep 0.05
  done
  rm -f "$1/pid"
}

signal() { ! is_up "$2" || kill "-$1" "$(cat "$2/pid")" || true; }

crash() {
  signal KILL "$1"
  while is_up "$1"; do sleep 0.05; done
}

serve() {
  local dir line
  dir=$(mktemp -d "${TMPDIR:-/tmp}/flott-kafka.XXXXXX")
  # shellcheck disable=SC2064  # expand the path now
  trap "crash '$dir'; rm -rf '$dir'" EXIT
  start "$dir"
  # A killed broker counts as alive for this long and cannot rejoin sooner.
  KAFKA_SETTINGS=${KAFKA_SETTINGS:-}$'\nbroker.session.timeout.ms=3000\nbroker.heartbeat.interval.ms=500'
  # Also exits if the parent is killed.
  while read -r line; do
    case $line in
      freeze) signal STOP "$dir" ;;
      thaw) signal CONT "$dir" ;;
      *) crash "$dir"; start "$dir" ;;
    esac
  done
}

folder() {
  mkdir -p "$1"
  (cd "$1" && pwd)
}

case ${1:-}:$# in
  start:2) start "$(folder "$2")" ;;
  stop:2) stop "$(folder "$2")" ;;
  serve:1) serve ;;
  fetch:1) fetch ;;
  tool:1) fail "name the class of a tool" ;;
  tool:*) fetch; tool "${@:2}" ;;
  *) sed -n '2,19p' "${BASH_SOURCE[0]}" >&2; exit 2 ;;
esac
