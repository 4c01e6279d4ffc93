//! What the log shows in another way than the table, or not at all.

use super::job::{COLUMNS, CREATE, both, fails, following, mirrors, start, text};
use crate::servers::database::Product;
use crate::servers::sql::Script;

#[test]
fn rows_before_a_rollback_to_a_savepoint_count_and_later_ones_do_not() {
    for db in both() {
        let mut job = following(&db, "");
        // With the temporary table, MariaDB logs the rows that are taken back.
        db.run(
            "BEGIN; CREATE TEMPORARY TABLE scratch (i INT); INSERT INTO t VALUES (2, 'two'); SAVEPOINT a;
             INSERT INTO t VALUES (3, 'three'); ROLLBACK TO a; COMMIT; INSERT INTO t VALUES (4, 'four')",
        );
        mirrors(&mut job, &db, "SELECT * FROM t");
    }
}

#[test]
fn a_swapped_table_and_a_redefined_generated_column_end_the_job() {
    for db in both() {
        let mut job = following(&db, "");
        db.run(
            "CREATE TABLE fresh LIKE t; INSERT INTO fresh VALUES (7, 'x'); RENAME TABLE t TO old, fresh TO t",
        );
        fails(&mut job, &["has taken the name of"]);
        db.run("DROP TABLE t; CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(9) AS (id + 1) STORED); INSERT INTO t (id) VALUES (1)");
        let mut job = start(&db, COLUMNS, "");
        job.wait_for("+I[1, 2]");
        db.run("ALTER TABLE t MODIFY v VARCHAR(9) AS (id + 2) STORED");
        fails(&mut job, &["generated column 'v'"]);
    }
}

#[test]
fn ddl_that_changes_values_in_passing_is_named() {
    const LIST: &str = "PARTITION BY LIST (id) (PARTITION p VALUES IN (1, 2))";
    for db in both() {
        for (columns, options, ddl, cause) in [
            (
                "v INT",
                LIST,
                "REORGANIZE PARTITION p INTO (PARTITION p VALUES IN (2))",
                "other lists of values",
            ),
            (
                "v TIMESTAMP NULL",
                "",
                "MODIFY v TIMESTAMP NOT NULL DEFAULT NOW(), ALGORITHM = COPY",
                "the current time",
            ),
            ("v CHAR(5) DEFAULT 'a'", "", "CONVERT TO CHARACTER SET binary", "to binary(5)"),
            (
                "d DECIMAL(8, 3) DEFAULT 1.26, e DOUBLE AS (d), v DOUBLE AS (e * 2)",
                "",
                "MODIFY d DECIMAL(8, 1)",
                "from 'e'",
            ),
            ("v INT", "", "DROP PRIMARY KEY, ADD CONSTRAINT k PRIMARY KEY (id, v DESC)", "given NOT NULL"),
        ] {
            db.run(&format!(
                "DROP TABLE IF EXISTS t; CREATE TABLE t (id INT PRIMARY KEY, {columns}) {options}; INSERT INTO t (id) VALUES (1)"
            ));
            let mut job = start(&db, COLUMNS, "");
            job.wait_for("+I[1, ");
            let mode = if ddl.contains("PRIMARY") { "SET sql_mode = '';" } else { "" };
            db.run(&format!("{mode} ALTER TABLE t {ddl}"));
            if options == LIST { job.wait_for(cause) } else { fails(&mut job, &[cause]) }
        }
    }
}

#[test]
fn ddl_that_keeps_the_values_ends_no_job() {
    for db in both() {
        db.run(
            "CREATE TABLE t (id INT, d DECIMAL(8, 1) DEFAULT 1, dd INT, v INT AS (d * 2) STORED, PRIMARY KEY (id));
             INSERT INTO t (id) VALUES (1)",
        );
        let mut job = start(&db, "id INT, v INT", "");
        job.wait_for("+I[1, 2]");
        db.run(
            "SET sql_mode = ''; ALTER TABLE t MODIFY d DECIMAL(10, 3), MODIFY dd TINYINT, DROP PRIMARY KEY, ADD PRIMARY KEY (id);
             INSERT INTO t (id, d) VALUES (2, 4)",
        );
        job.wait_for("+I[2, 8]");
        if db.product == Product::Mysql {
            db.run("DROP TABLE t; CREATE TABLE t (id INT PRIMARY KEY, v TIMESTAMP NULL); INSERT INTO t (id) VALUES (1)");
            let mut job = start(&db, COLUMNS, "");
            job.wait_for("+I[1, null]");
            let alter = "ALTER TABLE t MODIFY v TIMESTAMP NOT NULL DEFAULT NOW()";
            assert!(db.try_rows(alter).is_err());
            db.run(&format!("UPDATE t SET v = NOW(); {alter}; INSERT INTO t (id) VALUES (2)"));
            job.wait_for("+I[2, ");
        }
    }
}

