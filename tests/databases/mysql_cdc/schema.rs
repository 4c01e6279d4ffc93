//! Tables that change while they are captured.

use super::job::{self, COLUMNS, both, fails, following, mirrors};
use crate::servers::database::Database;
use crate::servers::sql::Script;

/// The job is away for all of it, so the catalog cannot tell what the columns were in between.
pub fn follows_columns_by_name(database: &Database) {
    let mut job = following(database, "");
    job.wait_for_checkpoint();
    job.kill();
    let before = job.lines();
    database.run(&format!(
        "ALTER TABLE t ADD first INT DEFAULT 7 FIRST, ADD COLUMN `a,b` VARCHAR(200) COMMENT 'after, v' AFTER id, ADD INDEX (v);
         INSERT INTO t VALUES (8, 2, 'wrong', 'two');
         ALTER TABLE {}.t MODIFY v VARCHAR(300) CHARACTER SET gbk AFTER id, ADD hidden INT INVISIBLE, DROP first;
         INSERT INTO t VALUES (3, '中文', 'wrong');
         CREATE TABLE _t_gho LIKE t;
         ALTER /* gh-ost */ TABLE _t_gho MODIFY `a,b` VARCHAR(200) FIRST, MODIFY id BIGINT;
         INSERT INTO _t_gho (id, v) SELECT id, v FROM t;
         RENAME /* gh-ost */ TABLE t TO _t_del, _t_gho TO t;
         DROP TABLE _t_del;
         UPDATE t SET v = CONCAT(v, '!'), `a,b` = 'wrong';
         ALTER TABLE t DROP COLUMN `a,b`, CONVERT TO CHARACTER SET utf8mb4;
         UPDATE t SET v = CONCAT(v, 'é')",
        database.name
    ));
    job.restore();
    let all = |job: &Script| job::rows(&[before.clone(), job.lines()].concat());
    job.eventually(all, ["1|one!é", "2|two!é", "3|中文!é"]);
    database.run("ALTER TABLE t CHANGE v w VARCHAR(300)");
    fails(&mut job, &["the column 'v'", "dropped or renamed"]);
}

#[test]
fn added_columns_and_swapped_tables_are_harmless_and_a_lost_column_is_not() {
    both().for_each(|database| follows_columns_by_name(&database));
}

#[test]
fn a_narrowed_column_ends_the_job() {
    let Some(database) = both().last() else { return };
    database.run("CREATE TABLE t (id INT PRIMARY KEY, v DECIMAL(5, 2)); INSERT INTO t VALUES (1, 1.25)");
    let mut job = job::start(&database, COLUMNS, "");
    job.wait_for_lines(1);
    database.run("ALTER TABLE t MODIFY v DECIMAL(5, 1)");
    fails(&mut job, &["from decimal(5,2) to decimal(5,1)"]);
}

#[test]
fn a_widening_ends_a_job_that_reads_the_text_of_the_column() {
    let Some(database) = both().last() else { return };
    database.run("CREATE TABLE t (id INT NOT NULL, v TIME); INSERT INTO t VALUES (1, '10:00')");
    let mut job = job::start(&database, &format!("{COLUMNS}, PRIMARY KEY (id) NOT ENFORCED"), "");
    job.wait_for_lines(1);
    database.run("ALTER TABLE t MODIFY v TIME(3)");
    fails(&mut job, &["from time to time(3)", "no unique index keeps the declared PRIMARY KEY"]);
}

#[test]
fn a_truncation_ends_the_job_unless_it_is_skipped() {
    for (database, statement) in both().zip(["TRUNCATE t", "DROP TABLE t"]) {
        let mut job = following(&database, "");
        job.wait_for_checkpoint();
        database.run(&format!("{statement}; CREATE TABLE IF NOT EXISTS t (v TEXT, id INT); INSERT INTO t (id, v) VALUES (2, 'two')"));
        fails(&mut job, &["was truncated", "'scan.on-truncate' = 'skip'"]);
        job.restore_as(&job::text(&database, COLUMNS, ", 'scan.on-truncate' = 'skip'"));
        job.eventually(|job| job.lines(), ["+I[2, two]"]);
    }
}

