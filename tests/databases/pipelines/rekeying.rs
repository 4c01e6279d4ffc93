//! Migrations that rewrite a key, in a target that is not swept.

use super::{Pipeline, pair};
use crate::servers::database::Product;

/// Its target keeps the row 1, and its source has 2 and 3.
fn with_a_kept_row(product: Product) -> Option<Pipeline> {
    let (source, target) = pair(product)?;
    source.run("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1)");
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run("TRUNCATE t; INSERT INTO t VALUES (2, 2), (3, 3)");
    pipeline.await_rows("t", "n", &[1, 2, 3]);
    pipeline.await_checkpoint();
    Some(pipeline)
}

fn stops_until_the_target_is_dropped(product: Product, migration: &str) {
    let Some(mut pipeline) = with_a_kept_row(product) else { return };
    pipeline.kill();
    pipeline.source.run(migration);
    pipeline.start();
    pipeline.wait_for("lacks some of the new keys");
    pipeline.kill();
    let target = pipeline.target.database();
    let table = format!("{}.t", pipeline.target.name());
    assert_eq!(target.rows(&format!("SELECT n FROM {table} ORDER BY n")), ["1", "2", "3"]);
    target.run(&format!("DROP TABLE {table}"));
    pipeline.start();
    pipeline.await_equal("t");
}

#[test]
fn other_values_of_a_key_stop_the_job() {
    stops_until_the_target_is_dropped(Product::Postgres, "ALTER TABLE t ALTER id TYPE bigint USING id + 100");
}

#[test]
fn a_replaced_column_of_a_key_stops_the_job() {
    stops_until_the_target_is_dropped(
        Product::Postgres,
        "ALTER TABLE t DROP id, ADD id INT GENERATED ALWAYS AS IDENTITY (START 100) PRIMARY KEY",
    );
}

#[test]
fn mysqls_log_tells_a_replaced_key_from_a_renamed_one() {
    for name in ["id", "t_id"] {
        let replace = format!(
            "ALTER TABLE t DROP PRIMARY KEY, DROP id, ADD {name} INT AUTO_INCREMENT PRIMARY KEY FIRST, AUTO_INCREMENT 100"
        );
        stops_until_the_target_is_dropped(Product::Mysql, &replace);
    }
    let Some(mut pipeline) = with_a_kept_row(Product::Mysql) else { return };
    pipeline.kill();
    pipeline.source.run("INSERT INTO t VALUES (4, 4); ALTER TABLE t RENAME COLUMN id TO t_id");
    pipeline.start();
    pipeline.await_rows("t", "t_id", &[1, 2, 3, 4]);
}

#[test]
fn a_key_that_keeps_its_values_goes_on() {
    let Some(mut pipeline) = with_a_kept_row(Product::Postgres) else { return };
    pipeline.kill();
    pipeline.source.run(
        "INSERT INTO t VALUES (4, 4); ALTER TABLE t ALTER id TYPE bigint, ALTER n TYPE INT USING n * 10;
         DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (5000000000, 5)",
    );
    pipeline.start();
    pipeline.await_rows("t", "id, n", &["1|1", "3|30", "4|40", "5000000000|5"]);
    pipeline.source.run(
        "BEGIN; ALTER TABLE t ADD next bigint; UPDATE t SET next = id; ALTER TABLE t DROP id;
         ALTER TABLE t RENAME next TO id; ALTER TABLE t ADD PRIMARY KEY (id), ALTER n TYPE INT USING n + 1; COMMIT",
    );
    pipeline.await_rows("t", "id, n", &["1|1", "3|31", "4|41", "5000000000|6"]);
    assert!(!pipeline.output().contains("stand twice"));
}

#[test]
fn a_key_that_is_also_renamed_gets_a_warning() {
    let Some(mut pipeline) = with_a_kept_row(Product::Postgres) else { return };
    pipeline.kill();
    pipeline.source.run(
        "INSERT INTO t VALUES (4, 4); ALTER TABLE t RENAME id TO t_id; ALTER TABLE t ALTER t_id TYPE bigint",
    );
    pipeline.start();
    pipeline.await_rows("t", "t_id", &[1, 2, 3, 4]);
    pipeline.wait_for("if the key's values have changed");
}

/// No sweep mends its target.
fn shared(tables: &str, more: &str) -> Option<Pipeline> {
    let (source, target) = pair(Product::Postgres)?;
    source.run(tables);
    let mut pipeline = Pipeline::new(&source, &target, &format!("pipeline:\n  shared-targets: true\n{more}"));
    pipeline.start();
    pipeline.wait_for(" following");
    pipeline.await_equal("t");
    pipeline.await_checkpoint();
    Some(pipeline)
}

#[test]
fn partitions_and_shared_targets_are_checked_too() {
    let tables = "CREATE TABLE t (id INT, r INT, PRIMARY KEY (id, r)) PARTITION BY LIST (r);
        CREATE TABLE t_1 PARTITION OF t DEFAULT; INSERT INTO t VALUES (1, 1)";
    let Some(mut pipeline) = shared(tables, "") else { return };
    pipeline.source.run("ALTER TABLE t ALTER id TYPE bigint USING id + 1");
    pipeline.wait_for("lacks some of the new keys");
    pipeline.kill();
    pipeline.target.database().run(&format!("DROP TABLE {}.t", pipeline.target.name()));
    pipeline.start();
    pipeline.await_equal("t");
}

#[test]
fn a_row_that_passes_the_filter_now_is_no_new_key() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1)";
    let filter = "transform:\n  - source-table: public.t\n    filter: n > 0";
    let Some(mut pipeline) = shared(tables, filter) else { return };
    pipeline.source.run(
        "INSERT INTO t VALUES (2, -2); ALTER TABLE t ALTER id TYPE bigint, ALTER n TYPE INT USING abs(n)",
    );
    pipeline.await_equal("t");
}

#[test]
fn a_row_that_leaves_the_filter_without_an_event_gets_a_warning() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1)";
    let Some(pipeline) = shared(tables, "transform:\n  - source-table: public.t\n    filter: n > 0") else {
        return;
    };
    pipeline.wait_for("no other pipeline may write those keys");
    assert!(!pipeline.output().contains("left the filter"));
    pipeline.source.run("ALTER TABLE t ALTER n TYPE INT USING -n");
    pipeline.wait_for("left the filter without events");
}

#[test]
fn a_key_is_the_same_in_the_spellings_of_both_its_types() {
    let tables = "CREATE TABLE t (id numeric(9), d date, n INT, PRIMARY KEY (id, d)); INSERT INTO t VALUES (10, '2024-01-01', 0)";
    let Some(mut pipeline) = shared(tables, "") else { return };
    pipeline.kill();
    pipeline.source.run(
        "BEGIN; UPDATE t SET n = 1; INSERT INTO t VALUES (1, '2024-01-01', 0), (100, '2024-01-01', 0);
         ALTER TABLE t ALTER id TYPE numeric(12, 2), ALTER d TYPE timestamp;
         UPDATE t SET n = 2 WHERE id = 10; DELETE FROM t WHERE id = 1; COMMIT",
    );
    pipeline.start();
    pipeline.await_equal("t");
}
