//! Aggregates of the rows that have started and not ended, against plans that make all pairs.

use crate::harness::{BATCH, STREAMING};
use crate::pairs::{check, plan, same_as_without_rules};

/// Some of its rows end before they start, and some lack a start or an end.
const SPANS: &str = "(SELECT k, s, m, x AS low, k - 5 AS high, `day` AS first_day, DATE '2024-01-01' + k * INTERVAL '1' DAY AS last_day,
    CAST(`day` AS TIMESTAMP(3)) + k * INTERVAL '2' HOUR AS opened, TIMESTAMP '2024-01-01 00:00:00.000' + id * INTERVAL '4' HOUR AS closed FROM u)";

fn grouped(join: &str, on: &str) -> String {
    format!(
        "SELECT a.id, COUNT(*), COUNT(b.s), SUM(b.m), AVG(b.k) FROM t a {join} {SPANS} b ON {on} GROUP BY a.id"
    )
}

#[test]
fn the_rows_that_span_a_value_are_those_started_less_those_ended() {
    let queries = [
        grouped("JOIN", "a.x BETWEEN b.low AND b.high"),
        grouped("LEFT JOIN", "a.s = b.s AND b.low < a.x AND a.x < b.high"),
        grouped("JOIN", "b.low < a.x AND (a.x <= b.high OR b.high IS NULL)"),
        grouped("LEFT JOIN", "b.first_day <= a.`day` AND COALESCE(b.last_day, DATE '9999-12-31') > a.`day`"),
        grouped(
            "JOIN",
            "b.first_day < a.`day` + INTERVAL '3' DAY AND (b.last_day IS NULL OR b.last_day >= a.`day`)",
        ),
        grouped("JOIN", "b.first_day <= a.`day` AND b.last_day > a.`day` - INTERVAL '1' MONTH"),
        grouped("LEFT JOIN", "b.opened < a.`day` + INTERVAL '1' DAY AND b.closed >= a.`day`"),
        format!(
            "SELECT id, (SELECT SUM(m) FROM {SPANS} b WHERE b.s = a.s AND b.low <= a.x AND b.k > a.x) FROM t a"
        ),
    ];
    check(&queries, "Over", &[&BATCH]);
    same_as_without_rules(&queries[2], &[&STREAMING]).unwrap();
}

#[test]
fn other_ranges_keep_their_pairs() {
    for query in [
        grouped("JOIN", "b.low <= a.k AND b.high >= a.x"),
        grouped("JOIN", "(b.low IS NULL OR b.low <= a.x) AND b.high >= a.x"),
        grouped("JOIN", "b.opened < a.ts + INTERVAL '1' MONTH AND b.closed >= a.ts"),
        grouped("JOIN", "a.x BETWEEN b.low AND b.high").replace("SUM", "MAX"),
    ] {
        assert!(!plan(&BATCH, &query).unwrap().contains("Over"), "{query}");
        same_as_without_rules(&query, &[&BATCH]).unwrap();
    }
}
