//! The first or nearest rows beside a `<>`, against plans that make all pairs.

use crate::harness::{BATCH, FOUR_TASKS, STREAMING};
use crate::pairs::{check, plan, same_as_without_rules};

/// Its rows change, and most have the same `s`.
const CHANGING: &str = "(SELECT MIN(id) AS id, MOD(MAX(k), 3) AS k, NULLIF(SUM(x), 3) AS x, MIN(s) AS s FROM u GROUP BY MOD(id, 50))";

fn first_pairs(from: &str, order: &str, limit: usize) -> String {
    format!(
        "SELECT * FROM (SELECT a.id, b.id, ROW_NUMBER() OVER (PARTITION BY a.id ORDER BY {order}) AS n FROM {from}) WHERE n <= {limit}"
    )
}

#[test]
fn the_nearest_row_with_another_value_needs_no_pairs() {
    let of = |rest: &str| format!("SELECT id, (SELECT {rest}) FROM t a");
    let queries = [
        of("id FROM u b WHERE b.k = a.k AND b.s <> a.s AND b.ts < a.ts ORDER BY ts DESC, id LIMIT 1"),
        of("id FROM t b WHERE b.s = a.s AND a.id <> b.id AND b.x >= a.x ORDER BY x, id DESC LIMIT 1"),
        // Rows tie in the order.
        of("ts FROM u b WHERE b.s = a.s AND (b.x > 0) <> (a.x > 0) AND b.ts <= a.ts ORDER BY ts DESC LIMIT 1"),
        of("MAX(x) FROM u b WHERE MOD(b.k, 2) <> MOD(a.k, 2) AND b.s = a.s AND b.x < a.x"),
        of("MIN(ts) FROM u b WHERE b.k = a.k AND b.s <> a.s AND b.ts > a.ts AND b.ts < a.ts + INTERVAL '3' SECOND"),
        first_pairs("t a LEFT JOIN u b ON a.k = b.k AND b.s <> a.s AND b.x <= a.x", "b.x DESC, b.id", 1),
        first_pairs("u b JOIN t a ON a.s = b.s AND b.k <> a.k AND b.x > a.x", "b.x, b.id", 1).replace("ROW_NUMBER", "RANK"),
        first_pairs("t a LEFT JOIN t b ON a.k = b.k AND b.id <> a.id", "ABS(a.x - b.x) NULLS LAST, b.id", 1),
        first_pairs("u b JOIN t a ON a.k = b.k AND b.s <> a.s", "ABS(a.x - b.x) NULLS FIRST, b.id", 1),
        "SELECT a.id, MAX(b.ts) FROM t a LEFT JOIN u b ON a.k = b.k AND b.s <> a.s AND b.ts < a.ts GROUP BY a.id".into(),
    ];
    check(&queries, "LAST_VALUE", &[&BATCH, &STREAMING]);
    let changing = format!("t a LEFT JOIN {CHANGING} b ON MOD(a.k, 3) = b.k AND b.s <> a.s AND b.x <= a.x");
    check(
        &[&queries[0], &first_pairs(&changing, "b.x DESC, b.id", 1)],
        "LAST_VALUE",
        &[&STREAMING, &FOUR_TASKS],
    );
}

#[test]
fn the_first_rows_with_another_value_are_among_twice_as_many() {
    let join = "t a LEFT JOIN u b ON a.k = b.k AND b.s <> a.s";
    let first = [
        "SELECT id, (SELECT id FROM u b WHERE b.k = a.k AND b.s <> a.s ORDER BY x DESC, id LIMIT 1) FROM t a"
            .into(),
        first_pairs(join, "b.x NULLS FIRST, a.x, b.id", 1),
    ];
    check(&first, "limit=[2]", &[&STREAMING, &FOUR_TASKS]);
    check(&first[1..], "limit=[2]", &[&BATCH]);
    check(&[first_pairs(join, "b.ts DESC, b.id", 3)], "limit=[6]", &[&BATCH, &STREAMING]);
    let extremes = [
        "SELECT id, (SELECT MAX(x) FROM u b WHERE b.s = a.s AND b.k <> a.k) FROM t a".into(),
        format!("SELECT a.x, MIN(b.x) FROM t a JOIN {CHANGING} b ON a.k = b.k AND b.s <> a.s GROUP BY a.x"),
    ];
    check(&extremes, "limit=[2]", &[&STREAMING, &FOUR_TASKS]);
    // A row of `b` without a partner counts too.
    let padded = "SELECT a.x, MAX(b.id) FROM t a RIGHT JOIN u b ON a.k = b.k AND b.s <> a.s GROUP BY a.x";
    same_as_without_rules(padded, &[&STREAMING]).unwrap();
}

#[test]
fn two_rows_of_a_key_tell_whether_another_value_came_before() {
    let earlier = "EXISTS (SELECT * FROM u b WHERE b.k = a.k AND b.s <> a.s AND b.x < a.x)";
    let later = "NOT EXISTS (SELECT * FROM u b WHERE b.k <> a.k AND b.ts >= a.ts + INTERVAL '11' SECOND)";
    let queries = [earlier, later]
        .map(|test| [format!("SELECT id FROM t a WHERE {test}"), format!("SELECT id, {test} FROM t a")]);
    check(queries.as_flattened(), "limit=[2]", &[&BATCH]);
    let by_time = queries[0].each_ref().map(|query| query.replace("b.x < a.x", "b.ts < a.ts"));
    check(&by_time, "limit=[2]", &[&STREAMING, &FOUR_TASKS]);
    let plan = plan(&STREAMING, &by_time[0]).unwrap();
    assert!(plan.split("changelog=").nth(1).unwrap().starts_with("[I]"), "{plan}");
}

#[test]
fn a_negated_inequality_is_a_key() {
    for test in ["NOT (a.k <> b.k OR b.x > a.x)", "IF(a.k = b.k, 1, 0) = 1"] {
        for query in [
            format!("SELECT a.id, b.id FROM t a LEFT JOIN u b ON {test}"),
            format!("SELECT id, (SELECT SUM(x) FROM u b WHERE {test}) FROM t a"),
        ] {
            let plan = plan(&STREAMING, &query).unwrap();
            assert!(!plan.contains("<>") && !plan.contains("CASE WHEN k"), "{plan}");
            same_as_without_rules(&query, &[&BATCH, &STREAMING]).unwrap();
        }
    }
}

#[test]
fn null_is_one_of_the_values_that_are_distinct() {
    let other = "b.k = a.k AND b.s IS DISTINCT FROM a.s";
    let join = format!("t a LEFT JOIN u b ON {other}");
    let nearest = [
        format!(
            "SELECT id, (SELECT id FROM u b WHERE {other} AND b.x < a.x ORDER BY x DESC, id LIMIT 1) FROM t a"
        ),
        first_pairs(&join, "ABS(a.x - b.x) NULLS LAST, b.id", 1),
    ];
    check(&nearest, "LAST_VALUE", &[&BATCH, &STREAMING]);
    let first = [
        first_pairs(&join, "b.x, b.id", 1),
        format!("SELECT id FROM t a WHERE EXISTS (SELECT * FROM u b WHERE {other} AND b.ts < a.ts)"),
    ];
    check(&first, "limit=[2]", &[&BATCH, &STREAMING]);
    let total =
        format!("SELECT id, (SELECT COUNT(*) + SUM(m) FROM u b WHERE {other} AND b.x <= a.x) FROM t a");
    check(&[total], "Over", &[&BATCH]);
}
