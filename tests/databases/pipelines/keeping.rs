//! Targets that keep rows or are shared. No sweep mends them, so they need each delete of the log.

use super::{Pipeline, Target};
use crate::servers::clickhouse;
use crate::servers::database::Product;

/// Its target keeps the row 1, and its source has 2 to 4. `u` is another table.
fn with_a_kept_row([from, to]: [Product; 2], column: &str, more: &str) -> Option<Pipeline> {
    let (source, target) = (from.database()?, Target::Jdbc(to.database()?));
    source.run(&format!(
        "CREATE TABLE t (id INT PRIMARY KEY, c {column}); INSERT INTO t VALUES (1, '1'); CREATE TABLE u (id INT PRIMARY KEY)"
    ));
    let mut pipeline = Pipeline::new(&source, &target, more);
    pipeline.start();
    pipeline.wait_for("tables: 2 following");
    source.run("TRUNCATE t; INSERT INTO t VALUES (2, '2'), (3, '3'), (4, '4')");
    pipeline.await_rows("t", "id", &[1, 2, 3, 4]);
    Some(pipeline)
}

#[test]
fn a_delete_arrives_though_its_old_value_fits_no_longer() {
    let by_copy = "ALTER TABLE t ADD d INT; UPDATE t SET d = 0; ALTER TABLE t DROP c; ALTER TABLE t RENAME COLUMN d TO c";
    for (product, first, migration) in [
        (Product::Postgres, "ALTER TABLE t REPLICA IDENTITY FULL;", "ALTER TABLE t ALTER c TYPE INT USING 0"),
        (Product::Mysql, "", by_copy),
    ] {
        let Some(mut pipeline) = with_a_kept_row([product; 2], "VARCHAR(9)", "") else { continue };
        pipeline.source.run(&format!("{first} UPDATE t SET c = 'n/a'; INSERT INTO u VALUES (1)"));
        pipeline.await_equal("u");
        pipeline.await_checkpoint();
        pipeline.kill();
        pipeline
            .source
            .run(&format!("DELETE FROM t WHERE id = 2; UPDATE t SET id = 5 WHERE id = 3; {migration}"));
        pipeline.start();
        pipeline.await_rows("t", "id, c", &["1|1", "4|0", "5|0"]);
    }
}

#[test]
fn a_delete_arrives_though_its_key_was_renamed_since() {
    for product in [Product::Postgres, Product::Mysql] {
        let Some(mut pipeline) = with_a_kept_row([product; 2], "INT", "") else { continue };
        pipeline.await_checkpoint();
        pipeline.kill();
        pipeline.source.run(
            "DELETE FROM t WHERE id = 2; UPDATE t SET id = 5 WHERE id = 3; ALTER TABLE t RENAME COLUMN id TO t_id",
        );
        pipeline.start();
        pipeline.await_rows("t", "t_id", &[1, 4, 5]);
    }
}

/// The key of `t` has two columns, and the target keeps the row (1, '2020-01-01').
fn with_a_kept_pair(target: Target, column: &str) -> Option<Pipeline> {
    let source = Product::Postgres.database()?;
    source.run(&format!(
        "CREATE TABLE t (a INT, b {column}, PRIMARY KEY (a, b)); INSERT INTO t VALUES (1, '2020-01-01')"
    ));
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.await_rows("t", "a", &[1]);
    pipeline.wait_for("1 following");
    source.run("TRUNCATE t; INSERT INTO t VALUES (2, '2020-01-02'), (3, '2020-01-03')");
    pipeline.await_rows("t", "a", &[1, 2, 3]);
    pipeline.await_checkpoint();
    pipeline.kill();
    Some(pipeline)
}

#[test]
fn a_delete_arrives_though_two_columns_of_its_key_were_renamed_since() {
    let target = Product::Postgres.database().map(Target::Jdbc);
    let Some(mut pipeline) = target.and_then(|to| with_a_kept_pair(to, "DATE")) else { return };
    pipeline
        .source
        .run("DELETE FROM t WHERE a = 2; ALTER TABLE t RENAME a TO x; ALTER TABLE t RENAME b TO y");
    pipeline.start();
    pipeline.await_rows("t", "x", &[1, 3]);
}

