//! Set operations and disjunctions in correlated subqueries, against plans that pair each input with the outer values.

use crate::harness::{BATCH, FOUR_TASKS, STREAMING, Way, check_all};
use crate::pairs::{plan, same_as_without_rules};

/// The plan of each way must have no union with an input of pairs.
fn check(queries: &[String], ways: &[&Way]) {
    check_all("sets", queries, |query| {
        for way in ways {
            let plan = plan(way, query)?;
            if plan.contains("Union") {
                return Err(format!("{query}: {plan}"));
            }
        }
        same_as_without_rules(query, ways)
    });
}

const UNIONS: [&str; 3] = [
    "SELECT x, m FROM u WHERE u.k = a.k AND id < 40 UNION ALL SELECT x, m FROM t WHERE t.s = a.s AND id > 124",
    "SELECT x, m FROM u WHERE u.k = a.k AND id > 100 UNION SELECT x, m FROM t WHERE id IN (3, 8)",
    "SELECT x, m FROM u WHERE u.s = a.s AND id = 7 UNION ALL SELECT k, m FROM t WHERE id < 0
     UNION ALL SELECT x, m FROM u WHERE u.k = a.k AND u.x <> a.x AND id < 20",
];

#[test]
fn each_input_of_a_union_is_tested_by_itself() {
    let forms = [
        "SELECT id FROM t a WHERE NOT EXISTS (@)",
        "SELECT id, EXISTS (@), x IN (SELECT x FROM (@)) FROM t a",
        "SELECT id FROM t a WHERE x NOT IN (SELECT x FROM (@) WHERE m <> 1 OR m IS NULL)",
        "SELECT id, x > ALL (SELECT x FROM (@)) FROM t a",
        "SELECT id FROM (SELECT MIN(id) AS id, k, s, MAX(x) AS x FROM t GROUP BY k, s) a WHERE x IN (SELECT x FROM (@))",
    ];
    let queries = forms.iter().flat_map(|form| UNIONS.map(|union| form.replace('@', union)));
    check(&Vec::from_iter(queries), &[&BATCH, &STREAMING]);
}

#[test]
fn a_test_of_inserts_in_a_union_gives_inserts() {
    for union in UNIONS {
        for test in [format!("EXISTS ({union})"), format!("x IN (SELECT x FROM ({union}))")] {
            let query = format!("SELECT id FROM t a WHERE {test}");
            let plan = plan(&STREAMING, &query).unwrap();
            assert_eq!(plan.matches("changelog=[I]").count(), plan.matches("changelog=").count(), "{plan}");
            same_as_without_rules(&query, &[&BATCH, &STREAMING]).unwrap();
        }
    }
}

#[test]
fn each_input_of_a_union_is_aggregated_by_itself() {
    let of = |calls: &str, union: &str| format!("SELECT id, (SELECT {calls} FROM ({union}) b) FROM t a");
    let queries = [
        of("COUNT(*) * 1000 + SUM(x)", UNIONS[0]),
        of("AVG(x) + AVG(m) + COUNT(x) FILTER (WHERE m > 0)", UNIONS[0]),
        of("MAX(x) - MIN(m)", UNIONS[1]),
        of("COUNT(m)", UNIONS[2]),
        format!("SELECT id FROM t a WHERE x > (SELECT MIN(x) FROM ({}) HAVING COUNT(*) > 2)", UNIONS[0]),
    ];
    check(&queries[..3], &[&BATCH, &STREAMING, &FOUR_TASKS]);
    let earlier = "SELECT MAX(ts) FROM (SELECT k, ts FROM u UNION ALL SELECT x, ts FROM t) b WHERE b.k = a.k AND b.ts < a.ts";
    crate::pairs::check(&[format!("SELECT id, ({earlier}) FROM t a")], "Over", &[&BATCH, &STREAMING]);
    // A sum over a `UNION` takes each row once.
    for query in [&queries[3], &queries[4], &of("SUM(x)", UNIONS[1]), &of("COUNT(DISTINCT x)", UNIONS[0])] {
        same_as_without_rules(query, &[&BATCH, &STREAMING]).unwrap();
    }
}

#[test]
fn an_input_without_outer_values_is_searched() {
    let (own, all) = ("SELECT x, s FROM u WHERE u.k = a.k", "SELECT x, s FROM t WHERE id < 70");
    let queries = [
        format!("SELECT id, (SELECT COUNT(*) FROM ({own} INTERSECT {all})) FROM t a"),
        format!("SELECT id, (SELECT SUM(x) FROM ({all} INTERSECT {own}) WHERE x <> a.x) FROM t a"),
        format!("SELECT id, b.* FROM t a, LATERAL ({own} EXCEPT {all}) b"),
        format!("SELECT id FROM t a WHERE (x, s) IN ({own} EXCEPT {all})"),
        format!("SELECT id FROM t a WHERE EXISTS ({own} AND id < 30 EXCEPT {all})"),
    ];
    check(&queries[..1], &[&BATCH, &STREAMING, &FOUR_TASKS]);
    check(&queries[2..], &[&BATCH, &STREAMING]);
    // Only these rows of the search can divide.
    let divided =
        format!("SELECT id, b.* FROM t a, LATERAL ({own} EXCEPT SELECT 0, s FROM t) b WHERE 9 / b.x > 1");
    let others = [
        format!("SELECT id FROM t a WHERE NOT EXISTS ({all} AND x = 1 AND s = '1' EXCEPT {own})"),
        format!("SELECT id, b.* FROM t a, LATERAL ({own} EXCEPT ALL {all}) b"),
    ];
    for query in [&queries[1], &divided].into_iter().chain(&others) {
        same_as_without_rules(query, &[&BATCH, &STREAMING]).unwrap();
    }
}

