#!/usr/bin/env bash
# A real Hadoop on the loopback, HDFS and YARN, for tests and for trying things out.
#
#   scripts/lib/hadoop.sh start DIR              starts it, waits until it accepts files and applications, and prints HADOOP_CONF_DIR; its files
#                                                stay in DIR
#   scripts/lib/hadoop.sh stop DIR               stops it
#   scripts/lib/hadoop.sh restart DIR PART       kills one daemon and starts it with the current settings
#   scripts/lib/hadoop.sh serve                  runs it in its own directory until stdin closes
#   scripts/lib/hadoop.sh fetch                  only downloads it
#   scripts/lib/hadoop.sh tool DIR CLASS [ARGUMENT]...   one of Hadoop's own tools, such as org.apache.hadoop.fs.FsShell -ls /
#
# It needs Java 17 or later; Maven fetches Hadoop on first use. If one of them or the network is missing, the exit code is 77,
# and the reason is printed.
#
# HADOOP_PORT      the first of 15 ports; default 8020
# HADOOP_PORTS     or all of them: NameNode (RPC, web), DataNode (data, RPC, web), ResourceManager (web, clients, masters, nodes, admin),
#                  NodeManager (containers, files, web, collector), KDC
# HADOOP_PARTS     daemons to start; default namenode datanode resourcemanager nodemanager. The first two are HDFS
# HADOOP_MEMORY    megabytes for containers; default 4096
# HADOOP_SECURE    if set: with Kerberos and HTTPS. DIR/kerberos then has krb5.conf (for KRB5_CONFIG), ann.keytab and authority.pem
# HADOOP_SETTINGS  more settings, KEY=VALUE lines; they override those below
# FLOTT_CACHE      where Hadoop is kept; default ~/.cache/flott

set -euo pipefail
# shellcheck source=jvm.sh
. "$(dirname "${BASH_SOURCE[0]}")/jvm.sh"

VERSION=3.4.3
CACHE=${FLOTT_CACHE:-${HOME:-/tmp}/.cache/flott}
JARS=$CACHE/hadoop-$VERSION
FIRST_PORT=${HADOOP_PORT:-8020}
read -ra PORTS <<<"${HADOOP_PORTS:-$(seq -s ' ' "$FIRST_PORT" $((FIRST_PORT + 14)))}"
# The web UI and RPC need JDK internals.
JAVA=(java "${QUICK_JVM[@]}" -Xss512k -Xmx256m -Djava.net.preferIPv4Stack=true -Djava.awt.headless=true
  --add-opens=java.base/java.lang=ALL-UNNAMED)
declare -A CLASSES=(
  [namenode]=hdfs.server.namenode.NameNode [datanode]=hdfs.server.datanode.DataNode
  [resourcemanager]=yarn.server.resourcemanager.ResourceManager [nodemanager]=yarn.server.nodemanager.NodeManager
)
read -ra PARTS <<<"${HADOOP_PARTS:-namenode datanode resourcemanager nodemanager}"

HOST=127.0.0.1
CURL=(curl -fsS)
SCHEME=http

# Allows for a loaded machine.
START_SECONDS=180
STOP_SECONDS=20

left_out() { printf 'left out: %s\n' "$*" >&2; exit 77; }
fail() { printf 'hadoop.sh: %s\n' "$*" >&2; exit 1; }

# shellcheck source=hadoop-secure.sh
. "$(dirname "${BASH_SOURCE[0]}")/hadoop-secure.sh"

# Take a lock: parallel tests need it at the same time.
fetch() {
  local found artifact dependencies='' work
  command -v curl >/dev/null || left_out "curl is missing; install it"
  command -v java >/dev/null || left_out "Hadoop runs on Java, which is missing; install Java 17 or later (Debian, Ubuntu: openjdk-17-jre-headless)"
  found=$(java -version 2>&1 | sed -nE 's/.* version "([0-9]+).*/\1/p' | head -n 1)
  [ "${found:-0}" -ge 17 ] || left_out "Hadoop needs Java 17 or later, and this is ${found:-another}"
  [ -z "${HADOOP_SECURE:-}" ] || fetch_kerberos
  mkdir -p "$CACHE"
  exec 9>"$CACHE/hadoop.lock"
  flock 9
  if [ ! -d "$JARS" ]; then
    command -v mvn >/dev/null || left_out "Maven fetches Hadoop, and is missing; install it (Debian, Ubuntu: maven)"
    rm -rf "$CACHE"/hadoop.new.*
    work=$(mktemp -d "$CACHE/hadoop.new.XXXXXX")
    for artifact in common hdfs hdfs-client yarn-server-resourcemanager yarn-server-nodemanager yarn-server-timelineservice yarn-client; do
      dependencies+="<dependency><groupId>org.apache.hadoop</groupId><artifactId>hadoop-$artifact</artifactId><version>$VERSION</version></dependency>"
    done
    cat >"$work/pom.xml" <<POM
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>flott</groupId><artifactId>hadoop</artifactId><version>1</version>
  <dependencies>$dependencies</dependencies>
</project>
POM
    mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -f "$work/pom.xml" \
      -DincludeScope=runtime "-DoutputDirectory=$work/jars" >"$work/log" 2>&1 9>&- \
      || left_out "Hadoop cannot be fetched: $(tail -n 3 "$work/log")"
    mv "$work/jars" "$JARS"
    rm -rf "$work"
  fi
  exec 9>&-
}

