//! `MATCH_RECOGNIZE` where Flink has no answer to record, and patterns in a whole DataStream job.

use flott::prelude::*;
use flott_cep::{Pattern, Patterns};

use crate::harness::{BATCH, NO_RULES, STREAMING, TINY_BUDGET, Way, check_all, in_each_way, same_rows};

const TABLES: &str = "
    CREATE TABLE t (i BIGINT, k AS 'hot', ts AS TO_TIMESTAMP_LTZ(i, 3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND
    ) WITH ('connector' = 'datagen', 'rows-per-second' = '10000000',
      'fields.i.kind' = 'sequence', 'fields.i.start' = '1', 'fields.i.end' = '3000');
    SET 'table.exec.pattern.max-partial-matches' = '40';";

/// The limit of partial matches also proves that the work for a row is bounded.
const CASES: [(&str, &str); 5] = [
    ("SUM(A.i) AS n PATTERN (A+ B) DEFINE A AS A.i < 3000", "2999 | 8995500500"),
    ("COUNT(A.*) AS n PATTERN (A+ B) WITHIN INTERVAL '0.1' SECOND DEFINE A AS MOD(A.i, 1000) > 0", "297 | 14850"),
    (
        "SUM(U.i) + CHAR_LENGTH(CLASSIFIER()) AS n AFTER MATCH SKIP PAST LAST ROW PATTERN (A B{,5} Cc) SUBSET U = (A, Cc)
         DEFINE A AS A.i = 1, B AS B.i < 4",
        "1 | 7",
    ),
    ("RUNNING LAST(PREV(A.i, 5)) AS n PATTERN (A) DEFINE A AS PREV(A.i, 2) = 8", "error: cannot contain"),
    ("FINAL PREV(LAST(A.i), 5) AS n PATTERN (A) DEFINE A AS PREV(A.i, 2) = 8", "1 | 5"),
];

fn query(clauses: &str) -> String {
    format!("SELECT COUNT(*), SUM(n) FROM t MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES {clauses})")
}

#[test]
fn patterns_give_the_answers_worked_out_by_hand() {
    let spilling = Way { batch_rows: 200, ..TINY_BUDGET };
    check_all("patterns", &CASES, |(clauses, wanted)| {
        in_each_way(clauses, &[&BATCH, &spilling, &NO_RULES], &|way| match (
            way.table(TABLES, &query(clauses)),
            wanted.strip_prefix("error: "),
        ) {
            (Err(error), Some(wanted)) if error.contains(wanted) => Ok(()),
            (found, _) => same_rows(&[wanted.to_string()], &found?[1..]),
        })
    });
}

#[test]
fn a_row_is_not_tested_against_partial_matches_that_it_cannot_move() {
    let within = "WITHIN INTERVAL '1' MINUTE DEFINE";
    let cases = [
        ("C.i - A.i AS n PATTERN (A B*? C) DEFINE C AS C.i >= 2 * A.i".into(), "1500 | 1125750"),
        ("COUNT(B.*) AS n PATTERN (A B+ C) DEFINE B AS B.i + A.i < 3000".into(), "1499 | 2247001"),
        (
            "C.i AS n PATTERN (A B*? C) DEFINE C AS CAST(C.i AS STRING) = CAST(A.i AS STRING) || '0'".into(),
            "300 | 451500",
        ),
        (
            "C.i - A.i AS n PATTERN (A B*? C) DEFINE C AS TIMESTAMPDIFF(SECOND, C.ts, A.ts) = -2 AND 9 / C.i = 0".into(),
            "1000 | 2000000",
        ),
        // One row tells nothing of any partial match.
        (
            "C.i AS n PATTERN (A B*? C) DEFINE C AS 1E0 / (C.i - 2000E0) - A.i * 1E0 = -0.999E0".into(),
            "1 | 3000",
        ),
        // All others wait for the first row, and could each end at any later one.
        (format!("C.i - A.i AS n PATTERN (A B*? C) {within} C AS C.i > A.i AND A.i > 1"), "2998 | 2998"),
    ];
    check_all("parked matches", &cases, |(clauses, wanted): &(String, &str)| {
        in_each_way(clauses, &[&BATCH, &Way { batch_rows: 200, ..TINY_BUDGET }], &|way| {
            same_rows(&[wanted.to_string()], &way.table(TABLES, &query(clauses))?[1..])
        })
    });
}

#[test]
fn a_start_gets_its_first_match_however_long_that_waits() {
    // The first row never matches, and holds back all others.
    let cases = [
        ("C.i - A.i AS n PATTERN (A B*? C) DEFINE C AS C.i > A.i + 1 AND A.i > 1", "2997 | 5994"),
        ("C.i - A.i AS n PATTERN (A B*? C) DEFINE A AS A.i < 9, C AS C.i < 20 AND A.i > 1", "7 | 7"),
        ("COUNT(B.*) AS n PATTERN (A B*? C*? D) DEFINE A AS A.i < 4, D AS D.i = 6 AND A.i > 1", "2 | 5"),
        ("COUNT(B.*) AS n PATTERN (A B? C*? D) DEFINE A AS A.i < 4, D AS D.i = 6 AND A.i > 1", "2 | 2"),
    ];
    let setup = format!("{TABLES} RESET 'table.exec.pattern.max-partial-matches';");
    check_all("waiting matches", &cases, |(clauses, wanted)| {
        in_each_way(clauses, &[&BATCH, &Way { batch_rows: 200, ..TINY_BUDGET }], &|way| {
            same_rows(&[wanted.to_string()], &way.table(&setup, &query(clauses))?[1..])
        })
    });
}

#[test]
fn a_start_keeps_one_partial_match_for_each_future() {
    let funnel = |skip: &str, within: &str, last: &str| {
        format!(
            "B.i - A.i AS n AFTER MATCH SKIP {skip} PATTERN (A X*? B Y*? C) {within}
             DEFINE A AS MOD(A.i, 4) = 1, B AS MOD(B.i, 100) = 0, C AS {last}"
        )
    };
    // Each match has the last B before its C.
    let cases = [
        (funnel("PAST LAST ROW", "", "C.i = 2999"), "1 | 2899"),
        (funnel("TO NEXT ROW", "", "C.i = 2999"), "725 | 1051975"),
        (funnel("PAST LAST ROW", "WITHIN INTERVAL '2' SECOND", "C.i = 2999"), "1 | 1899"),
        // No two starts have the same future, so they are parked.
        (funnel("TO NEXT ROW", "", "C.i = 2999 AND C.i > A.i + 2000"), "250 | 600250"),
    ];
    let setup = format!(
        "{TABLES} RESET 'table.exec.pattern.max-partial-matches'; SET 'table.exec.pattern.max-rows' = '3000';"
    );
    check_all("funnels", &cases, |(clauses, wanted): &(String, &str)| {
        in_each_way(clauses, &[&BATCH, &Way { batch_rows: 200, ..TINY_BUDGET }], &|way| {
            same_rows(&[wanted.to_string()], &way.table(&setup, &query(clauses))?[1..])
        })
    });
}

#[test]
fn matches_at_the_end_of_the_input_are_not_late() {
    let query = "WITH m AS (SELECT * FROM t MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES MATCH_ROWTIME() AS rt
        PATTERN (A B*? C) DEFINE A AS A.i < 5, C AS C.i = A.i + 1 AND A.i > 1))
        SELECT COUNT(*), MAX(rt) = TO_TIMESTAMP_LTZ(3000, 3)
        FROM TABLE(TUMBLE(TABLE m, DESCRIPTOR(rt), INTERVAL '0.1' SECOND)) GROUP BY window_start, window_end";
    in_each_way(query, &[&BATCH, &Way { batch_rows: 200, ..STREAMING }], &|way| {
        same_rows(&["3 | TRUE".into()], &way.table(TABLES, query)?[1..])
    })
    .unwrap();
}