#[test]
fn text_has_the_letters_that_the_server_shows() {
    for db in both() {
        db.run("CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(20) CHARACTER SET sjis); INSERT INTO t VALUES (1, '9時〜17時')");
        let mut job = start(&db, COLUMNS, "");
        job.wait_for("+I[1,");
        db.run("INSERT INTO t VALUES (2, '1−2‖¢'); DELETE FROM t WHERE id = 1");
        mirrors(&mut job, &db, "SELECT * FROM t");
    }
}

#[test]
fn a_system_zone_keeps_its_summer_time() {
    let zone = [("TZ", "Europe/Berlin")];
    let Some(server) = Product::Mariadb.own_with("--default-time-zone=SYSTEM", &zone) else { return };
    let db = server.database();
    db.run("CREATE TABLE t (id INT PRIMARY KEY, v TIMESTAMP NULL); INSERT INTO t VALUES (1, '2026-01-10 12:00:00')");
    assert_eq!(db.value("SELECT UNIX_TIMESTAMP('2026-07-10 02:00:00') % 86400"), "0");
    let mut job = start(&db, "id INT, v TIMESTAMP(0)", "");
    job.wait_for("+I[1, 2026-01-10T12:00");
    db.run("INSERT INTO t VALUES (2, '2026-07-10 12:00:00')");
    job.wait_for("+I[2, 2026-07-10T12:00");
}

#[test]
fn a_table_of_a_pattern_may_be_rotated() {
    for db in both() {
        db.run(&format!("{CREATE}; INSERT INTO t VALUES (1, 'one')"));
        let mut job =
            Script::start(&text(&db, COLUMNS, "").replace("'table-name' = 't'", "'table-name' = 't.*'"));
        job.wait_for("+I[1, one]");
        db.run(&format!("RENAME TABLE t TO t_old; {CREATE}; INSERT INTO t VALUES (2, 'two')"));
        mirrors(&mut job, &db, "SELECT * FROM t UNION ALL SELECT * FROM t_old");
    }
}

#[test]
fn an_edit_that_changes_the_values_of_earlier_rows_is_named() {
    let Some(db) = both().last() else { return };
    db.run("CREATE TABLE t (id INT PRIMARY KEY, v DECIMAL(9, 3)); INSERT INTO t VALUES (1, 1.456)");
    let copy = text(&db, "id INT, v DECIMAL(9, 2)", "");
    let sum = copy
        .replace("SELECT * FROM t", "SELECT 1, CAST(SUM(CAST(v AS DECIMAL(20, 3))) AS DECIMAL(9, 2)) FROM t");
    let run = |text: &str| {
        let mut job = Script::start(text);
        job.wait_for("[1, 1.46]");
        job.wait_for_checkpoint();
        job
    };
    let mut job = run(&sum);
    let wider = sum.replacen("DECIMAL(9, 2)", "DECIMAL(12, 2)", 1);
    job.restore_as(&wider);
    job.wait_for_checkpoint();
    job.restore_as(&wider.replace("(12, 2)", "(12, 3)"));
    fails(&mut job, &["`v` was read as DECIMAL(12, 2)"]);

    let mut job = run(&copy);
    job.restore_as(
        &text(&db, "id INT, v DECIMAL(9, 2)", ", 'server-time-zone' = 'Asia/Tokyo'")
            .replace("FROM t", "FROM t WHERE v > 5"),
    );
    job.wait_for("its filter has changed");
    db.run("INSERT INTO t VALUES (2, 7)");
    job.wait_for("[2, 7.00]");
}

#[test]
fn a_restore_keeps_the_time_zone_of_its_timestamps() {
    let Some(db) = both().last() else { return };
    db.run("CREATE TABLE t (id INT PRIMARY KEY, v TIMESTAMP NULL); INSERT INTO t VALUES (1, FROM_UNIXTIME(3600))");
    let within =
        |zone: &str| text(&db, "id INT, v TIMESTAMP(0)", &format!(", 'server-time-zone' = '{zone}'"));
    let mut job = Script::start(&within("Asia/Tokyo"));
    job.wait_for("+I[1, 1970-01-01");
    job.wait_for_checkpoint();
    job.restore_as(&within("+09:00"));
    job.wait_for_checkpoint();
    job.restore_as(&within("Europe/Berlin"));
    fails(&mut job, &["the column 'v' of", "would have other values in Europe/Berlin"]);
}
