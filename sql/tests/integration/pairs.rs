//! Rules that spare a join its pairs, against plans that make them all.
//!
//! `FLOTT_SQL_SEEDS=0..5000` chooses the seeds of the random aggregates.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::grammar::Grammar;
use crate::harness::{BATCH, FOUR_TASKS, STREAMING, Way, check_all, in_each_way, same_rows};
use crate::random::seeds;

/// Keys and times repeat, each table has a key that the other lacks, and most columns have NULLs.
fn tables(folder: &Path) -> String {
    let table = |(name, lacking): (&str, i32)| {
        let line = |id: i32| {
            let unless =
                |value: i32, null: i32| if value == null { String::new() } else { value.to_string() };
            let (k, x, s) = (unless(id % 17, 3), (id * 37 + lacking) % 19 - 9, unless(id % 5, 2));
            let times = format!("2024-01-{:02},2024-01-01 00:00:{:02}.000007", x + 10, x + 9);
            let values =
                if x == 4 { ",,,,".into() } else { format!("{x},{0},{0},{times}", f64::from(x) / 4.0) };
            format!("{id},2024-01-01 00:00:{:06.3},{k},{s},{values}\n", f64::from(id * 7 % 23) / 2.0)
        };
        let path = folder.join(name);
        fs::write(&path, String::from_iter((0..130).filter(|id| id % 17 != lacking).map(line))).unwrap();
        format!(
            "CREATE TABLE {name} (id BIGINT, ts TIMESTAMP(3), k INT, s STRING, x INT, m DECIMAL(9, 2), d DOUBLE, `day` DATE,
               fine TIMESTAMP(6), items AS ARRAY[x, k, k], WATERMARK FOR ts AS ts - INTERVAL '1' DAY)
             WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv', 'csv.null-literal' = '');",
            path.display()
        )
    };
    [("t", 5), ("u", 6)].map(table).concat()
}

pub fn rows(way: &Way, settings: &str, query: &str) -> Result<Vec<String>, String> {
    let folder = tempfile::tempdir().unwrap();
    way.table(&format!("{settings}{}", tables(folder.path())), query)
}

pub const JOINS: [&str; 4] = ["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"];

pub fn plan(way: &Way, query: &str) -> Result<String, String> {
    Ok(rows(way, "", &format!("EXPLAIN {query}"))?.concat())
}

pub fn same_as_without_rules(query: &str, ways: &[&Way]) -> Result<(), String> {
    let plainly = "SET 'table.optimizer.rules-enabled' = 'false';";
    let wanted = rows(&BATCH, plainly, query).map_err(|error| format!("{query}: {error}"))?;
    in_each_way(query, ways, &|way| same_rows(&wanted, &rows(way, "", query)?))
}

/// The plan of each way must have this `step`.
pub fn check(queries: &[impl AsRef<str> + Sync], step: &str, ways: &[&Way]) {
    check_all(step, queries, |query| {
        in_each_way(query.as_ref(), ways, &|way| {
            plan(way, query.as_ref()).and_then(|plan| if plan.contains(step) { Ok(()) } else { Err(plan) })
        })?;
        same_as_without_rules(query.as_ref(), ways)
    });
}

pub fn aggregate_of_a_join(random: &mut Grammar) -> String {
    let tables = &["a", "b", "c"][..2 + usize::from(random.below(3) == 0)];
    let mut from = "t a".to_owned();
    for (at, own) in tables.iter().enumerate().skip(1) {
        let (join, other) = (JOINS[random.below(6) % 4], tables[random.below(at)]);
        let equality = random.pick(&["=", "=", "=", "IS NOT DISTINCT FROM"]);
        let more =
            random.pick(&["", "", "", "AND @.s = ?.s", "AND @.x > 0", "AND ?.x > 0", "AND @.x <= ?.x"]);
        let more = more.replace('@', own).replace('?', other);
        from += &format!(" {join} u {own} ON {own}.k {equality} {other}.k {more}");
    }
    let mut some = |least: usize, forms: &[&'static str]| {
        let count = least + random.below(3);
        let mut one = |_| {
            let [own, other] = [(); 2].map(|()| tables[random.below(tables.len())]);
            random.pick(forms).replace('@', own).replace('?', other)
        };
        Vec::from_iter((0..count).map(&mut one))
    };
    let keys = some(0, &["@.k", "@.k", "@.k", "@.s", "COALESCE(@.k, 1)", "@.x > ?.k"]);
    let calls = some(
        usize::from(keys.is_empty()),
        &[
            "COUNT(*)",
            "COUNT(@.s)",
            "COUNT(*) FILTER (WHERE @.x IS NULL)",
            "SUM(@.x) FILTER (WHERE ?.k > 1)",
            "SUM(COALESCE(@.x, 1))",
            "SUM(@.m)",
            "SUM(@.d)",
            "SUM(@.x * ?.k)",
            "AVG(@.x - ?.m)",
            "AVG(@.x)",
            "AVG(-@.id)",
            "AVG(@.m)",
            "AVG(@.d)",
            "MIN(@.s)",
            "MAX(@.x)",
            "COUNT(DISTINCT @.s)",
            "COUNT(DISTINCT @.x)",
            "SUM(DISTINCT @.x)",
        ],
    );
    let grouped = if keys.is_empty() { "()".into() } else { keys.join(", ") };
    format!("SELECT {} FROM {from} GROUP BY {grouped}", [keys, calls].concat().join(", "))
}

