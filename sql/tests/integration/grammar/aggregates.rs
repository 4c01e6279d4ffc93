//! Random queries with aggregates.

use super::Grammar;

/// BIGINTs that do not depend on the order of the rows.
const CALLS: [&str; 13] = [
    "COUNT(DISTINCT n) + VAR_POP(MOD(n, 50))",
    "COUNT(DISTINCT s) + COUNT(DISTINCT n) FILTER (WHERE n < 4)",
    "VAR_POP(MOD(n, 50))",
    "STDDEV(DISTINCT MOD(n, 50))",
    "CAST(4 * PERCENTILE(n, 0.25) AS BIGINT)",
    "CAST(PERCENTILE(n, ARRAY[0.5, 1], k)[1] AS BIGINT)",
    "CAST(CHAR_LENGTH(LISTAGG(s, '--')) AS BIGINT)",
    "CAST(CHAR_LENGTH(LISTAGG(DISTINCT s) FILTER (WHERE n < 4)) AS BIGINT)",
    "CAST(CARDINALITY(ARRAY_AGG(n)) AS BIGINT)",
    "CAST(CARDINALITY(COLLECT(s)) AS BIGINT)",
    "CAST(CHAR_LENGTH(JSON_ARRAYAGG(n)) AS BIGINT)",
    "BITMAP_BUILD_CARDINALITY_AGG(CAST(MOD(n, 50) AS INT))",
    "FIRST_VALUE(k) + LAST_VALUE(k) + COUNT(*)",
];

impl Grammar {
    /// A `SELECT` over tables, or over relations of less than this depth.
    pub(super) fn other_aggregate(&mut self, depth: usize) -> String {
        let (call, table) = (self.pick(&CALLS), self.pick(&super::TABLES));
        let seconds = 2 + self.below(6);
        let [step, size] = [seconds, 3 * seconds].map(|seconds| format!("INTERVAL '{seconds}' SECOND"));
        let (from, window) = match self.below(if depth == 0 { 3 } else { 9 }) {
            0 => (format!("TABLE(HOP(TABLE {table}, DESCRIPTOR(ts), {step}, {size}))"), true),
            1 => (format!("TABLE(CUMULATE(TABLE {table}, DESCRIPTOR(ts), {step}, {size}))"), true),
            2 => (format!("TABLE(SESSION(TABLE {table} PARTITION BY k, DESCRIPTOR(ts), {size}))"), true),
            _ => (self.relation(depth - 1), false),
        };
        let bounds = if window { ", window_start, window_end" } else { "" };
        let sets = if window && seconds.is_multiple_of(3) { ", ROLLUP (n > 2)" } else { "" };
        format!("SELECT k, {call} AS n, MAX(s) AS s FROM {from} GROUP BY k{bounds}{sets}")
    }
}
