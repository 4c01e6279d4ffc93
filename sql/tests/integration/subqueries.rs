//! What subqueries and `STATE_TTL` hints become. Their answers are in `tests/slt`.

use crate::harness::{BATCH, EXPIRING, STREAMING, Way, check_all, same_rows};

const TABLES: &str = "
    CREATE TABLE a (k INT, n INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen' ROWS);
    CREATE TABLE b (k INT, n INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen' ROWS);
    CREATE TABLE c (k INT, n INT) WITH ('connector' = 'datagen' ROWS);
    CREATE TABLE inserts (k INT) WITH ('connector' = 'filesystem', 'path' = '/nowhere', 'format' = 'csv');
    CREATE VIEW wa AS SELECT * FROM TUMBLE(TABLE a, DESCRIPTOR(ts), INTERVAL '1' MINUTE);
    CREATE VIEW wb AS SELECT * FROM TUMBLE(TABLE b, DESCRIPTOR(ts), INTERVAL '1' MINUTE);
    CREATE VIEW pairs AS SELECT a.k, b.n FROM a JOIN b ON a.k = b.k;";
const SAME_WINDOW: &str = "wa.window_start = wb.window_start AND wa.window_end = wb.window_end";

/// The lines of a plan. On streams the tables are endless.
fn plan(way: &Way, sql: &str) -> Result<Vec<String>, String> {
    let rows = if way.mode == "batch" { ", 'number-of-rows' = '1000'" } else { "" };
    let lines = way.table(&TABLES.replace(" ROWS", rows), &format!("EXPLAIN {sql}"))?;
    Ok(lines[1..].iter().flat_map(|text| text.lines()).map(String::from).collect())
}

fn joins(way: &Way, sql: &str) -> Vec<String> {
    plan(way, sql).unwrap().into_iter().filter(|line| line.contains("Join(")).collect()
}

#[test]
fn tests_that_inserts_can_only_make_true_feed_insert_only_sinks() {
    let insert = |test: &str| plan(&STREAMING, &format!("INSERT INTO inserts SELECT k FROM a WHERE {test}"));
    for test in [
        "k IN (SELECT k FROM b WHERE n IN (SELECT n FROM c WHERE c.k = a.n))",
        "k IN (VALUES (1), (2))",
        "EXISTS (SELECT * FROM b WHERE b.k = a.k AND b.n < a.n ORDER BY b.n LIMIT 1)",
        "EXISTS (SELECT k FROM b WHERE b.k = a.k UNION SELECT k FROM c WHERE c.n = a.k)",
    ] {
        insert(test).unwrap();
    }
    let error = insert("NOT EXISTS (SELECT * FROM b WHERE b.k = a.k)").unwrap_err();
    assert!(error.contains("accepts only inserts"), "{error}");
}

#[test]
fn subqueries_within_a_window_keep_no_state_for_ever() {
    for test in [
        format!("k NOT IN (SELECT k FROM wb WHERE {SAME_WINDOW})"),
        format!("NOT EXISTS (SELECT * FROM wb WHERE {SAME_WINDOW} AND wb.n > wa.n)"),
        format!("n > (SELECT COUNT(*) FROM wb WHERE {SAME_WINDOW})"),
    ] {
        let sql = format!(
            "INSERT INTO inserts SELECT MAX(k) FROM wa WHERE {test} GROUP BY window_start, window_end"
        );
        let plan = plan(&STREAMING, &sql).unwrap().join("\n");
        assert!(plan.contains("WindowJoin") && !plan.contains("UNBOUNDED"), "{plan}");
    }
}

#[test]
fn a_batch_needs_one_keyed_join_for_each_table() {
    for test in [
        "EXISTS (SELECT * FROM c WHERE c.k = a.k AND c.n <> b.n)",
        "a.n NOT IN (SELECT n FROM c)",
        "(a.n IN (SELECT n FROM c) OR b.n > 1)",
        "a.n > (SELECT COUNT(*) FROM c WHERE c.k = b.k AND c.n = 1 OR c.k = b.k AND c.n > 5)",
        "a.n = (SELECT n FROM c WHERE c.k = b.k ORDER BY n LIMIT 1)",
    ] {
        let joins = joins(&BATCH, &format!("SELECT a.n FROM a, b WHERE {test} AND a.k + 1 = b.k"));
        assert!(joins.len() == 2 && joins.iter().all(|join| join.contains(" = ")), "{test}: {joins:#?}");
    }
}

#[test]
fn subqueries_do_not_repeat_each_other() {
    let value = |at| format!("(SELECT COUNT(*) FROM b WHERE b.k = a.k AND b.n > a.n + {at})");
    let values: Vec<String> = (0..20).map(value).collect();
    assert_eq!(joins(&STREAMING, &format!("SELECT {} FROM a", values.join(", "))).len(), 40);
    let nest = |rows: String, _| format!("(SELECT k, {} AS n FROM {rows} a)", value(0));
    let error = plan(&STREAMING, &format!("SELECT * FROM {}", (0..14).fold("a".into(), nest))).unwrap_err();
    assert!(error.contains("nest fewer of them"), "{error}");
}

#[test]
fn a_subquery_guards_a_condition_that_can_fail() {
    let sql = "SELECT k FROM (VALUES (0), (2)) t (k) WHERE k IN (VALUES (2), (3)) AND 4 / k = 2";
    for way in [&BATCH, &STREAMING] {
        assert_eq!(way.table("", sql).unwrap()[1..], ["2"]);
    }
}

#[test]
fn the_former_planner_keeps_its_joins() {
    let former = Way { more: "SET 'table.optimizer.former-planner' = 'true';", ..STREAMING };
    let joins = joins(&former, "SELECT k FROM a WHERE n > 1 AND n NOT IN (SELECT n FROM b WHERE b.k = a.k)");
    let wanted = [
        "#13 Join(type=[left], on=[k = k'])",
        "#9 Join(type=[left], on=[k = k'])",
        "#5 Join(type=[left], on=[k = k' AND n = n'])",
    ];
    assert!(joins.len() == 3 && joins.iter().zip(wanted).all(|(one, it)| one.contains(it)), "{joins:#?}");
}

/// How long each stateful operator keeps its rows, from the top of the plan.
fn lifetimes(sql: &str) -> Result<Vec<String>, String> {
    let way = Way { more: "SET 'table.exec.state.ttl' = '5 s';", ..STREAMING };
    let of_line = |line: &String| {
        Some(line.split_once("state=[")?.1.split([';', ']']).nth(1)?.replace(" expires after", ""))
    };
    Ok(plan(&way, sql)?.iter().filter_map(of_line).map(|text| text.trim().into()).collect())
}

#[test]
fn state_ttl_hints_reach_the_joins_and_aggregates_of_their_select() {
    let chain = "x.k FROM a x JOIN b ON x.k = b.k LEFT JOIN c ON c.k = b.k WHERE c.n > 1 AND b.n > 1";
    for (hint, query, wanted) in [
        ("STATE_TTL('x' = '1d', 'b' = '3h', 'c' = '10 min')", chain, &["5 s and 10 min", "1 d and 3 h"][..]),
        ("STATE_TTL(b = '1h', b = '2h'), STATE_TTL('b' = '3h')", chain, &["5 s", "5 s and 2 h"]),
        (
            "STATE_TTL('b' = '0s'), BROADCAST(b), NEST_LOOP(a)",
            "a.n FROM a, b WHERE a.k = b.k",
            &["5 s and UNBOUNDED"],
        ),
        ("SHUFFLE_HASH(a), SHUFFLE_MERGE(a, b)", "a.n FROM a JOIN b USING (k)", &["5 s"]),
        ("STATE_TTL('pairs' = '1d')", "k, SUM(n) FROM pairs GROUP BY k", &["1 d", "5 s"]),
        ("STATE_TTL('t' = '1d')", "DISTINCT k FROM (SELECT k FROM a) t", &["1 d"]),
        (
            "STATE_TTL('a' = '1d')",
            "a.k, COUNT(*) FROM a JOIN b ON a.k = b.k GROUP BY a.k",
            &["5 s", "1 d and 5 s"],
        ),
    ] {
        assert_eq!(lifetimes(&format!("SELECT /*+ {hint} */ {query}")).unwrap(), wanted, "{hint}");
    }
}

#[test]
fn a_time_to_live_bounds_the_state_of_in_and_exists() {
    let soon = "b.k = a.k AND b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' HOUR";
    for (test, operators) in [
        ("k IN (SELECT k FROM b)".into(), 1),
        ("k IN (SELECT DISTINCT k FROM b)".into(), 1),
        ("(k, n) IN (SELECT k, n FROM b UNION SELECT k, n FROM c)".into(), 1),
        ("k IN (SELECT k FROM b WHERE n IN (SELECT n FROM c))".into(), 2),
        ("k IN (SELECT k FROM b GROUP BY k HAVING COUNT(*) > 3)".into(), 2),
        ("k NOT IN (SELECT k FROM b)".into(), 3),
        ("n > 5 OR EXISTS (SELECT * FROM b WHERE b.k = a.k)".into(), 1),
        ("NOT EXISTS (SELECT * FROM b WHERE b.k = a.k)".into(), 1),
        ("k IN (SELECT k FROM b WHERE b.n <> a.n)".into(), 1),
        (format!("EXISTS (SELECT * FROM b WHERE {soon})"), 1),
        (format!("NOT EXISTS (SELECT * FROM b WHERE {soon})"), 1),
    ] {
        assert_eq!(
            lifetimes(&format!("SELECT n FROM a WHERE {test}")).unwrap(),
            vec!["5 s"; operators],
            "{test}"
        );
    }
    assert_eq!(lifetimes("SELECT n FROM a JOIN (SELECT DISTINCT k FROM b) d ON a.k = d.k").unwrap(), ["5 s"]);
}

#[test]
fn the_keys_of_a_subquery_last_if_no_row_can_renew_them_or_a_hint_says_so() {
    for test in
        ["k IN (SELECT k FROM inserts)", "EXISTS (SELECT * FROM inserts i WHERE i.k = a.k AND i.k > a.n)"]
    {
        let found = lifetimes(&format!("SELECT n FROM a WHERE {test}")).unwrap();
        assert_eq!(found, ["5 s and bounded by the input"], "{test}");
    }
    for test in [
        "k IN (SELECT /*+ STATE_TTL('b' = '0 s') */ DISTINCT k FROM b)",
        "k IN (SELECT /*+ STATE_TTL('b' = '0 s', 'c' = '0 s') */ b.k FROM b JOIN c ON b.k = c.k)",
        "k IN (SELECT SUM(n) FROM b GROUP BY k)",
        "k IN (SELECT k FROM inserts UNION SELECT k FROM b)",
        "k IN (SELECT 1 UNION ALL SELECT k FROM b)",
        "k IN (SELECT k FROM (SELECT k, MAX(n) AS n FROM b GROUP BY k) ORDER BY n DESC LIMIT 10)",
        "EXISTS (SELECT * FROM (SELECT DISTINCT k, n FROM b) d WHERE d.k = a.k AND d.n > a.n)",
        "k IN (SELECT d.k FROM (SELECT DISTINCT k, n FROM b) d JOIN c ON d.k = c.k)",
        "EXISTS (SELECT COUNT(*) FROM b WHERE b.k = a.k HAVING COUNT(*) = 0)",
    ] {
        let found = lifetimes(&format!("SELECT n FROM a WHERE {test}")).unwrap();
        assert_eq!(found[0], "5 s and UNBOUNDED", "{test}");
    }
}

#[test]
fn the_pairs_in_a_subquery_expire_with_the_first_of_their_rows() {
    let hinted =
        |hints: &str| format!("/*+ STATE_TTL({hints}) */ b.k, b.n + c.n AS n FROM b JOIN c ON b.k = c.k");
    let with_distinct = |other: &str| {
        format!("d.k, d.n + c.n AS n FROM (SELECT DISTINCT k, n FROM b) d JOIN {other} c ON d.k = c.k")
    };
    for (rows, wanted) in [
        (hinted("'b' = '1 s'"), "5 s"),
        (hinted("'b' = '0 s'"), "5 s"),
        (hinted("'b' = '1 s', 'c' = '0 s'"), "5 s"),
        (with_distinct("c"), "5 s"),
        (hinted("'b' = '1 d', 'c' = '0 s'"), "5 s and UNBOUNDED"),
        (with_distinct("(SELECT DISTINCT k, n FROM c)"), "5 s and UNBOUNDED"),
    ] {
        let exists =
            |test: &str| format!("EXISTS (SELECT * FROM (SELECT {rows}) x WHERE x.k = a.k AND {test})");
        let (filter, tie_breaker) = (exists("x.n > a.n"), exists("(x.n > a.n OR x.n = a.n AND x.k > a.n)"));
        for test in [&filter, &tie_breaker] {
            assert_eq!(lifetimes(&format!("SELECT n FROM a WHERE {test}")).unwrap()[0], wanted, "{test}");
        }
        // The semi join is below the join with the outer rows. Its left rows are their distinct values, which stay.
        let found = lifetimes(&format!("SELECT n, {filter} FROM a")).unwrap();
        assert_eq!(found[1], if wanted == "5 s" { "UNBOUNDED and 5 s" } else { "UNBOUNDED" }, "{filter}");
    }
}

#[test]
fn a_semi_join_finds_a_partner_by_each_comparison() {
    let table = "CREATE VIEW t AS SELECT id, MOD(id, 9) AS k, NULLIF(MOD(id * id, 13), 3) AS n FROM ids;";
    let setup = "CREATE TABLE ids (id INT) WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence',
        'fields.id.start' = '1', 'fields.id.end' = '40');"
        .to_owned()
        + table;
    let tests = [
        "b.n < a.n",
        "a.n < b.n",
        "b.n >= a.n + 2",
        "a.n - 2 >= b.n",
        "b.n <> a.n",
        "CAST(b.n AS STRING) > CAST(a.n AS STRING)",
    ];
    check_all("comparisons", &tests, |test| {
        let sql =
            format!("SELECT id FROM t a WHERE NOT EXISTS (SELECT * FROM t b WHERE b.k = a.k AND {test})");
        let way = Way { batch_rows: 25, ..EXPIRING };
        assert!(way.table(&setup, &format!("EXPLAIN {sql}"))?.concat().contains("type=[anti]"), "{test}");
        same_rows(&BATCH.table(&setup, &sql)?, &way.table(&setup, &sql)?)
    });
}

#[test]
fn only_outer_values_that_may_be_few_look_for_their_partners_together() {
    // The joins without a time to live, and with one.
    for (test, wanted) in [
        ("b.n > a.n AND b.n / 2 < a.n", [1, 1]),
        ("b.n <> a.n AND b.ts > a.ts", [1, 1]),
        ("a.s LIKE CAST(b.n AS STRING) || '%'", [1, 1]),
        ("b.n = a.n + 1 AND b.ts > a.ts", [2, 1]),
        ("ABS(b.n - a.n) < 5", [2, 1]),
        ("b.n <> a.n AND b.n / 2 < a.n", [2, 1]),
        ("POSITION(a.s IN CAST(b.n AS STRING)) > 0", [2, 2]),
    ] {
        let sql = format!(
            "SELECT n FROM (SELECT *, CAST(n AS STRING) AS s FROM a) a WHERE EXISTS (SELECT * FROM b WHERE b.k = a.k AND {test})"
        );
        assert_eq!([&STREAMING, &EXPIRING].map(|way| joins(way, &sql).len()), wanted, "{test}");
    }
}

#[test]
fn a_left_join_that_asks_for_padded_rows_lets_both_sides_expire() {
    for padded in [
        "b",
        "(SELECT k, n FROM b UNION ALL SELECT k, k FROM inserts)",
        "(SELECT DISTINCT k, n FROM b)",
        "(SELECT MAX(k) AS k, n FROM b GROUP BY n)",
    ] {
        for test in ["TRUE", "p.n BETWEEN a.n AND a.n + 5"] {
            let sql =
                format!("SELECT a.n FROM a LEFT JOIN {padded} p ON a.k = p.k AND {test} WHERE p.k IS NULL");
            assert_eq!(lifetimes(&sql).unwrap()[0], "5 s", "{sql}");
        }
    }
}

#[test]
fn a_random_condition_of_a_left_join_is_drawn_once_for_each_pair() {
    for bounds in ["TRUE", "b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' HOUR"] {
        let sql = format!(
            "SELECT a.n FROM a LEFT JOIN b ON a.k = b.k AND {bounds} AND RAND() < 0.5 WHERE b.k IS NULL"
        );
        let joins = joins(&STREAMING, &sql).concat();
        assert!(joins.contains("type=[left]") && !joins.contains("distinct="), "{joins}");
    }
}

#[test]
fn a_semi_join_of_endless_streams_needs_an_equality_or_a_time_to_live() {
    let sql = "SELECT n FROM a WHERE EXISTS (SELECT * FROM b WHERE b.n > a.n AND b.k > a.k)";
    assert!(plan(&STREAMING, sql).unwrap_err().contains("no equality"));
    assert_eq!(lifetimes(sql).unwrap(), ["5 s"]);
}

#[test]
fn a_semi_join_updates_exactly_if_its_outer_rows_do() {
    let way = Way { more: "SET 'table.exec.state.ttl' = '5 s';", ..STREAMING };
    let ranked = "(SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts) AS rn FROM a) x";
    let exists = "EXISTS (SELECT * FROM b WHERE b.k = x.k AND b.n > x.n)";
    let insert = |query: String| plan(&way, &format!("INSERT INTO inserts SELECT k FROM {query}"));
    assert!(insert(format!("{ranked} WHERE rn = 1 AND {exists}")).unwrap().concat().contains("type=[semi]"));
    let error = insert(format!("(SELECT * FROM {ranked} WHERE {exists}) WHERE rn <= 3")).unwrap_err();
    assert!(error.contains("accepts only inserts"), "{error}");
}

#[test]
fn the_former_planner_takes_state_ttl_hints_and_shares_what_it_did() {
    let former = "SET 'table.optimizer.former-planner' = 'true'; SET 'table.exec.state.ttl' = '5 s';";
    let join = |hint: &str| format!("SELECT /*+ STATE_TTL({hint}) */ a.n FROM a JOIN b ON a.k = b.k");
    let both =
        [join("'a' = '1d', 'b' = '1s', 'x' = '1d'"), join("'a' = '1h', 'b' = 'soon'")].join(" UNION ALL ");
    let joins = joins(&Way { more: former, ..STREAMING }, &both);
    assert!(joins.len() == 1 && joins[0].contains("expires after 1 d and expires after 5 s"), "{joins:#?}");
}

#[test]
fn keys_that_last_neither_lose_nor_repeat_the_outer_rows() {
    let table = "SET 'table.exec.state.ttl' = '100 ms'; CREATE TABLE t (id BIGINT, k AS id * 0) WITH ('connector' = 'datagen',
        'rows-per-second' = '100', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '60');";
    let hinted = "/*+ STATE_TTL('t' = '0 s') */ DISTINCT";
    for (more, hint) in [("", hinted), ("SET 'table.optimizer.former-planner' = 'true';", "")] {
        // A key that keeps coming, and one that returns.
        for test in ["id > 0", "id IN (1, 50)"] {
            let sql =
                format!("SELECT id FROM t WHERE id > 30 AND k IN (SELECT {hint} k FROM t WHERE {test})");
            let rows = Way { more, batch_rows: 1, ..STREAMING }.table(table, &sql).unwrap();
            assert_eq!(rows[1..], Vec::from_iter((31..=60).map(|id| id.to_string())), "{more} {test}");
        }
    }
}

#[test]
fn slips_in_state_ttl_hints_are_named() {
    for (sql, message) in [
        (
            "SELECT /*+ STATE_TTL('a' = '1d') */ * FROM a x JOIN b USING (k)",
            "names 'a', which is not in this FROM",
        ),
        ("SELECT /*+ STATE_TTL('a' = '1d') */ * FROM pairs", "names 'a', which is not in this FROM"),
        ("SELECT /*+ STATE_TTL('a' = 'soon') */ DISTINCT k FROM a", "the STATE_TTL of 'a' is 'soon'"),
        ("SELECT /*+ STATE_TTL('1d') */ DISTINCT k FROM a", "= and a time to live"),
        ("SELECT DISTINCT k FROM a /*+ STATE_TTL('a' = '1d') */", "must directly follow SELECT"),
    ] {
        let error = lifetimes(sql).unwrap_err();
        assert!(error.contains(message), "{error}");
    }
}
