#!/usr/bin/env bash
# Tests Flott as a dependency: creates a project for each installation method in the guide, using a git repository made from
# the last commit here, and runs their jobs and tests.
#
# usage: scripts/dependents.sh            all
#        scripts/dependents.sh WAY...     only those named:
#          install   cargo install --git, then flott new, which depends on the same repository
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
  sed -n '/^use flott::prelude/,/^```$/{/^```$/q;p}' "$FLOTT_ROOT/docs/book/getting-started.md" >src/main.rs
}

way_install() {
  cargo install --quiet --locked --debug --git "$repository" --root "$work/installed" flott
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
  CARGO_TARGET_DIR=$work/target cargo package --quiet --locked --workspace --exclude flott-benches --exclude flott-connector-kit --exclude flott-ports --no-verify
  mkdir "$work/packages"
  for archive in "$work"/target/package/*.crate; do tar -xzf "$archive" -C "$work/packages"; done
  for archive in "$work"/packages/*; do
    patches+=$(printf '\n%s = { path = "%s" }' "$(basename "${archive%-*}")" "$archive")
  done
  own_project '"0.1"' from_package
  printf '\n[patch.crates-io]%s\n' "$patches" >>Cargo.toml
  expect 'Reading { sensor: "roof", celsius: 23.0 }' cargo run --quiet
}

[ $# -gt 0 ] || set -- install git package
for way in "$@"; do
  declare -F "way_$way" >/dev/null || { echo "flott: unknown method '$way'; methods are: install git package" >&2; exit 2; }
  say "$way"
  before=$SECONDS
  ("way_$way")
  printf '   %s: ok, %s s\n' "$way" "$((SECONDS - before))" >&2
done
