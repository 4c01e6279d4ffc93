//! Temporal joins, lookups, `UNNEST` and `LATERAL` where Flink has no answer, and their plans. The answers are worked out
//! by hand.

use std::process::Command;

use crate::harness::{BATCH, SINGLE_ROWS, STREAMING, Way, check_all, in_each_way, same_rows};

const TABLES: &str = "
    CREATE TABLE t (
      id BIGINT, k AS MOD(id, 2), arrived AS PROCTIME(),
      ts AS CAST(TO_TIMESTAMP_LTZ(id * 1000, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '1' MINUTE
    ) WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '4');
    CREATE TABLE rates (
      currency STRING PRIMARY KEY NOT ENFORCED, rate DECIMAL(6, 2), desk STRING, ts TIMESTAMP(3), looked AS PROCTIME(),
      WATERMARK FOR ts AS ts - INTERVAL '5' SECOND
    ) WITH ('connector' = 'filesystem', 'path' = '$DATA/temporal_rates.csv', 'format' = 'csv', 'csv.null-literal' = '-');
    CREATE TABLE payments (id INT, currency STRING, amount INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND)
    WITH ('connector' = 'filesystem', 'path' = '$DATA/temporal_payments.csv', 'format' = 'csv', 'csv.null-literal' = '-');
    CREATE VIEW southern AS SELECT currency, rate * 100 AS cents FROM rates WHERE desk = 'south';
    CREATE VIEW lists AS SELECT id, CASE WHEN id < 3 THEN ARRAY[id, 2] END AS items FROM t;
    CREATE VIEW windows AS SELECT * FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '2' SECOND));";

fn tables() -> String {
    TABLES.replace("$DATA", &format!("{}/tests/slt/data", flott_testing::crate_folder()))
}

/// Rows are separated by commas.
const CASES: [(&str, &str); 14] = [
    // A version that the view filters out still ends the one before it.
    (
        "SELECT id, cents FROM payments p JOIN southern FOR SYSTEM_TIME AS OF p.ts r ON p.currency = r.currency",
        "3 | 111.00, 8 | 121.00, 11 | 1.00, 12 | 121.00",
    ),
    (
        "SELECT id, rate FROM payments p, rates FOR SYSTEM_TIME AS OF p.ts r WHERE p.currency = r.currency AND id < 4",
        "2 | 1.10, 3 | 1.11",
    ),
    (
        "SELECT id, cents FROM t JOIN southern FOR SYSTEM_TIME AS OF PROCTIME() ON currency = IF(id = 1, 'JPY', 'GBP')",
        "1 | 1.00",
    ),
    (
        "SELECT n, rate FROM (SELECT 'JPY' AS c, COUNT(*) AS n, PROCTIME() AS p FROM t)
         JOIN rates FOR SYSTEM_TIME AS OF p ON currency = c",
        "4 | 0.01",
    ),
    (
        "SELECT id, rate FROM t CROSS JOIN UNNEST(ARRAY['JPY']) AS u (c)
         JOIN rates FOR SYSTEM_TIME AS OF looked ON currency = c AND id = 2",
        "2 | 0.01",
    ),
    (
        "SELECT id, x FROM lists l, LATERAL (SELECT e * 2 AS x FROM UNNEST(l.items) AS u (e) WHERE e >= l.id)",
        "1 | 2, 1 | 4, 2 | 4, 2 | 4",
    ),
    (
        "SELECT id, (SELECT SUM(e) FROM UNNEST(l.items) AS u (e)) FROM lists l",
        "1 | 3, 2 | 4, 3 | NULL, 4 | NULL",
    ),
    (
        "SELECT id FROM lists l WHERE NOT EXISTS (SELECT 1 FROM UNNEST(l.items) AS u (e) WHERE e = 1)",
        "2, 3, 4",
    ),
    ("SELECT id, x FROM t LEFT JOIN LATERAL (SELECT id + k AS x) ON TRUE WHERE id < 3", "1 | 2, 2 | 2"),
    ("SELECT id, e FROM t RIGHT JOIN UNNEST(ARRAY[4, 5]) AS u (e) ON id = e", "4 | 4, NULL | 5"),
    ("SELECT id, (SELECT b.id FROM t b WHERE b.id = a.id + 3) FROM t a WHERE id < 3", "1 | 4, 2 | NULL"),
    (
        "SELECT a.id, b.id FROM t a LEFT JOIN t b ON a.id = b.id + 3
         AND a.arrived BETWEEN b.arrived - INTERVAL '1' HOUR AND b.arrived + INTERVAL '1' HOUR",
        "1 | NULL, 2 | NULL, 3 | NULL, 4 | 1",
    ),
    // The harness fails for the retraction of a row that is not there.
    (
        "SELECT k, n, CHAR_LENGTH(e) FROM (SELECT k, COUNT(*) AS n FROM t GROUP BY k), UNNEST(ARRAY[UUID()]) AS u (e)",
        "0 | 2 | 36, 1 | 2 | 36",
    ),
    (
        "SELECT COUNT(*) FROM (SELECT DISTINCT e FROM (SELECT k, COUNT(*) FROM t GROUP BY k), UNNEST(ARRAY[UUID()]) AS u (e))",
        "2",
    ),
];

