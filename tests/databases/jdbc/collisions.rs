//! Two keys of a query that the table takes for one.

use super::support::{numbers, refused};
use crate::servers::database::{self, Database, Product};
use crate::servers::sql::{Script, run_sql};

const FOLDED: &str =
    "CREATE COLLATION folded (provider = icu, locale = 'und-u-ks-level2', deterministic = false)";
const COLLIDES: &str = "it would replace the row of another key";

fn table(db: &Database, key: &str, options: &str) -> String {
    format!("CREATE TABLE t (k {key} PRIMARY KEY NOT ENFORCED, n BIGINT) WITH ({}{options});", db.jdbc("t"))
}

fn counts(db: &Database, key: &str, [one, other]: [&str; 2], options: &str) -> String {
    format!(
        "{} INSERT INTO t SELECT CAST(k AS {key}), COUNT(*) FROM (VALUES ('{one}'), ('{other}'), ('{other}')) v (k)
           GROUP BY CAST(k AS {key})",
        table(db, key, options)
    )
}

fn refuses(db: &Database, cases: &[(&str, &str, [&str; 2])]) {
    for (at, (column, key, keys)) in cases.iter().enumerate() {
        db.run(&format!("DROP TABLE IF EXISTS t; CREATE TABLE t (k {column} PRIMARY KEY, n INT)"));
        let (mode, size) = [("batch", 10), ("streaming", 1), ("batch", 1), ("streaming", 10)][at % 4];
        let job = counts(db, key, *keys, &format!(", 'sink.buffer-flush.max-rows' = '{size}'"));
        refused(&format!("SET 'execution.runtime-mode' = '{mode}'; {job}"), &[COLLIDES, "the column 'k'"]);
    }
}

const ROUNDED: [(&str, &str, [&str; 2]); 5] = [
    ("DECIMAL(5, 1)", "DECIMAL(9, 3)", ["-1.25", "-1.3"]),
    ("DECIMAL(5, 1)", "DOUBLE", ["1.26", "1.3"]),
    ("DATE", "TIMESTAMP(3)", ["2024-01-01 00:00:00", "2024-01-01 23:00:00"]),
    ("TIME(0)", "TIME(3)", ["10:00:00", "10:00:00.4"]),
    ("CHAR(5)", "STRING", ["a", "a "]),
];

#[test]
fn postgres_refuses_a_second_key_for_a_row() {
    let Some(db) = database::postgres() else { return };
    db.run(FOLDED);
    refuses(&db, &ROUNDED);
    refuses(
        &db,
        &[
            ("TEXT COLLATE folded", "STRING", ["Berlin", "berlin"]),
            ("TEXT COLLATE folded", "STRING", ["true", "TRUE"]),
            ("TIMESTAMP(0)", "TIMESTAMP(3)", ["2024-01-01 00:00:00.6", "2024-01-01 00:00:01"]),
            ("REAL", "DOUBLE", ["16777216", "16777217"]),
            ("UUID", "STRING", [&"a".repeat(32), &"A".repeat(32)]),
        ],
    );
    db.run("DROP TABLE t; CREATE TABLE t (k TEXT, n INT); CREATE UNIQUE INDEX ON t (k COLLATE folded)");
    refused(&counts(&db, "STRING", ["a", "A"], ""), &[COLLIDES]);
}

#[test]
fn mysql_and_mariadb_refuse_a_second_key_for_a_row() {
    let Some((mysql, mariadb)) = database::mysql().zip(database::mariadb()) else { return };
    refuses(&mysql, &ROUNDED);
    refuses(&mysql, &[("ENUM('a')", "STRING", ["a", "A"]), ("DOUBLE(5, 1)", "DOUBLE", ["1.26", "1.3"])]);
    for (db, fraction) in [(&mysql, "00.6"), (&mariadb, "01.6")] {
        refuses(
            db,
            &[
                ("VARCHAR(9)", "STRING", ["Berlin", "berlin"]),
                ("VARCHAR(9) CHARSET latin1", "STRING", ["Jose", "José"]),
                ("VARCHAR(9) COLLATE utf8mb4_bin", "STRING", ["a", "a "]),
                (
                    "DATETIME",
                    "TIMESTAMP(3)",
                    [&format!("2024-01-01 00:00:{fraction}"), "2024-01-01 00:00:01"],
                ),
            ],
        );
    }
}

