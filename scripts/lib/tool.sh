#!/usr/bin/env bash
# Prints the path of a pinned tool, and installs it in the cache on first use.
#
# usage: scripts/lib/tool.sh NAME
#
# With micromamba, that is conda-forge's build. Otherwise cargo compiles the tool, which takes minutes. If both fail, the exit code is 77.
set -euo pipefail

name=${1:-}
case $name in
  mdbook) version=0.5.2 ;;
  cargo-deny) version=0.19.0 ;;
  *) echo "flott: $0 pins no tool '$name'" >&2; exit 2 ;;
esac
folder=${FLOTT_CACHE:-${HOME:-/tmp}/.cache/flott}/tools/$name-$version

download() { rm -rf "$folder" && micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge "$name=$version"; }
compile() { rm -rf "$folder" && env -u CARGO_TARGET_DIR cargo install --quiet --locked --root "$folder" "$name@$version"; }

mkdir -p "${folder%/*}"
exec 9>"$folder.lock"
! command -v flock >/dev/null || flock 9
if [ ! -e "$folder/complete" ]; then
  echo "installing $name $version in $folder" >&2
  { download || compile; } >"$folder.log" 2>&1 || { echo "$name $version cannot be installed: $(tail -n 3 "$folder.log")" >&2; exit 77; }
  : >"$folder/complete"
fi
echo "$folder/bin/$name"