#[test]
fn queries_give_the_answers_worked_out_by_hand() {
    check_all("cases", &CASES, |(query, wanted)| {
        let wanted = Vec::from_iter(wanted.split(", ").map(String::from));
        in_each_way(query, &[&BATCH, &SINGLE_ROWS], &|way| {
            same_rows(&wanted, &way.table(&tables(), query)?[1..])
        })
    });
}

#[test]
fn joins_that_time_bounds_only_insert() {
    let same_window = "a.window_start = b.window_start AND a.window_end = b.window_end";
    let bounds = |time| format!("a.{time} BETWEEN b.{time} AND b.{time} + INTERVAL '1' HOUR");
    let cases = [
        (
            format!(
                "SELECT id FROM windows a WHERE EXISTS (SELECT 1 FROM windows b WHERE a.id = b.k AND {same_window})"
            ),
            "WindowJoin",
        ),
        (
            format!(
                "SELECT id FROM windows a WHERE NOT EXISTS (SELECT 1 FROM windows b WHERE a.id = b.k AND {same_window})"
            ),
            "WindowJoin",
        ),
        (
            format!("SELECT id FROM windows a WHERE id NOT IN (SELECT k FROM windows b WHERE {same_window})"),
            "WindowJoin",
        ),
        (
            format!(
                "SELECT id FROM windows a WHERE EXISTS (SELECT 1 FROM windows b WHERE a.id > b.id AND {same_window})"
            ),
            "WindowJoin",
        ),
        (
            format!("SELECT a.id FROM t a FULL JOIN t b ON a.k = b.k AND {}", bounds("arrived")),
            "IntervalJoin",
        ),
        (
            format!(
                "SELECT COUNT(*) FROM t a JOIN t b ON a.k = b.k AND {} GROUP BY TUMBLE(b.ts, INTERVAL '1' HOUR)",
                bounds("ts")
            ),
            "IntervalJoin",
        ),
    ];
    check_all("plans", &cases, |(query, operator)| {
        let plan = STREAMING.table(&tables(), &format!("EXPLAIN {query}"))?.join("\n");
        let fits = plan.contains(operator) && !plan.contains("UB") && !plan.contains("bounded by the input");
        if fits { Ok(()) } else { Err(format!("{query}\n{plan}")) }
    });
}

#[test]
fn refusals_say_what_is_missing() {
    let cases = [
        ("payments p JOIN t FOR SYSTEM_TIME AS OF p.ts ON p.id = t.id", "declare a PRIMARY KEY"),
        ("payments p JOIN rates FOR SYSTEM_TIME AS OF p.ts ON amount = rate", "add one for 'currency'"),
        ("payments p JOIN rates FOR SYSTEM_TIME AS OF p.id ON TRUE", "needs a time attribute"),
        ("payments p RIGHT JOIN rates FOR SYSTEM_TIME AS OF p.ts ON TRUE", "only in inner and left joins"),
        ("rates FOR SYSTEM_TIME AS OF TIMESTAMP '2025-01-01 00:00:00'", "time travel"),
        ("t JOIN windows FOR SYSTEM_TIME AS OF t.arrived w ON t.id = w.id", "is not supported with a view"),
        ("t, UNNEST(id)", "but this is BIGINT"),
        ("lists, UNNEST(items, items)", "several collections"),
        ("lists FULL JOIN UNNEST(items) ON TRUE", "reads the left table is not supported"),
    ];
    check_all("refusals", &cases, |(from, wanted)| {
        match STREAMING.table(&tables(), &format!("SELECT 1 FROM {from}")) {
            Err(error) if error.contains(wanted) => Ok(()),
            other => Err(format!("{from}: {other:?}")),
        }
    });
}

#[test]
fn the_rows_of_one_task_keep_their_order_in_batch_mode() {
    let tables = "CREATE TABLE t (i BIGINT, k AS MOD(i, 5), ts AS TO_TIMESTAMP_LTZ(i, 3), WATERMARK FOR ts AS ts)
        WITH ('connector' = 'datagen', 'rows-per-second' = '5000', 'scan.parallelism' = '1',
          'fields.i.kind' = 'sequence', 'fields.i.start' = '1', 'fields.i.end' = '2000');
        CREATE VIEW latest AS SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM t) WHERE n = 1;
        CREATE TABLE o (k BIGINT PRIMARY KEY NOT ENFORCED, i BIGINT) WITH ('connector' = 'print');";
    // The view drops a version that a later one has overtaken.
    let query =
        "SELECT COUNT(*) FROM t JOIN latest FOR SYSTEM_TIME AS OF t.ts r ON t.k = r.k WHERE t.i - r.i = 0";
    let way = Way { tasks: 4, batch_rows: 7, ..BATCH };
    assert_eq!(way.table(tables, query).unwrap()[1..], ["2000"]);
    let output = Command::new(env!("CARGO_BIN_EXE_flott-sql"))
        .args(["-e", &format!("{} {tables} INSERT INTO o SELECT k, i FROM t", way.settings())])
        .env_remove(flott::client::COORDINATOR_VARIABLE)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let (mut tasks, values): (Vec<_>, Vec<_>) =
        text.lines().filter_map(|line| line.split_once("+I[3, ")).unzip();
    tasks.dedup();
    assert_eq!(tasks.len(), 1);
    assert_eq!(values, Vec::from_iter((3..2000).step_by(5).map(|i| format!("{i}]"))));
}