#[test]
fn a_key_that_clickhouse_refuses_stops_nothing_once_it_is_deleted() {
    for column in ["DATE", "TIMESTAMP"] {
        let target = clickhouse::recent().map(Target::ClickHouse);
        let Some(mut pipeline) = target.and_then(|to| with_a_kept_pair(to, column)) else {
            return;
        };
        pipeline.source.run("INSERT INTO t VALUES (4, '9999-12-31'), (5, '2299-12-31')");
        pipeline.source.run("DELETE FROM t WHERE a IN (2, 4)");
        pipeline.start();
        pipeline.await_rows("t", "a", &[1, 3, 5]);
        pipeline.source.run("INSERT INTO t VALUES (6, '1899-12-31')");
        pipeline.wait_for("\"1899-12-31");
        pipeline.source.run("DELETE FROM t WHERE a IN (5, 6)");
        pipeline.await_rows("t", "a", &[1, 3]);
    }
}

#[test]
fn a_session_of_mysql_may_log_only_some_columns() {
    let Some(mut pipeline) = with_a_kept_row([Product::Mysql; 2], "INT DEFAULT 9", "") else { return };
    let minimal = |pipeline: &Pipeline, statements: &str| {
        pipeline
            .source
            .run(&format!("SET binlog_row_image = MINIMAL; {statements}; SET binlog_row_image = FULL"))
    };
    minimal(&pipeline, "DELETE FROM t WHERE id = 2");
    pipeline.await_rows("t", "id", &[1, 3, 4]);
    assert!(!pipeline.output().contains("binlog_row_image"));
    minimal(
        &pipeline,
        "UPDATE t SET id = 5 WHERE id = 3; UPDATE t SET c = 0 WHERE id = 4; INSERT INTO t (id) VALUES (6)",
    );
    pipeline.await_rows("t", "id, c", &["1|1", "4|0", "5|3", "6|9"]);
    pipeline.wait_for("binlog_row_image = FULL");
}

#[test]
fn a_table_of_mysql_that_had_another_name_gets_a_warning() {
    let (away, back) =
        ("RENAME TABLE t TO _t_old; DELETE FROM _t_old WHERE id = 2", "RENAME TABLE _t_old TO t");
    let Some(mut pipeline) = with_a_kept_row([Product::Mysql; 2], "INT", "") else { return };
    pipeline.await_checkpoint();
    pipeline.kill();
    pipeline.source.run(&format!("{away}; {back}"));
    pipeline.start();
    pipeline.wait_for("had another name, so");
    pipeline.source.run(away);
    pipeline.wait_for("was dropped or renamed");
    pipeline.source.run(back);
    pipeline.wait_for("before the job follows it");
}

#[test]
fn a_delete_arrives_though_the_transform_fails_for_its_nulls() {
    let share = "transform:\n  - source-table: public.t\n    projection: id, 12 / COALESCE(c, 0) AS c";
    let Some(mut pipeline) = with_a_kept_row([Product::Postgres; 2], "INT", share) else { return };
    pipeline.source.run("DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (6, 6)");
    pipeline.await_rows("t", "id, c", &["1|12", "3|4", "4|3", "6|2"]);
    assert!(!pipeline.output().contains("cannot compute"));
}

#[test]
fn a_table_that_is_swapped_out_brings_its_last_changes() {
    for more in ["", "pipeline:\n  shared-targets: true"] {
        let Some(mut pipeline) = with_a_kept_row([Product::Postgres; 2], "INT", more) else { return };
        pipeline.await_checkpoint();
        pipeline.kill();
        pipeline.source.run("DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (5, 5)");
        pipeline.source.run(
            "BEGIN; CREATE TABLE n (LIKE t INCLUDING ALL); INSERT INTO n SELECT id, c * 2 FROM t WHERE id < 5;
             DROP TABLE t; ALTER TABLE n RENAME TO t; COMMIT",
        );
        pipeline.start();
        pipeline.await_rows("t", "id, c", &["1|1", "3|6", "4|8", "5|5"]);
        pipeline.wait_for("misses the first deletes");
        pipeline.source.run("DELETE FROM t WHERE id = 3");
        pipeline.await_rows("t", "id", &[1, 4, 5]);
    }
}

