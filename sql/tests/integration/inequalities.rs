//! Joins and subqueries that find their rows in order, against plans that test every pair.

use crate::harness::{BATCH, FOUR_TASKS, STREAMING, TINY_BUDGET, Way, check_all, in_each_way, same_rows};

/// `t` has 400 inserts. Each row of `u` changes several times. Values repeat, and some are NULL or NaN.
pub const TABLES: &str = "
    CREATE TABLE numbers (id BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000',
      'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '399');
    CREATE VIEW t AS SELECT id, MOD(id, 3) AS k, x, x + MOD(id * id, 17) AS y, CAST(x AS DECIMAL(30, 3)) AS m,
      CASE x WHEN 7 THEN CAST('NaN' AS DOUBLE) WHEN 8 THEN -0E0 ELSE CAST(x AS DOUBLE) END AS d,
      TIMESTAMP '2024-01-01 00:00:00.123' + x * INTERVAL '0.7' SECOND AS ts,
      REPEAT('long prefix ', CAST(MOD(id, 3) AS INT)) || CAST(x AS STRING) AS s
    FROM (SELECT id, NULLIF(MOD(id * 37, 101) - 50, 3) AS x FROM numbers);
    CREATE TABLE timed (id BIGINT, k AS MOD(id, 3), x AS NULLIF(MOD(id * 37, 101), 3), y AS MOD(id * 41, 120),
      ts AS TIMESTAMP '2024-01-01 00:00:00.123' + MOD(id * 7, 50) * INTERVAL '0.7' SECOND, WATERMARK FOR ts AS ts - INTERVAL '1' DAY)
    WITH ('connector' = 'datagen', 'rows-per-second' = '1000000',
      'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '399');
    CREATE VIEW e AS SELECT * FROM timed WHERE id <> 5;
    CREATE VIEW w AS SELECT * FROM TUMBLE(TABLE timed, DESCRIPTOR(ts), INTERVAL '20' SECOND);
    CREATE VIEW v AS SELECT DISTINCT * FROM t;
    CREATE VIEW u AS SELECT MOD(id, 60) AS g, SUM(x) AS total, MOD(COUNT(x), 3) AS c, MAX(ts) AS latest
      FROM t GROUP BY MOD(id, 60);";

#[test]
fn a_comparison_with_a_changing_scalar_gives_the_batch_result() {
    let queries = [
        "SELECT id, s FROM t WHERE x > (SELECT AVG(x) FROM t)",
        "SELECT k FROM t WHERE (SELECT MIN(x) + 20 FROM t) >= x",
        "SELECT id FROM t WHERE d >= (SELECT CAST(COUNT(*) - 400 AS DOUBLE) FROM t)",
        "SELECT id FROM t WHERE d < (SELECT MAX(CAST(x AS DOUBLE)) / 2 FROM t)",
        "SELECT id FROM t WHERE m <= (SELECT MAX(m) FROM t WHERE id < 3)",
        "SELECT id FROM t WHERE s < (SELECT MAX(s) FROM t WHERE k = 1)",
        "SELECT id FROM t WHERE x > (SELECT MAX(x) FROM t HAVING COUNT(*) < 200)",
        "SELECT g, total FROM u WHERE total > (SELECT AVG(total) FROM u)",
        "SELECT COUNT(*), SUM(c) FROM u WHERE c >= (SELECT MAX(c) FROM u)",
        "SELECT g FROM (SELECT AVG(total) AS a FROM u) JOIN u ON a > total",
        "SELECT id, s FROM t a WHERE x > 2 * (SELECT AVG(x) FROM t WHERE k = a.k)",
        "SELECT g FROM u a WHERE total <= (SELECT AVG(total) FROM u WHERE c = a.c)",
        "SELECT a.id FROM t a JOIN (SELECT x, MAX(s) AS s FROM t GROUP BY x) b ON a.y = b.x AND a.s < b.s",
        "SELECT id FROM t a WHERE NOT EXISTS (SELECT * FROM v WHERE k = a.k AND x > a.y)",
        "SELECT id FROM t a WHERE NOT EXISTS (SELECT * FROM v WHERE MOD(x, 5) = MOD(a.x, 7) AND a.d >= d)",
        "SELECT id FROM t a WHERE NOT EXISTS (SELECT * FROM v WHERE x IS NOT DISTINCT FROM a.x AND id < a.id)",
        "SELECT g FROM u a WHERE EXISTS (SELECT * FROM u WHERE c = a.c AND total < a.total)",
        "SELECT g, EXISTS (SELECT * FROM u WHERE total > a.total) FROM u a",
        "SELECT a.id, b.s FROM t a LEFT JOIN v b ON a.k = b.k AND b.x > a.y WHERE b.k IS NULL AND a.id > 9",
        "SELECT b.g FROM u a RIGHT JOIN u b ON a.c = b.c AND b.total > a.total WHERE a.total IS NULL",
    ];
    let tiny = Way { batch_rows: 7, ..TINY_BUDGET };
    check_all("dynamic filters", &queries, |query| {
        let plan = STREAMING.table(TABLES, &format!("EXPLAIN {query}"))?.concat();
        assert!(plan.contains("DynamicFilter"), "{plan}");
        let wanted = BATCH.table(TABLES, query)?;
        in_each_way(query, &[&STREAMING, &FOUR_TASKS, &tiny], &|way| {
            same_rows(&wanted, &way.table(TABLES, query)?)
        })
    });
}

pub const SMALL_BUDGET: Way = Way { batch_rows: 50, ..TINY_BUDGET };

const CONDITIONS: [&str; 59] = [
    "a.x BETWEEN b.x AND b.y",
    "b.x > a.x AND b.x < a.y",
    "a.k = b.k AND b.x > a.x + 80",
    "a.d <= b.d AND a.id + b.id < 60",
    "a.m >= b.m AND a.x <= b.y AND a.k <> b.k",
    "a.s > b.s AND a.y < b.x - 70",
    "b.x <> 0 AND a.x > 100 / b.x + 70",
    "a.k = b.k AND a.id < b.id AND a.x + 1 = b.x",
    "ABS(a.x - b.m) <= 2",
    "a.x - b.y BETWEEN -3 AND -2.5",
    "ABS(a.d / 10 - b.d / 10) <= 0.1",
    "2 = b.x - a.x",
    "ABS(TIMESTAMPDIFF(SECOND, a.ts, b.ts)) < 2",
    "TIMESTAMPDIFF(SECOND, CAST(a.ts AS TIMESTAMP(9)), CAST(b.ts AS TIMESTAMP(6))) BETWEEN -3 AND -2",
    "TIMESTAMPDIFF(MINUTE, b.ts, a.ts) >= 1",
    "TIMESTAMPDIFF(DAY, CAST(b.ts AS DATE), a.ts) = 1 AND a.id + b.id < 99",
    "a.s LIKE b.s || '%'",
    "b.s LIKE REPLACE(REPLACE(a.s, '1', '_'), '-', '%')",
    "STARTSWITH(a.s || 'é', LEFT(b.s, CAST(b.y AS INT)))",
    "a.k = b.k AND a.s = SUBSTRING(b.s, 1, CHAR_LENGTH(a.s))",
    "a.x > b.y + 60 AND a.id > b.id",
    "a.s < b.s AND a.d + 80 < b.d",
    "a.d < b.d AND b.m < a.m + 2",
    "a.id + b.id < 150 AND (a.x > b.x OR b.x = a.x AND a.id > b.id)",
    "a.m < b.m - 90 OR a.m <= b.m - 90 AND a.k = 1 OR a.x > 48 AND b.x > 48 AND a.x < b.x",
    "a.x > 20 AND b.y < 9 AND ABS(a.x - b.x) < 30 AND a.s LIKE LEFT(b.s, 3) || '%'",
    "a.id + b.id < 150 AND (a.k < b.k OR a.k = b.k AND a.x >= b.x)",
    "a.id + b.id < 150 AND (a.k > b.k OR a.k >= b.k AND a.s > b.s) AND a.y > b.y",
    "a.id + b.id < 150 AND (a.d < b.d OR b.d = a.d AND 100 / (a.y + 99) > b.k)",
    "a.id + b.id < 150 AND a.x >= b.x - 9 AND (a.x < b.y OR b.y IS NULL)",
    "a.id + b.id < 150 AND (b.ts IS NULL OR b.ts <= a.ts) AND (a.m <= b.m + 3 OR a.m IS NULL)",
    "a.id + b.id < 150 AND (CAST(a.ts AS DATE) > CAST(b.ts AS DATE) OR CAST(b.ts AS DATE) IS NULL)",
    "a.m + b.x = 0",
    "ABS(a.d / 10 + b.d / 10) <= 0.1",
    "a.x + b.y BETWEEN a.k AND 2.5",
    "ABS(a.m - b.m) <= 0.05 * a.x",
    "ABS(a.d / 10 - b.d / 10) <= b.d / 500",
    "ABS(a.x - b.x) < 1 / (a.k * 1E0) AND a.id < 40",
    "TIMESTAMPDIFF(SECOND, a.ts, b.ts) BETWEEN a.k - 1 AND b.k",
    "SQRT(POWER(a.d - b.d, 2) + POWER(a.y - b.y, 2)) <= 5",
    "SQRT((a.x - b.x) * (a.x - b.x) + ABS(a.k - b.k)) <= b.k",
    "(a.m - b.m) * (a.m - b.m) + ABS(a.y - b.y) <= 4",
    "POWER(a.d * 1E-200 - b.d * 1E-200, 2) = 0 AND a.id < 9",
    "POWER(a.x - b.x, 2) + (a.y - 60) < -90",
    "GREATEST(a.x, b.x) < LEAST(a.y, b.y, -30)",
    "NOT (a.y < b.x OR a.x >= b.y OR a.k = b.k)",
    "NOT (a.d < b.d OR a.d > b.d + 1)",
    "a.id < 40 AND a.id BETWEEN COALESCE(b.x, a.id) AND COALESCE(b.y, a.x, 0)",
    "ABS(a.m - b.m) / NULLIF(b.m, 0) < 0.05 AND a.id < 40",
    "a.x / NULLIF(b.y, 0) = 2",
    "a.x / NULLIF(b.m, 0) BETWEEN -1.5 AND -1.25",
    "(a.d - b.d) / b.d BETWEEN -0.1 AND 0",
    "CAST(a.d AS FLOAT) / CAST(b.x AS FLOAT) > 3",
    "TIMESTAMPDIFF(SECOND, a.ts, b.ts) / 3 = 0",
    "a.x BETWEEN b.x AND b.x + 2 OR a.y BETWEEN b.y - 1 AND b.y",
    "a.id < 40 AND (a.x BETWEEN b.x AND b.y OR b.x BETWEEN a.x AND a.y OR a.k = b.y)",
    "a.id < 40 AND a.x BETWEEN SYMMETRIC b.x AND b.y",
    "a.id < b.id AND ABS(a.x - b.x) / 4 <= 0",
    "a.id <> b.id AND TIMESTAMPDIFF(SECOND, a.ts, b.ts) / 3.0 BETWEEN -0.666667 AND 0.333333",
];

/// The same condition, in which no inequality can be found.
pub fn hidden(condition: &str) -> String {
    format!("CASE WHEN {condition} THEN a.id + b.id >= 0 ELSE FALSE END")
}

#[test]
fn a_streaming_join_finds_the_pairs_of_its_inequalities() {
    let changing = "(SELECT g AS id, c AS k, total AS x, total + c AS y FROM u)";
    let mut queries = Vec::from_iter(CONDITIONS.map(|on| (["t", "t"], on)));
    queries.extend([0, 1, 7, 11].map(|at| ([changing, "t"], CONDITIONS[at])));
    for (([left, right], condition), kind) in queries.into_iter().zip(["", "FULL", "LEFT"].iter().cycle()) {
        let query = |on| {
            format!(
                "SELECT COUNT(*), COUNT(a.id), SUM(a.id * b.id) FROM {left} a {kind} JOIN {right} b ON {on}"
            )
        };
        let wanted = BATCH.table(TABLES, &query(hidden(condition))).unwrap();
        let query = query(condition.into());
        in_each_way(&query, &[&SMALL_BUDGET], &|way| same_rows(&wanted, &way.table(TABLES, &query)?))
            .unwrap();
    }
}

#[test]
fn an_interval_join_finds_the_pairs_of_further_inequalities() {
    for (at, kind) in [(0, "FULL"), (1, "LEFT"), (7, "RIGHT"), (20, "")] {
        let query = |on| {
            format!(
                "SELECT COUNT(*), COUNT(a.id), SUM(a.id * b.id) FROM e a {kind} JOIN e b
                 ON b.ts BETWEEN a.ts - INTERVAL '30' SECOND AND a.ts + INTERVAL '20' SECOND AND {on}"
            )
        };
        let [wanted, query] = [hidden(CONDITIONS[at]), CONDITIONS[at].into()].map(query);
        assert!(
            STREAMING.table(TABLES, &format!("EXPLAIN {query}")).unwrap().concat().contains("IntervalJoin")
        );
        same_rows(&BATCH.table(TABLES, &wanted).unwrap(), &SMALL_BUDGET.table(TABLES, &query).unwrap())
            .unwrap();
    }
}

#[test]
fn a_window_join_finds_the_pairs_of_its_inequalities() {
    for (at, kind) in [(0, "FULL"), (1, "LEFT"), (2, "RIGHT"), (7, ""), (11, "FULL")] {
        let query = |on| {
            format!(
                "SELECT COUNT(*), COUNT(a.id), SUM(a.id * b.id) FROM w a {kind} JOIN w b
                 ON a.window_start = b.window_start AND a.window_end = b.window_end AND {on}"
            )
        };
        let [wanted, query] = [hidden(CONDITIONS[at]), CONDITIONS[at].into()].map(query);
        assert!(
            STREAMING.table(TABLES, &format!("EXPLAIN {query}")).unwrap().concat().contains("WindowJoin")
        );
        same_rows(&STREAMING.table(TABLES, &wanted).unwrap(), &STREAMING.table(TABLES, &query).unwrap())
            .unwrap();
    }
}

#[test]
fn a_subquery_over_the_rows_up_to_a_value_is_one_pass() {
    let by_time = [
        "SELECT id, (SELECT MAX(ts) FROM e WHERE k = a.k AND ts < a.ts) FROM t a",
        "SELECT id, (SELECT SUM(x) + COUNT(*) FILTER (WHERE id > 50) FROM e WHERE a.ts >= ts AND k = a.k) FROM t a",
        "SELECT id FROM t a WHERE 2 > (SELECT COUNT(y) FROM e WHERE y IS NOT DISTINCT FROM a.x AND ts < a.ts)",
        "SELECT g, (SELECT AVG(x) FROM e WHERE k = a.c AND ts <= a.latest) FROM u a",
        "SELECT id, (SELECT y FROM e WHERE k = a.k AND ts <= a.ts ORDER BY ts DESC, id LIMIT 1) FROM t a",
        "SELECT a.id, b.* FROM t a, LATERAL (SELECT id, x FROM e WHERE k = a.k AND ts > a.ts ORDER BY ts, id DESC LIMIT 1) b",
        "SELECT a.g, b.id FROM u a LEFT JOIN LATERAL (SELECT id FROM e WHERE ts < a.latest ORDER BY ts DESC, id LIMIT 1) b ON TRUE",
    ];
    same_as_without_rules(&by_time, "Over(", &[&FOUR_TASKS, &BATCH, &SMALL_BUDGET]);
    let in_batch_mode = [
        "SELECT id, (SELECT COUNT(*) FROM v WHERE x > a.y) FROM t a",
        "SELECT id, (SELECT SUM(CASE WHEN id < 9 THEN 1 ELSE 2000000000 END) FROM v WHERE k = a.k AND id < a.id) FROM t a WHERE id < 9",
        "SELECT id, (SELECT AVG(m) FROM v WHERE x = a.x AND s >= a.s) FROM t a",
        "SELECT id FROM t a WHERE EXISTS (SELECT * FROM u b WHERE g = a.id AND 9 < (SELECT COUNT(*) FROM v WHERE k = a.k AND x < b.c))",
    ];
    same_as_without_rules(&in_batch_mode, "Over(", &[&BATCH]);
    let too_large = "SELECT (SELECT SUM(2000000000) FROM v WHERE k = a.k AND id < a.id) FROM t a";
    assert!(BATCH.table(TABLES, too_large).unwrap_err().contains("a SUM overflows INT"));
}

#[test]
fn a_subquery_over_a_band_of_its_own_stream_is_one_pass() {
    let recent = "k = a.k AND ts <= a.ts AND ts > a.ts - INTERVAL '7' SECOND";
    let queries = [
        &format!("SELECT id, (SELECT COUNT(*) FROM e WHERE {recent}) FROM timed a"),
        "SELECT id, (SELECT MAX(x) - AVG(y) FROM timed WHERE x = a.x AND ts < a.ts AND ts >= a.ts - INTERVAL '9.1' SECOND) FROM timed a",
        "SELECT id, (SELECT SUM(x) FROM e WHERE k = a.k AND ts BETWEEN a.ts - INTERVAL '30' SECOND AND a.ts - INTERVAL '9' SECOND)
         FROM timed a",
        "SELECT id FROM timed a WHERE 9 > (SELECT COUNT(x) FROM e WHERE k = a.k AND ts > a.ts AND ts <= a.ts + INTERVAL '3' SECOND)",
        "SELECT id, (SELECT COUNT(DISTINCT MOD(x, 9)) FROM e WHERE k = a.k AND TIMESTAMPDIFF(SECOND, ts, a.ts) BETWEEN 0 AND 1) FROM timed a",
    ];
    same_as_without_rules(&queries, "Over(", &[&FOUR_TASKS, &SMALL_BUDGET]);
    let passes = |query: String| {
        STREAMING.table(TABLES, &format!("EXPLAIN {query}")).unwrap().concat().matches("Over(").count()
    };
    let two = format!(
        "SELECT (SELECT SUM(x) FROM e WHERE {recent}), (SELECT MIN(y) FROM timed WHERE {recent}) FROM timed a"
    );
    assert_eq!(passes(two), 2);
    // Few outer rows make few pairs, while each row would pay for its whole band.
    for outer in ["t", "(SELECT * FROM timed WHERE x = 7)", "(SELECT y AS k, ts FROM timed)"] {
        assert_eq!(
            passes(format!("SELECT (SELECT COUNT(*) FROM e WHERE {recent}) FROM {outer} a")),
            0,
            "{outer}"
        );
        assert_eq!(
            passes(format!(
                "SELECT (SELECT COUNT(DISTINCT x) FROM e WHERE k = a.k AND ts < a.ts) FROM {outer} a"
            )),
            0
        );
    }
}

#[test]
fn distinct_aggregates_and_deviations_of_earlier_rows_are_one_pass() {
    let queries = [
        "SELECT id, (SELECT COUNT(DISTINCT MOD(y, 11)) + SUM(DISTINCT x) FROM e WHERE k = a.k AND ts < a.ts) FROM timed a",
        "SELECT id FROM t a WHERE y > (SELECT AVG(x) - STDDEV(x) FROM e WHERE k = a.k AND ts < a.ts)",
        "SELECT id, (SELECT VAR_POP(CAST(CHAR_LENGTH(CAST(y AS STRING)) AS DECIMAL(12, 2))) FROM e
           WHERE k = a.k AND ts BETWEEN a.ts - INTERVAL '2' SECOND AND a.ts) FROM timed a",
        // The deviation of the first two rows overflows, but nobody asks for it.
        "SELECT id, (SELECT STDDEV(CASE id WHEN 0 THEN -2000000000 WHEN 150 THEN 2000000000 ELSE 0 END) FROM e
           WHERE k = a.k AND ts < a.ts) FROM t a WHERE x > 20",
    ];
    same_as_without_rules(&queries, "Over(", &[&FOUR_TASKS, &BATCH, &SMALL_BUDGET]);
}

