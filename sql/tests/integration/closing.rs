//! Keys with one bound of a window's results: that their state is dropped, and that no result changes.

use crate::harness::{
    BATCH, EXPIRING, NO_RULES, SINGLE_ROWS, STREAMING, TINY_BUDGET, Way, check_all, in_each_way, same_rows,
};

const TABLES: &str = "
    CREATE TABLE t (i BIGINT, k AS MOD(i, 5), n AS MOD(i * i * 31, 23),
      ts AS CAST(TO_TIMESTAMP_LTZ(i * 500, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND
    ) WITH ('connector' = 'datagen', 'rows-per-second' = '2000', 'scan.parallelism' = '1',
      'fields.i.kind' = 'sequence', 'fields.i.start' = '1', 'fields.i.end' = '300');
    CREATE TABLE u WITH ('fields.i.start' = '40') LIKE t;
    CREATE TABLE idle WITH ('scan.watermark.idle-timeout' = '1 h') LIKE u;
    CREATE VIEW a AS SELECT k, SUM(n) AS v, window_start AS s, window_end AS e, window_time AS w
      FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '9' SECOND) GROUP BY k, window_start, window_end, window_time;
    CREATE VIEW rare AS SELECT k, COUNT(*) AS v, TUMBLE_START(ts, INTERVAL '9' SECOND) AS s
      FROM t WHERE n < 2 GROUP BY k, TUMBLE(ts, INTERVAL '9' SECOND);
    CREATE VIEW hops AS SELECT k, COUNT(DISTINCT n) AS v, HOP_START(ts, INTERVAL '3' SECOND, INTERVAL '18' SECOND) AS s,
      HOP_END(ts, INTERVAL '3' SECOND, INTERVAL '18' SECOND) AS e FROM t GROUP BY k, HOP(ts, INTERVAL '3' SECOND, INTERVAL '18' SECOND);
    CREATE VIEW steps AS SELECT k, SUM(n) AS v, window_start AS s, window_end AS e
      FROM CUMULATE(TABLE t, DESCRIPTOR(ts), INTERVAL '3' SECOND, INTERVAL '9' SECOND) GROUP BY k, window_start, window_end;
    CREATE VIEW visits AS SELECT n, COUNT(*) AS v, window_start AS s, window_end AS e
      FROM SESSION(TABLE t PARTITION BY n, DESCRIPTOR(ts), INTERVAL '4' SECOND) GROUP BY n, window_start, window_end;
    CREATE VIEW b AS SELECT k, MAX(n) AS v, window_start AS s
      FROM TUMBLE(TABLE u, DESCRIPTOR(ts), INTERVAL '9' SECOND) GROUP BY k, window_start, window_end;
    CREATE VIEW c AS SELECT k, MAX(n) AS v, window_start AS s
      FROM TUMBLE(TABLE idle, DESCRIPTOR(ts), INTERVAL '9' SECOND) GROUP BY k, window_start, window_end;";

/// Whether all state of each query is dropped with its windows.
const QUERIES: [(bool, &str); 28] = [
    (
        true,
        "SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY e ORDER BY v DESC, k) AS r FROM hops) WHERE r <= 2",
    ),
    (
        true,
        "SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY s ORDER BY v, k) AS r FROM hops) WHERE r = 1",
    ),
    (true, "SELECT * FROM (SELECT *, RANK() OVER (PARTITION BY s, e ORDER BY v) AS r FROM a) WHERE r <= 2"),
    (true, "SELECT k, e, v * 100 / SUM(v + 1) OVER (PARTITION BY e ORDER BY v) FROM a"),
    (true, "SELECT w, MAX(v), COUNT(DISTINCT v) FROM a GROUP BY w"),
    (true, "SELECT e, SUM(v) FROM steps GROUP BY e"),
    (true, "SELECT e, SUM(v) FROM visits GROUP BY e"),
    (true, "SELECT DISTINCT s FROM a"),
    (true, "SELECT s, SUM(v) FROM (SELECT s, v FROM a UNION ALL SELECT s, v FROM rare) GROUP BY s"),
    (
        true,
        "SELECT e, SUM(v) FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY e ORDER BY v, k) AS r FROM a) WHERE r <= 3 GROUP BY e",
    ),
    (true, "SELECT a.* FROM a JOIN (SELECT e, MAX(v) AS m FROM a GROUP BY e) x ON a.e = x.e AND a.v >= x.m"),
    (true, "SELECT * FROM a WHERE v * 2 > (SELECT MAX(v) FROM a x WHERE x.s = a.s) + 9"),
    (true, "SELECT * FROM a JOIN b ON a.k = b.k AND a.s = b.s"),
    (true, "SELECT * FROM a JOIN hops h ON a.k = h.k AND a.s = h.s"),
    (true, "SELECT * FROM a FULL JOIN rare r ON a.k = r.k AND a.s = r.s"),
    (true, "SELECT a.s, COUNT(r.v) FROM a LEFT JOIN rare r ON a.k = r.k AND a.s = r.s GROUP BY a.s"),
    (
        true,
        "SELECT a.k, a.s, a.v - x.v FROM a LEFT JOIN a x ON a.k = x.k AND a.s = x.s + INTERVAL '18' SECOND",
    ),
    (true, "SELECT * FROM a WHERE NOT EXISTS (SELECT * FROM rare r WHERE r.k = a.k AND r.s = a.s)"),
    // Rows of one key come with several windows.
    (false, "SELECT s, MAX(v) FROM steps GROUP BY s"),
    (false, "SELECT s, SUM(v) FROM visits GROUP BY s"),
    (false, "SELECT s, SUM(v) FROM (SELECT s, v FROM a UNION ALL SELECT s, v FROM hops) GROUP BY s"),
    (false, "SELECT x.s, SUM(a.v) FROM a JOIN a x ON a.k = x.k AND a.s = x.e GROUP BY x.s"),
    // Rows would appear later, or not at all.
    (
        false,
        "SELECT window_end, COUNT(*) FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '9' SECOND) GROUP BY window_end",
    ),
    (false, "SELECT s, SUM(v) FROM (SELECT s, v FROM a UNION ALL SELECT s, v FROM b) GROUP BY s"),
    (false, "SELECT * FROM a LEFT JOIN b ON a.k = b.k AND a.s = b.s"),
    (false, "SELECT * FROM a LEFT JOIN a x ON a.k = x.k AND a.e = x.s"),
    (false, "SELECT * FROM a JOIN b ON a.k = b.k AND a.e = b.s"),
    (false, "SELECT * FROM a JOIN c ON a.k = c.k AND a.s = c.s"),
];

#[test]
fn only_the_results_of_windows_close_a_key() {
    let endless = TABLES.replace(
        "'fields.i.kind' = 'sequence', 'fields.i.start' = '1', 'fields.i.end' = '300'",
        "'fields.i.min' = '1'",
    );
    let endless = endless.replace("'fields.i.start'", "'fields.i.min'");
    check_all("queries", &QUERIES, |(is_dropped, query)| {
        let plan = STREAMING.table(&endless, &format!("EXPLAIN {query}"))?.concat();
        if plan.contains("UNBOUNDED") == *is_dropped {
            return Err(format!("{query}\n{plan}"));
        }
        let wanted = BATCH.table(TABLES, query)?;
        assert!(wanted.len() > 10, "{query}");
        let ways: [&Way; 4] = [&SINGLE_ROWS, &TINY_BUDGET, &EXPIRING, &NO_RULES];
        in_each_way(query, &ways, &|way| same_rows(&wanted, &way.table(TABLES, query)?))
    });
}

#[test]
fn the_windows_of_a_key_leave_in_order_of_time() {
    // One watermark closes all windows.
    let tables =
        TABLES.replace("ts - INTERVAL '1' SECOND", "ts - INTERVAL '1' HOUR").replace("'2000'", "'1000000'");
    let [tumbling, stepping] =
        ["TUMBLE(TABLE t, DESCRIPTOR(ts)", "CUMULATE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' SECOND"]
            .map(|start| format!("FROM {start}, INTERVAL '3' SECOND)"));
    let top = |partition: &str, limit: usize| {
        format!(
            "FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY {partition} ORDER BY v, k) AS r FROM hops) WHERE r <= {limit}"
        )
    };
    let windows = [
        format!("k, window_end AS e, COUNT(DISTINCT n) AS v {tumbling} GROUP BY k, window_start, window_end"),
        format!("0 AS k, window_end AS e, COUNT(DISTINCT n) AS v {tumbling} GROUP BY window_start, window_end"),
        format!("k, window_end AS e, LISTAGG(DISTINCT CAST(n AS STRING)) AS v {stepping} GROUP BY k, window_start, window_end"),
        format!("k, window_end AS e, COUNT(DISTINCT n) AS v {tumbling} GROUP BY k, window_start, window_end, SECOND(window_end)"),
        format!("COALESCE(k, 9) AS k, window_end AS e, SUM(n) AS v {tumbling} GROUP BY window_start, window_end, ROLLUP(k)"),
        "k, TUMBLE_END(ts, INTERVAL '9' SECOND) AS e, COUNT(DISTINCT n) AS v FROM t GROUP BY k, TUMBLE(ts, INTERVAL '9' SECOND)".into(),
        "n AS k, window_end AS e, COUNT(DISTINCT k) AS v FROM SESSION(TABLE t PARTITION BY n, DESCRIPTOR(ts), INTERVAL '4' SECOND) GROUP BY n, window_start, window_end".into(),
        "k, e, v FROM hops".into(),
        "k, e, v FROM steps".into(),
        "n AS k, e, v FROM visits".into(),
        "0 AS k, e, SUM(v) AS v FROM steps GROUP BY e".into(),
        format!("r AS k, e, v {}", top("e", 3)),
        format!("r AS k, e, v {}", top("s, e", 90)),
        format!("k, e, v {}", top("k, e", 1)),
        "a.k, a.e, r.v FROM a JOIN rare r ON a.k = r.k AND a.s = r.s".into(),
        "a.k, a.e, r.v FROM a LEFT JOIN rare r ON a.k = r.k AND a.s = r.s".into(),
        "r.k, r.s AS e, a.v FROM rare r LEFT JOIN (SELECT * FROM a WHERE v > 25) a ON a.k = r.k AND a.s = r.s".into(),
    ];
    check_all("windows", &windows, |windows| {
        let query =
            format!("SELECT k, LISTAGG(CAST(e AS STRING), '|'), COUNT(v) FROM (SELECT {windows}) GROUP BY k");
        in_each_way(&query, &[&STREAMING, &SINGLE_ROWS, &TINY_BUDGET], &|way| {
            let rows = way.table(&tables, &query)?;
            let ends = |row: &String| {
                Vec::from_iter(row.match_indices("1970").map(|(at, _)| row[at..at + 19].to_string()))
            };
            assert!(rows.iter().any(|row| ends(row).len() > 3), "{query}: {rows:?}");
            rows.iter().find(|row| !ends(row).is_sorted()).map_or(Ok(()), |row| Err(row.clone()))
        })
    });
}

#[test]
fn no_row_of_a_deduplicated_window_is_late() {
    let readers = [
        "SELECT window_end, COUNT(*), SUM(i) FROM TUMBLE(TABLE d, DESCRIPTOR(ts), INTERVAL '2' SECOND) GROUP BY window_start, window_end",
        "SELECT window_end, COUNT(DISTINCT i) FROM TUMBLE(TABLE d, DESCRIPTOR(ts), INTERVAL '2' SECOND) WHERE k > 0 GROUP BY window_start, window_end",
        "SELECT k, MIN(i), COUNT(*) FROM (SELECT * FROM d UNION ALL SELECT k, i, ts FROM t WHERE n = 0) GROUP BY k, SESSION(ts, INTERVAL '3' SECOND)",
        "SELECT COUNT(*), SUM(x) FROM (SELECT ts, x FROM d, UNNEST(ARRAY[i, k]) AS e (x)) GROUP BY TUMBLE(ts, INTERVAL '1' SECOND)",
        "SELECT d.i, r.i FROM d LEFT JOIN latest FOR SYSTEM_TIME AS OF d.ts r ON d.k = r.k",
        "SELECT * FROM d MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES A.i AS a, B.i AS b PATTERN (A B) DEFINE B AS B.i >= A.i)",
    ];
    let windows = ["TUMBLE(TABLE t, DESCRIPTOR(ts)", "HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '10' SECOND"];
    let cases = Vec::from_iter(windows.iter().flat_map(|window| readers.map(|reader| (window, reader))));
    check_all("queries", &cases, |(window, query)| {
        let tables = format!(
            "{} CREATE VIEW d AS SELECT k, i, ts FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end, k ORDER BY ts) AS r
               FROM {window}, INTERVAL '20' SECOND)) WHERE r = 1;
             CREATE VIEW latest AS SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS r FROM t) WHERE r = 1;",
            on_each_event()
        );
        let wanted = BATCH.table(&tables, query)?;
        assert!(wanted.len() > 10, "{query}");
        in_each_way(query, &[&STREAMING, &SINGLE_ROWS], &|way| {
            same_rows(&wanted, &way.table(&tables, query)?)
        })
    });
}