#[test]
fn each_branch_of_an_or_is_aggregated_by_itself() {
    let of = |calls: &str, condition: &str| {
        format!("SELECT id, (SELECT {calls} FROM u b WHERE {condition}) FROM t a")
    };
    let (either, sums) = (
        "(b.k = a.k OR b.x = a.x)",
        "COUNT(*) * 1000 + COALESCE(SUM(m), 0.5) + COALESCE(AVG(x) + MAX(id), 0)",
    );
    let extremes = [
        of("MAX(ts)", either),
        of("MIN(m) + MAX(x)", "b.s = a.s AND (b.k = a.k OR b.x = a.k AND b.id > 50 OR b.id = a.id)"),
    ];
    check(&extremes, &[&BATCH, &STREAMING, &FOUR_TASKS]);
    let totals = [
        of(sums, either),
        of("SUM(x)", "(b.k = a.k OR b.x = a.k) AND b.id > 110"),
        of("COUNT(m)", "b.k IS NOT DISTINCT FROM a.k AND b.s = a.s OR b.x = a.x"),
    ];
    check(&totals, &[&BATCH]);
    let ranges = ["b.ts < a.ts", "b.ts BETWEEN a.ts - INTERVAL '2' SECOND AND a.ts"];
    crate::pairs::check(&ranges.map(|range| of(sums, &format!("{either} AND {range}"))), "Over", &[&BATCH]);
    same_as_without_rules(&totals[0], &[&STREAMING]).unwrap();
}

#[test]
fn each_branch_of_an_or_of_inserts_is_tested_by_its_extreme() {
    let tests = [
        "(b.k = a.k OR b.x = a.x) AND b.ts < a.ts - INTERVAL '9' SECOND",
        "b.id > 100 AND (b.k = a.k AND b.x > a.x OR b.id = a.id OR b.x = a.k AND b.s <> a.s)",
    ];
    for test in tests.map(|test| format!("EXISTS (SELECT * FROM u b WHERE {test})")) {
        let [found, lacking] = ["", "NOT"].map(|not| format!("SELECT id FROM t a WHERE {not} {test}"));
        let plan = plan(&STREAMING, &found).unwrap();
        assert!(plan.split("changelog=").nth(1).unwrap().starts_with("[I]"), "{plan}");
        let marked = format!("SELECT id, {test} FROM t a");
        crate::pairs::check(&[found, lacking, marked], "DynamicFilter", &[&STREAMING, &FOUR_TASKS]);
    }
}

#[test]
fn a_grouped_join_on_an_or_is_aggregated_by_its_branches() {
    let of = |join: &str, more: &str| {
        format!(
            "SELECT a.s, COUNT(*), SUM(b.m), MAX(b.id), SUM(a.x) FROM t a {join} u b ON (b.k = a.k OR b.x = a.x) {more} GROUP BY a.s"
        )
    };
    check(&[of("JOIN", ""), of("LEFT JOIN", "AND b.id > 5")], &[&BATCH]);
    crate::pairs::check(
        &["AND b.ts < a.ts", "AND a.x > 0"].map(|more| of("LEFT JOIN", more)),
        "Over",
        &[&BATCH],
    );
}

#[test]
fn an_aggregate_runs_once_for_each_result_of_a_test_of_the_outer_row() {
    let query = "SELECT id, (SELECT SUM(CASE WHEN a.id > 50 THEN b.x WHEN a.x < 0 THEN b.id END) FROM u b WHERE b.k = a.k) FROM t a";
    for way in [&BATCH, &STREAMING] {
        let plan = plan(way, query).unwrap();
        assert!(plan.contains("key=[k, id > 50, x < 0]"), "{plan}");
    }
    same_as_without_rules(query, &[&BATCH, &STREAMING]).unwrap();
}

#[test]
fn a_union_without_outer_values_keeps_its_key() {
    let query = "EXPLAIN SELECT * FROM e a WHERE NOT EXISTS
        (SELECT * FROM (SELECT k, x FROM e UNION SELECT 1, x FROM e) b WHERE b.k = a.k AND b.x < a.x)";
    let plan = STREAMING
        .table("CREATE TABLE e (k INT, x INT) WITH ('connector' = 'datagen');", query)
        .unwrap()
        .concat();
    assert!(plan.contains("DynamicFilter"), "{plan}");
}