#[test]
fn a_rank_with_a_limit_keeps_its_ties() {
    let ranks = [
        ("t", "RANK() OVER (PARTITION BY k ORDER BY x DESC)", "r <= 3"),
        ("t", "DENSE_RANK() OVER (ORDER BY x, k)", "r < 6 AND r > 1"),
        ("u", "RANK() OVER (ORDER BY c, total DESC)", "r = 1"),
        ("u", "DENSE_RANK() OVER (PARTITION BY c ORDER BY total)", "4 >= r"),
    ];
    let queries = ranks
        .map(|(from, rank, top)| format!("SELECT * FROM (SELECT *, {rank} AS r FROM {from}) WHERE {top}"));
    same_as_without_rules(&queries.each_ref().map(String::as_str), "limit=[", &[&FOUR_TASKS, &SMALL_BUDGET]);
}

/// The plan of the first way must have this `step`.
fn same_as_without_rules(queries: &[&str], step: &str, ways: &[&Way]) {
    let plainly = format!("SET 'table.optimizer.rules-enabled' = 'false'; {TABLES}");
    check_all(step, queries, |query| {
        let plan = ways[0].table(TABLES, &format!("EXPLAIN {query}"))?.concat();
        assert!(plan.contains(step), "{plan}");
        let wanted = BATCH.table(&plainly, query)?;
        in_each_way(query, ways, &|way| same_rows(&wanted, &way.table(TABLES, query)?))
    });
}

#[test]
fn a_batch_join_finds_the_pairs_of_its_inequalities() {
    let forms = [
        "SELECT COUNT(*), COUNT(a.id), SUM(a.id * b.id) FROM A a FULL JOIN B b ON (?)",
        "SELECT id FROM A a WHERE EXISTS (SELECT * FROM B b WHERE (?))",
        "SELECT id FROM A a WHERE NOT EXISTS (SELECT * FROM B b WHERE (?))",
    ];
    check_all("range joins", &CONDITIONS, |condition| {
        for (form, sides) in forms.iter().flat_map(|form| [(form, ["t", "SMALL"]), (form, ["SMALL", "t"])]) {
            let form = form
                .replace(" A a", &format!(" {} a", sides[0]))
                .replace(" B b", &format!(" {} b", sides[1]));
            let form = form.replace("SMALL", "(SELECT * FROM t WHERE MOD(id, 10) < 4)");
            let hidden = form.replace('?', &hidden(condition));
            same_rows(&BATCH.table(TABLES, &hidden)?, &BATCH.table(TABLES, &form.replace('?', condition))?)?;
        }
        Ok(())
    });
}