/// Prices that fall with a few jumps, so that many partial matches wait. Some are NULL, zero, NaN or infinite.
const PRICES: &str = "
    CREATE TABLE ids (i BIGINT, ts AS TO_TIMESTAMP_LTZ(i, 3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND
    ) WITH ('connector' = 'datagen', 'rows-per-second' = '10000000',
      'fields.i.kind' = 'sequence', 'fields.i.start' = '1', 'fields.i.end' = '600');
    CREATE VIEW prices AS SELECT *, CAST(x AS DECIMAL(9, 2)) AS m, 'p' || CAST(MOD(x * x, 997) AS STRING) AS s,
      CASE MOD(i, 97) WHEN 3 THEN CAST('NaN' AS DOUBLE) WHEN 5 THEN CAST('-Infinity' AS DOUBLE) ELSE x / 4E0 END AS d
    FROM (SELECT i, ts, CASE WHEN MOD(i, 41) <> 7 THEN 250 - i + MOD(i * i, 11) + MOD(i * 37, 211) * CAST(MOD(i, 43) = 0 AS INT) END AS x
      FROM ids);";

#[test]
fn parked_partial_matches_end_as_if_each_were_tested() {
    let patterns = [
        ("A B*? C", "C AS C.x > A.x + 20"),
        ("A B*? C", "C AS (C.d - A.d) / ABS(A.d) > 0.3 OR C.d * A.d < -4000"),
        ("A B*? C", "C AS ABS(C.m - A.m * 0.5) < 0.6 AND NOT C.i < A.i + 70"),
        ("A B+? C", "B AS (B.x > A.x + 90) IS NOT TRUE, C AS C.s = A.s AND C.i > A.i + 60"),
        ("A B*? C D", "C AS C.x >= A.x + 9, D AS D.x < C.x - 60 OR A.x IS NULL"),
        ("A B*? C D*? E", "C AS C.x > A.x + 30, E AS E.x < C.x - 250 AND E.i > A.i + 99"),
        ("A B+ C", "B AS B.d <> A.d + 20 AND COALESCE(B.x, LAST(B.x, 1), A.x) < COALESCE(A.x, 999) + 60"),
        (
            "A B+ C",
            "B AS CASE WHEN B.x IS NULL THEN TRUE ELSE B.x - PREV(B.x) < FIRST(B.i, 2) + 40 END IS NOT FALSE",
        ),
        (
            "A B*? C",
            "C AS TIMESTAMPDIFF(MILLISECOND, A.ts, C.ts) > A.x AND (C.ts - A.ts) SECOND > INTERVAL '0.1' SECOND",
        ),
        ("A{2} B+ C", "B AS MOD(B.i, A.i + 150) > 0 AND B.i <= SUM(A.i) + 100"),
    ];
    let skips = ["TO NEXT ROW", "PAST LAST ROW", "TO LAST C"];
    let cases = Vec::from_iter(patterns.iter().enumerate().flat_map(|(at, (pattern, define))| {
        [(skips[0], "1"), (skips[1 + at % 2], "0.2")].map(|(skip, seconds)| {
            format!(
                "SELECT * FROM prices MATCH_RECOGNIZE (ORDER BY ts MEASURES A.i AS a, SUM(B.x) AS b, C.i AS c, LAST(i) AS z,
                 MATCH_ROWTIME() AS t AFTER MATCH SKIP {skip} PATTERN ({pattern}) WITHIN INTERVAL '{seconds}' SECOND DEFINE {define})"
            )
        })
    }));
    check_all("parked matches", &cases, |query| {
        // Without rules no condition is typed, so nothing is parked.
        let wanted = Way { batch_rows: 600, ..NO_RULES }.table(PRICES, query)?;
        assert!(wanted.len() > 1, "{query} proves nothing");
        in_each_way(query, &[&STREAMING], &|way| same_rows(&wanted, &way.table(PRICES, query)?))
    });
}

