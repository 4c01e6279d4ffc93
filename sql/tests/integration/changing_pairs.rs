//! Rules that spare a join of changing tables its pairs, against batch plans that make them all.
//!
//! `FLOTT_SQL_SEEDS=0..5000` chooses the seeds of the random queries.

use crate::grammar::Grammar;
use crate::harness::{BATCH, FOUR_TASKS, STREAMING, check_all};
use crate::inequalities::SMALL_BUDGET;
use crate::pairs::{JOINS, aggregate_of_a_join, check, plan, rows, same_as_without_rules};
use crate::random::seeds;

/// Each row is replaced twice, and some leave. Most columns have NULLs.
fn latest(table: &str) -> String {
    format!(
        "(SELECT NULLIF(MOD(id, 45), 7) AS id, MOD(k, 4) AS k, s, x, m, d, ts, `day`, fine FROM
           (SELECT *, ROW_NUMBER() OVER (PARTITION BY MOD(id, 45) ORDER BY id DESC) AS n FROM {table}) WHERE n = 1 AND MOD(id, 11) > 0)"
    )
}

const GROUPED: &str = "(SELECT MIN(NULLIF(id, 30)) AS id, MOD(MAX(k), 3) AS k, MAX(s) AS s, SUM(x) AS x, SUM(m) AS m, MIN(d) AS d,
    MAX(ts) AS ts, MIN(`day`) AS `day`, MAX(fine) AS fine FROM u GROUP BY MOD(id, 50) HAVING COUNT(*) <> 2)";

const CONDITIONS: [&str; 14] = [
    "(b.x > a.x OR b.x = a.x AND b.id > a.id)",
    "(a.ts > b.ts OR a.ts = b.ts AND (b.s < a.s OR b.s = a.s AND b.id <> a.id))",
    "(b.s = a.s OR b.x = a.x) AND b.ts > a.ts",
    "(b.d > a.d + 2 OR b.s IS NULL OR a.x > 6)",
    "(b.x BETWEEN a.x AND a.x + 1 OR b.id = a.id)",
    "a.x > 0 AND b.m < a.m",
    "b.x BETWEEN a.x - 2 AND a.x + 1",
    "b.x > a.x - 1 AND b.x < a.x + 1",
    "b.id + 7 > a.id AND b.id + 1 <= a.id",
    "b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' SECOND",
    "a.ts > b.ts - INTERVAL '0.5' SECOND AND a.ts < b.ts + INTERVAL '1.5' SECOND",
    "b.fine > a.fine + INTERVAL '1' SECOND AND b.fine <= a.fine + INTERVAL '4' SECOND",
    "b.`day` >= a.`day` - INTERVAL '3' DAY AND b.`day` < a.`day`",
    "ABS(TIMESTAMPDIFF(SECOND, a.ts, b.ts)) < 1",
];

const QUESTIONS: [&str; 7] = [
    "SELECT id, x FROM $a a WHERE NOT EXISTS (SELECT * FROM $b b WHERE a.k = b.k AND ?)",
    "SELECT id, x FROM $a a WHERE EXISTS (SELECT * FROM $b b WHERE ? AND a.k IS NOT DISTINCT FROM b.k)",
    "SELECT id, EXISTS (SELECT * FROM $b b WHERE a.k = b.k AND ?) FROM $a a",
    "SELECT id, s NOT IN (SELECT s FROM $b b WHERE a.k = b.k AND ?) FROM $a a",
    "SELECT a.id, b.x FROM $a a LEFT JOIN $b b ON a.k = b.k AND ? WHERE b.k IS NULL",
    "SELECT a.id, b.x, b.k FROM $a a LEFT JOIN $b b ON a.k = b.k AND ? WHERE b.id IS NULL",
    "SELECT a.x, b.id FROM $b b RIGHT JOIN $a a ON a.k = b.k AND ? WHERE b.s IS NULL AND a.id > 9",
];

fn query(form: &str, condition: &str, (left, right): (&str, &str)) -> String {
    form.replace('?', condition).replace("$a", left).replace("$b", right)
}