#[test]
fn aggregates_before_a_join_give_the_same_groups() {
    let (seeds, pushed) = (seeds(120), AtomicUsize::new(0));
    check_all("aggregates of joins", &seeds, |seed| {
        let query = aggregate_of_a_join(&mut Grammar(*seed));
        pushed.fetch_add(
            usize::from(plan(&BATCH, &query)?.matches("Aggregate(").count() > 1),
            Ordering::Relaxed,
        );
        same_as_without_rules(&query, &[&BATCH])
    });
    let pushed = pushed.into_inner();
    assert!(3 * (pushed + 1) > seeds.len(), "only {pushed} plans aggregate before their join");
}

#[test]
fn a_sum_overflows_only_if_its_result_does() {
    let query = |key: &str| {
        format!(
            "SELECT a.id, SUM(b.large) FROM t a
             JOIN (SELECT k, IF(k = 1, 1, 2000000000) AS large FROM u) b ON {key} = b.k GROUP BY a.id"
        )
    };
    check(&[query("IF(a.k = 1, 1, 99)")], "Aggregate(key=[k]", &[&BATCH]);
    let error = rows(&BATCH, "", &query("a.k")).unwrap_err();
    assert!(error.contains("SUM overflows INT") && !error.contains("REQUIRE"), "{error}");
}

#[test]
fn a_distinct_over_a_join_of_streams_joins_distinct_keys() {
    let queries = JOINS.map(|join| format!("SELECT DISTINCT a.id, a.s FROM t a {join} u b ON a.k = b.k"));
    check(&queries, "GroupAggregate(key=[k]", &[&STREAMING, &FOUR_TASKS]);
}

#[test]
fn an_aggregate_of_earlier_or_near_partners_is_one_pass() {
    let conditions = [
        "b.ts <= a.ts",
        "a.x < b.x",
        "b.ts BETWEEN a.ts - INTERVAL '2' SECOND AND a.ts",
        "a.ts > b.ts - INTERVAL '0.5' SECOND AND a.ts < b.ts + INTERVAL '1.5' SECOND",
        "b.fine > a.fine + INTERVAL '1' SECOND AND b.fine <= a.fine + INTERVAL '4' SECOND",
        "b.`day` >= a.`day` - INTERVAL '3' DAY AND b.`day` < a.`day`",
        "b.x BETWEEN a.x - 2 AND a.x + 1",
    ];
    let forms = [
        "SELECT a.s, COUNT(*), SUM(b.m), AVG(b.x), SUM(a.x), MAX(b.s) FROM t a JOIN u b ON a.k = b.k AND ? GROUP BY a.s",
        "SELECT a.id, COUNT(*), COUNT(b.x), SUM(b.d) FROM u b RIGHT JOIN t a ON a.k = b.k AND ? GROUP BY a.id",
        "SELECT id, (SELECT COUNT(*) + COALESCE(MIN(x), 0) FROM u b WHERE ?) FROM t a",
        // A large value must leave no trace in the later frames.
        "SELECT id, (SELECT SUM(IF(b.id = 8, 1E100, b.d)) FROM u b WHERE a.k = b.k AND ?) FROM t a",
    ];
    let queries = Vec::from_iter(forms.iter().flat_map(|form| conditions.map(|on| form.replace('?', on))));
    check(&queries, "Over(", &[&BATCH]);
}

