//! Aggregate functions whose results show the order of the rows, and their errors.

use crate::harness::{BATCH, STREAMING, TINY_BUDGET, Way};

const ROWS: &str = "CREATE VIEW t AS SELECT * FROM (VALUES
    (1, CAST(NULL AS STRING)), (1, 'b'), (2, 'x'), (1, 'a'), (1, 'b'), (1, 'c'), (1, CAST(NULL AS STRING))) AS v (k, s);";

#[test]
fn one_task_takes_rows_in_their_order() {
    let sql = "SELECT FIRST_VALUE(s), LAST_VALUE(s), LISTAGG(s), LISTAGG(DISTINCT s, '-'), ARRAY_AGG(s), JSON_ARRAYAGG(s)
        FROM t WHERE k = 1";
    for way in [STREAMING, TINY_BUDGET, Way { tasks: 1, ..BATCH }] {
        let wanted = r#"b | c | b,a,b,c | b-a-c | [NULL, b, a, b, c, NULL] | ["b","a","b","c"]"#;
        assert_eq!(way.table(ROWS, sql).unwrap()[1..], [wanted], "{}", way.name);
    }
}

#[test]
fn a_correlated_subquery_without_rows_has_the_result_for_no_rows() {
    for (call, wanted) in
        [("JSON_ARRAYAGG(s)", "[]"), ("JSON_OBJECTAGG(KEY s VALUE k)", "{}"), ("COLLECT(s)", "{}")]
    {
        let sql =
            format!("SELECT (SELECT {call} FROM t WHERE k = id AND s = 'x') FROM (VALUES (3)) AS a (id)");
        for way in [STREAMING, BATCH] {
            assert_eq!(way.table(ROWS, &sql).unwrap()[1..], [wanted], "{call}, {}", way.name);
        }
    }
}

#[test]
fn bitmaps_combine() {
    let sql = "SELECT BITMAP_OR_AGG(b), BITMAP_AND_AGG(b), BITMAP_XOR_CARDINALITY_AGG(b)
        FROM (SELECT BITMAP_BUILD_AGG(v) AS b FROM (VALUES (1, 1), (1, 2), (2, 2), (2, 3)) AS t (k, v) GROUP BY k)";
    for way in [Way { batch_rows: 1, ..STREAMING }, BATCH] {
        assert_eq!(way.table("", sql).unwrap()[1..], ["{1,2,3} | {2} | 2"], "{}", way.name);
    }
}

#[test]
fn sessions_by_processing_time_close_with_the_input() {
    let sql = "SELECT k, COUNT(DISTINCT s), SESSION_PROCTIME(p, INTERVAL '1' DAY) IS NULL
        FROM (SELECT *, PROCTIME() AS p FROM t WHERE k = 1) GROUP BY k, SESSION(p, INTERVAL '1' DAY)";
    assert_eq!(STREAMING.table(ROWS, sql).unwrap()[1..], ["1 | 3 | FALSE"]);
}

/// A state of more than 1 MiB is in pages.
#[test]
fn a_large_group_has_its_exact_result() {
    let setup = "CREATE TABLE t (id BIGINT, p AS PROCTIME()) WITH ('connector' = 'datagen', 'rows-per-second' = '100000000',
          'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '99999');";
    // The values are a permutation of the ids. In the changing table, the ids from 80,000 on replace the first ones.
    let percentiles = "SELECT PERCENTILE(MOD(id * 7919, 100000), ARRAY[0, 0.5, 1]) FROM t";
    let changing = "SELECT PERCENTILE(v, 0.5), LAST_VALUE(v), APPROX_COUNT_DISTINCT(v)
        FROM (SELECT MAX(id) AS v FROM t GROUP BY MOD(id, 80000))";
    let tight = |way| Way { more: "SET 'state.backend.rocksdb.memory.fixed-per-slot' = '1 mb';", ..way };
    let session = format!("{percentiles} GROUP BY SESSION(p, INTERVAL '1' DAY)");
    for (way, query, wanted) in [
        (tight(STREAMING), percentiles, "[0.0, 49999.5, 99999.0]"),
        (tight(BATCH), percentiles, "[0.0, 49999.5, 99999.0]"),
        (tight(STREAMING), &session, "[0.0, 49999.5, 99999.0]"),
        (STREAMING, changing, "59999.5 | 99999 | 80000"),
    ] {
        assert_eq!(way.table(setup, query).unwrap()[1..], [wanted], "{query}, {}", way.name);
    }
}

#[test]
fn bad_calls_and_values_are_named() {
    for (call, wanted) in [
        ("SINGLE_VALUE(s)", "has more than one row"),
        ("JSON_OBJECTAGG(KEY CAST(k AS STRING) VALUE s)", "gets the key \"1\" twice"),
        ("PERCENTILE(k, 1.5)", "not between 0 and 1"),
        ("LISTAGG(k)", "write LISTAGG(text)"),
        ("ARRAY_AGG(s ORDER BY k)", "this form of ARRAY_AGG is not supported"),
    ] {
        let error = BATCH.table(ROWS, &format!("SELECT {call} FROM t")).unwrap_err();
        assert!(error.contains(wanted), "{call}: {error}");
    }
}

#[test]
fn a_null_event_time_names_its_column_and_table() {
    let table = "CREATE TABLE sales (i INT, ts AS TO_TIMESTAMP_LTZ(NULLIF(i, 2), 3), WATERMARK FOR ts AS ts)
        WITH ('connector' = 'datagen', 'fields.i.kind' = 'sequence', 'fields.i.start' = '1', 'fields.i.end' = '3');";
    for sql in [
        "SELECT * FROM TUMBLE(TABLE sales, DESCRIPTOR(ts), INTERVAL '1' HOUR)",
        "SELECT COUNT(*) FROM sales GROUP BY TUMBLE(ts, INTERVAL '1' HOUR)",
        "SELECT SUM(i) OVER (ORDER BY ts) FROM sales",
    ] {
        let error = STREAMING.table(table, sql).unwrap_err();
        assert!(error.contains("an event time from column 'i' of table 'sales' is NULL"), "{error}");
    }
}

#[test]
fn overlapping_windows_copy_no_rows() {
    let table = "SET 'state.backend' = 'filesystem';
        CREATE TABLE visits (who INT, page INT, ts TIMESTAMP(3), pt AS PROCTIME(), WATERMARK FOR ts AS ts)
        WITH ('connector' = 'datagen', 'scan.watermark.emit.strategy' = 'on-event');";
    for (time, keys) in [("ts", "page"), ("ts", "CUBE (page)"), ("pt", "page"), ("pt", "CUBE (page)")] {
        let windows =
            format!("CUMULATE(TABLE visits, DESCRIPTOR({time}), INTERVAL '1' SECOND, INTERVAL '1' DAY)");
        let sql = format!(
            "EXPLAIN SELECT COUNT(DISTINCT n) FROM (SELECT *, who + 1 AS n FROM {windows}) WHERE n > 0 GROUP BY window_start, window_end, {keys}"
        );
        let plan = STREAMING.table(table, &sql).unwrap().join("\n");
        assert!(plan.contains("WindowAggregate") && !plan.contains("UA"), "{plan}");
    }
}
