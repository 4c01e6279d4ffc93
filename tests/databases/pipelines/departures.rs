//! Tables and partitions that are dropped, renamed or emptied, while their copies stay.

use super::{Pipeline, pair};
use crate::servers::database::Product;
use crate::servers::sql::eventually;

fn last_changes_arrive(product: Product) {
    let Some((source, target)) = pair(product) else { return };
    for table in ["a", "b", "c", "d"] {
        source.run(&format!(
            "CREATE TABLE {table} (id INT PRIMARY KEY, v INT); INSERT INTO {table} VALUES (1, 1), (2, 2)"
        ));
    }
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 4 following");
    pipeline.await_checkpoint();
    let change = |table: &str, then: &str| {
        source.run(&format!(
            "DELETE FROM {table} WHERE id = 1; UPDATE {table} SET v = 20; INSERT INTO {table} VALUES (3, 3); {then}"
        ))
    };
    let await_last_rows = |pipeline: &mut Pipeline, table: &str| {
        pipeline.wait_for(&format!(".{table}' was dropped or renamed"));
        pipeline.await_rows(table, "id, v", &["2|20", "3|3"]);
    };
    change("a", "DROP TABLE a");
    await_last_rows(&mut pipeline, "a");
    change("b", "ALTER TABLE b RENAME TO e; DELETE FROM e WHERE id = 2");
    await_last_rows(&mut pipeline, "b");
    pipeline.await_equal("e");
    pipeline.await_checkpoint();
    pipeline.kill();
    change("c", "DROP TABLE c");
    change("d", "ALTER TABLE d RENAME TO f; DELETE FROM f; DROP TABLE f");
    pipeline.start();
    await_last_rows(&mut pipeline, "c");
    await_last_rows(&mut pipeline, "d");
    assert!(!pipeline.output().contains("may lack"));
}

#[test]
fn the_copy_of_a_table_that_leaves_postgres_gets_its_last_changes() {
    last_changes_arrive(Product::Postgres);
}

#[test]
fn the_copy_of_a_table_that_leaves_mysql_gets_its_last_changes() {
    last_changes_arrive(Product::Mysql);
}

#[test]
fn a_name_may_return_while_the_last_changes_of_its_table_are_read() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    for table in ["b", "o_1", "o_2", "slow"] {
        source
            .run(&format!("CREATE TABLE {table} (id INT PRIMARY KEY); INSERT INTO {table} VALUES (1), (2)"));
    }
    let mut pipeline = Pipeline::new(&source, &target, "pipeline:\n  route-mode: first_match");
    pipeline.start();
    pipeline.wait_for("tables: 4 following");
    pipeline.await_checkpoint();
    pipeline.kill();
    let (copy, name) = (target.database(), target.name());
    // The sink waits at this table until the test lets it go on.
    copy.run(&format!(
        "CREATE TABLE {name}.gate (); CREATE FUNCTION {name}.wait() RETURNS trigger LANGUAGE plpgsql AS
         'BEGIN WHILE NOT EXISTS (SELECT FROM {name}.gate) LOOP PERFORM pg_sleep(0.05); END LOOP; RETURN NEW; END';
         CREATE TRIGGER waits BEFORE INSERT ON {name}.slow FOR EACH ROW EXECUTE FUNCTION {name}.wait()"
    ));
    source.run("INSERT INTO slow VALUES (3)");
    source.run(
        "ALTER TABLE b RENAME TO c; INSERT INTO c VALUES (3); DELETE FROM c WHERE id = 1; DROP TABLE o_1",
    );
    pipeline.start();
    let sleeping =
        "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname = current_database()";
    eventually(|| copy.rows(sleeping), vec!["1".to_string()]);
    source.run("ALTER TABLE c RENAME TO b; INSERT INTO b VALUES (4); CREATE TABLE o_1 (id INT PRIMARY KEY); INSERT INTO o_1 VALUES (9)");
    copy.run(&format!("INSERT INTO {name}.gate DEFAULT VALUES"));
    pipeline.await_equal("b");
    pipeline.wait_for("keeps those rows");
    pipeline.await_rows("o", "id", &[1, 1, 2, 2, 9]);
}

#[test]
fn a_table_that_is_gone_gets_no_new_target_and_names_what_it_may_lack() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run("CREATE TABLE a (id INT PRIMARY KEY); CREATE TABLE b (id INT PRIMARY KEY)");
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 2 following");
    pipeline.await_checkpoint();
    pipeline.kill();
    source.run("ALTER TABLE b ADD v INT; INSERT INTO b VALUES (1); DROP TABLE a, b");
    target.database().run(&format!("DROP TABLE {}.a", target.name()));
    pipeline.start();
    pipeline.wait_for("cannot read the last changes of table 'public.b'");
    assert_eq!(target.rows("a", "id"), None);
}

#[test]
fn a_target_keeps_rows_only_if_its_source_has_lost_some() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run(
        "CREATE TABLE t (id INT PRIMARY KEY, at timestamp) PARTITION BY RANGE (id);
         CREATE TABLE t0 PARTITION OF t FOR VALUES FROM (0) TO (9); CREATE TABLE t1 PARTITION OF t FOR VALUES FROM (9) TO (99);
         INSERT INTO t VALUES (1, '2020-01-02')",
    );
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run("VACUUM FULL t");
    pipeline.wait_for("has no row that its source lacks");
    source.run("ALTER TABLE t ALTER at TYPE timestamptz");
    pipeline.await_rows("t", "pg_typeof(at)", &["timestamp with time zone"]);
    // The row is lost before the target has it.
    source.run("INSERT INTO t VALUES (10); TRUNCATE t; INSERT INTO t VALUES (1)");
    pipeline.await_rows("t", "id", &[1, 10]);
    pipeline.await_checkpoint();
    source.run("ALTER TABLE t ADD n INT DEFAULT 7");
    pipeline.wait_for("still keeps all rows");
    pipeline.await_rows("t", "id, n", &["1|7", "10|NULL"]);
    pipeline.kill();
    source.run("UPDATE t SET n = 8; ALTER TABLE t RENAME n TO m; TRUNCATE t");
    pipeline.start();
    pipeline.wait_for("the kept rows may lack their last changes");
}