#[test]
fn limits_on_a_difference_of_times_are_a_band() {
    let conditions = [
        "? BETWEEN 0 AND 2",
        "? > 0 AND ? < 3",
        "? >= 1 AND 1 >= ?",
        "-3 < ? AND ? <= -1",
        "? >= -2 AND ? < 0",
        "? > -1 AND ? <= 0",
        "ABS(?) < 2",
        "ABS(?) <= 0",
        "b.ts <= a.ts AND -2 <= ?",
    ];
    let query = |on: &str, times| {
        let on = on.replace('?', times);
        format!("SELECT id, (SELECT COUNT(*) + SUM(x) FROM u b WHERE a.k = b.k AND {on}) FROM t a")
    };
    let mut queries = Vec::from(conditions.map(|on| query(on, "TIMESTAMPDIFF(SECOND, a.ts, b.ts)")));
    queries.extend([0, 3].map(|at| query(conditions[at], "TIMESTAMPDIFF(SECOND, b.ts, a.ts)")));
    check(&queries, "Over(", &[&BATCH]);
}

#[test]
fn an_aggregate_of_the_rows_with_another_value_is_two_passes() {
    let mut queries = Vec::new();
    for condition in
        ["b.k = a.k AND b.id <> a.id", "a.x <> b.x AND b.k IS NOT DISTINCT FROM a.k", "b.s <> a.s"]
    {
        for call in [
            "COUNT(*)",
            "SUM(b.x)",
            "AVG(b.x)",
            "AVG(b.m)",
            "SUM(b.d)",
            "MIN(b.s)",
            "MAX(b.ts) FILTER (WHERE b.x > 0)",
        ] {
            queries.push(format!("SELECT id, (SELECT {call} FROM u b WHERE {condition}) FROM t a"));
            for join in &JOINS[..2] {
                queries.push(format!("SELECT a.id, {call} FROM t a {join} u b ON {condition} GROUP BY a.id"));
            }
        }
    }
    check(&queries, "Over", &[&BATCH]);
}

#[test]
fn an_aggregate_of_a_value_of_both_inputs_has_two_steps() {
    let calls = [
        "SUM(a.x * b.x), AVG(b.x * a.id)",
        "SUM(a.m * b.m), AVG(a.x * b.m), COUNT(a.x * b.x)",
        "SUM(b.x - a.x), AVG(a.x - b.id), AVG(a.m + b.x), SUM(a.id - b.m), COUNT(a.x + b.x)",
        "MIN(a.x - b.x), MAX(a.x - b.x), MIN(b.m - a.x), MAX(a.x + b.id)",
        "MIN(TIMESTAMPDIFF(SECOND, a.ts, b.fine)), MIN(TIMESTAMPDIFF(DAY, b.`day`, a.`day`))",
    ];
    for (more, step) in [("", "Aggregate(key=[k]"), ("AND b.ts > a.ts", "Over")] {
        let query = |(calls, join)| {
            format!("SELECT a.s, {calls} FROM t a {join} u b ON a.k = b.k {more} GROUP BY a.s")
        };
        let forms = calls.iter().flat_map(|calls| JOINS[..2].iter().map(move |join| (calls, join)));
        check(&Vec::from_iter(forms.map(query)), step, &[&BATCH]);
    }
}

#[test]
fn a_running_subquery_counts_distinct_values() {
    let query =
        |call: &str| format!("SELECT id, (SELECT {call} FROM u b WHERE b.k = a.k AND b.x >= a.x) FROM t a");
    check(&["COUNT(DISTINCT b.s)", "SUM(DISTINCT b.x)", "AVG(DISTINCT b.m)"].map(query), "Over", &[&BATCH]);
}

#[test]
fn two_streams_are_aggregated_before_their_join() {
    let mut queries = Vec::new();
    for (join, other) in JOINS
        .iter()
        .zip(["u", "(SELECT MAX(k) AS k, s, SUM(x) AS x, MAX(m) AS m FROM u GROUP BY id, s)"].iter().cycle())
    {
        let from = format!("FROM t a {join} {other} b ON a.k = b.k");
        queries.push(format!("SELECT COUNT(*), SUM(a.x), AVG(b.m), MIN(a.s), MAX(b.x) {from}"));
        queries
            .push(format!("SELECT a.k, COUNT(b.x), SUM(b.x) FILTER (WHERE b.s = '1') {from} GROUP BY a.k"));
    }
    check(&queries, "GroupAggregate(key=[k]", &[&STREAMING, &FOUR_TASKS]);
}