#[test]
fn extremes_decide_whether_a_changing_table_has_a_partner() {
    let (left, right) = (latest("t"), latest("u"));
    let of_conditions =
        CONDITIONS.iter().filter(|one| !one.contains(" + 2 OR")).map(|one| (QUESTIONS[0], *one));
    let of_questions = QUESTIONS.map(|form| (form, CONDITIONS[0]));
    let all = of_conditions.chain(of_questions).chain([(QUESTIONS[5], "b.ts > a.ts")]);
    let queries = Vec::from_iter(all.map(|(form, condition)| query(form, condition, (&left, &right))));
    check(&queries, "DynamicFilter", &[&STREAMING]);
}

#[test]
fn a_left_join_pairs_only_the_changing_partners_that_lack_the_tested_value() {
    let queries = [5, 6].map(|at| query(QUESTIONS[at], "TRUE", ("t", GROUPED)));
    check(&queries, "GroupAggregate(key=[", &[&FOUR_TASKS]);
    for query in queries {
        assert_eq!(plan(&STREAMING, &query).unwrap().matches(" Join(").count(), 2, "{query}");
    }
}

#[test]
fn a_count_that_is_compared_with_zero_asks_for_one_partner() {
    let form =
        "SELECT id FROM t a WHERE (SELECT COUNT(*) FROM $b b WHERE a.k = b.k AND b.x > a.x) ? AND a.id > 3";
    for (tests, counts) in [
        (&["= 0", "<> 0", "> 0", ">= 1", "< 1", "<= 0"][..], false),
        (&["= 1", "> 1", ">= 0", "< 0", "<= 1"], true),
    ] {
        check_all("counts", tests, |test| {
            let query = query(form, test, ("", if test.len() == 3 { GROUPED } else { "u" }));
            assert_eq!(plan(&STREAMING, &query)?.contains("select=[COUNT(*)]"), counts, "{query}");
            same_as_without_rules(&query, &[&STREAMING, &BATCH])
        });
    }
}

#[test]
fn a_condition_that_can_fail_meets_no_row_without_a_partner() {
    // Only `u` has the key 5.
    let changing = "(SELECT id, MAX(k) AS k, MAX(x) AS x FROM u GROUP BY id)";
    let conditions =
        ["10 / (b.k - 5) > 1", "b.id > a.id AND 10 / (b.k - 5) > 1", "(b.x > a.x OR 10 / (b.k - 5) > 1)"];
    let queries =
        conditions.map(|on| query(QUESTIONS[5].replace("b.id IS", "b.x IS").as_str(), on, ("t", changing)));
    check(&queries, "Join", &[&STREAMING]);
}

#[test]
fn a_random_outer_value_is_drawn_once_for_all_branches() {
    let query = format!(
        "SELECT COUNT(*) = COUNT(DISTINCT id) FROM t a
         WHERE RAND_INTEGER(2) IN (SELECT MOD(x, 2) FROM {GROUPED} b WHERE b.k = a.k OR b.s = a.s)"
    );
    assert_eq!(rows(&FOUR_TASKS, "", &query).unwrap(), rows(&BATCH, "", "SELECT TRUE").unwrap());
}

const NEAREST: [&str; 7] = [
    "SELECT id, (SELECT MAX(x) FROM $b b WHERE a.k = b.k AND ?) FROM $a a",
    "SELECT a.s, COUNT(DISTINCT a.id), MAX(b.x), MIN(b.k) FROM $a a LEFT JOIN $b b ON a.k = b.k AND ? GROUP BY a.s",
    "SELECT b.id, MIN(a.x) FROM $a a JOIN $b b ON a.k = b.k AND ? GROUP BY b.id",
    "SELECT a.id, b.id FROM $a a JOIN $b b ON a.k = b.k WHERE b.x = (SELECT MAX(x) FROM $b b WHERE a.k = b.k AND ?)",
    "SELECT id, (SELECT x FROM $b b WHERE a.k = b.k AND ? ORDER BY b.x DESC, b.id, b.ts LIMIT 1) FROM $a a",
    "SELECT a.id, c.id FROM $a a, LATERAL (SELECT id FROM $b b WHERE a.k = b.k AND ? ORDER BY b.x DESC, b.id LIMIT 3) c",
    "SELECT * FROM (SELECT a.id, b.x, ROW_NUMBER() OVER (PARTITION BY a.id ORDER BY b.x DESC) AS n
       FROM $a a LEFT JOIN $b b ON a.k = b.k AND ?) WHERE n = 1",
];
const EARLIER: [&str; 3] = ["b.x <= a.x", "a.x > b.x", "b.x < a.x AND b.x >= a.x - 2"];

