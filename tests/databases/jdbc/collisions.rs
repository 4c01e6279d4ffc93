//! Two keys of a query that the table takes for one.

use super::support::refused;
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
        ],
    );
}

#[test]
fn mysql_and_mariadb_refuse_a_second_key_for_a_row() {
    let Some((mysql, mariadb)) = database::mysql().zip(database::mariadb()) else { return };
    refuses(&mysql, &ROUNDED);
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
