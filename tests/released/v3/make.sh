#!/usr/bin/env bash
# Makes the samples beside this file, with the executable of 0.1.2. What is frozen is never made again.
#
# usage: tests/released/v3/make.sh FLOTT OUTPUT [capture | coordinator]...
#
# It needs gcc, curl, jq and Python, and the four ports from FIRST_PORT (default 16123) on.
set -euo pipefail

here=$(dirname "$(realpath "$0")")
postgres=$here/../../../scripts/lib/postgres.sh
mkdir -p "$2"
output=$(realpath "$2")
port=${FIRST_PORT:-16123}
rest=127.0.0.1:$((port + 1))
export POSTGRES_PORT=$((port + 3))
unset FLOTT_COORDINATOR

work=$(mktemp -d /tmp/flott-released-XXXXXX)
chmod a+x "$work"
processes=()
end() {
  [ ${#processes[@]} -eq 0 ] || kill "${processes[@]}" 2>/dev/null || true
  wait
  processes=()
}
trap 'end; "$postgres" stop "$work/server"; rm -rf "$work"' EXIT
mkdir "$work"/{bin,tmp,logs}
cp "$1" "$work/bin/flott"
PATH=$work/bin:$PATH
shift 2
[ $# -gt 0 ] || set -- capture coordinator
cd "$work"

# All clocks on the wall show January 2024, so that timers in the samples are due on every machine.
cat >clock.c <<'C'
#define _GNU_SOURCE
#include <time.h>
#include <unistd.h>
#include <sys/syscall.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
  int result = syscall(SYS_clock_gettime, clock, time);
  if (clock == CLOCK_REALTIME) time->tv_sec -= BEHIND;
  return result;
}
C
gcc -shared -fPIC "-DBEHIND=$(($(date +%s) - 1704067200))L" -o clock.so clock.c
clock=$work/clock.so

fail() {
  echo "make.sh: $*" >&2
  exit 1
}

# await COMMAND..: until it succeeds.
await() {
  local deadline=$((SECONDS + 180))
  until "$@"; do
    [ "$SECONDS" -lt "$deadline" ] || fail "waited in vain for: $*"
    sleep 0.1
  done
}

# A new coordinator, and a worker.
cluster() {
  rm -rf data
  LD_PRELOAD=$clock flott coordinator -D "coordinator.data-dir=$work/data" -D "coordinator.port=$port" -D "rest.bind-port=${rest#*:}" \
    -D "env.log.dir=$work/logs" >coordinator.out 2>&1 &
  processes+=($!)
  LD_PRELOAD=$clock RELEASED_SQL=$work/program flott worker -D "coordinator.port=$port" -D worker.slots=2 \
    -D "io.tmp.dirs=$work/tmp" -D "env.log.dir=$work/logs" >worker.out 2>&1 &
  processes+=($!)
  flott cluster status -m "$rest" --wait 1 --timeout '60 s' >/dev/null
}

# is_in STATE: whether the job is.
is_in() { [ "$(curl -sSf "http://$rest/jobs/$job/status" | jq -r .status)" = "$1" ]; }

# archive FILE PATH..
archive() { tar -czf "$output/$1" --remove-files --sort=name --owner=0 --group=0 --numeric-owner --mtime=@1704067200 "${@:2}"; }

ask() { "$psql" -XAtq -v ON_ERROR_STOP=1 -h 127.0.0.1 -p "$POSTGRES_PORT" -U postgres "$@"; }

# is_copied ID: takes a checkpoint, and tells whether the sink has that order.
is_copied() { flott checkpoint -m "$rest" "$job" && sleep 2 && [ -n "$(ask -c "SELECT 1 FROM copies WHERE id = $1")" ]; }

capture() {
  local form table round=1
  psql=$("$postgres" fetch)
  "$postgres" start server
  "$postgres" stop server
  "$here/../postgres_identity.sh" server/data 20
  "$postgres" start server
  ask -f "$here/sql/shop.sql"
  cluster
  job=$(printf '%032d' 5)
  LD_PRELOAD=$clock flott sql -m "$rest" -d -p 2 -D "pipeline.job-id=$job" -D state.backend.type=rocksdb \
    -D 'execution.checkpointing.interval=100 h' -D "execution.checkpointing.dir=$work/retained" -D restart-strategy.type=none \
    -D execution.checkpointing.incremental=true --var "PORT=$POSTGRES_PORT" -f "$here/sql/capture.sql"
  await is_in RUNNING
  sleep 10
  await is_copied 100
  ask -c 'CALL change(1)'
  await is_copied 1001
  for form in canonical native checkpoint; do
    ask -c "CALL change($((++round)))"
    # The job reads the round, and holds its upserts.
    sleep 10
    mkdir $form
    for table in copies totals; do
      ask -c "SELECT 'INSERT INTO $table VALUES ' || t::text || ';' FROM $table t ORDER BY t"
    done >$form/written.sql
    if [ $form = checkpoint ]; then
      flott checkpoint -m "$rest" "$job"
      sleep 2
      cp -r "retained/$job" $form/snapshots
    else
      flott savepoint -m "$rest" --format $form "$job" "$work/savepoints"
      mv savepoints/savepoint-* $form/snapshot
    fi
  done
  flott cancel -m "$rest" "$job"
  end
  archive capture.tar.gz canonical native checkpoint
}

# submit NUMBER NAME ARGUMENT..
submit() {
  job=$(printf '%032d' "$1")
  LD_PRELOAD=$clock flott sql -m "$target" -d -p 1 -D "pipeline.job-id=$job" -D "pipeline.name=$2" -f "$here/sql/numbers.sql" "${@:3}"
}

has_checkpoints() { [ "$(curl -sSf "http://$rest/jobs/$job/checkpoints" | jq .counts.completed)" -gt 2 ]; }

coordinator() {
  mkdir lib
  printf 'def third_of(n: int) -> int:\n    return n %% 3\n' >lib/thirds.py
  # A first cluster only receives the program.
  cluster
  target=$rest
  submit 1 finished --var RATE=100000 --var FATAL=0
  await is_in FINISHED
  end
  install data/programs/* program
  tail -c "+$(($(stat -c %s bin/flott) + 1))" program >"$output/program-files.bin"

  cluster
  cat >job.sh <<'SH'
#!/bin/sh
exec "$RELEASED_SQL" "$@"
SH
  curl -sSf -F "jarfile=@job.sh;type=application/octet-stream" "http://$rest/jars/upload" >/dev/null
  python3 "$here/../v2/submit.py" $((port + 2)) "$rest" "$(sha256sum <program | cut -d ' ' -f 1)" \
    "$(sha256sum <job.sh | cut -d ' ' -f 1)" 2>submit.out &
  processes+=($!)
  target=127.0.0.1:$((port + 2))
  await curl -sf -o /dev/null "http://$target/overview"
  submit 1 finished --var RATE=100000 --var FATAL=0
  await is_in FINISHED
  submit 2 failed --var RATE=100000 --var FATAL=30
  await is_in FAILED
  submit 3 cancelled --var RATE=10 --var FATAL=0 -D 'execution.checkpointing.interval=200 ms'
  await has_checkpoints
  flott cancel -m "$rest" "$job"
  await test -e "data/ended-jobs/$job"
  # This path leads to the checkpoints wherever a cluster is started beside its data.
  submit 4 running --var RATE=500 --var FATAL=0 -D restart-strategy.type=fixed-delay -D restart-strategy.fixed-delay.attempts=100 \
    -D 'restart-strategy.fixed-delay.delay=100 ms' -D 'execution.checkpointing.interval=1 s' -D state.backend.type=rocksdb \
    -D execution.checkpointing.dir=/proc/self/cwd/data/running
  await has_checkpoints
  flott list -m "$rest" -a --json >"$output/jobs.json"
  kill -KILL "${processes[0]}"
  end
  grep -q RUNNING "$output/jobs.json" || fail "the last job has ended too early"
  rm -rf data/checkpoints
  archive coordinator.tar.gz data
}

for part; do
  echo "== $part"
  case $part in
    capture) capture ;;
    coordinator) coordinator ;;
    *) fail "there is no part $part" ;;
  esac
done
du -sh "$output"/*