#[test]
fn a_pattern_that_cannot_go_on_says_why() {
    let setup = format!("{TABLES} SET 'table.exec.pattern.max-rows' = '500';");
    for (clauses, wanted) in [
        (
            "A.i AS n PATTERN (A+ B) DEFINE A AS SUM(A.i) > 0",
            "(A+ B) for the key (hot) holds more than 40 partial",
        ),
        (
            "A.i AS n PATTERN (A B* C) DEFINE A AS A.i = 1",
            "more than 500 rows or partial matches; end them with WITHIN",
        ),
        ("A.i AS n PATTERN (A B*? C) DEFINE C AS MOD(C.i, A.i) < 0", "holds more than 40 partial"),
        ("A.i AS n PATTERN (A B) DEFINE B AS B.i / (A.i - 7) > 0", "division by zero"),
        ("A.i AS n PATTERN (A B*? C) DEFINE C AS 9 / (C.i - A.i - 300) > 9", "division by zero"),
        (
            "A.i AS n PATTERN (A B+ C) DEFINE B AS B.i >= A.i, C AS 9 / (C.i - A.i - 300) > 9",
            "division by zero",
        ),
        (
            "A.i AS n PATTERN (A B*? C+ D) DEFINE C AS MOD(C.i, 2) = 0 AND C.i > A.i, D AS D.i < 0",
            "holds more than 40 partial",
        ),
        ("COUNT(DISTINCT A.i) AS n PATTERN (A B) DEFINE B AS TRUE", "DISTINCT in an aggregate"),
    ] {
        let error = STREAMING.table(&setup, &query(clauses)).unwrap_err();
        assert!(error.contains(wanted), "{error}");
    }
}

#[test]
fn a_data_stream_job_finds_orders_without_payment() -> flott::Result<()> {
    /// An order, whether this is its payment, and the time.
    type Event = (u32, bool, i64);
    let unpaid = Pattern::begin("order")
        .when(|event: &Event| !event.1)
        .not_followed_by("payment")
        .when(|event| event.1);
    let events: Vec<Event> =
        vec![(1, false, 10), (2, false, 20), (1, true, 50), (3, false, 60), (2, true, 500)];
    let env = flott::env()?;
    env.set_parallelism(2);
    let strategy = WatermarkStrategy::bounded_out_of_orderness(Duration::from_secs(1))
        .with_timestamp(|event: &Event| event.2);
    let orders =
        env.from_collection(events).assign_timestamps_and_watermarks(strategy).key_by(|event| event.0);
    let matches = orders.pattern("unpaid", &unpaid.within(Duration::from_millis(100)))?.matches();
    let mut found =
        matches.map(|one| (one.events("order")[0].0, one.timestamp_ms)).execute_and_collect("unpaid")?;
    found.sort_unstable();
    assert_eq!(found, [(2, 120), (3, 160)]);
    Ok(())
}
