//! Keys that repeat for a moment, and keys that a migration rebuilds.

use super::{Pipeline, Target, pair};
use crate::servers::database::Product;
use crate::servers::{clickhouse, kafka};

const DECLARED: &str = "transform:\n  - source-table: \\.*.t\n    primary-keys: id\n    filter: n > 0";

fn copy_by_declared_key(product: Product, target: &Target) {
    let Some(source) = product.database() else { return };
    source
        .run("CREATE TABLE t (id INT NOT NULL, n INT); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3), (3, 3)");
    if product == Product::Postgres {
        source.run("ALTER TABLE t REPLICA IDENTITY FULL");
    }
    let mut pipeline = Pipeline::new(&source, target, DECLARED);
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run("UPDATE t SET id = id + 1");
    pipeline.await_rows("t", "id, n", &["2|1", "3|2", "4|3"]);
    source.run("UPDATE t SET id = 5 - id WHERE id < 4; INSERT INTO t VALUES (2, 9), (3, 0); DELETE FROM t WHERE n IN (3, 9)");
    pipeline.await_rows("t", "id, n", &["2|2", "3|1"]);
}

#[test]
fn a_declared_key_may_repeat_between_two_changes() {
    for product in [Product::Postgres, Product::Mysql] {
        let Some(target) = product.database() else { return };
        copy_by_declared_key(product, &Target::Jdbc(target));
    }
}

#[test]
fn a_topic_gets_the_row_that_remains_of_a_declared_key() {
    let Some(broker) = kafka::broker() else { return };
    copy_by_declared_key(Product::Mysql, &Target::Kafka(broker, broker.topic("declared", 1)));
}

#[test]
fn a_declared_key_that_repeats_in_a_snapshot_is_reported() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    source.run("CREATE TABLE t (id INT NOT NULL, n INT); INSERT INTO t VALUES (1, 1), (1, 2)");
    let mut pipeline = Pipeline::new(&source, &target, DECLARED);
    pipeline.start();
    pipeline.wait_for("several rows have the same 'primary-keys'");
}

#[test]
fn a_key_that_is_dropped_and_added_again_loses_no_row() {
    for (product, key, drop, add) in [
        (Product::Postgres, "PRIMARY KEY", "ALTER TABLE t DROP CONSTRAINT t_pkey", "PRIMARY KEY"),
        (Product::Mysql, "PRIMARY KEY", "ALTER TABLE t DROP PRIMARY KEY", "PRIMARY KEY"),
        (Product::Mysql, "UNIQUE", "DROP INDEX id ON t", "UNIQUE"),
    ] {
        let Some((source, target)) = pair(product) else { return };
        source.run(&format!(
            "CREATE TABLE t (id INT NOT NULL {key}, n INT); INSERT INTO t VALUES (1, 1), (2, 2)"
        ));
        if product == Product::Postgres {
            source.run("ALTER TABLE t REPLICA IDENTITY FULL");
        }
        let mut pipeline = Pipeline::new(&source, &target, "");
        pipeline.start();
        pipeline.wait_for("tables: 1 following");
        pipeline.await_checkpoint();
        pipeline.kill();
        source.run(&format!("{drop}; UPDATE t SET id = id + 1; ALTER TABLE t ADD {add} (id)"));
        pipeline.start();
        pipeline.await_equal("t");
    }
}

/// An unfinished snapshot would otherwise go on from keys that now lie elsewhere.
#[test]
fn a_key_with_another_collation_is_read_from_its_start() {
    for (product, migration) in [
        (Product::Postgres, "ALTER TABLE t ALTER id TYPE varchar(9) COLLATE \"POSIX\""),
        (Product::Mysql, "ALTER TABLE t MODIFY id VARCHAR(9) COLLATE utf8mb4_bin"),
    ] {
        let Some((source, target)) = pair(product) else { return };
        source.run("CREATE TABLE t (id VARCHAR(9) PRIMARY KEY); INSERT INTO t VALUES ('a'), ('B')");
        let mut pipeline = Pipeline::new(&source, &target, "");
        pipeline.start();
        pipeline.wait_for("tables: 1 following");
        pipeline.await_checkpoint();
        pipeline.kill();
        source.run(migration);
        pipeline.start();
        pipeline.wait_for("a migration has rebuilt its key; the job reads it again");
    }
}

#[test]
fn evolve_creates_a_table_of_clickhouse_anew_for_a_wider_key() {
    let Some((source, target)) = Product::Postgres.database().zip(clickhouse::recent()) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1)");
    let more = "pipeline:\n  schema.change.behavior: evolve";
    let mut pipeline = Pipeline::new(&source, &Target::ClickHouse(target), more);
    pipeline.start();
    pipeline.await_equal("t");
    source.run("ALTER TABLE t ALTER id TYPE bigint; INSERT INTO t VALUES (5000000000)");
    pipeline.wait_for("the job reads it again");
    pipeline.await_equal("t");
}
