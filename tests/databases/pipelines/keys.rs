//! Keys that repeat for a moment, and keys that a migration rebuilds.

use super::{Pipeline, Target, pair};
use crate::servers::database::Product;
use crate::servers::sql::eventually;
use crate::servers::{clickhouse, iceberg, kafka, search};

const DECLARED: &str = "transform:\n  - source-table: \\.*.t\n    primary-keys: id\n    filter: n > 0";
const EVOLVE: &str = "pipeline:\n  schema.change.behavior: evolve";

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
        pipeline.wait_for("its key was rebuilt; the job reads it again");
    }
}

#[test]
fn evolve_creates_a_table_of_clickhouse_anew_for_a_wider_or_renamed_key() {
    let Some((source, target)) = Product::Postgres.database().zip(clickhouse::recent()) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1)");
    let mut pipeline = Pipeline::new(&source, &Target::ClickHouse(target), EVOLVE);
    pipeline.start();
    pipeline.await_equal("t");
    source.run("ALTER TABLE t ALTER id TYPE bigint; INSERT INTO t VALUES (5000000000)");
    pipeline.wait_for("the job reads it again");
    pipeline.await_equal("t");
    source.run("ALTER TABLE t RENAME id TO t_id");
    pipeline.await_equal("t");
}

#[test]
fn many_deletes_of_a_declared_key_without_an_index_are_not_all_looked_up() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    let digits = "(SELECT 0 n UNION SELECT 1 UNION SELECT 2 UNION SELECT 3)";
    let (tables, sum): (Vec<_>, Vec<_>) =
        (0..8).map(|at| (format!("{digits} d{at}"), format!("{} * d{at}.n", 4_u32.pow(at)))).unzip();
    source.run(&format!(
        "CREATE TABLE t (id INT NOT NULL, n INT); INSERT INTO t SELECT {}, 1 FROM {}",
        sum.join(" + "),
        tables.join(", ")
    ));
    let mut pipeline = Pipeline::new(&source, &target, DECLARED);
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run("UPDATE t SET id = id + 100000 WHERE id < 16000");
    pipeline.wait_for("if its 'primary-keys' have no index");
    pipeline.await_equal("t");
}

fn with_decimal_key(target: &Target, more: &str) -> Option<Pipeline> {
    let source = Product::Postgres.database()?;
    source.run("CREATE TABLE t (id numeric(6, 1) PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1), (2.5, 2)");
    let mut pipeline = Pipeline::new(&source, target, more);
    pipeline.start();
    pipeline.await_rows("t", "n", &[1, 2]);
    pipeline.await_checkpoint();
    source.run(
        "ALTER TABLE t ALTER id TYPE numeric(9, 3); DELETE FROM t WHERE n = 1; INSERT INTO t VALUES (3, 3)",
    );
    Some(pipeline)
}

#[test]
fn an_index_takes_no_second_spelling_of_its_ids() {
    let target = || search::index().map(Target::Search);
    let Some(mut lenient) = target().and_then(|target| with_decimal_key(&target, "")) else { return };
    lenient.wait_for("has ids that are made of (id DECIMAL(.., 1))");
    lenient.kill();
    std::fs::remove_dir_all(lenient.folder.path().join("state")).unwrap();
    assert!(
        format!("{:?}", lenient.flott(&["run", "--plan", "p.yaml"])).contains("has ids that are made of")
    );

    let Some(mut evolving) = target().and_then(|target| with_decimal_key(&target, EVOLVE)) else { return };
    evolving.await_rows("t", "n", &[2, 3]);
    evolving.source.run("ALTER TABLE t ALTER n TYPE text USING 'n' || n");
    evolving.await_rows("t", "n", &["n2", "n3"]);
}