#[test]
fn an_as_of_join_sorts_changing_rows_and_those_without_event_time() {
    let computed = "(SELECT id, MAX(k) AS k, MOD(SUM(x * x), 9) AS x, MAX(ts) AS ts FROM u GROUP BY id)";
    let queries = NEAREST
        .iter()
        .flat_map(|form| ["u", GROUPED, computed].map(|right| query(form, EARLIER[0], ("t", right))));
    check(&Vec::from_iter(queries), "Over(", &[&STREAMING]);
}

const RUNNING: [&str; 5] = [
    "SELECT id, (SELECT SUM(m) FROM u b WHERE a.k = b.k AND b.fine <= a.fine) FROM u a",
    "SELECT id, x FROM u a WHERE (SELECT COUNT(*) FROM u b WHERE a.k = b.k AND b.x > a.x) < 3",
    "SELECT a.s, COUNT(*), SUM(b.x), AVG(a.m) FROM u a JOIN u b ON a.k = b.k AND b.`day` < a.`day` GROUP BY a.s",
    "SELECT a.id, COUNT(b.x), MAX(b.s) FROM $a a LEFT JOIN u b ON a.k = b.k AND b.ts <= a.ts GROUP BY a.id",
    "SELECT COUNT(DISTINCT a.k), COUNT(DISTINCT b.k), MAX(a.id + b.k) FROM $a a LEFT JOIN $b b ON a.k = b.k AND b.x > a.x AND b.x <= a.k",
];

#[test]
fn a_running_total_or_a_funnel_within_a_band_is_one_pass() {
    check(&RUNNING.map(|form| query(form, "", ("t", GROUPED))), "Over(", &[&STREAMING]);
}

const FILTERS: [&str; 8] = [
    "b.x = (SELECT MAX(x) FROM u c WHERE c.k = b.k)",
    "b.x >= (SELECT MAX(x) FROM u c WHERE c.k = a.k)",
    "b.id IN (SELECT MAX(id) FROM u GROUP BY k)",
    "NOT EXISTS (SELECT * FROM u c WHERE c.k = a.k AND c.x > b.x)",
    "a.x > (SELECT AVG(x) FROM u) AND b.id NOT IN (SELECT id FROM u c WHERE c.k = b.k AND x > -5)",
    "b.x = (SELECT MIN(x) FROM u c WHERE c.k = b.k AND c.x > a.x)",
    "(a.x IS NULL OR EXISTS (SELECT * FROM u c WHERE c.x = a.x AND c.id < 5))",
    "a.x + b.x > (SELECT MAX(x) FROM u c WHERE c.k = a.k)",
];

#[test]
fn a_subquery_filters_an_input_before_its_rows_are_paired() {
    for filter in &FILTERS[..6] {
        let query = format!("SELECT a.id, b.id FROM t a JOIN u b ON a.k = b.k WHERE {filter}");
        let plan = plan(&STREAMING, &query).unwrap();
        let top = plan.split(" #").nth(1).unwrap();
        assert!(
            top.contains("Join(type=[inner], on=[k = k'")
                && !plan.contains("changelog=[I] state=[all rows of both"),
            "{plan}"
        );
        same_as_without_rules(&query, &[&STREAMING, &BATCH]).unwrap();
    }
}

#[test]
fn a_sum_does_not_overflow_for_a_row_that_the_join_drops() {
    // Only `u` has the key 5.
    let query = "SELECT a.id, b.id FROM t a JOIN u b ON a.k = b.k
        WHERE b.x <= (SELECT SUM(n) FROM (SELECT *, IF(k = 5, 2000000000, 1) AS n FROM u) c WHERE c.k = b.k AND c.id <= b.id)";
    same_as_without_rules(query, &[&STREAMING]).unwrap();
}

#[test]
fn a_filter_on_a_primary_key_leaves_its_join_as_it_is() {
    let keyed = "CREATE TABLE p (k INT, PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'datagen');";
    for filter in ["TRUE", "p.k > 0"] {
        let query =
            format!("EXPLAIN SELECT p.k, SUM(x) FROM p LEFT JOIN u ON u.k = p.k WHERE {filter} GROUP BY p.k");
        let plan = rows(&STREAMING, keyed, &query).unwrap().concat();
        assert_eq!(plan.matches("GroupAggregate").count(), 1, "{plan}");
    }
}

