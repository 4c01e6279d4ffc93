//! Joins whose equalities are in an `OR`, against plans that test every pair.

use crate::harness::{
    BATCH, EXPIRING, FOUR_TASKS, STREAMING, TINY_BUDGET, check_all, in_each_way, same_rows,
};

/// Rows repeat, some values are NULL, and many pairs pass several branches.
const TABLES: &str = "
    CREATE TABLE numbers (id BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000',
      'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '89');
    CREATE VIEW t AS SELECT NULLIF(MOD(id, 40), 3) AS x, NULLIF(MOD(id, 13), 1) AS y,
      CAST(NULLIF(MOD(id, 8), 2) AS STRING) AS s FROM numbers;
    CREATE VIEW u AS SELECT NULLIF(id, 30) AS x, CAST(MOD(id, 5) AS STRING) AS s, NULLIF(MOD(id, 9), 4) AS y, 7 AS z
      FROM numbers WHERE id > 24 AND MOD(id, 9) <> 2;";

#[test]
fn each_pair_and_each_row_without_one_comes_once() {
    let conditions = [
        "a.x = b.x OR a.y = b.y",
        "a.x = b.x AND a.s = b.s OR b.y = a.y AND a.x < b.x OR a.y IS NOT DISTINCT FROM b.x",
        "(a.x = b.y OR a.y = b.y) AND a.s <> b.s AND a.x < b.x",
        "a.s = b.s AND (a.x = b.x OR a.y = b.y)",
        "(a.x = b.x OR b.x IS NULL) AND (a.y = b.y OR a.y IS NULL)",
        "a.y = COALESCE(b.y, a.y) AND a.x * b.x > 99",
        "a.x IN (b.x, b.y + 1)",
        "CASE WHEN a.s > '4' THEN a.x = b.x WHEN b.y = 1 THEN FALSE WHEN b.y < 6 THEN a.y = b.y END",
    ];
    let forms = [
        "SELECT * FROM t a JOIN u b ON ?",
        "SELECT a.s, b.x FROM t a, u b WHERE ?",
        "SELECT * FROM t a LEFT JOIN u b ON ?",
        "SELECT * FROM t a RIGHT JOIN u b ON ?",
        "SELECT * FROM t a FULL JOIN u b ON ?",
        "SELECT * FROM t a WHERE EXISTS (SELECT * FROM u b WHERE ?)",
        "SELECT * FROM t a WHERE NOT EXISTS (SELECT * FROM u b WHERE ?)",
    ];
    let queries = Vec::from_iter(forms.iter().flat_map(|form| conditions.map(|on| form.replace('?', on))));
    let plainly = format!("SET 'table.optimizer.rules-enabled' = 'false'; {TABLES}");
    check_all("disjunctions", &Vec::from_iter(queries.iter().map(String::as_str)), |query| {
        let plan = BATCH.table(TABLES, &format!("EXPLAIN {query}"))?.concat();
        assert!(plan.matches("Join(").count() > 1, "{plan}");
        let wanted = BATCH.table(&plainly, query)?;
        in_each_way(query, &[&BATCH, &STREAMING, &FOUR_TASKS], &|way| {
            same_rows(&wanted, &way.table(TABLES, query)?)
        })
    });
}

/// No rule splits these joins, so they search by their branches.
#[test]
fn changing_rows_find_their_partners_in_each_branch() {
    let changing = format!(
        "{TABLES} CREATE VIEW ct AS SELECT MAX(x) AS x, NULLIF(MOD(SUM(x), 9), 1) AS y, MIN(s) AS s FROM t GROUP BY MOD(x + y, 37), s;
        CREATE VIEW cu AS SELECT MAX(x) - 50 AS x, MIN(y) AS y, MAX(s) AS s FROM u GROUP BY MOD(x, 41);"
    );
    let conditions = [
        "a.x = b.x OR a.y = b.y AND a.s = b.s",
        "(a.x = b.x OR b.y IS NULL) AND (a.s IS NOT DISTINCT FROM b.s OR a.y = b.y) AND a.x <> b.y",
        "a.s = b.s AND a.x < b.x AND a.y IN (b.y, b.x + 1)",
        "a.y = COALESCE(b.y, a.y) AND b.x > 3",
        "ARRAY_CONTAINS(CASE WHEN a.x > 5 THEN ARRAY[a.x, a.y, a.x] END, NULLIF(b.y, 2))",
        "a.x = b.x OR a.s = b.s AND ARRAY_CONTAINS(SPLIT(b.s || ',7', ','), CAST(a.y AS STRING))",
        // Doubles are no keys, so the second branch has none.
        "a.x = b.x OR CAST(a.y AS DOUBLE) = CAST(b.y AS DOUBLE) AND a.s = '3'",
    ];
    let forms = [
        "SELECT * FROM ct a JOIN cu b ON ?",
        "SELECT * FROM ct a FULL JOIN cu b ON ?",
        "SELECT * FROM t a WHERE NOT EXISTS (SELECT * FROM cu b WHERE ?)",
    ];
    let queries = Vec::from_iter(forms.iter().flat_map(|form| conditions.map(|on| form.replace('?', on))));
    let plainly = format!("SET 'table.optimizer.rules-enabled' = 'false'; {changing}");
    check_all("branches", &Vec::from_iter(queries.iter().map(String::as_str)), |query| {
        let wanted = BATCH.table(&plainly, query)?;
        in_each_way(query, &[&STREAMING, &FOUR_TASKS, &TINY_BUDGET, &EXPIRING], &|way| {
            same_rows(&wanted, &way.table(&changing, query)?)
        })
    });
}

#[test]
fn an_outer_join_of_endless_streams_needs_an_equality_in_each_branch() {
    let table = "CREATE TABLE e (x INT, y INT) WITH ('connector' = 'datagen');";
    let plan = |on: &str| STREAMING.table(table, &format!("EXPLAIN SELECT * FROM e a LEFT JOIN e b ON {on}"));
    plan("a.x = b.x OR a.y = b.y").unwrap();
    assert!(plan("a.x = b.x OR a.y < b.y").unwrap_err().contains("has no equality"));
}
