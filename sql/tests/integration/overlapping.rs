//! Aggregates of overlapping windows that need no copies of their rows, against plans that make them.

use crate::harness::{BATCH, FOUR_TASKS, STREAMING, same_rows};
use crate::pairs::{check, plan};

#[test]
fn distinct_sums_and_averages_of_exact_numbers_are_sliced() {
    let query = |calls: &str, window: &str| {
        format!(
            "SELECT s, window_end, {calls} FROM TABLE({window}(TABLE t, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL '4' SECOND))
             GROUP BY s, window_start, window_end"
        )
    };
    let calls = [
        "SUM(DISTINCT x), AVG(DISTINCT x), COUNT(DISTINCT k), SUM(x), LISTAGG(s)",
        "AVG(DISTINCT m), SUM(DISTINCT m) FILTER (WHERE k = 1), SUM(DISTINCT id - 60)",
    ];
    let queries = ["HOP", "CUMULATE"].map(|window| calls.map(|calls| query(calls, window))).concat();
    check(&queries, "WindowAggregate(", &[&BATCH, &STREAMING, &FOUR_TASKS]);
    // A float that is added and subtracted would leave a trace.
    assert!(!plan(&STREAMING, &query("SUM(DISTINCT d)", "HOP")).unwrap().contains("WindowAggregate("));
}

#[test]
fn keys_and_conditions_on_the_bounds_are_computed_after_the_slices() {
    let late = "window_start >= TIMESTAMP '2024-01-01 00:00:04'";
    let queries = [
        "SELECT s, DATE_FORMAT(window_end, 'ss'), SUM(x) FROM @ GROUP BY DATE_FORMAT(window_end, 'ss'), s, window_start, window_end".into(),
        "SELECT SECOND(window_time) / 2, COUNT(DISTINCT x) FROM @ GROUP BY window_start, window_end, window_time, SECOND(window_time) / 2".into(),
        format!("SELECT s, window_end, SUM(m), COUNT(*) FROM @ WHERE k > 1 AND {late} GROUP BY s, window_start, window_end"),
        format!(
            "SELECT e, s, GROUPING(s), MAX(x) FROM (SELECT *, SECOND(window_end) AS e FROM @ WHERE {late}) WHERE e <> 9
             GROUP BY window_start, window_end, e, ROLLUP(s) HAVING COUNT(*) > 1"
        ),
        // The condition guards the key.
        "SELECT 99 / (SECOND(window_end) - 5), COUNT(*) FROM @ WHERE SECOND(window_end) <> 5
         GROUP BY window_start, window_end, 99 / (SECOND(window_end) - 5)".into(),
    ];
    let over = |window: &str, query: &str| {
        query.replace(
            '@',
            &format!("{window}(TABLE t, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL '4' SECOND)"),
        )
    };
    let queries =
        ["HOP", "CUMULATE"].map(|window| queries.each_ref().map(|query| over(window, query))).concat();
    check(&queries, "WindowAggregate(", &[&BATCH, &STREAMING, &FOUR_TASKS]);
    let keyed = |window: &str, calls: &str| {
        format!(
            "SELECT k, DATE_FORMAT(window_end, 'ss'), {calls} FROM {window}, DESCRIPTOR(ts), INTERVAL '1' SECOND)
             GROUP BY DATE_FORMAT(window_end, 'ss'), k, window_start, window_end"
        )
    };
    let others = ["TUMBLE(TABLE t", "SESSION(TABLE t PARTITION BY k"];
    check(&others.map(|window| keyed(window, "SUM(x)")), "WindowAggregate(", &[&BATCH, &FOUR_TASKS]);
    check(
        &others.map(|window| keyed(window, "COUNT(DISTINCT x)")),
        "Aggregate(key=[window_start",
        &[&BATCH, &FOUR_TASKS],
    );
    for query in [
        // A row or a sum of a window that is refused could fail.
        format!("SELECT MAX(9 / x) FROM @ WHERE {late} GROUP BY window_start, window_end"),
        format!("SELECT SUM(x) FROM @ WHERE {late} GROUP BY window_start, window_end"),
        format!("SELECT SINGLE_VALUE(x) FROM @ WHERE {late} GROUP BY window_start, window_end"),
        "SELECT COUNT(*) FROM @ WHERE ts > window_start GROUP BY window_start, window_end".into(),
        "SELECT COUNT(*) FROM @ GROUP BY SECOND(window_end) / 2, window_end".into(),
        "SELECT COUNT(*) FROM @ GROUP BY window_start, window_end, ROLLUP(SECOND(window_end))".into(),
    ] {
        assert!(!plan(&STREAMING, &over("HOP", &query)).unwrap().contains("WindowAggregate("), "{query}");
    }
}

/// Eight slices of the first key have enough values to be searched where they are. The second key has gaps.
#[test]
fn percentiles_of_a_long_window_are_those_of_its_rows() {
    const ROWS: i64 = 5000;
    let (key, value) =
        (|id: i64| i64::from(id % 9 == 0 && id % 2000 < 700), |id: i64| id * id % 7919 + id / 2);
    let table = format!(
        "CREATE TABLE t (id BIGINT, k AS IF(MOD(id, 9) = 0 AND MOD(id, 2000) < 700, 1, 0), v AS MOD(id * id, 7919) + id / 2,
           ts AS CAST(TO_TIMESTAMP_LTZ(id * 10, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND
         ) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000', 'fields.id.kind' = 'sequence',
           'fields.id.start' = '0', 'fields.id.end' = '{}');",
        ROWS - 1
    );
    let query = "SELECT k, MINUTE(window_end) * 60 + SECOND(window_end), CAST(2 * PERCENTILE(v, 0.5) AS BIGINT),
          CAST(PERCENTILE(v, ARRAY[0, 1])[2] AS BIGINT), COUNT(*)
        FROM TABLE(HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL '27' SECOND)) GROUP BY k, window_start, window_end";
    let mut wanted = Vec::new();
    for (k, end) in (0..2).flat_map(|k| (1..ROWS / 100 + 27).map(move |end| (k, end))) {
        let ids = (100 * (end - 27)).max(0)..(100 * end).min(ROWS);
        let mut values = Vec::from_iter(ids.filter(|id| key(*id) == k).map(value));
        values.sort_unstable();
        if let (count, Some(largest)) = (values.len(), values.last()) {
            wanted.push(format!(
                "{k} | {end} | {} | {largest} | {count}",
                values[(count - 1) / 2] + values[count / 2]
            ));
        }
    }
    same_rows(&wanted, &STREAMING.table(&table, query).unwrap()[1..]).unwrap();
}
