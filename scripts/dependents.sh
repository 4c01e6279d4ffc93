#!/usr/bin/env bash
# Tests Flott as users install it: creates a project for each installation method in the guide, using a git repository made from
# the last commit here, and runs their jobs and tests.
#
# usage: scripts/dependents.sh            all
#        scripts/dependents.sh WAY...     only those named:
#          archive   the archive of scripts/dist.sh: SQL, a standalone cluster and a YARN session, without Rust or a checkout
#          install   cargo install --git, then SQL, then flott new, which depends on the same repository
#          git       cargo add --git, in an existing project
#          package   the output of cargo package, as a registry would serve it
case "${1:-}" in
  -h | --help) sed -n '2,/^case/{/^#/s/^# \{0,1\}//p}' "$0"; exit 0 ;;
esac

# shellcheck source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"

work=$(mktemp -dt flott-dependents-XXXXXX)
# Use a unique name: cargo caches the repository by name. The rest of cargo's cache is shared, since a
# library with a different source path would be rebuilt.
name=${work##*/}
repository=file://$work/$name.git
trap 'rm -rf "$work" "${CARGO_HOME:-$HOME/.cargo}"/git/{db,checkouts}/"$name"-*' EXIT
git clone --quiet --bare "$FLOTT_ROOT" "$work/$name.git"

# In the result of examples/best_sellers.sql.
BEST_SELLER=47311.22
# Each SQL job uploads the executable, and each YARN node copies it.
BYTES_MAX=100000000
unset FLOTT_COORDINATOR

# expect WHAT COMMAND...: runs COMMAND and checks its output for WHAT.
expect() {
  local what=$1 output
  shift
  printf '$ %s\n' "$*" >&2
  output=$("$@") || fail "$* failed"
  printf '%s\n' "$output" >&2
  grep -qF -- "$what" <<<"$output" || fail "$* does not print '$what'"
}

# The guide's project, with the dependency given by $1.
own_project() {
  cd "$work"
  cargo new --quiet --vcs none "$2"
  cd "$2"
  # The versions that Flott is tested with.
  cp "$FLOTT_ROOT/Cargo.lock" .
  printf 'flott = %s\nserde = { version = "1", features = ["derive"] }\n' "$1" >>Cargo.toml
  # shellcheck disable=SC2016  # a fence of Markdown
  sed -n '/^use flott::prelude/,/^```$/{/^```$/q;p}' "$FLOTT_ROOT/docs/book/getting-started.md" >src/main.rs
}

way_archive() {
  local archive hadoop=$FLOTT_ROOT/scripts/lib/hadoop.sh port=${FLOTT_TEST_PORT:-18700} address
  archive=$("$FLOTT_ROOT/scripts/dist.sh" "$work/dist")
  mkdir "$work/another host" "$work/home"
  tar -xzf "$archive" -C "$work/another host" --strip-components=1
  cd "$work/another host"
  # No cargo in PATH, and no cache of builds.
  bare() { env -i "HOME=$work/home" PATH=/usr/bin:/bin ${HADOOP_CONF_DIR:+"HADOOP_CONF_DIR=$HADOOP_CONF_DIR"} "$@"; }
  # shellcheck disable=SC2064  # expand them now
  trap "bare scripts/stop-cluster.sh >/dev/null; '$hadoop' stop '$work/hadoop'" EXIT

  python3 "$FLOTT_ROOT/scripts/lib/release/links.py" docs/manual
  grep -q '^librocksdb-sys ' THIRD-PARTY-NOTICES.txt || fail "the archive lacks the notices"
  expect "$BEST_SELLER" bare bin/flott sql -f examples/best_sellers.sql
  expect "$BEST_SELLER" bare bin/flott-sql -f examples/best_sellers.sql
  expect "REST API at" bare scripts/start-cluster.sh -D "rest.port=$port" -D "coordinator.port=$((port + 1))" -D "coordinator.data-dir=$work/data"
  [ "$(readlink "/proc/$(cat log/flott-coordinator-1.pid)/exe")" = "$(realpath bin/flott)" ] || fail "the scripts started another flott"
  expect "$BEST_SELLER" bare bin/flott sql -m "localhost:$port" -f examples/best_sellers.sql
  expect ended bare scripts/stop-cluster.sh

  HADOOP_CONF_DIR=$(HADOOP_PORT=$((port + 2)) "$hadoop" start "$work/hadoop" | sed -n 's/^HADOOP_CONF_DIR=//p')
  address=$(bare scripts/yarn-session.sh -d -jm 512m -tm 1g)
  [ -n "$address" ] || fail "yarn-session.sh prints no address"
  expect "$BEST_SELLER" bare bin/flott sql -m "$address" -f examples/best_sellers.sql
  expect FINISHED bare bin/flott list -a -m "$address"
  [ "$(stat -Lc %s bin/flott)" -le "$BYTES_MAX" ] || fail "bin/flott has more than $BYTES_MAX bytes; see what has grown"
}

way_install() {
  cargo install --quiet --locked --debug --git "$repository" --root "$work/installed" flott-sql --bin flott
  (cd "$FLOTT_ROOT" && expect "$BEST_SELLER" "$work/installed/bin/flott" sql -f examples/best_sellers.sql)
  cd "$work"
  "$work/installed/bin/flott" new my_job
  cd my_job
  expect 'roof: 25.5 °C at 12:00' cargo run --quiet
  cargo test --quiet
}

way_git() {
  own_project "{ git = \"$repository\" }" from_git
  expect 'Reading { sensor: "roof", celsius: 23.0 }' cargo run --quiet
}

way_package() {
  local archive patches=
  git clone --quiet "$repository" "$work/clone"
  cd "$work/clone"
  CARGO_TARGET_DIR=$work/target cargo package --quiet --locked --workspace --no-verify \
    --exclude=flott-{benches,tests,connector-kit,ports,testing,fuzz,simulation}
  mkdir "$work/packages"
  for archive in "$work"/target/package/*.crate; do tar -xzf "$archive" -C "$work/packages"; done
  for archive in "$work"/packages/*; do
    patches+=$(printf '\n%s = { path = "%s" }' "$(basename "${archive%-*}")" "$archive")
  done
  own_project '"0.1"' from_package
  printf '\n[patch.crates-io]%s\n' "$patches" >>Cargo.toml
  expect 'Reading { sensor: "roof", celsius: 23.0 }' cargo run --quiet
}

[ $# -gt 0 ] || set -- archive install git package
for way in "$@"; do
  declare -F "way_$way" >/dev/null || { echo "flott: unknown method '$way'; methods are: archive install git package" >&2; exit 2; }
  say "$way"
  before=$SECONDS
  ("way_$way")
  printf '   %s: ok, %s s\n' "$way" "$((SECONDS - before))" >&2
done
