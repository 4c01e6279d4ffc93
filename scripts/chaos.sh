#!/usr/bin/env bash
# Kills executors and workers of a running job at random moments, and executors and the coordinator at chosen steps of a checkpoint, fails
# writes, rescales the job and takes savepoints in between; then checks that every record was counted and written exactly once. The last line
# reads: faults=N expected=E missing=M duplicate=D
#
# With --s3 the same job keeps its checkpoints and savepoints on an S3 server (Go or pip).
#
# With --kafka the job runs topic to topic on three real brokers with replicated topics (Java 17 and Maven). One or two brokers at a time
# are killed too, and connections are dropped and stalled; a read_committed consumer must see each record once.
#
# With --postgres, --mysql or --mariadb a SQL job on three coordinators mirrors a table that is written to all the while, with changing keys.
# Executors, workers and the leader are killed, the server is restarted, connections are cut, and the job is rescaled twice; some of this
# happens during the snapshot. The copy must end equal, and so must a COUNT and a SUM that the job keeps. The last line begins:
# faults=N rows=R missing=M extra=E different=D
#
# With --queries jobs of 20 random queries each read changing tables, with default settings, through kills and rescales. The database's own
# answer is the truth, at the end and at each commit that a read of the sinks shows. A query that fails is shrunk. NAME is one of postgres,
# mysql and kafka; --count is the number of queries for each, and --faults that of each job. Each prints:
# faults=N queries=Q wrong=W reads=R impossible=I backward=B commits=C
#
# With --stores a job copies a changing table into each store, while its executor and the store's server are killed. Then its memory is
# watched while the server is away for a minute. NAME is one of clickhouse, mongodb, redis, hbase, hive and iceberg. Each test prints:
# kills=N rows=R missing=M extra=E different=D   or   away_seconds=S before_mib=B peak_mib=P
#
# These have three coordinators:
#   --group       stops and kills the leader, workers and executors, and fills the leader's disk (root)
#   --partitions  splits the network between namespaces of its own (root, iproute2)
#   --sql         stops and kills processes under a SQL job from Kafka to PostgreSQL
#   --kill-leader-every SECONDSs [--minutes M]   for 5 minutes by default; adds restarts=R to the last line
#
# usage: scripts/chaos.sh [--s3 | --kafka | --postgres | --mysql | --mariadb | --queries [NAME] | --stores [NAME] | --group
#                         | --partitions | --sql] [--faults N] [--seed S] [--workers W] [--rows R] [--count Q]
#
# default: 200 faults, with --kafka 300, with a database 100 and a million rows, with --queries 3 and 340 queries,
#          with --stores 30; seed 1; 3 workers, with --stores 1
# shellcheck source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"
cd "$FLOTT_ROOT"

faults='' seed=1 workers='' rows=1000000 system='' store='' period=5 minutes=5 count=340
while [ $# -gt 0 ]; do
  case "$1" in
    -h | --help) sed -n '2,/^# shellcheck/{/^# shellcheck/d;s/^# \{0,1\}//p}' "$0"; exit 0 ;;
    --s3 | --kafka | --postgres | --mysql | --mariadb | --group | --partitions | --sql) system=${1#--}; shift ;;
    --kill-leader-every)
      [[ "${2:-}" =~ ^([1-9][0-9]*)\ ?s?$ ]] || { echo "flott: $1 expects seconds, such as 5s" >&2; exit 2; }
      system=leader period=${BASH_REMATCH[1]}
      shift 2
      ;;
    --stores | --queries)
      system=${1#--}
      shift
      if [[ "${1:-}" =~ ^[a-z]+$ ]]; then store=$1; shift; fi
      ;;
    --faults | --seed | --workers | --rows | --minutes | --count)
      [[ "${2:-}" =~ ^[0-9]+$ ]] || { echo "flott: $1 expects a number" >&2; exit 2; }
      declare "${1#--}=$2"
      shift 2
      ;;
    *) echo "flott: unknown argument '$1'; see --help" >&2; exit 2 ;;
  esac
done
[ "$system" != stores ] || workers=${workers:-1}
[ "${workers:=3}" -ge 1 ] || { echo "flott: --workers must be at least 1" >&2; exit 2; }

case $system in
  '') test=(chaos::every_record_ --skip databases::) faults=${faults:-200} ;;
  s3) test=(chaos::with_snapshots_in_a_bucket_) faults=${faults:-200} ;;
  kafka) test=(kafka::faults::) faults=${faults:-300} ;;
  group) test=(availability::faults::stopped_) faults=${faults:-200} ;;
  partitions) test=(availability::partitions::) faults=${faults:-200} ;;
  sql) test=(availability::kafka_to_database::) faults=${faults:-200} ;;
  leader) test=(availability::faults::killed_leaders_) faults=${faults:-$((60 * 10#$minutes / period))}; export FLOTT_CHAOS_PERIOD=$period ;;
  queries) test=("databases::queries::$store" --test-threads 1) faults=${faults:-3}; export FLOTT_CHAOS_QUERIES=$count ;;
  stores) faults=${faults:-30} ;;
  postgres) test=(databases::chaos::a_postgres_) faults=${faults:-100} ;;
  *) test=(databases::chaos::a_mysql_) faults=${faults:-100}; export MYSQL_SERVER=$system ;;
esac
# As in scripts/test.sh, whose build this shares.
packages=(--workspace --exclude flott-benches)
say "building"
cargo build --locked --quiet "${packages[@]}" --bins --test system
if [ "$system" = stores ]; then
  mapfile -t test < <(cargo test --locked --quiet "${packages[@]}" --test system -- --list |
    sed -En "s/^(databases::$store.*(is_mirrored_through_kills|memory_stays_flat)): test$/\1/p")
  [ ${#test[@]} -gt 0 ] || { echo "flott: there is no store '$store'; see --help" >&2; exit 2; }
  test+=(--exact --test-threads 1)
fi
say "running"
log=$(mktemp)
status=0
# Under CI a missing server fails the run.
FLOTT_CHAOS="$faults $seed $workers" FLOTT_CHAOS_BROKERS=3 FLOTT_CHAOS_ROWS=$rows FLOTT_TEST_PROGRAMS_BUILT=1 CI=true RUST_BACKTRACE=0 \
  cargo test --locked --quiet "${packages[@]}" --test system -- "${test[@]}" --nocapture 2>&1 | tee "$log" || status=$?
if [ "$system" = queries ]; then grep -o 'faults=.*' "$log"; else grep '^faults=' "$log" | tail -n 1; fi || true
grep -oE '(databases::\S+ )?(kills|away_seconds)=.*' "$log" || true
rm -f "$log"
exit "$status"
