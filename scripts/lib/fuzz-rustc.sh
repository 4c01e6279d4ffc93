#!/usr/bin/env bash
# Compiles a crate of the workspace with the coverage counters that `cargo fuzz` adds. Unlike there, dependencies stay as the
# tests have built them.
[[ ${CARGO_CRATE_NAME:-build_script} != build_script* ]] || exec "$@"
exec "$@" -Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-{level=4,inline-8bit-counters,pc-table,trace-compares}