#[test]
fn a_query_is_checked_whatever_makes_its_keys() {
    let Some(db) = database::mysql() else { return };
    db.run("CREATE TABLE t (k VARCHAR(9) PRIMARY KEY, n INT)");
    let rows = "(VALUES ('Berlin', TIMESTAMP '2024-01-01 00:00:00'), ('berlin', TIMESTAMP '2024-01-01 00:00:01')) v (k, ts)";
    for query in [
        format!("SELECT COALESCE(NULLIF(k, ''), '?'), COUNT(*) FROM {rows} GROUP BY k"),
        format!("SELECT k, COUNT(*) FROM {rows} GROUP BY k, TUMBLE(ts, INTERVAL '1' DAY)"),
    ] {
        refused(
            &format!(
                "SET 'execution.runtime-mode' = 'batch'; {} INSERT INTO t {query}",
                table(&db, "STRING", "")
            ),
            &[COLLIDES],
        );
    }
}

#[test]
fn keys_that_change_their_spelling_in_several_tasks_end_right_or_are_refused() {
    let Some(db) = database::mysql() else { return };
    db.run("CREATE TABLE t (k VARCHAR(9) PRIMARY KEY, n INT)");
    let ended = run_sql(&format!(
        "SET 'parallelism.default' = '3'; {}; {}
         INSERT INTO t SELECT IF(MAX(n) > 2000, 'k', 'K') || CAST(n % 2000 AS STRING), MAX(n) FROM numbers GROUP BY n % 2000",
        numbers(4000, "'rows-per-second' = '8000'"),
        table(&db, "STRING", ", 'sink.buffer-flush.max-rows' = '20'")
    ));
    match ended.code {
        Some(0) => assert_eq!(db.value("SELECT COUNT(*) FROM t WHERE ASCII(k) = ASCII('k')"), "2000"),
        _ => assert!(ended.stderr.contains(COLLIDES), "{ended:?}"),
    }
}

#[test]
fn an_endless_job_writes_no_key_that_would_be_rounded() {
    let Some((source, target)) = Product::Postgres.database().zip(database::mysql()) else { return };
    source.run("CREATE TABLE t (k timestamp(3) PRIMARY KEY, n INT); ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES ('2024-01-01', 1)");
    target.run("CREATE TABLE t (k DATETIME PRIMARY KEY, n INT)");
    let mut script = Script::start(&format!(
        "CREATE TABLE s (k TIMESTAMP(3) PRIMARY KEY NOT ENFORCED, n INT) WITH ({}); {} INSERT INTO t SELECT * FROM s",
        source.cdc("t"),
        table(&target, "TIMESTAMP(3)", "")
    ));
    let rows = |_: &Script| target.rows("SELECT MICROSECOND(k), n FROM t ORDER BY n");
    script.eventually(rows, ["0|1"]);
    source.run("INSERT INTO t VALUES ('2024-01-02 00:00:00.1', 2)");
    script.wait_for("its key would be rounded");
    target.run("ALTER TABLE t MODIFY k DATETIME(3)");
    script.restore();
    script.eventually(rows, ["0|1", "100000|2"]);
    target.run("ALTER TABLE t MODIFY k DATETIME");
    script.restore();
    source.run("DELETE FROM t WHERE n = 2");
    script.wait_for("its key would be rounded");
}

#[test]
fn two_instants_with_one_local_time_collide() {
    for (product, column) in [(Product::Postgres, "TIMESTAMP(3)"), (Product::Mysql, "DATETIME(3)")] {
        let Some(db) = product.database() else { return };
        db.run(&format!("CREATE TABLE t (k {column} PRIMARY KEY, n INT)"));
        let query = "SELECT TO_TIMESTAMP_LTZ(s, 0), COUNT(*) FROM (VALUES (1729987200), (1729990800)) v (s) GROUP BY TO_TIMESTAMP_LTZ(s, 0)";
        let table = table(&db, "TIMESTAMP_LTZ(3)", "");
        refused(
            &format!("SET 'table.local-time-zone' = 'Europe/Berlin'; {table} INSERT INTO t {query}"),
            &[COLLIDES],
        );
    }
}