#[test]
fn evolve_creates_a_table_of_iceberg_anew_for_a_key_with_another_scale() {
    let target = iceberg::shared().map(|server| Target::Iceberg(server, server.fresh_name()));
    let Some(mut pipeline) = target.and_then(|target| with_decimal_key(&target, EVOLVE)) else { return };
    pipeline.wait_for("the job reads it again");
    pipeline.await_rows("t", "n", &[2, 3]);
}

#[test]
fn a_topic_is_cleared_for_a_renamed_key_and_for_another_table() {
    let Some((source, broker)) = Product::Postgres.database().zip(kafka::broker()) else { return };
    source.run("CREATE TABLE t (k INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1); CREATE TABLE u (LIKE t INCLUDING ALL)");
    let mut pipeline = Pipeline::new(&source, &Target::Kafka(broker, broker.topic("cleared", 1)), "");
    pipeline.start();
    pipeline.await_rows("t", "n", &[1]);
    source.run("ALTER TABLE t RENAME k TO id; UPDATE t SET n = 2");
    pipeline.await_rows("t", "id, n", &["1|2"]);
    source.run("DROP TABLE t");
    pipeline.wait_for("was dropped or renamed");
    source.run("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (3, 3)");
    pipeline.await_rows("t", "id, n", &["3|3"]);
}

#[test]
fn a_target_that_ignores_case_refuses_a_second_spelling_until_it_is_mended() {
    let Some((source, target)) = Product::Postgres.database().zip(Product::Mysql.database()) else { return };
    source.run("CREATE TABLE t (id VARCHAR(9) PRIMARY KEY, n INT); INSERT INTO t VALUES ('a', 1)");
    target.run("CREATE TABLE t (id VARCHAR(9) PRIMARY KEY, n INT)");
    let mut pipeline = Pipeline::new(&source, &Target::Jdbc(target.clone()), "");
    pipeline.start();
    pipeline.await_equal("t");
    source.run("UPDATE t SET id = 'A'");
    pipeline.await_equal("t");
    target.run("UPDATE t SET id = 'a'");
    source.run("UPDATE t SET n = 3");
    pipeline.await_equal("t");
    source.run("INSERT INTO t VALUES ('a', 2)");
    pipeline.wait_for("copying 'public.t'");
    assert!(pipeline.output().contains("the column 'id' ignores case"));
    assert_eq!(target.rows("SELECT * FROM t"), ["A|3"]);
    target.run("ALTER TABLE t MODIFY id VARCHAR(9) COLLATE utf8mb4_0900_bin");
    pipeline.await_equal("t");
}

#[test]
fn each_partition_of_a_hashed_topic_learns_of_a_truncation() {
    let Some((source, broker)) = Product::Postgres.database().zip(kafka::broker()) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 20)");
    let topic = broker.topic("hashed", 3);
    let mut pipeline = Pipeline::new(&source, &Target::Kafka(broker, topic.clone()), EVOLVE);
    pipeline.edit("  topic:", "  partition.strategy: hash-by-key\n  topic:");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run("TRUNCATE t");
    let ends_with_truncation = |partition| {
        let last =
            broker.stored(&topic, "read_committed").into_iter().rfind(|one| one.partition == partition);
        last.and_then(|one| one.value).is_some_and(|value| value.contains(r#""op":"t""#))
    };
    eventually(|| [0, 1, 2].map(ends_with_truncation), [true; 3]);
}

#[test]
fn an_index_takes_both_zeroes_for_one_key() {
    let Some((source, index)) = Product::Postgres.database().zip(search::index()) else { return };
    source.run("CREATE TABLE t (id float8 PRIMARY KEY, n INT); INSERT INTO t VALUES (0, 1)");
    let mut pipeline = Pipeline::new(&source, &Target::Search(index), "");
    pipeline.start();
    pipeline.await_rows("t", "n", &[1]);
    source.run("UPDATE t SET id = '-0', n = 2");
    pipeline.await_rows("t", "n", &[2]);
    source.run("DELETE FROM t; INSERT INTO t VALUES (1, 3)");
    pipeline.await_rows("t", "n", &[3]);
}

#[test]
fn a_lookup_of_a_deleted_key_waits_for_no_open_transaction() {
    let Some((source, target)) = super::pair(Product::Postgres) else { return };
    source.run(
        "CREATE TABLE a (id INT PRIMARY KEY, v INT); INSERT INTO a VALUES (1, 1); CREATE TABLE other (id INT PRIMARY KEY);
         CREATE TABLE t (id INT PRIMARY KEY, u INT); ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1, 1), (2, 1)",
    );
    let mut pipeline =
        Pipeline::new(&source, &target, "transform:\n  - source-table: public.t\n    primary-keys: u");
    pipeline.start();
    pipeline.wait_for("tables: 3 following");
    let mut idle = source.session();
    idle.run("BEGIN; INSERT INTO other VALUES (1)");
    // The job's own transaction is open too, with the row of `a`.
    source.run("BEGIN; UPDATE a SET v = 2; DELETE FROM t WHERE id = 1; COMMIT");
    pipeline.await_equal("a");
    pipeline.await_equal("t");
}

