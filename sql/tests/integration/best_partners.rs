//! Joins that leave out all but the best partners of a row, against plans that make all pairs.

use crate::harness::{BATCH, FOUR_TASKS, STREAMING, check_all};
use crate::pairs::same_as_without_rules;

/// A key has over 60 rows on each side.
const KEY: &str = "MOD(a.id, 2) = MOD(b.id, 2)";

fn check(queries: &[String]) {
    check_all("best partners", queries, |query| {
        same_as_without_rules(query, &[&BATCH, &STREAMING, &FOUR_TASKS])
    });
}

fn first(from: &str, over: &str, limit: usize) -> String {
    format!(
        "SELECT * FROM (SELECT a.id, b.id, a.x - b.x, ROW_NUMBER() OVER ({over}) AS n FROM {from}) WHERE n <= {limit}"
    )
}

#[test]
fn a_top_has_the_best_partners_under_any_condition() {
    let larger = format!("ON {KEY} AND b.ts < a.ts AND b.x > a.x");
    check(&[
        format!("SELECT id, (SELECT id FROM u b WHERE {KEY} AND b.ts < a.ts AND b.s <> a.s AND b.k <> a.k ORDER BY ts DESC, id LIMIT 1) FROM t a"),
        "SELECT id, (SELECT id FROM u b WHERE (b.s = a.s OR MOD(a.id, 2) = MOD(b.id, 2)) AND b.x < a.x ORDER BY x DESC, id LIMIT 1) FROM t a".into(),
        first(&format!("t a LEFT JOIN u b {larger}"), "PARTITION BY a.id ORDER BY b.d NULLS FIRST, a.x, b.id DESC", 3),
        first(&format!("u b RIGHT JOIN t a {larger}"), "PARTITION BY a.k ORDER BY b.s DESC, b.id, a.id", 2),
        first(&format!("t a JOIN u b {larger}"), "PARTITION BY a.id ORDER BY COALESCE(b.s, 'x'), a.id - b.id", 2),
        // Each of these needs all pairs.
        first(&format!("t a JOIN u b {larger}"), "PARTITION BY a.id ORDER BY a.k - b.x, b.id", 1),
        first(&format!("t a JOIN u b {larger}"), "PARTITION BY a.id, b.s ORDER BY b.id", 1),
        first(&format!("t a JOIN u b {larger}"), "PARTITION BY a.id ORDER BY a.x * b.x, b.id", 1),
        first(&format!("t a LEFT JOIN u b {larger} WHERE COALESCE(b.k, 0) < 3"), "PARTITION BY a.id ORDER BY b.id", 1),
    ]);
}

#[test]
fn extremes_are_those_of_the_best_partners() {
    let of = |calls: &str, join: &str| {
        format!(
            "SELECT a.id, {calls} FROM t a {join} u b ON {KEY} AND b.x <= a.x AND b.id + 20 > a.id GROUP BY a.id"
        )
    };
    check(&[
        of("MAX(b.d), MIN(b.s), MAX(b.ts), MIN(a.x), COUNT(DISTINCT a.s)", "LEFT JOIN"),
        of("MAX(b.k) FILTER (WHERE a.x > 0)", "JOIN"),
        of("MAX(b.id) FILTER (WHERE b.x < 0), MIN(CASE WHEN b.s <> '1' THEN b.m END)", "LEFT JOIN"),
        of("MIN(TIMESTAMPDIFF(SECOND, b.ts, a.ts)), MAX(a.k - b.m), MAX(b.id + a.k)", "JOIN"),
        // Each of these needs all pairs.
        of("MAX(b.k), COUNT(*)", "JOIN"),
        of("MAX(b.id) FILTER (WHERE b.k < a.k)", "JOIN"),
        of("MIN(b.id), COUNT(DISTINCT b.s)", "JOIN"),
        of("MIN(b.id)", "FULL JOIN"),
    ]);
}

#[test]
fn a_rank_has_all_partners_that_tie() {
    let of = |function: &str, order: &str, limit: usize| {
        let from = format!("t a LEFT JOIN u b ON {KEY} AND b.ts < a.ts AND b.k > a.k");
        first(&from, &format!("PARTITION BY a.id ORDER BY {order}"), limit).replace("ROW_NUMBER", function)
    };
    check(&[
        of("RANK", "b.s DESC", 3),
        of("DENSE_RANK", "b.d, a.x", 1),
        // Each of these needs all pairs.
        of("DENSE_RANK", "b.s", 2),
        of("RANK", "TIMESTAMPDIFF(SECOND, b.ts, a.ts)", 1),
    ]);
}

#[test]
fn an_interval_join_has_the_best_partners_within_its_bounds() {
    let near = format!("ON {KEY} AND b.ts BETWEEN a.ts - INTERVAL '8' SECOND AND a.ts + INTERVAL '1' SECOND");
    let queries = [
        first(&format!("t a LEFT JOIN u b {near}"), "PARTITION BY a.id ORDER BY b.ts DESC, b.id", 1),
        first(&format!("t a JOIN u b {near} AND b.x > a.x"), "PARTITION BY a.id ORDER BY b.m, b.id", 2),
        format!(
            "SELECT id, ts FROM (SELECT a.id, b.ts, ROW_NUMBER() OVER (PARTITION BY a.id ORDER BY b.ts DESC) AS n FROM t a JOIN u b {near}) WHERE n = 1"
        ),
        format!("SELECT DISTINCT a.id FROM t a JOIN u b {near} AND b.s <> a.s"),
        format!("SELECT b.id, MIN(a.x), MAX(a.d) FROM t a RIGHT JOIN u b {near} GROUP BY b.id"),
    ];
    crate::pairs::check(&queries, "IntervalJoin", &[&STREAMING, &FOUR_TASKS]);
}