#[test]
fn a_window_of_the_last_rows_takes_a_condition() {
    let tables = format!(
        "{} CREATE VIEW d AS SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY n ORDER BY ts DESC) AS r FROM t) WHERE r = 1;",
        TABLES.replace("ts - INTERVAL '1' SECOND", "ts - INTERVAL '1' HOUR")
    );
    let query = "SELECT window_end, SUM(i) FROM TUMBLE(TABLE d, DESCRIPTOR(ts), INTERVAL '2' SECOND) WHERE k > 1 AND n > 2
        GROUP BY window_start, window_end";
    let wanted = BATCH.table(&tables, query).unwrap();
    assert!(wanted.len() > 2);
    same_rows(&wanted, &SINGLE_ROWS.table(&tables, query).unwrap()).unwrap();
}

fn on_each_event() -> String {
    TABLES.replacen(
        "'scan.parallelism'",
        "'scan.watermark.emit.strategy' = 'on-event', 'scan.parallelism'",
        1,
    )
}

/// The first result fails the job, unless the hundredth minute of the input does so before.
#[test]
fn the_bounds_of_a_deduplicated_window_hold_no_watermark() {
    let tables = on_each_event().replacen("'2000'", "'500'", 1).replacen("'300'", "'20000'", 1);
    let steps = "CUMULATE((SELECT * FROM t WHERE 1 / (i - 12000) < 9), DESCRIPTOR(ts), INTERVAL '1' MINUTE, INTERVAL '3' HOUR)";
    let counts = format!(
        "(SELECT window_start, window_end, k, COUNT(*) AS i FROM {steps} WHERE ts > window_start GROUP BY window_start, window_end, k)"
    );
    for rows in [steps, &counts] {
        let query = format!(
            "SELECT CAST('first' || CAST(SUM(i) AS STRING) AS INT) FROM (
               SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY i) AS r FROM {rows})
             WHERE r = 1 GROUP BY window_start, window_end"
        );
        let error = STREAMING.table(&tables, &query).unwrap_err();
        assert!(error.contains("first") && !error.contains("12000"), "{error}");
    }
}