#[test]
fn the_table_decides_for_rows_without_a_key_and_if_it_is_told_to() {
    let Some(db) = database::mysql() else { return };
    db.run("CREATE TABLE t (k VARCHAR(9) PRIMARY KEY, n INT UNIQUE); INSERT INTO t VALUES ('A', 0)");
    let rows = "INSERT INTO t SELECT k, 7 FROM (VALUES ('a'), ('a')) v (k)";
    run_sql(&format!("{} {rows}", table(&db, "STRING", ""))).succeeded();
    assert_eq!(db.rows("SELECT * FROM t"), ["a|7"]);
    let batch = |options| {
        format!("SET 'execution.runtime-mode' = 'batch'; {}", counts(&db, "STRING", ["a", "A"], options))
    };
    run_sql(&batch(", 'sink.skip-bad-rows' = 'true'")).succeeded();
    assert_eq!(db.rows("SELECT * FROM t"), ["a|1"]);
    run_sql(&batch(", 'sink.on-key-collision' = 'overwrite'")).succeeded();
    assert_eq!(db.value("SELECT COUNT(*) FROM t"), "1");
}

#[test]
fn a_stream_goes_on_once_the_column_has_a_binary_collation() {
    let Some((source, target)) = Product::Postgres.database().zip(database::mysql()) else { return };
    source.run(
        "CREATE TABLE orders (id INT PRIMARY KEY, city TEXT); ALTER TABLE orders REPLICA IDENTITY FULL;
         INSERT INTO orders VALUES (1, 'berlin')",
    );
    target.run("CREATE TABLE t (k VARCHAR(9) PRIMARY KEY, n INT)");
    let mut script = Script::start(&format!(
        "CREATE TABLE orders (id INT PRIMARY KEY NOT ENFORCED, city STRING) WITH ({}); {}
         INSERT INTO t SELECT city, COUNT(*) FROM orders WHERE city IS NOT NULL GROUP BY city",
        source.cdc("orders"),
        table(&target, "STRING", "")
    ));
    let rows = |_: &Script| target.rows("SELECT * FROM t ORDER BY n");
    script.eventually(rows, ["berlin|1"]);
    source.run("UPDATE orders SET city = 'Berlin'");
    script.eventually(rows, ["Berlin|1"]);
    source.run("INSERT INTO orders VALUES (2, 'BERLIN'), (3, 'BERLIN')");
    script.wait_for("give it the collation utf8mb4_0900_bin");
    assert_eq!(rows(&script), ["Berlin|1"]);
    target.run("ALTER TABLE t MODIFY k VARCHAR(9) COLLATE utf8mb4_0900_bin");
    script.restore();
    script.eventually(rows, ["Berlin|1", "BERLIN|2"]);
}

#[test]
fn a_referenced_row_changes_its_spelling() {
    let Some((source, target)) = database::mysql().zip(database::mysql()) else { return };
    let create = "CREATE TABLE t (k VARCHAR(9) PRIMARY KEY, n INT)";
    source.run(&format!("{create}; INSERT INTO t VALUES ('ann', 1)"));
    target.run(&format!(
        "{create}; CREATE TABLE child (k VARCHAR(9), FOREIGN KEY (k) REFERENCES t (k) ON UPDATE CASCADE)"
    ));
    let mut script = Script::start(&format!(
        "CREATE TABLE s (k STRING PRIMARY KEY NOT ENFORCED, n INT) WITH ({}); {} INSERT INTO t SELECT * FROM s",
        source.cdc("t"),
        table(&target, "STRING", "")
    ));
    script.eventually(|_| target.rows("SELECT k FROM t"), ["ann"]);
    target.run("INSERT INTO child VALUES ('ann')");
    source.run("UPDATE t SET k = 'Ann'");
    script.eventually(|_| target.rows("SELECT * FROM t, child"), ["Ann|1|Ann"]);
}
