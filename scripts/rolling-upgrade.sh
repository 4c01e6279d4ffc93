#!/usr/bin/env bash
# Replaces each process of a running cluster by one of the new `flott`, with the arguments and environment that it had.
# Followers come first, then the leader, then the workers. A worker is drained first, so no job restarts. If its jobs have
# no slots to move to, a spare worker on its host takes them meanwhile. It stops at the first failure, and can be run again.
#
# usage: FLOTT_BIN=NEW scripts/rolling-upgrade.sh [--no-drain] [-D key=value]...
#
# --no-drain  stops workers with their jobs, which restart from their last checkpoints
# -D          settings for calls of the REST API, such as its token
#
# It is for clusters of scripts/start-cluster.sh on Linux. NEW must be at that path on every host.
# FLOTT_START_SECONDS (30) bounds each wait for a process. FLOTT_CONFIG_DIR, FLOTT_LOG_DIR: see scripts/lib/cluster.sh.
# shellcheck source=lib/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/cluster.sh"

# The instance of a spare worker.
SPARE=0
# Log entries by which a member of a busy group may trail.
LAG_MAX=16

properties=() drains=true
while [ $# -gt 0 ]; do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --no-drain) drains=false; shift ;;
    -D) [ $# -ge 2 ] || wrong "-D expects key=value"; properties+=(-D "$2"); shift 2 ;;
    -D*) properties+=(-D "${1#-D}"); shift ;;
    *) wrong "unknown argument '$1'" ;;
  esac
done
find_flott
FLOTT_BIN=$(realpath --no-symlinks "$FLOTT_BIN")
export FLOTT_BIN

# "HOST INSTANCE" of each line of conf/workers.
worker_instances() { host_lines "$FLOTT_CONFIG_DIR/workers" | awk '{ print $1, ++seen[$1] }'; }

# cluster COMMAND ARGUMENT...
cluster() { FLOTT_PROPERTIES=$(client_properties) "$FLOTT_BIN" cluster "$@" -m "$addresses" "${properties[@]}"; }

# await WHAT COMMAND...
await() {
  local deadline=$((SECONDS + START_SECONDS))
  until "${@:2}"; do
    [ "$SECONDS" -lt "$deadline" ] || fail "waited $START_SECONDS s for $1; see: flott cluster status -m $addresses"
    sleep 0.2
  done
}

# Whether every member answers and has the log. Sets `leader` to its address.
is_group_whole() {
  leader=$(cluster status 2>/dev/null | awk -v most=$LAG_MAX '
    /^coordinator / { listed = 1; next }
    listed && NF { if ($4 == "leader") leader = $2; else if ($4 != "follower" || $7 == "-" || $7 > most) behind = 1 }
    END { print leader; exit behind || leader == "" }')
}

# is_registered HOST INSTANCE: sets `name`.
is_registered() {
  run_on "$1" worker.sh check "$2" || exit 1
  name=$(run_on "$1" worker.sh name "$2" 2>/dev/null) \
    && cluster status 2>/dev/null | awk -v name="$name" '$1 == name && $NF == "active" { found = 1 } END { exit !found }'
}

has_spare() (run_on "$1" worker.sh status $SPARE >/dev/null 2>&1)

remove_spare() {
  has_spare "$1" || return 0
  name=$(run_on "$1" worker.sh name $SPARE)
  cluster drain-worker "$name"
  run_on "$1" worker.sh stop $SPARE
}

# drain HOST INSTANCE
drain() {
  local own refusal
  own=$(run_on "$1" worker.sh name "$2")
  # An interrupted run may have left a spare that takes no more jobs.
  if has_spare "$1" && ! is_registered "$1" $SPARE; then remove_spare "$1"; fi
  if ! refusal=$(cluster drain-worker --no-wait "$own" 2>&1); then
    [[ $refusal = *"slots lacking"* ]] || fail "$refusal"
    say "worker $SPARE is a spare, for the jobs of worker $2 on $1"
    run_on "$1" worker.sh copy "$2" $SPARE "${group[@]}"
    await "the spare worker on $1" is_registered "$1" $SPARE
  fi
  cluster drain-worker "$own"
}

mapfile -t coordinators < <(coordinator_instances)
# The members that a worker was started with may all have been replaced.
group=()
[ ${#coordinators[@]} -eq 1 ] || group=(-D "coordinator.members=$(coordinator_members)")
workers=()
# Without the file, all workers may be a launcher's.
if [ -e "$FLOTT_CONFIG_DIR/workers" ] || living worker 1 >/dev/null; then mapfile -t workers < <(worker_instances); fi
# Workers that were added by hand on those hosts. The scripts of an older installation cannot list them.
for host in $(worker_instances | cut -d ' ' -f 1 | sort -u); do
  for instance in $(run_on "$host" worker.sh list 2>/dev/null); do
    [ "$instance" = $SPARE ] || [[ " ${workers[*]} " = *" $host $instance "* ]] || workers+=("$host $instance")
  done
done

addresses=
for place in "${coordinators[@]}"; do
  read -r host instance _ <<<"$place"
  said=$(run_on "$host" coordinator.sh status "$instance") || fail "$host: $said; scripts/start-cluster.sh starts what is missing"
  addresses+=${addresses:+,}$(rest_address "$host" "${said##* }")
done
for place in "${workers[@]}"; do
  read -r host instance _ <<<"$place"
  said=$(run_on "$host" worker.sh status "$instance") || fail "$host: $said; scripts/start-cluster.sh starts what is missing"
done
cluster status >/dev/null

await "all coordinators" is_group_whole
followers=() last=()
for place in "${coordinators[@]}"; do
  if [ "${place%% *}:${place##* }" = "$leader" ]; then last+=("$place"); else followers+=("$place"); fi
done
for place in "${followers[@]}" "${last[@]}"; do
  read -r host instance _ <<<"$place"
  run_on "$host" coordinator.sh restart "$instance"
  await "coordinator $instance on $host" is_group_whole
done

for place in "${workers[@]}"; do
  read -r host instance _ <<<"$place"
  ! $drains || drain "$host" "$instance"
  run_on "$host" worker.sh restart "$instance" "${group[@]}"
  await "worker $instance on $host" is_registered "$host" "$instance"
  remove_spare "$host"
done
cluster status
say "replaced ${#coordinators[@]} coordinators and ${#workers[@]} workers"