#[test]
fn a_rank_or_a_funnel_joins_only_the_first_partners() {
    let mut queries = Vec::new();
    for join in JOINS {
        // The top N of a stream has this plan only if the join updates anyway.
        let from =
            format!("FROM t a {join} (SELECT id, k, s, MAX(x) AS x FROM u GROUP BY id, k, s) b ON a.k = b.k");
        for (over, limit) in
            [("BY a.id ORDER BY b.x DESC, b.id", 1), ("BY b.k, a.s ORDER BY a.x, b.s, a.id, b.id DESC", 3)]
        {
            let numbered =
                format!("SELECT a.id, b.id AS other, ROW_NUMBER() OVER (PARTITION {over}) AS n {from}");
            queries.push(format!("SELECT * FROM ({numbered}) WHERE n <= {limit}"));
        }
        queries.push(format!("SELECT a.id, b.id {from} ORDER BY a.ts DESC, a.id, b.id LIMIT 9"));
    }
    for (join, later) in
        JOINS[..2].iter().flat_map(|join| ["b.ts > a.ts", "a.x >= b.x"].map(|later| (join, later)))
    {
        queries.push(format!(
            "SELECT a.s, COUNT(DISTINCT a.id), COUNT(DISTINCT b.k), MAX(a.x + b.k) FROM t a {join} u b ON a.k = b.k AND {later} GROUP BY a.s"
        ));
    }
    queries.push("SELECT * FROM (SELECT a.id, b.x, ROW_NUMBER() OVER (PARTITION BY a.id ORDER BY b.ts, b.id) AS n FROM t a JOIN u b ON a.k = b.k) WHERE n = 1".into());
    queries.push("SELECT a.id FROM t a JOIN u b ON a.k = b.k ORDER BY a.id LIMIT 20".into());
    check(&queries, "Rank(key=[k]", &[&BATCH, &STREAMING, &FOUR_TASKS]);
}

#[test]
fn each_step_of_a_funnel_joins_only_the_first_rows_of_the_one_before() {
    let funnel = |[first, second]: [&str; 2], later: &str, select: &str| {
        format!("SELECT {select} FROM t a {first} u b ON a.k = b.k AND b.x > a.x {second} t c ON {later}")
    };
    let (later, counts) =
        ("c.k = b.k AND c.ts > b.ts", "COUNT(DISTINCT a.k), COUNT(DISTINCT b.k), COUNT(DISTINCT c.k)");
    let four = funnel(["LEFT JOIN"; 2], later, &format!("{counts}, MAX(d.k)"));
    let four = format!("{four} LEFT JOIN u d ON d.k = c.k AND d.x > c.x + 14");
    check(&[&four], "Rank(key=[k', k]", &[&BATCH, &STREAMING, &FOUR_TASKS]);
    // Most of these tell padded rows apart in some way.
    let selects = [
        "a.k, MAX(b.ts), MIN(c.x), COUNT(DISTINCT c.k)",
        "a.k, COUNT(DISTINCT COALESCE(b.k, 99)), COUNT(DISTINCT c.k)",
        "a.k, COUNT(DISTINCT b.k), COUNT(DISTINCT COALESCE(c.k, 99))",
        "a.k, MAX(a.k) FILTER (WHERE c.k IS NULL), MIN(b.k)",
    ];
    let conditions = [
        later,
        "c.k = a.k AND c.x > b.x",
        "c.k = a.k AND c.x < COALESCE(b.x, -5)",
        "c.k IS NOT DISTINCT FROM b.k AND c.x > 7",
    ];
    let mut queries = Vec::new();
    for joins in JOINS.iter().flat_map(|first| JOINS.map(|second| [*first, second])) {
        for (select, condition) in
            selects.iter().flat_map(|select| conditions.map(|condition| (select, condition)))
        {
            queries.push(funnel(joins, condition, select) + " GROUP BY a.k");
        }
    }
    // The factor is odd, so 256 seeds give each query once.
    check_all("funnels", &seeds(60), |seed| {
        let ways: &[&Way] = if seed % 3 == 0 { &[&BATCH, &FOUR_TASKS] } else { &[&BATCH] };
        same_as_without_rules(&queries[*seed as usize * 37 % queries.len()], ways)
    });
}

