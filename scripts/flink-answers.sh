#!/usr/bin/env bash
# Writes Apache Flink's answers into the SQL tests, so that the tests themselves need no Java.
#
#   scripts/flink-answers.sh [--new] [FILE...]    default: sql/tests/slt/*.slt; --new skips what has an answer
#
# Each query runs in streaming and in batch mode, unless `onlyif` names one. An answer is a line of column names and
# types, then the folded rows. A `# Flink` comment records where Flink refuses a statement, or accepts one that Flott
# refuses. Exits with 1 if a query has no answer, or two different ones; `skipif flink-streaming` or
# `skipif flink-batch` leaves out a mode in which Flink is wrong.

set -euo pipefail

exec python3 "$(dirname "${BASH_SOURCE[0]}")/lib/flink-sql/answers.py" "$@"