#[test]
fn a_delete_that_cannot_be_read_gets_a_warning() {
    let Some(mut pipeline) = with_a_kept_row([Product::Postgres; 2], "INT", "") else { return };
    pipeline.await_checkpoint();
    pipeline.kill();
    pipeline.source.run(
        "ALTER TABLE t RENAME id TO a; DELETE FROM t WHERE a = 4; ALTER TABLE t REPLICA IDENTITY FULL;
         DELETE FROM t WHERE a = 2; ALTER TABLE t RENAME a TO b",
    );
    pipeline.start();
    pipeline.wait_for("deletes without a key");
    // The log has marked the key of the first delete.
    pipeline.await_rows("t", "b", &[1, 2, 3]);
    pipeline.source.run(
        "BEGIN; ALTER TABLE t ALTER c SET NOT NULL; CREATE UNIQUE INDEX by_c ON t (c); ALTER TABLE t REPLICA IDENTITY USING INDEX by_c;
         DELETE FROM t WHERE b = 3; ALTER TABLE t REPLICA IDENTITY DEFAULT; COMMIT",
    );
    pipeline.wait_for("lacks the old row of a change, so");
}

/// `bad` is corrected only after many other rows, and after a second such value.
fn goes_on_after_a_correction(mut pipeline: Pipeline, bad: &str) {
    pipeline.await_checkpoint();
    pipeline.kill();
    let others = |first: i32| format!("INSERT INTO u SELECT generate_series({first}, {})", first + 16_999);
    let set = |id: i32| format!("UPDATE t SET c = '{bad}' WHERE id = {id}");
    let last = "DELETE FROM t WHERE id = 2; UPDATE t SET c = '7'; UPDATE t SET id = 5 WHERE id = 4";
    for statement in [&set(2), &others(0), &set(3), &others(17_000), last] {
        pipeline.source.run(statement);
    }
    pipeline.start();
    pipeline.await_rows("t", "id, c", &["1|1", "3|7", "5|7"]);
    pipeline.source.run("INSERT INTO t VALUES (6, '6')");
    pipeline.await_rows("t", "id", &[1, 3, 5, 6]);
}

#[test]
fn a_value_that_the_target_refuses_stops_nothing_once_it_is_corrected() {
    let Some(pipeline) = with_a_kept_row([Product::Postgres, Product::Mysql], "float8", "") else { return };
    goes_on_after_a_correction(pipeline, "NaN");
}

#[test]
fn a_value_that_the_transform_refuses_stops_nothing_once_it_is_corrected() {
    let cast = "transform:\n  - source-table: public.t\n    projection: id, CAST(c AS INT) AS c";
    let Some(pipeline) = with_a_kept_row([Product::Postgres; 2], "text", cast) else { return };
    goes_on_after_a_correction(pipeline, "n/a");
}

#[test]
fn a_row_leaves_the_filter_of_a_shared_target_beside_a_bad_value() {
    let more = "pipeline:\n  shared-targets: true\ntransform:\n  - source-table: public.t\n    filter: CAST(c AS INT) > 0";
    let Some(mut pipeline) = with_a_kept_row([Product::Postgres; 2], "text", more) else { return };
    pipeline.source.run("UPDATE t SET c = CASE id WHEN 2 THEN 'n/a' WHEN 3 THEN '0' ELSE '5' END");
    pipeline.await_rows("t", "id", &[1, 4]);
    pipeline.source.run("UPDATE t SET c = '7' WHERE id = 2");
    pipeline.await_rows("t", "id, c", &["1|1", "2|7", "4|5"]);
}