#[test]
fn a_subquery_runs_only_for_the_rows_within_a_limit() {
    let query = "SELECT id, (SELECT SUM(ABS(b.x - a.x)) FROM u b) FROM (SELECT * FROM t ORDER BY ts DESC, id LIMIT 3) a";
    let joined = "SELECT a.id, SUM(ABS(b.x - a.x)) FROM (SELECT * FROM t ORDER BY ts DESC, id LIMIT 3) a, u b GROUP BY a.id";
    let wanted = rows(&BATCH, "", joined).unwrap();
    check(&[query], "Reuse (shared)", &[&BATCH, &STREAMING]);
    in_each_way(query, &[&BATCH, &FOUR_TASKS], &|way| same_rows(&wanted, &rows(way, "", query)?)).unwrap();
}

#[test]
fn a_comparison_with_the_first_row_of_a_key_is_a_dynamic_filter() {
    let mut queries = Vec::new();
    for (join, equal) in
        JOINS[..2].iter().flat_map(|join| ["=", "IS NOT DISTINCT FROM"].map(|equal| (join, equal)))
    {
        let on = format!("ON a.k {equal} b.k AND");
        queries.push(format!("SELECT a.s, COUNT(DISTINCT a.id), COUNT(DISTINCT b.k) FROM t a {join} u b {on} b.ts > a.ts GROUP BY a.s"));
        // The second table retracts, and has keys that lose their last row.
        for rows in ["u", "(SELECT MAX(id) AS id, MAX(k) AS k, SUM(x) AS x FROM u GROUP BY MOD(id, 20))"] {
            queries.push(format!(
                "SELECT a.id, b.k FROM t a {join} (SELECT * FROM (
                   SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY id DESC) AS n FROM {rows}) WHERE n = 1 AND x <> 3) b {on} a.x <= b.x"
            ));
        }
    }
    check(&queries, "DynamicFilter(", &[&STREAMING, &FOUR_TASKS]);
}

#[test]
fn the_first_pair_of_a_row_is_its_nearest_partner() {
    let forms = [
        ("t a JOIN u b ON a.k = b.k AND b.ts <= a.ts", "a.id ORDER BY b.ts DESC, b.id"),
        ("t a LEFT JOIN u b ON a.k = b.k AND a.ts > b.ts", "a.id ORDER BY b.ts DESC, b.id DESC"),
        ("u b RIGHT JOIN t a ON a.k = b.k AND b.ts > a.ts", "a.k, a.s ORDER BY b.ts, b.id"),
        (
            "t a JOIN u b ON a.k = b.k AND b.ts <= a.ts AND b.ts > CAST(a.fine AS TIMESTAMP(3))",
            "a.id ORDER BY b.ts DESC, b.id",
        ),
        (
            "t a LEFT JOIN u b ON a.k = b.k AND b.ts BETWEEN a.ts AND CAST(a.fine AS TIMESTAMP(3))",
            "a.id ORDER BY b.ts, b.id",
        ),
    ];
    let queries = forms.map(|(from, over)| {
        format!("SELECT k, s, id, x FROM (SELECT a.k, a.s, b.id, b.x, ROW_NUMBER() OVER (PARTITION BY {over}) AS n FROM {from}) WHERE n = 1")
    });
    check(&queries, "Over(", &[&BATCH, &STREAMING, &FOUR_TASKS]);
    let within =
        "SELECT id, (SELECT id FROM u b WHERE k = a.k AND ts BETWEEN a.ts - INTERVAL '1' SECOND AND a.ts
        ORDER BY ts DESC, id LIMIT 1) FROM t a";
    let changing =
        "SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY a.g ORDER BY b.ts DESC, b.id) AS n
        FROM (SELECT x AS g, MAX(k) AS c, MIN(ts) AS since, ARRAY[AVG(d)] AS means FROM t GROUP BY x) a
        LEFT JOIN u b ON a.c = b.k AND b.ts <= a.since) WHERE n = 1";
    check(&[changing], "Over(", &[&STREAMING, &FOUR_TASKS]);
    check(&[within], "Over(", &[&BATCH, &FOUR_TASKS]);
    let as_written = "SET 'table.optimizer.hot-key-rewrites.enabled' = 'false';";
    assert!(
        !rows(&BATCH, as_written, &format!("EXPLAIN {}", queries[0])).unwrap().concat().contains("Over(")
    );
}