#[test]
fn a_retention_query_pairs_the_days_of_a_key() {
    let days = "(SELECT id, k, ts + x * INTERVAL '5' HOUR AS ts FROM @)";
    let form = "SELECT CAST(a.ts AS DATE), COUNT(DISTINCT a.id), COUNT(DISTINCT b.k)
        FROM $a a LEFT JOIN $b b ON a.k = b.k AND ? GROUP BY CAST(a.ts AS DATE)";
    let conditions = [
        "FLOOR(b.ts TO HOUR) = FLOOR(a.ts TO DAY) + INTERVAL '5' HOUR",
        "CAST(b.ts AS DATE) - INTERVAL '1' DAY = CAST(a.ts AS DATE)",
        "TIMESTAMPDIFF(DAY, CAST(a.ts AS DATE), CAST(b.ts AS DATE)) = 1",
        "-2 = TIMESTAMPDIFF(DAY, CAST(b.ts AS DATE), CAST(a.ts AS DATE))",
    ];
    let queries = conditions.map(|on| query(form, on, (&days.replace('@', "t"), &days.replace('@', "u"))));
    check(&queries, "(key=[k, ", &[&STREAMING, &BATCH]);
}

#[test]
fn each_table_of_children_is_aggregated_before_it_meets_the_others() {
    let query = format!(
        "SELECT p.k, p.name, COUNT(DISTINCT a.id), COUNT(DISTINCT b.x), SUM(c.m), COUNT(*)
         FROM (SELECT k, MAX(s) AS name FROM t GROUP BY k) p
         LEFT JOIN {} a ON a.k = p.k LEFT JOIN {GROUPED} b ON b.k = p.k LEFT JOIN u c ON c.k = p.k GROUP BY p.k, p.name",
        latest("t")
    );
    check(&[&query], "select=[COUNT(*), COUNT(DISTINCT SUM(x))]", &[&STREAMING, &FOUR_TASKS]);
    assert_eq!(plan(&STREAMING, &query).unwrap().matches("GroupAggregate(key=[k, MAX(s)]").count(), 3);
}

#[test]
fn one_stream_is_aggregated_before_its_join() {
    let queries = [
        "SELECT a.id, MAX(b.ts) FROM t a LEFT JOIN u b ON a.k = b.k GROUP BY a.id",
        "SELECT a.s, COUNT(*), SUM(a.x), AVG(b.m) FROM t a JOIN u b ON a.k = b.k GROUP BY a.s",
    ];
    check(&queries, "GroupAggregate(key=[k]", &[&STREAMING, &FOUR_TASKS]);
}

#[test]
fn random_joins_of_changing_tables_give_the_batch_result() {
    check_all("changing pairs", &seeds(45), |seed| {
        let mut random = Grammar(*seed);
        let [left, right] = [("t", 2), ("u", 3)].map(|(table, kinds)| match random.below(kinds) {
            0 if table == "t" => table.into(),
            0 => GROUPED.into(),
            _ => latest(table),
        });
        let query = match seed % 7 {
            0 => query(random.pick(&NEAREST), random.pick(&EARLIER), (&left, &right)),
            1 => aggregate_of_a_join(&mut random),
            2 => aggregate_of_a_join(&mut random)
                .replace(" t a", &format!(" {left} a"))
                .replace("JOIN u", &format!("JOIN {right}")),
            3 => query(random.pick(&RUNNING), "", (&left, &right)),
            4 => {
                let (join, filter) = (random.pick(&JOINS), random.pick(&FILTERS));
                let third =
                    random.pick(&["", "JOIN t d ON d.k = b.k AND d.id < 20", "LEFT JOIN t d ON d.id = a.x"]);
                format!(
                    "SELECT a.id, b.id FROM {left} a {join} {right} b ON a.k = b.k {third} WHERE {filter}"
                )
            }
            _ => query(random.pick(&QUESTIONS), random.pick(&CONDITIONS), (&left, &right)),
        };
        same_as_without_rules(&query, &[[&FOUR_TASKS, &SMALL_BUDGET, &BATCH][random.below(3)]])
    });
}