# replace FILE: writes stdin to it in one step, since daemons that outlive a restart keep reading their configuration.
replace() { cat >"$1.new" && mv "$1.new" "$1"; }

# site FILE: writes the KEY=VALUE lines from stdin, then HADOOP_SETTINGS; the last value of a key wins.
site() {
  {
    echo '<configuration>'
    { cat; echo "${HADOOP_SETTINGS:-}"; } | sed -E '/^$/d;s|^([^=]+)=(.*)$|<property><name>\1</name><value>\2</value></property>|'
    echo '</configuration>'
  } | replace "$1"
}

configure() {
  local dir=$1 host=$HOST
  # Web app directories, missing from the jars.
  mkdir -p "$dir"/conf/webapps/{hdfs,datanode}
  # A short idle time: the ResourceManager would use its connection to a NameNode that has been restarted, and fail an application.
  site "$dir/conf/core-site.xml" <<CORE
ipc.client.connection.maxidletime=1000
fs.defaultFS=hdfs://$host:${PORTS[0]}
hadoop.tmp.dir=$dir/data
CORE
  site "$dir/conf/hdfs-site.xml" <<HDFS
dfs.replication=1
dfs.namenode.rpc-address=$host:${PORTS[0]}
dfs.namenode.http-address=$host:${PORTS[1]}
dfs.datanode.address=$host:${PORTS[2]}
dfs.datanode.ipc.address=$host:${PORTS[3]}
dfs.datanode.http.address=$host:${PORTS[4]}
dfs.datanode.hostname=$host
dfs.namenode.safemode.extension=0
dfs.datanode.du.reserved=0
HDFS
  site "$dir/conf/yarn-site.xml" <<YARN
yarn.resourcemanager.hostname=$host
yarn.resourcemanager.webapp.address=$host:${PORTS[5]}
yarn.resourcemanager.address=$host:${PORTS[6]}
yarn.resourcemanager.scheduler.address=$host:${PORTS[7]}
yarn.resourcemanager.resource-tracker.address=$host:${PORTS[8]}
yarn.resourcemanager.admin.address=$host:${PORTS[9]}
yarn.nodemanager.hostname=$host
yarn.nodemanager.address=$host:${PORTS[10]}
yarn.nodemanager.localizer.address=$host:${PORTS[11]}
yarn.nodemanager.webapp.address=$host:${PORTS[12]}
yarn.nodemanager.collector-service.address=$host:${PORTS[13]}
yarn.nodemanager.local-dirs=$dir/data/containers
yarn.nodemanager.log-dirs=$dir/logs
yarn.nodemanager.resource.memory-mb=${HADOOP_MEMORY:-4096}
yarn.nodemanager.resource.cpu-vcores=8
yarn.nodemanager.vmem-check-enabled=false
yarn.nodemanager.disk-health-checker.enable=false
yarn.nodemanager.disk-health-checker.max-disk-utilization-per-disk-percentage=100
yarn.scheduler.minimum-allocation-mb=64
yarn.resourcemanager.nodemanagers.heartbeat-interval-ms=100
YARN
  site "$dir/conf/capacity-scheduler.xml" <<SCHEDULER
yarn.scheduler.capacity.root.queues=default
yarn.scheduler.capacity.root.default.capacity=100
yarn.scheduler.capacity.maximum-am-resource-percent=1
yarn.scheduler.capacity.per-node-heartbeat.maximum-offswitch-assignments=100
SCHEDULER
  replace "$dir/conf/log4j.properties" <<'LOG'
log4j.rootLogger=INFO,console
log4j.appender.console=org.apache.log4j.ConsoleAppender
log4j.appender.console.target=System.err
log4j.appender.console.layout=org.apache.log4j.PatternLayout
log4j.appender.console.layout.ConversionPattern=%d{ISO8601} %p %c{2}: %m%n
LOG
}

tool() {
  local dir=$1
  shift
  "${JAVA[@]}" -cp "$dir/conf:$JARS/*" "$@"
}

# Whether the recorded PID is still that daemon of the Hadoop in DIR and has not been reused.
is_up() { [ -s "$1/$2.pid" ] && grep -qzxF "$1/conf:$JARS/*" "/proc/$(cat "$1/$2.pid")/cmdline" 2>/dev/null; }

launch() {
  local dir=$1 part=$2 java=("${JAVA[@]}")
  # Only the optimising compiler uses the processor's AES. Without it, an upload over HTTPS is slow.
  [ "$part" != datanode ] || [ -z "${HADOOP_SECURE:-}" ] || java+=(-XX:TieredStopAtLevel=4)
  (cd "$dir" && HADOOP_CONF_DIR=$dir/conf exec setsid "${java[@]}" -cp "$dir/conf:$JARS/*" "org.apache.hadoop.${CLASSES[$part]}" >"$dir/$part.log" 2>&1 </dev/null) &
  echo $! >"$dir/$part.pid"
  # Suppress the shell's kill message.
  disown
}