#[test]
fn the_first_pairs_of_a_row_are_its_nearest_partners() {
    let last = "SELECT id, x, m, d, items FROM u b WHERE k = a.k AND ts < a.ts ORDER BY ts DESC, id";
    let near = "SELECT id, s FROM u b WHERE k = a.k AND ts BETWEEN a.ts AND a.ts + INTERVAL '3' SECOND ORDER BY ts, id DESC";
    let numbered = |from: &str, over: &str| {
        format!(
            "SELECT * FROM (SELECT a.k, b.id, b.s, ROW_NUMBER() OVER (PARTITION BY {over}) AS n FROM {from}) WHERE n <= 3"
        )
    };
    let queries = [
        format!("SELECT a.id, b.* FROM t a, LATERAL ({last} LIMIT 3) b"),
        format!("SELECT a.id, b.id FROM t a LEFT JOIN LATERAL ({near} LIMIT 2) b ON b.s <> a.s"),
        format!("SELECT id, (SELECT AVG(m) FROM ({last} LIMIT 5)) FROM t a"),
        format!("SELECT id, (SELECT x FROM ({last} LIMIT 1 OFFSET 1)) FROM t a"),
        numbered("u b JOIN t a ON a.k = b.k AND b.ts > a.ts", "a.k ORDER BY b.ts, b.id"),
        numbered(
            "t a LEFT JOIN u b ON a.k = b.k AND b.ts <= a.ts AND b.ts > CAST(a.fine AS TIMESTAMP(3))",
            "a.id ORDER BY b.ts DESC, b.id",
        ),
    ];
    check(&queries, "LAST_VALUES(", &[&BATCH, &FOUR_TASKS]);
    assert!(
        !plan(&STREAMING, &queries[2]).unwrap().contains("LAST_VALUES(items"),
        "an unread column is kept"
    );
}

#[test]
fn the_nearest_rows_may_be_far_wider_than_their_outer_rows() {
    let query = "SELECT COUNT(*), SUM(CHAR_LENGTH(body)) FROM t a, LATERAL (
        SELECT body FROM (SELECT ts, REPEAT('x', 5000 + CAST(id AS INT)) AS body FROM u) WHERE ts <= a.ts ORDER BY ts DESC, body LIMIT 32)";
    check(&[query], "LAST_VALUES(", &[&BATCH, &STREAMING]);
}

#[test]
fn an_array_joins_by_its_distinct_elements() {
    let both = [
        "SELECT a.id, b.id, b.items FROM t a JOIN u b ON ARRAY_CONTAINS(a.items, b.x) AND a.s <> b.s",
        "SELECT a.id, b.* FROM t a LEFT JOIN u b ON ARRAY_CONTAINS(b.items, a.x) AND a.s = b.s",
        "SELECT n, b.id FROM (SELECT ARRAY[MAX(x), MIN(k)] AS items, COUNT(*) AS n FROM t GROUP BY s) JOIN (SELECT id, x FROM u) b
         ON ARRAY_CONTAINS(items, x)",
    ];
    check(&both, "Unnest(", &[&BATCH, &FOUR_TASKS]);
    check(
        &["SELECT id FROM t a WHERE NOT EXISTS (SELECT * FROM u b WHERE ARRAY_CONTAINS(b.items, a.x))"],
        "Unnest(",
        &[&BATCH],
    );
}

#[test]
fn an_equality_or_two_nulls_is_a_key() {
    let on = "(a.k = b.id OR a.k IS NULL AND b.id IS NULL) AND (b.s IS NULL AND a.s IS NULL OR a.s = b.s)";
    let mut queries = JOINS.map(|join| format!("SELECT a.id, b.id FROM t a {join} u b ON {on}")).to_vec();
    queries.push(format!("SELECT id, (SELECT COUNT(*) FROM u b WHERE {on}) FROM t a"));
    check(&queries, "<=>", &[&BATCH, &FOUR_TASKS]);
}

#[test]
fn a_subquery_runs_for_each_result_of_an_outer_test() {
    let queries = [
        "SELECT id, (SELECT SUM(x) FROM u b WHERE b.k = a.k AND (a.x > 5 OR b.x > 3)) FROM t a",
        "SELECT id, (SELECT MAX(x) FROM u b WHERE b.k = a.k OR a.x > 5) FROM t a",
    ];
    check(&queries, "Aggregate(key=[k, x > 5]", &[&BATCH, &FOUR_TASKS]);
}

