//! Hash joins give the rows of the general operators: for every type of key, on disk, and over shared subplans.

use std::fmt::Write;

use crate::harness::{BATCH, Way, check_all, in_each_way, same_rows};

const GENERAL: Way =
    Way { name: "general", tasks: 1, more: "SET 'table.optimizer.rules-enabled' = 'false';", ..BATCH };
const SMALL_BATCHES: Way = Way { name: "small batches", tasks: 3, batch_rows: 7, ..BATCH };
const ON_DISK: Way = Way {
    name: "on disk",
    tasks: 1,
    more: "SET 'state.backend.type' = 'rocksdb'; SET 'state.backend.rocksdb.memory.fixed-per-slot' = '1 mb';",
    ..BATCH
};

fn agrees(ways: &[&Way], setup: &str, sql: &str) -> Result<(), String> {
    let wanted = GENERAL.table(setup, sql)?;
    assert!(wanted.len() > 1, "{sql} has no rows");
    in_each_way(sql, ways, &|way| same_rows(&wanted, &way.table(setup, sql)?))
}

/// A table of the numbers from 0, in a file.
fn numbers(directory: &tempfile::TempDir, name: &str, count: usize) -> String {
    let path = directory.path().join(name);
    let lines = (0..count).fold(String::new(), |mut lines, number| {
        _ = writeln!(lines, "{number}");
        lines
    });
    std::fs::write(&path, lines).unwrap();
    format!(
        "CREATE TABLE {name} (n INT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');",
        path.display()
    )
}

#[test]
fn keys_of_every_type_match_as_in_the_general_join() {
    let directory = tempfile::tempdir().unwrap();
    let keys = [
        "k > 2",
        "CAST(k - 3 AS TINYINT)",
        "CAST(k - 3 AS BIGINT) * 2000000000000000000",
        "CAST(k AS DECIMAL(38, 20))",
        "CAST(CASE k WHEN 0 THEN '0.0' WHEN 1 THEN '-0.0' WHEN 2 THEN 'NaN' ELSE CAST(k AS STRING) END AS DOUBLE)",
        "REPEAT('abcde', k)",
        "TIMESTAMPADD(SECOND, k, TIMESTAMP '2026-01-01 00:00:00')",
        "ARRAY[k, k / 2]",
        "ROW(REPEAT('abcde', k), k / 2)",
    ];
    let table = numbers(&directory, "t", 30);
    check_all("keys", &keys, |key| {
        let setup = format!(
            "{table} CREATE VIEW v AS SELECT n, {key} AS k FROM (SELECT n, NULLIF(MOD(n, 7), 6) AS k FROM t);"
        );
        let join = |on: &str| {
            format!(
                "SELECT a.n, CAST(a.k AS STRING), b.n, CAST(b.k AS STRING) FROM (SELECT * FROM v WHERE n < 20) a FULL JOIN (SELECT * FROM v WHERE n > 25 OR n < 3) b ON {on}"
            )
        };
        let sql = format!(
            "{} UNION ALL {}",
            join("a.k = b.k"),
            join("a.k IS NOT DISTINCT FROM b.k AND a.n <> b.n")
        );
        agrees(&[&BATCH], &setup, &sql)
    });
}

#[test]
fn a_small_side_is_broadcast_only_where_its_rows_do_not_come_out_alone() {
    let directory = tempfile::tempdir().unwrap();
    let setup = numbers(&directory, "big", 400) + &numbers(&directory, "small", 9);
    let queries = [
        "SELECT * FROM big b LEFT JOIN small s ON b.n = s.n * 60",
        "SELECT * FROM big b RIGHT JOIN small s ON b.n = s.n * 60",
        "SELECT * FROM big b FULL JOIN small s ON b.n > s.n * 60 + 380",
        "SELECT * FROM small s LEFT JOIN big b ON b.n > s.n * 60 + 380",
        "SELECT * FROM small s WHERE NOT EXISTS (SELECT 1 FROM big b WHERE b.n / 100 = s.n)",
        "SELECT * FROM small s WHERE NULLIF(n, 8) NOT IN (SELECT n / 100 FROM big)",
        "SELECT COUNT(*) FROM small s WHERE n NOT IN (SELECT NULLIF(n, 399) / 100 FROM big)",
        "SELECT * FROM small s WHERE NULLIF(n, 8) NOT IN (SELECT n FROM big WHERE n < 0)",
        "SELECT * FROM small s WHERE 7 NOT IN (SELECT n / 100 FROM big)",
    ];
    check_all("joins", &queries, |sql| agrees(&[&SMALL_BATCHES], &setup, sql));
}

#[test]
fn joins_over_shared_subplans_end() {
    let directory = tempfile::tempdir().unwrap();
    let setup = numbers(&directory, "t", 1500)
        + "CREATE TABLE once (n INT) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '1499');
           CREATE VIEW x AS SELECT a.n FROM t a JOIN t b ON a.n = b.n;
           CREATE VIEW y AS SELECT a.n FROM t a LEFT JOIN t b ON a.n = b.n + 1;";
    let queries = [
        "SELECT COUNT(*), SUM(a.n) FROM once a JOIN once b ON a.n = b.n + 1",
        "SELECT COUNT(*), SUM(a.n) FROM x a JOIN (SELECT MAX(n) AS n FROM x) b ON a.n < b.n",
        "SELECT COUNT(*), SUM(n) FROM (SELECT a.n FROM x a JOIN (SELECT * FROM y WHERE n = 5) b ON a.n = b.n
           UNION ALL SELECT a.n FROM y a JOIN (SELECT * FROM x WHERE n = 6) b ON a.n = b.n)",
    ];
    check_all("joins", &queries, |sql| agrees(&[&SMALL_BATCHES], &setup, sql));
}

#[test]
fn a_join_of_text_beyond_its_budget_gives_the_same_rows() {
    let directory = tempfile::tempdir().unwrap();
    let setup = numbers(&directory, "t", 8000)
        + "CREATE VIEW v AS SELECT n, REPEAT('key', 20) || CAST(NULLIF(n, 5) AS STRING) AS k, ARRAY[CAST(n AS STRING)] AS items FROM t;";
    let sql = "SELECT COUNT(*), COUNT(a.k), COUNT(b.k), SUM(CAST(a.items[1] AS INT) - b.n), SUM(CHAR_LENGTH(b.k))
               FROM (SELECT * FROM v WHERE MOD(n, 5) <> 1) a FULL JOIN (SELECT * FROM v WHERE MOD(n, 7) <> 1) b ON a.k = b.k";
    agrees(&[&ON_DISK], &setup, sql).unwrap();
}

#[test]
fn a_file_is_scanned_for_each_side_of_a_join_but_once_for_a_union() {
    let directory = tempfile::tempdir().unwrap();
    let scans = |sql: &str| {
        BATCH
            .table(&numbers(&directory, "t", 3), &format!("EXPLAIN {sql}"))
            .unwrap()
            .concat()
            .matches("Scan(")
            .count()
    };
    assert_eq!(scans("SELECT * FROM t a JOIN t b ON a.n = b.n"), 2);
    assert_eq!(scans("SELECT n FROM t UNION ALL SELECT n + 1 FROM t"), 1);
    assert_eq!(
        scans("WITH s AS (SELECT n, COUNT(*) c FROM t GROUP BY n) SELECT * FROM s a JOIN s b ON a.n = b.c"),
        1
    );
}