#[test]
fn shards_with_odd_names_and_other_tables_share_one_reader() {
    let Some(database) = both().last() else { return };
    let name = &database.name;
    database.run(&format!(
        "CREATE TABLE `订单;'``_1` (id INT PRIMARY KEY, v TEXT); INSERT INTO `订单;'``_1` VALUES (1, 'a');
         {}; INSERT INTO t VALUES (1, 'shop');
         CREATE USER {name}; GRANT SELECT ON {name}.* TO {name}; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO {name}",
        job::CREATE
    ));
    let reader = database.as_user(name, "");
    let mut job = Script::start(&format!(
        "CREATE TABLE orders ({COLUMNS}, db STRING METADATA FROM 'database_name' VIRTUAL, shard STRING METADATA FROM 'table_name' VIRTUAL)
           WITH ({}, 'server-id' = '5400');
         CREATE TABLE t ({COLUMNS}) WITH ({}, 'server-id' = '5401-5404');
         CREATE TABLE printed (db STRING, shard STRING, a STRING, b STRING) WITH ('connector' = 'print');
         INSERT INTO printed SELECT db, shard, orders.v, t.v FROM orders JOIN t ON orders.id = t.id;",
        reader.cdc("订单.*_[0-9]+"),
        reader.cdc("t")
    ));
    job.wait_for_lines(1);
    database.run(
        "CREATE TABLE `订单_2` (v TEXT, id INT); INSERT INTO `订单_2` VALUES ('b', 1);
         CREATE TABLE made (id INT PRIMARY KEY, v TEXT); INSERT INTO made VALUES (1, 'c'); RENAME TABLE made TO `订单_3`;
         UPDATE t SET v = 'store'",
    );
    let wanted = ["订单;'`_1|a", "订单_2|b", "订单_3|c"].map(|row| format!("{name}|{row}|store"));
    job.eventually(|job| job::rows(&job.lines()), wanted);
    let readers = format!(
        "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = '{name}' AND COMMAND LIKE 'Binlog Dump%'"
    );
    job.eventually(|_| database.value(&readers), "1");
}

#[test]
fn a_dropped_shard_is_only_warned_of_but_a_truncated_one_ends_the_job() {
    let Some(database) = both().last() else { return };
    database.run(&format!("{}; CREATE TABLE t1 LIKE t; INSERT INTO t1 VALUES (1, 'old')", job::CREATE));
    let mut job = Script::start(
        &job::text(&database, COLUMNS, "").replace("'table-name' = 't'", "'table-name' = 't[0-9]*'"),
    );
    job.wait_for_lines(1);
    database.run("DROP TABLE t1; INSERT INTO t VALUES (2, 'new')");
    job.eventually(|job| job.lines(), ["+I[1, old]", "+I[2, new]"]);
    job.wait_for("t1' was dropped; the job keeps its rows");
    database.run("TRUNCATE t");
    fails(&mut job, &["was truncated"]);
}

#[test]
fn a_shard_that_is_renamed_while_the_job_is_away_is_not_read_again() {
    let Some(database) = both().last() else { return };
    database.run(&format!("{}; INSERT INTO t VALUES (1, 'one')", job::CREATE));
    let mut job = Script::start(
        &job::text(&database, COLUMNS, "").replace("'table-name' = 't'", "'table-name' = 't[0-9]*'"),
    );
    job.wait_for_lines(1);
    job.wait_for_checkpoint();
    job.kill();
    database.run(
        "CREATE TABLE made LIKE t; INSERT INTO made VALUES (3, 'three'); RENAME TABLE t TO t1, made TO t2;
         INSERT INTO t1 VALUES (2, 'two')",
    );
    job.restore();
    job.wait_for("+I[3, three]");
    assert_eq!(job.lines(), ["+I[2, two]", "+I[3, three]"]);
}

#[test]
fn cascades_are_logged_or_warned_of() {
    for database in both() {
        database.run(
            "CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent VALUES (1), (2);
             CREATE TABLE t (id INT PRIMARY KEY, v TEXT, FOREIGN KEY (id) REFERENCES parent (id) ON DELETE CASCADE);
             INSERT INTO t VALUES (1, 'a'), (2, 'b')",
        );
        let mut job = job::start(&database, COLUMNS, "");
        job.wait_for_lines(2);
        if database.try_rows("SELECT @@innodb_native_foreign_keys").is_ok() {
            database.run("DELETE FROM parent WHERE id = 1");
            mirrors(&mut job, &database, "SELECT * FROM t");
        } else {
            job.wait_for(".t' cascades");
        }
    }
}