#[test]
fn clickhouse_may_have_a_longer_decimal_as_its_key() {
    let Some((source, target)) = Product::Postgres.database().zip(clickhouse::recent()) else { return };
    source.run("CREATE TABLE t (id numeric(10, 2) PRIMARY KEY); INSERT INTO t VALUES (1), (2.5)");
    target.run(
        "CREATE TABLE t (id Decimal(60, 10), _version UInt64, _deleted UInt8) ENGINE ReplacingMergeTree(_version, _deleted) ORDER BY id",
    );
    let mut pipeline = Pipeline::new(&source, &Target::ClickHouse(target.clone()), "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    target.run("INSERT INTO t VALUES (7, 1, 0)");
    pipeline.flott(&["resync", "state", "t"]).succeeded();
    let ids = || target.rows("SELECT toFloat64(id) FROM t FINAL ORDER BY id").join(" ");
    eventually(ids, "1 2.5");
}

#[test]
fn a_key_of_mysql_outlasts_a_further_index_and_a_new_name() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    source.run(
        "CREATE TABLE t (token INT NOT NULL, email INT NOT NULL, UNIQUE KEY z (token)); INSERT INTO t VALUES (1, 2);
         CREATE TABLE u (id INT PRIMARY KEY, v INT); INSERT INTO u VALUES (1, 2)",
    );
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 2 following");
    source.run(
        "CREATE UNIQUE INDEX a ON t (email); UPDATE t SET email = 3;
         ALTER TABLE u CHANGE id u_id BIGINT, ADD note TEXT; INSERT INTO u VALUES (5000000000, 3, 'n')",
    );
    pipeline.await_equal("u");
    pipeline.await_equal("t");
    source.run("TRUNCATE u; INSERT INTO u VALUES (3, 4, 'o')");
    pipeline.await_rows("u", "v", &[2, 3, 4]);
    pipeline.await_checkpoint();
    pipeline.kill();
    source.run(
        "ALTER TABLE u ADD other BIGINT; UPDATE u SET other = u_id + 100;
         ALTER TABLE u DROP PRIMARY KEY, DROP u_id, ADD PRIMARY KEY (other)",
    );
    pipeline.start();
    pipeline.wait_for("cannot be written by the key ('other')");
}

#[test]
fn numbers_in_a_key_of_mysql_leave_room_for_its_text() {
    let Some((source, target)) = Product::Postgres.database().zip(Product::Mysql.database()) else { return };
    source.run(
        "CREATE TABLE t (a BIGINT, b BIGINT, c INT, name VARCHAR(255), PRIMARY KEY (a, b, c, name));
         INSERT INTO t VALUES (1, 2, 3, repeat('x', 255))",
    );
    let mut pipeline = Pipeline::new(&source, &Target::Jdbc(target), "");
    pipeline.start();
    pipeline.await_equal("t");
}