#[test]
fn exists_with_an_inequality_over_inserts_gives_inserts() {
    let query = |on: &str| format!("SELECT id FROM t a WHERE EXISTS (SELECT * FROM u b WHERE {on})");
    let ordered =
        ["b.k = a.k AND b.ts > a.ts", "b.s IS NOT DISTINCT FROM a.s AND a.x >= b.x", "b.id < a.x"].map(query);
    let other = ["b.x = a.x AND b.s <> a.s", "b.k = 1 AND a.k <> b.k"].map(query);
    check(&ordered, "DynamicFilter(", &[&STREAMING, &FOUR_TASKS]);
    check(&other, "limit=[2]", &[&STREAMING, &FOUR_TASKS]);
    for query in ordered.iter().chain(&other) {
        let plan = plan(&STREAMING, query).unwrap();
        assert!(plan.split("changelog=").nth(1).unwrap().starts_with("[I]"), "{plan:?}");
    }
}

#[test]
fn an_empty_subquery_computes_no_comparison() {
    let query = "SELECT id FROM t a WHERE EXISTS (SELECT * FROM u b WHERE b.x > 100 AND b.x > 10 / a.x)";
    assert_eq!(rows(&STREAMING, "", query).unwrap().len(), 1);
}

/// Each has an `n` from 0 to 99 that a second copy would compute anew.
const VARYING: [&str; 7] = [
    "SELECT RAND_INTEGER(100) AS n FROM t",
    "SELECT id, MAX(RAND_INTEGER(100)) AS n FROM t GROUP BY id",
    "SELECT MAX(RAND_INTEGER(100)) OVER (PARTITION BY id) AS n FROM t",
    "SELECT n FROM t, UNNEST(ARRAY[RAND_INTEGER(100)]) AS e (n)",
    "SELECT MOD(SUM(id), 100) AS n FROM t GROUP BY RAND_INTEGER(20)",
    "SELECT MOD(SUM(id), 100) AS n FROM t WHERE RAND() < 0.5 GROUP BY k",
    "SELECT MOD(id * ROW_NUMBER() OVER (PARTITION BY k ORDER BY RAND()), 100) AS n FROM t",
];

#[test]
fn an_outer_value_that_varies_is_computed_once() {
    // `numbers` has 0 to 99, so each subquery gives `n` back.
    let subqueries = [
        "(SELECT COUNT(*) FROM numbers b WHERE b.v < a.n)",
        "(SELECT MAX(b.v) FROM numbers b WHERE b.v + a.n <= 2 * a.n)",
        "CASE WHEN EXISTS (SELECT * FROM numbers b WHERE b.v + a.n = 99) THEN n END",
        "(SELECT MAX((SELECT COUNT(*) FROM numbers c WHERE c.v + b.r < a.n + b.r))
            FROM (SELECT RAND_INTEGER(1000) AS r FROM numbers WHERE v < 2 + a.n / 50) b)",
    ];
    let digits = "(VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9))";
    let numbers =
        format!("CREATE VIEW numbers AS SELECT 10 * x + y AS v FROM {digits} p (x), {digits} q (y);");
    let is_wrong = subqueries.map(|subquery| format!("{subquery} IS DISTINCT FROM n")).join(" OR ");
    for outer in VARYING {
        let query = format!(
            "SELECT COUNT(*) > 0, COUNT(*) FILTER (WHERE is_wrong) FROM (SELECT {is_wrong} AS is_wrong FROM ({outer}) a)"
        );
        for way in [&BATCH, &STREAMING, &FOUR_TASKS] {
            assert_eq!(rows(way, &numbers, &query).unwrap()[1], "TRUE | 0", "{outer}");
        }
    }
}

#[test]
fn a_filter_reaches_the_rows_that_are_computed_once() {
    let outer = "(SELECT id, k, x, 100 / x AS q, CURRENT_DATE AS today FROM t)";
    let subquery = "SELECT COUNT(*) AS c FROM u b WHERE b.`day` > a.today OR b.x > a.x";
    let guarded =
        format!("SELECT id, q, c FROM (SELECT *, ({subquery}) AS c FROM {outer} a) WHERE x <> 0 AND c >= 0");
    let joined = format!(
        "SELECT a.id, c FROM {outer} a, u other, LATERAL ({subquery} AND b.k = other.k) WHERE a.id = other.id"
    );
    check(&[&guarded, &joined], "Reuse(", &[&BATCH, &STREAMING]);
    for way in [&BATCH, &STREAMING] {
        assert!(plan(way, &joined).unwrap().contains("on=[id = id']"));
        let unread =
            "SELECT (SELECT COUNT(*) FROM u b WHERE b.id + b.x > a.x) FROM (SELECT *, PROCTIME() FROM t) a";
        assert!(!plan(way, unread).unwrap().contains("Reuse("));
    }
}