# The DataNode has joined, and the NameNode accepts files.
takes_files() {
  "${CURL[@]}" "$SCHEME://$HOST:${PORTS[1]}/jmx?qry=Hadoop:service=NameNode,name=FSNamesystemState" \
    | tr -d ' \n' | grep -q '"FSState":"Operational".*"NumLiveDataNodes":1'
}

has_node() { [[ " ${PARTS[*]} " != *" nodemanager "* ]] || "${CURL[@]}" "$SCHEME://$HOST:${PORTS[5]}/ws/v1/cluster/metrics" | grep -q '"totalMB":[1-9]'; }

# wait_until_up DIR
wait_until_up() {
  local dir=$1 part deadline=$((SECONDS + START_SECONDS))
  until takes_files 2>/dev/null && has_node 2>/dev/null; do
    for part in "${PARTS[@]}"; do
      if [ "$SECONDS" -ge "$deadline" ] || ! kill -0 "$(cat "$dir/$part.pid")" 2>/dev/null; then
        tail -n 20 "$dir/$part.log" >&2
        stop "$dir"
        fail "the $part did not start; see $dir/$part.log"
      fi
    done
    sleep 0.5
  done
}

start() {
  local dir=$1 part
  [[ $dir != *[[:space:]]* ]] || fail "Hadoop can't work in a folder with a space in its name: $dir"
  for part in "${PARTS[@]}"; do ! is_up "$dir" "$part" || fail "a $part is already running in $dir"; done
  fetch
  if [ -n "${HADOOP_SECURE:-}" ]; then
    create_realm "$dir"
    secure "$dir"
  fi
  configure "$dir"
  [ -d "$dir/data/dfs/name" ] || tool "$dir" org.apache.hadoop.hdfs.server.namenode.NameNode -format -nonInteractive >"$dir/format.log" 2>&1 \
    || fail "cannot format the NameNode's folder: $(tail -n 3 "$dir/format.log")"
  for part in "${PARTS[@]}"; do launch "$dir" "$part"; done
  wait_until_up "$dir"
  echo "HADOOP_CONF_DIR=$dir/conf"
}

restart() {
  local dir=$1 part=$2
  is_up "$dir" "$part" || fail "no $part is running in $dir"
  [ -z "${HADOOP_SECURE:-}" ] || secure "$dir"
  configure "$dir"
  kill -9 "$(cat "$dir/$part.pid")"
  while is_up "$dir" "$part"; do sleep 0.05; done
  launch "$dir" "$part"
  wait_until_up "$dir"
}

# Succeeds while any application process started by the NodeManager is running.
has_containers() {
  local file
  for file in "$1"/data/containers/nmPrivate/*/*/*.pid; do
    ! kill -0 -- "-$(cat "$file" 2>/dev/null || echo 999999999)" 2>/dev/null || return 0
  done
  return 1
}

stop() {
  local part _ deadline=$((SECONDS + STOP_SECONDS))
  # It stops its containers at once but exits much later.
  if is_up "$1" nodemanager; then
    kill "$(cat "$1/nodemanager.pid")"
    for _ in $(seq 100); do has_containers "$1" || break; sleep 0.1; done
    kill -9 "$(cat "$1/nodemanager.pid")" 2>/dev/null || true
  fi
  for part in "${PARTS[@]}"; do ! is_up "$1" "$part" || kill "$(cat "$1/$part.pid")" 2>/dev/null || true; done
  for part in "${PARTS[@]}"; do
    while is_up "$1" "$part"; do
      [ "$SECONDS" -lt "$deadline" ] || kill -9 "$(cat "$1/$part.pid")" 2>/dev/null || true
      sleep 0.05
    done
    rm -f "$1/$part.pid"
  done
  if [ -s "$1/kerberos/kdc.pid" ] && grep -qzxF "$1/kerberos/kdc.pid" "/proc/$(cat "$1/kerberos/kdc.pid")/cmdline" 2>/dev/null; then
    kill "$(cat "$1/kerberos/kdc.pid")"
  fi
}

serve() {
  local dir
  dir=$(mktemp -d "${TMPDIR:-/tmp}/flott-hadoop.XXXXXX")
  # shellcheck disable=SC2064  # expand the path now
  trap "stop '$dir'; rm -rf '$dir'" EXIT
  start "$dir"
  # Also exits if the parent is killed.
  while read -r; do :; done
}

folder() {
  mkdir -p "$1"
  (cd "$1" && pwd)
}

case ${1:-}:$# in
  start:2) start "$(folder "$2")" ;;
  stop:2) stop "$(folder "$2")" ;;
  restart:3) restart "$(folder "$2")" "$3" ;;
  serve:1) serve ;;
  fetch:1) fetch ;;
  tool:[12]) fail "name the folder, and the class of a tool" ;;
  tool:*) fetch; tool "$(folder "$2")" "${@:3}" ;;
  *) sed -n '2,22p' "${BASH_SOURCE[0]}" >&2; exit 2 ;;
esac
