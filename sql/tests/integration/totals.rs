//! Interval joins that aggregate the partners of a row, against plans that make all pairs.

use std::path::Path;

use crate::harness::{BATCH, FOUR_TASKS, STREAMING, TINY_BUDGET, Way, check_all, in_each_way, same_rows};

const NEAR: &str = "ON a.k = b.k AND b.ts BETWEEN a.ts - INTERVAL '20' SECOND AND a.ts";

/// Ten rows a second, slightly out of order and with equal times. Most have the key 1.
fn table(folder: &Path, rows: i64) -> String {
    let line = |id: i64| {
        let unless = |value: i64, null: i64| if value == null { String::new() } else { value.to_string() };
        let (k, x) = (unless((id % 13 - 9).max(1), 3), unless(id * 37 % 101 - 50, 4));
        let (s, ms) = (unless(id / 40 % 4, 2), 1000 + (id + id * 7 % 5) / 2 * 200);
        format!("{id},{ms},{k},{s},{x}\n")
    };
    let path = folder.join("t");
    std::fs::write(&path, String::from_iter((0..rows).map(line))).unwrap();
    format!(
        "CREATE TABLE t (id BIGINT, ms BIGINT, k INT, s STRING, x INT, m AS CAST(x AS DECIMAL(9, 2)),
           ts AS TO_TIMESTAMP_LTZ(ms, 3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND)
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv', 'csv.null-literal' = '');",
        path.display()
    )
}

#[test]
fn totals_are_those_of_all_pairs() {
    let all = "COUNT(*), COUNT(b.x), SUM(b.m), AVG(b.x), MIN(b.s), MAX(b.x) FILTER (WHERE b.s = '1')";
    let strict = "ON a.k = b.k AND b.ts > a.ts - INTERVAL '9' SECOND AND a.ts + INTERVAL '9' SECOND > b.ts";
    let queries = [
        format!("SELECT a.id, {all} FROM t a JOIN t b {NEAR} GROUP BY a.id"),
        format!("SELECT a.id, {all} FROM t a LEFT JOIN t b {strict} AND b.s <> a.s GROUP BY a.id"),
        format!(
            "SELECT b.id, COUNT(*), SUM(a.x * a.id) FROM t a RIGHT JOIN t b {NEAR} AND b.id <> a.id GROUP BY b.id"
        ),
        format!(
            "SELECT TUMBLE_END(a.ts, INTERVAL '7' SECOND), b.k, {all} FROM t a JOIN t b {NEAR}
             GROUP BY TUMBLE(a.ts, INTERVAL '7' SECOND), b.k"
        ),
        "SELECT COUNT(*), SUM(a.x) FROM t a, t b WHERE b.ts > a.ts AND b.ts <= a.ts + INTERVAL '15' SECOND"
            .into(),
        format!(
            "SELECT a.id, COUNT(DISTINCT b.s), COUNT(*), SUM(b.x) FROM t a LEFT JOIN t b {NEAR} AND a.id <> b.id GROUP BY a.id"
        ),
        format!(
            "SELECT a.id, COUNT(*), SUM(CASE WHEN b.ts > a.ts - INTERVAL '5' SECOND THEN 100 / NULLIF(b.x, 0) ELSE 0 END),
               MAX(b.x) FILTER (WHERE b.ts BETWEEN a.ts - INTERVAL '12' SECOND AND a.ts - INTERVAL '5' SECOND AND b.s = '1'),
               COUNT(DISTINCT IF(a.ts > b.ts, b.s, NULL))
             FROM t a LEFT JOIN t b {NEAR} GROUP BY a.id"
        ),
        format!("SELECT b.id, b.ts < a.ts - INTERVAL '3' SECOND, SUM(a.x) FROM t a JOIN t b {NEAR} GROUP BY b.id, b.ts < a.ts - INTERVAL '3' SECOND"),
        format!("SELECT a.k, {all} FROM t a JOIN t b {NEAR} GROUP BY HOP(a.ts, INTERVAL '2' SECOND, INTERVAL '6' SECOND), a.k"),
        format!(
            "SELECT window_end, COUNT(*), SUM(x) FROM CUMULATE((SELECT a.ts, b.x FROM t a JOIN t b {NEAR}), DESCRIPTOR(ts),
               INTERVAL '2' SECOND, INTERVAL '8' SECOND) GROUP BY window_start, window_end"
        ),
        // These need their pairs.
        format!("SELECT a.id, COUNT(DISTINCT b.x), COUNT(*) FROM t a JOIN t b {NEAR} GROUP BY a.id"),
        format!("SELECT a.id, COUNT(*), SUM(b.x - a.x) FROM t a JOIN t b {NEAR} GROUP BY a.id"),
        format!("SELECT a.id, b.s, COUNT(*) FROM t a JOIN t b {NEAR} GROUP BY a.id, b.s"),
        format!("SELECT a.id, COUNT(*) FROM t a JOIN t b {NEAR} AND b.x > a.x GROUP BY a.id"),
    ];
    let folder = tempfile::tempdir().unwrap();
    let (setup, tiny) = (table(folder.path(), 600), Way { batch_rows: 100, ..TINY_BUDGET });
    check_all("totals", &queries, |query| {
        let wanted =
            BATCH.table(&format!("SET 'table.optimizer.rules-enabled' = 'false'; {setup}"), query)?;
        in_each_way(query, &[&STREAMING, &Way { batch_rows: 200, ..FOUR_TASKS }, &tiny], &|way| {
            same_rows(&wanted, &way.table(&setup, query)?)
        })
    });
}

#[test]
fn only_a_partner_of_some_row_overflows() {
    let folder = tempfile::tempdir().unwrap();
    let (setup, from) =
        (table(folder.path(), 600), format!("FROM t a JOIN t b {NEAR} AND a.id < 300 GROUP BY a.id"));
    let query = |id: i64| format!("SELECT a.id, COUNT(*), MAX(IF(b.id = {id}, 2, 0) * 2000000000) {from}");
    same_rows(&BATCH.table(&setup, &query(-1)).unwrap(), &STREAMING.table(&setup, &query(312)).unwrap())
        .unwrap();
    let error = STREAMING.table(&setup, &query(104)).unwrap_err();
    assert!(error.contains("does not fit INT"), "{error}");
}

/// It has over 300 million pairs.
#[test]
fn a_velocity_rule_makes_no_pairs_for_a_hot_key() {
    let folder = tempfile::tempdir().unwrap();
    let setup = table(folder.path(), 30_000);
    let top = |each: &str| format!("SELECT COUNT(*), SUM(n), MAX(n) FROM ({each})");
    let joined = "SELECT COUNT(*) AS n FROM t a JOIN t b
        ON a.k = b.k AND b.ts BETWEEN a.ts - INTERVAL '1' HOUR AND a.ts GROUP BY a.id";
    let framed = "SELECT COUNT(*) OVER (PARTITION BY k ORDER BY ms RANGE 3600000 PRECEDING) AS n FROM t WHERE k IS NOT NULL";
    same_rows(&BATCH.table(&setup, &top(framed)).unwrap(), &STREAMING.table(&setup, &top(joined)).unwrap())
        .unwrap();
}
