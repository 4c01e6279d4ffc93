//! Batch grouping sets that aggregate by all keys first, against those that copy each row.

use crate::harness::{BATCH, NO_RULES, Way, check_all, same_rows};

const TABLES: &str = "
    CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000',
      'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '499');
    CREATE VIEW t AS SELECT NULLIF(MOD(n, 4), 3) AS a, CAST(MOD(n, 7) AS STRING) AS b, x, 2000000000 + x AS large,
      CAST(x AS TINYINT) AS tiny, CAST(x / 7.0 AS DECIMAL(9, 2)) AS m, CAST(x / 7.0 AS DECIMAL(20, 9)) AS fine,
      CAST(x AS DOUBLE) / 4 AS d, CAST(x AS FLOAT) AS f
    FROM (SELECT n, CASE WHEN MOD(n, 7) > 0 THEN MOD(n * 37, 101) - 60 END AS x FROM numbers);";

const CALLS: &str = "COUNT(*), COUNT(x), SUM(x), SUM(m), SUM(d), MIN(b), MAX(x), AVG(x), AVG(large), AVG(tiny), AVG(m), AVG(fine),
    AVG(d), AVG(f), AVG(x) FILTER (WHERE x > 38), COUNT(*) FILTER (WHERE x > 38), GROUPING(a, b)";

#[test]
fn sets_of_groups_give_the_rows_of_sets_of_rows() {
    let cases = [
        (2, format!("SELECT a, b, {CALLS} FROM t GROUP BY ROLLUP (a, b)")),
        (2, format!("SELECT a, b, {CALLS} FROM t WHERE x > 99 GROUP BY CUBE (a, b)")),
        (
            2,
            format!(
                "SELECT {CALLS}, GROUP_ID() FROM t GROUP BY GROUPING SETS ((a, b), (b, a), (b), ()) HAVING COUNT(x) > 0"
            ),
        ),
        (2, "SELECT a + 1, b FROM t GROUP BY b, ROLLUP (a + 1)".into()),
        (1, format!("SELECT {CALLS} FROM t GROUP BY GROUPING SETS ((a), (b))")),
        (1, "SELECT a, COUNT(DISTINCT x), SUM(x) FROM t GROUP BY ROLLUP (a)".into()),
        (2, "SELECT a, AVG(CAST(x AS BIGINT)) FROM t GROUP BY ROLLUP (a)".into()),
    ];
    check_all("rollups", &cases, |(aggregates, query)| {
        let plan = BATCH.table(TABLES, &format!("EXPLAIN {query}"))?.concat();
        assert_eq!(plan.matches("HashAggregate").count(), *aggregates, "{plan}");
        same_rows(&Way { more: NO_RULES.more, ..BATCH }.table(TABLES, query)?, &BATCH.table(TABLES, query)?)
    });
}

#[test]
fn a_branch_of_a_union_that_its_constant_rules_out_is_not_read() {
    let query =
        "EXPLAIN SELECT x FROM (SELECT 'a' AS kind, x FROM t UNION ALL SELECT 'b', 1) WHERE kind = 'b'";
    assert!(!BATCH.table(TABLES, query).unwrap().concat().contains("Scan"));
}
