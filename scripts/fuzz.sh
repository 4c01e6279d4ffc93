#!/usr/bin/env bash
# Fuzzes Flott's parsers with libFuzzer, under a cap of 2 GB and 10 s an input. An input that breaks one is saved in
# tests/fuzz/found/TARGET, where the tests replay it. The corpus stays in the cache for the next run.
#
# usage: scripts/fuzz.sh [--seconds N] [TARGET]...      600 s for each; default: all targets
#
# targets: sql json csv avro kafka pgoutput frames manifests
TARGETS=$(sed -n 's/^# targets: //p' "$0")
seconds=600 targets=()
while [ $# -gt 0 ]; do
  case "$1" in
    -h | --help) sed -n '2,/^TARGETS/{/^#/s/^# \{0,1\}//p}' "$0"; exit 0 ;;
    --seconds)
      [[ ${2:-} =~ ^[1-9][0-9]*$ ]] || { echo "flott: --seconds expects a number" >&2; exit 2; }
      seconds=$2
      shift
      ;;
    *)
      [[ " $TARGETS " = *" $1 "* ]] || { echo "flott: unknown target '$1'; targets are: $TARGETS" >&2; exit 2; }
      targets+=("$1")
      ;;
  esac
  shift
done
[ ${#targets[@]} -gt 0 ] || read -ra targets <<<"$TARGETS"
# shellcheck source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"
cd "$FLOTT_ROOT"

say "building"
RUSTC_WORKSPACE_WRAPPER=$FLOTT_ROOT/scripts/lib/fuzz-rustc.sh \
  cargo build --locked --quiet --workspace --exclude flott-benches --features flott-fuzz/libfuzzer --bin fuzz
status=0
for target in "${targets[@]}"; do
  corpus=$FLOTT_CACHE/fuzz/$target
  mkdir -p "$corpus" "tests/fuzz/found/$target"
  if FUZZ_TARGET=$target FUZZ_CORPUS=$corpus "$CARGO_TARGET_DIR/debug/fuzz" "$corpus" -max_total_time="$seconds" -timeout=10 \
    -rss_limit_mb=2048 -artifact_prefix="tests/fuzz/found/$target/" >"$corpus.log" 2>&1; then
    echo "$target: $(tail -n 1 "$corpus.log")"
  else
    echo "$target: failed; see $corpus.log"
    grep -A 1 -E 'panicked|ERROR|written to' "$corpus.log" || true
    status=1
  fi
done
exit "$status"
