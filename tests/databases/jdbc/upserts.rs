//! Sinks with a key.

use super::support::{FAST, numbers, refused};
use crate::servers::database;
use crate::servers::sql::{Script, run_sql};

#[test]
fn updates_and_deletes_reach_their_keys() {
    let Some(db) = database::postgres() else { return };
    db.run(
        "CREATE TABLE counts (tag char(4), price numeric(5, 1), n int, kept text DEFAULT 'new', UNIQUE (price, tag));
         INSERT INTO counts VALUES ('t''0', 0.3, -1, 'old');
         CREATE TABLE keys (k int GENERATED ALWAYS AS IDENTITY PRIMARY KEY)",
    );
    let one_by_one =
        "'sink.buffer-flush.max-rows' = '1', 'sink.buffer-flush.interval' = '0', 'sink.max-retries' = '3'";
    run_sql(&format!(
        "{};
         CREATE TABLE counts (tag STRING, price DECIMAL(5, 2), n BIGINT, PRIMARY KEY (tag, price) NOT ENFORCED) WITH ({}, {one_by_one});
         CREATE TABLE `keys` (k BIGINT PRIMARY KEY NOT ENFORCED) WITH ({}, {one_by_one});
         CREATE VIEW few AS SELECT n % 3 AS k, COUNT(*) AS c FROM numbers GROUP BY n % 3 HAVING COUNT(*) < 4;
         EXECUTE STATEMENT SET BEGIN
           INSERT INTO counts SELECT 't''' || CAST(k AS STRING), k + 0.25, c FROM few;
           INSERT INTO `keys` SELECT k FROM few;
         END;",
        numbers(10, "'rows-per-second' = '20'"),
        db.jdbc("counts"),
        db.jdbc("keys"),
    ))
    .succeeded();
    assert_eq!(db.rows("SELECT * FROM counts ORDER BY tag"), ["t'0 |0.3|3|old", "t'2 |2.3|3|new"]);
    assert_eq!(db.rows("SELECT * FROM keys ORDER BY k"), ["0", "2"]);
}

#[test]
fn a_delete_finds_the_key_that_the_server_has_trimmed_or_rounded() {
    let Some(db) = database::postgres() else { return };
    db.run("CREATE TABLE t (s varchar(2), i interval(0), PRIMARY KEY (s, i))");
    run_sql(&format!(
        "{};
         CREATE TABLE t (s STRING, i STRING, PRIMARY KEY (s, i) NOT ENFORCED)
           WITH ({}, 'sink.buffer-flush.max-rows' = '1', 'sink.buffer-flush.interval' = '0');
         INSERT INTO t SELECT CAST(n % 3 AS STRING) || '    ', '1.6 seconds' FROM numbers
           GROUP BY CAST(n % 3 AS STRING) || '    ' HAVING COUNT(*) < 4",
        numbers(10, "'rows-per-second' = '20'"),
        db.jdbc("t"),
    ))
    .succeeded();
    assert_eq!(db.rows("SELECT s FROM t ORDER BY s"), ["0 ", "2 "]);
}

#[test]
fn refusals_name_the_row_the_column_and_the_remedy() {
    let Some(db) = database::postgres() else { return };
    db.run("CREATE TABLE t (id int PRIMARY KEY, s varchar(3), n int2, d numeric(3, 1))");
    let script = |key: &str, more: &str, rows: &str| {
        let table = format!(
            "(id INT, s STRING, n INT, d DOUBLE, PRIMARY KEY ({key}) NOT ENFORCED) WITH ({}{more})",
            db.jdbc("t")
        );
        format!("CREATE TABLE t {table}; INSERT INTO t VALUES {rows};")
    };
    let bad = [
        ("(2, 'long', 0, 0)", "'s'"),
        ("(3, 'a', 70000, 0)", "'n'"),
        ("(4, 'a', 0, 100)", "'d'"),
        ("(5, CHR(0), 0, 0)", "'s'"),
    ];
    for (row, column) in bad {
        refused(
            &script("id", "", row),
            &["refuses the row", &format!("column {column}"), "sink.dead-letter.path"],
        );
    }
    refused(
        &script("s", "", "(1, 'a', 0, 0)"),
        &["no unique index", r#"ALTER TABLE "public"."t" ADD UNIQUE ("s")"#],
    );
    let rows = format!("(1, 'a', 0, 0), {}, (6, 'b', 0, 0)", bad.map(|row| row.0).join(", "));
    run_sql(&script("id", ", 'sink.skip-bad-rows' = 'true'", &rows)).succeeded();
    assert_eq!(db.rows("SELECT id FROM t ORDER BY id"), ["1", "6"]);
}

#[test]
fn a_read_only_server_is_waited_for() {
    let Some(db) = database::postgres() else { return };
    db.run(&format!(
        "CREATE TABLE t (n int PRIMARY KEY); ALTER DATABASE {} SET default_transaction_read_only = on",
        db.name
    ));
    let table = format!("CREATE TABLE t (n BIGINT PRIMARY KEY NOT ENFORCED) WITH ({})", db.jdbc("t"));
    let mut script =
        Script::start(&format!("{}; {table}; INSERT INTO t SELECT * FROM numbers;", numbers(100, FAST)));
    script.wait_for("turn off default_transaction_read_only");
    db.named("postgres").run(&format!("ALTER DATABASE {} RESET ALL", db.name));
    script.wait().succeeded();
    assert_eq!(db.value("SELECT count(*) FROM t"), "100");
}
