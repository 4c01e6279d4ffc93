//! Semi and anti joins of streams, against batch plans that test every pair.

use crate::harness::{BATCH, EXPIRING, FOUR_TASKS, STREAMING, Way, check_all, in_each_way, same_rows};
use crate::inequalities::{SMALL_BUDGET, TABLES, hidden};

const WITH_TTL: Way = Way { batch_rows: 60, ..EXPIRING };

/// Each case has a query, the condition in the place of its `@`, and a part of its plan.
fn check(cases: &[(&str, &str, &str)], ways: &[&Way]) {
    check_all("anti joins", cases, |(query, condition, step)| {
        let wanted = BATCH.table(TABLES, &query.replace('@', &hidden(condition)))?;
        let query = query.replace('@', condition);
        in_each_way(&query, ways, &|way| {
            let plan = way.table(TABLES, &format!("EXPLAIN {query}"))?.concat();
            plan.contains(step).then_some(()).ok_or(plan)?;
            same_rows(&wanted, &way.table(TABLES, &query)?)
        })
    });
}

const UNMATCHED: &str = "SELECT a.id, b.s FROM t a LEFT JOIN t b ON a.k = b.k AND @ WHERE b.k IS NULL";
const TIE_BREAKER: &str = "(b.x > a.x OR b.x = a.x AND b.id > a.id)";
const SET: &str = "distinct=[right]";
const ANTI: &str = "type=[anti]";

#[test]
fn a_left_join_that_asks_for_padded_rows_makes_no_pairs() {
    let swapped =
        "SELECT a.id, b.id FROM t b RIGHT JOIN t a ON a.y = b.x AND @ WHERE b.x IS NULL AND a.id > 9";
    let cases = [
        (UNMATCHED, "a.y = b.x", SET),
        (UNMATCHED, "a.x IS NOT DISTINCT FROM NULLIF(b.y, 9) AND a.id > 50 AND b.id > 80", SET),
        (swapped, "a.id < 300", SET),
        (UNMATCHED, "b.x > a.x AND b.id > a.id", ANTI),
        (UNMATCHED, TIE_BREAKER, ANTI),
        (UNMATCHED, "a.x + 1 = b.y", ANTI),
        (swapped, "a.k <> b.k AND b.id < a.id", ANTI),
    ];
    check(&cases, &[&SMALL_BUDGET, &WITH_TTL]);
}

#[test]
fn either_side_of_an_anti_join_may_change() {
    let query = |left: &str, right: &str| {
        format!("SELECT a.id, a.x FROM {left} a LEFT JOIN {right} b ON a.k = b.k AND @ WHERE b.k IS NULL")
    };
    let changing = "(SELECT g AS id, c AS k, total AS x FROM u)";
    let (of_changes, with_changes) = (query(changing, "t"), query("t", changing));
    let cases = [
        (&*of_changes, "a.x = b.x", SET),
        (&of_changes, TIE_BREAKER, ANTI),
        (&with_changes, "a.x = b.x", SET),
    ];
    check(&cases, &[&SMALL_BUDGET, &FOUR_TASKS]);
}

#[test]
fn an_interval_join_that_asks_for_padded_rows_makes_no_pairs() {
    let query = "SELECT a.id, b.id FROM e a LEFT JOIN e b
        ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + INTERVAL '20' SECOND AND @ WHERE b.k IS NULL";
    let cases = ["a.id <> b.id", "a.x = b.y", "b.x > a.y"].map(|on| (query, on, "IntervalJoin(type=[anti]"));
    check(&cases, &[&SMALL_BUDGET, &FOUR_TASKS]);
}

#[test]
fn a_column_that_a_partner_may_lack_tells_no_padded_rows() {
    let queries = [
        "SELECT a.id FROM t a LEFT JOIN t b ON a.k = b.k AND @ WHERE b.x IS NULL",
        "SELECT a.id FROM e a LEFT JOIN e b ON b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' SECOND AND @ WHERE b.x IS NULL",
    ];
    check(&queries.map(|query| (query, "a.id < b.id", "type=[left]")), &[&STREAMING]);
}

#[test]
fn a_join_that_skips_pairs_gives_those_of_a_partner_with_null() {
    // No partner, a late one or the first lacks the value. The left side is the smaller one or the larger.
    let queries = ["-1", "390", "0"].into_iter().flat_map(|lacking| {
        let right =
            format!("(SELECT *, NULLIF(id, {lacking}) AS v FROM e WHERE MOD(id, 30) = 0 OR x > 60) b");
        let left = ["e a", "(SELECT * FROM e WHERE MOD(id, 9) = 4 AND x < 70) a"];
        let on =
            ["a.y = b.y", "b.x > a.y", "b.x + a.x = 150", "b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' SECOND"];
        let query = move |left, on| {
            format!("SELECT a.id, b.x FROM {left} LEFT JOIN {right} ON a.k = b.k AND {on} WHERE @")
        };
        Vec::from_iter(
            on.into_iter().enumerate().flat_map(|(at, on)| {
                left[..1 + at % 2].iter().map(|left| query(*left, on)).collect::<Vec<_>>()
            }),
        )
    });
    check_all("tests for NULL", &Vec::from_iter(queries), |query| {
        let wanted = BATCH.table(TABLES, &query.replace('@', "COALESCE(b.v, -1) < 0"))?;
        let query = query.replace('@', "b.v IS NULL");
        in_each_way(&query, &[&BATCH, &SMALL_BUDGET, &WITH_TTL], &|way| {
            same_rows(&wanted, &way.table(TABLES, &query)?)
        })
    });
}

#[test]
fn a_subquery_stops_at_its_first_partner() {
    let filter = "SELECT id FROM t a WHERE NOT EXISTS (SELECT * FROM t b WHERE b.k = a.k AND @)";
    let column = "SELECT id, EXISTS (SELECT * FROM t b WHERE b.k = a.k AND @) FROM t a";
    let keyless = "SELECT id FROM t a WHERE EXISTS (SELECT * FROM t b WHERE @)";
    let cases = [
        (filter, "b.x > a.x AND b.y > a.y", ANTI),
        (filter, "b.s <> a.s AND b.ts < a.ts", ANTI),
        (filter, TIE_BREAKER, ANTI),
        (filter, "POSITION(a.s IN b.s) > 1", "type=[semi]"),
        (column, "b.x BETWEEN a.y AND a.y + 1", "type=[semi]"),
        (keyless, "b.d > a.d", "type=[semi]"),
        (keyless, "b.x > a.y AND b.id < a.id", "type=[semi]"),
    ];
    check(&cases, &[&SMALL_BUDGET, &WITH_TTL]);
}