#[test]
fn a_row_at_the_end_of_a_session_joins_it() {
    // The rows of a key are a gap apart. Another key's row has the same time, and comes first.
    let tables =
        on_each_event().replacen("i * 500", "i / 5 * 500", 1).replacen("'1' SECOND", "'0.001' SECOND", 1);
    for calls in ["COUNT(*)", "COUNT(DISTINCT i)"] {
        let query = format!(
            "SELECT {calls} FROM t WHERE i < 300 AND k > 0 GROUP BY k, SESSION(ts, INTERVAL '0.5' SECOND)"
        );
        assert_eq!(SINGLE_ROWS.table(&tables, &query).unwrap()[1..], ["60"; 4]);
    }
}

#[test]
fn a_view_keeps_the_versions_that_an_operator_has_reordered() {
    let versions = [
        "SELECT a.k, a.i, a.ts FROM t a LEFT JOIN (SELECT * FROM t WHERE n < 9) b ON a.i = b.i AND b.ts BETWEEN a.ts AND a.ts + INTERVAL '9' SECOND",
        "SELECT k, i, ts FROM t MATCH_RECOGNIZE (PARTITION BY n ORDER BY ts MEASURES A.k AS k, A.i AS i, MATCH_ROWTIME() AS ts PATTERN (A) DEFINE A AS i > 0)",
        "SELECT k, i, ts FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY i ORDER BY ts) AS r FROM t) WHERE r = 1",
    ];
    check_all("versions", &versions, |rows| {
        let tables = format!(
            "{} CREATE VIEW latest AS SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS r FROM ({rows})) WHERE r = 1;",
            on_each_event()
        );
        let query = "SELECT COUNT(*) FROM t JOIN latest FOR SYSTEM_TIME AS OF t.ts v ON t.k = v.k WHERE t.i - v.i = 0";
        in_each_way(rows, &[&BATCH, &STREAMING, &SINGLE_ROWS], &|way| {
            same_rows(&["300".into()], &way.table(&tables, query)?[1..])
        })
    });
}