#[test]
fn a_top_n_of_inserts_keeps_only_its_top() {
    let query = "SELECT a.id, b.id FROM t a JOIN u b ON a.k = b.k ORDER BY b.x, b.id, a.id LIMIT 3";
    assert!(!plan(&STREAMING, query).unwrap().contains("state=[all rows;"));
}

#[test]
fn today_s_date_and_a_sum_of_floats_are_computed_once_for_a_subquery() {
    let outer = [
        ("SELECT id, CURRENT_DATE AS v FROM t", "GREATEST(b.`day`, a.v) = a.v"),
        ("SELECT k, SUM(d) AS v, MAX(x) FROM t GROUP BY k", "b.d + a.v > 0"),
    ];
    for (outer, condition) in outer {
        let query =
            format!("SELECT *, (SELECT COUNT(DISTINCT s) FROM u b WHERE {condition}) FROM ({outer}) a");
        check(&[&query], "Reuse(", &[&BATCH, &STREAMING]);
    }
}

#[test]
fn a_filter_that_is_null_still_guards_its_argument() {
    let query = "SELECT COUNT(6 / a.x) FILTER (WHERE NULLIF(a.x, 0) > 0), AVG(6 / a.x) FILTER (WHERE NULLIF(a.x, 0) > 0)
        FROM t a JOIN u b ON a.k = b.k";
    check(&[query], "Aggregate(key=[k]", &[&BATCH]);
}

#[test]
fn values_of_different_types_are_sorted_without_pairs() {
    let comparisons = [
        ("b.`day` <= CAST(a.ts AS DATE)", "b.`day` DESC"),
        ("b.`day` < a.ts", "b.`day` DESC"),
        ("a.fine <= b.ts", "b.ts"),
        ("CAST(b.ts AS DATE) <= a.`day`", "b.ts DESC"),
        ("CAST(b.ts AS DATE) < a.`day`", "CAST(b.ts AS DATE) DESC"),
        ("CAST(b.fine AS TIMESTAMP(0)) > a.ts", "b.fine"),
        ("b.ts <= CAST(a.ts AS TIMESTAMP_LTZ(3))", ""),
        ("CAST(b.ts AS TIMESTAMP(0)) <= a.ts", "b.ts DESC"),
        ("b.x <= CAST(a.m AS DECIMAL(30, 4))", "b.x DESC"),
    ];
    let forms = [
        "SELECT id, (SELECT b.id FROM u b WHERE a.k = b.k AND ? ORDER BY #, b.id LIMIT 1) FROM t a",
        "SELECT * FROM (SELECT a.id, b.id AS other, ROW_NUMBER() OVER (PARTITION BY a.id ORDER BY #, b.id) AS n
           FROM t a JOIN u b ON a.k = b.k AND ?) WHERE n <= 2",
    ];
    let fitting = comparisons.iter().filter(|(_, order)| !order.is_empty());
    let queries =
        fitting.flat_map(|(test, order)| forms.map(|form| form.replace('?', test).replace('#', order)));
    check(&Vec::from_iter(queries), "Over", &[&BATCH, &STREAMING]);
    let sum =
        |(test, _)| format!("SELECT id, (SELECT SUM(b.x) FROM u b WHERE a.k = b.k AND {test}) FROM t a");
    check(&comparisons.map(sum), "Over", &[&BATCH]);
}

#[test]
fn not_in_of_several_columns_pairs_each_row_with_a_null_once() {
    let rows = "(SELECT NULLIF(k, 2), CASE WHEN k <> 2 OR id > ? THEN s ELSE CAST(id AS STRING) END FROM u WHERE k > 1 AND s > '0')";
    let padded = "(SELECT b.k, b.s FROM t c LEFT JOIN u b ON c.id = b.id + ?)";
    let forms = ["SELECT id FROM t WHERE (k, s) NOT IN #", "SELECT id, (k, s) IN # FROM t"];
    let subqueries = [rows.replace('?', "99"), rows.replace('?', "999"), padded.replace('?', "9")];
    let queries =
        Vec::from_iter(forms.iter().flat_map(|form| subqueries.iter().map(|one| form.replace('#', one))));
    check_all("unknowns", &queries, |query| same_as_without_rules(query, &[&BATCH, &FOUR_TASKS]));
    let plan = plan(&STREAMING, "SELECT id FROM t WHERE (k, s) NOT IN (SELECT x, s FROM u)").unwrap();
    assert!(plan.contains("GroupAggregate(key=[x, s], "), "{plan}");
}
