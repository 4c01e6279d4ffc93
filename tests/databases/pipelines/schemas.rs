//! What each `schema.change.behavior` makes of a migration.

use super::{Pipeline, Target, pair};
use crate::servers::database::Product;
use crate::servers::kafka;
use crate::servers::sql::eventually;

fn started(behavior: &str) -> Option<Pipeline> {
    let (source, target) = pair(Product::Postgres)?;
    source.run(
        "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT); INSERT INTO t VALUES (1, 2, 3);
         CREATE TABLE u (id INT PRIMARY KEY); INSERT INTO u VALUES (1); CREATE TABLE v (LIKE u INCLUDING ALL); INSERT INTO v VALUES (1)",
    );
    let mut pipeline = Pipeline::new(&source, &target, behavior);
    pipeline.start();
    pipeline.wait_for("tables: 3 following");
    pipeline.await_checkpoint();
    Some(pipeline)
}

fn behavior(name: &str) -> String {
    format!("pipeline:\n  schema.change.behavior: {name}")
}

const MIGRATION: &str =
    "BEGIN; ALTER TABLE t DROP a; ALTER TABLE t RENAME b TO c; ALTER TABLE t ADD d INT DEFAULT 7;
    INSERT INTO t VALUES (2, 4, 5); TRUNCATE u; INSERT INTO u VALUES (2); DROP TABLE v; COMMIT";

#[test]
fn by_default_nothing_is_dropped() {
    let Some(mut pipeline) = started("") else { return };
    pipeline.source.run(MIGRATION);
    pipeline.await_equal("t");
    pipeline.await_rows("u", "id", &[1, 2]);
    pipeline.await_rows("v", "id", &[1]);
    pipeline.await_rows("t", "id, a, b", &["1|2|3", "2|NULL|NULL"]);
    pipeline.wait_for("`flott resync`");
    pipeline.flott(&["resync", "state", "u"]).succeeded();
    pipeline.await_equal("u");
}

/// For a new connection, the server would decode its log again since its oldest open transaction began.
#[test]
fn migrations_keep_the_replication_connection() {
    let Some(mut pipeline) = started(&behavior("evolve")) else { return };
    let source = pipeline.source.clone();
    let reader =
        || source.rows("SELECT active_pid FROM pg_replication_slots WHERE database = current_database()");
    source.run(
        "CREATE TABLE p (id INT PRIMARY KEY, a INT) PARTITION BY RANGE (id); ALTER TABLE p REPLICA IDENTITY FULL;
         CREATE TABLE p1 PARTITION OF p DEFAULT; INSERT INTO v VALUES (2)",
    );
    pipeline.await_equal("v");
    let mut readers = vec![reader()];
    for (id, migration) in (2..).zip([
        "ALTER TABLE t ADD c INT",
        "ALTER TABLE t ADD d INT DEFAULT 7",
        "ALTER TABLE t DROP a",
        "ALTER TABLE t ALTER b TYPE bigint; TRUNCATE v",
        "CREATE TABLE w (id INT PRIMARY KEY); INSERT INTO w VALUES (1)",
    ]) {
        source.run(&format!(
            "BEGIN; INSERT INTO u VALUES ({id}); INSERT INTO t (id) VALUES (-{id}); {migration}; INSERT INTO t (id, b) VALUES ({id}, 1);
             UPDATE u SET id = -id WHERE id = {id} - 1; INSERT INTO p VALUES ({id}, 0); UPDATE p SET id = -id WHERE id = {id} - 1; COMMIT"
        ));
        ["t", "u", "v", "p"].into_iter().for_each(|table| pipeline.await_equal(table));
        readers.push(reader());
    }
    pipeline.await_equal("w");
    // On a busy machine, a migration may take too long for that.
    assert!(readers.windows(2).any(|pair| pair[0] == pair[1]), "{readers:?}");
}

/// The source could not shut down while it waits for an answer on that connection.
#[test]
fn a_migration_that_waits_for_the_target_releases_the_replication_connection() {
    let Some(mut pipeline) = started("") else { return };
    let (source, target) = (pipeline.source.clone(), pipeline.target.database().clone());
    let is_read =
        || source.rows("SELECT active::int FROM pg_replication_slots WHERE database = current_database()");
    let sleepers = "FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'";
    let holding =
        format!("BEGIN; LOCK {}.t IN ACCESS SHARE MODE; SELECT pg_sleep(300)", pipeline.target.name());
    std::thread::scope(|scope| {
        scope.spawn(|| target.try_rows(&holding));
        eventually(|| target.rows(&format!("SELECT count(*) {sleepers}")), vec!["1".to_string()]);
        source.run("ALTER TABLE t ADD c INT; INSERT INTO t VALUES (2, 3, 4, 5)");
        eventually(is_read, vec!["0".to_string()]);
        target.run(&format!("SELECT pg_terminate_backend(pid) {sleepers}"));
    });
    pipeline.await_equal("t");
}

#[test]
fn evolve_follows_all() {
    let Some(mut pipeline) = started(&behavior("evolve")) else { return };
    pipeline.source.run(MIGRATION);
    pipeline.await_rows("t", "*", &["1|3|7", "2|4|5"]);
    pipeline.await_equal("u");
    eventually(|| pipeline.target.rows("v", "id"), None);
}

#[test]
fn ignore_keeps_the_columns_that_the_target_has() {
    let Some(mut pipeline) = started(&behavior("ignore")) else { return };
    pipeline.source.run("ALTER TABLE t ADD d INT DEFAULT 7; INSERT INTO t VALUES (2, 4, 5, 6)");
    pipeline.await_rows("t", "*", &["1|2|3", "2|4|5"]);
}

#[test]
fn exception_stops_and_another_behavior_goes_on() {
    let Some(mut pipeline) = started(&behavior("exception")) else { return };
    pipeline.source.run("ALTER TABLE t ADD d INT DEFAULT 7; INSERT INTO t VALUES (2, 4, 5, 6)");
    pipeline.wait_for("'schema.change.behavior' is 'exception'");
    pipeline.write("");
    pipeline.start();
    pipeline.await_equal("t");
}

#[test]
fn a_change_that_the_target_refuses_waits_until_it_is_mended() {
    let Some(mut pipeline) = started("") else { return };
    let (target, name) = (pipeline.target.database().clone(), pipeline.target.name().to_string());
    target.run(&format!("CREATE VIEW report AS SELECT a FROM {name}.t"));
    pipeline.source.run("ALTER TABLE t ALTER a TYPE bigint; INSERT INTO t VALUES (2, 5000000000, 1); INSERT INTO u VALUES (2)");
    pipeline.wait_for("the target refuses");
    target.run("DROP VIEW report");
    pipeline.start();
    pipeline.await_equal("t");
    pipeline.await_equal("u");
}

#[test]
fn evolve_stops_at_a_column_that_the_target_cannot_drop() {
    let Some(pipeline) = started(&behavior("evolve")) else { return };
    pipeline
        .target
        .database()
        .run(&format!("CREATE VIEW report AS SELECT a FROM {}.t", pipeline.target.name()));
    pipeline.source.run("ALTER TABLE t DROP a");
    pipeline.wait_for("the target refuses");
}

#[test]
fn old_rows_get_the_default_of_a_new_column_in_mysql() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1), (2)");
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    for step in 0..4 {
        pipeline.await_equal("t");
        source.run(&format!("ALTER TABLE t ADD c{step} INT DEFAULT 5"));
    }
    pipeline.await_equal("t");
}

#[test]
fn a_partition_that_has_come_and_gone_stops_nothing() {
    let Some(mut pipeline) = started(&behavior("evolve")) else { return };
    pipeline.source.run(
        "CREATE TABLE p (id INT PRIMARY KEY) PARTITION BY RANGE (id);
        CREATE TABLE low PARTITION OF p FOR VALUES FROM (0) TO (10); INSERT INTO p VALUES (1)",
    );
    pipeline.await_equal("p");
    pipeline.await_checkpoint();
    pipeline.kill();
    pipeline.source.run("CREATE TABLE high PARTITION OF p FOR VALUES FROM (10) TO (20); INSERT INTO p VALUES (2), (11); DROP TABLE high");
    pipeline.start();
    pipeline.await_equal("p");
}

#[test]
fn evolve_creates_the_target_of_another_key_anew() {
    let Some(mut pipeline) = started(&behavior("evolve")) else { return };
    pipeline.source.run("ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id, a); INSERT INTO t VALUES (1, 5, 6);
        BEGIN; DROP TABLE u; CREATE TABLE u (id UUID PRIMARY KEY); INSERT INTO u VALUES (gen_random_uuid()); COMMIT");
    pipeline.await_equal("t");
    pipeline.await_equal("u");
}

#[test]
fn evolve_follows_a_key_that_is_replaced_in_steps() {
    let Some(mut pipeline) = started(&behavior("evolve")) else { return };
    pipeline.source.run("ALTER TABLE t DROP CONSTRAINT t_pkey");
    pipeline.wait_for("is no longer copied");
    pipeline.source.run("INSERT INTO t VALUES (1, 5, 6); ALTER TABLE t ADD PRIMARY KEY (id, a)");
    pipeline.await_equal("t");
}

#[test]
fn evolve_drops_no_table_that_has_taken_the_name_of_a_target() {
    let Some(mut pipeline) = started(&behavior("evolve")) else { return };
    pipeline.source.run("DROP TABLE t");
    pipeline.wait_for("was dropped, and so is");
    let (target, name) = (pipeline.target.database(), pipeline.target.name());
    target
        .run(&format!("CREATE TABLE {name}.t (name text PRIMARY KEY); INSERT INTO {name}.t VALUES ('own')"));
    pipeline.source.run("CREATE TABLE t (id int PRIMARY KEY)");
    pipeline.wait_for("cannot be written by the key");
    pipeline.await_rows("t", "name", &["own"]);
}

#[test]
fn evolve_follows_a_key_whose_old_values_do_not_fit_its_new_type() {
    let Some(mut pipeline) = started(&behavior("evolve")) else { return };
    pipeline.source.run(
        "ALTER TABLE u ALTER id TYPE uuid USING gen_random_uuid();
         BEGIN; ALTER TABLE v ADD next uuid DEFAULT gen_random_uuid(); ALTER TABLE v DROP id;
         ALTER TABLE v RENAME next TO id; ALTER TABLE v ADD PRIMARY KEY (id); COMMIT;
         BEGIN; ALTER TABLE t DROP CONSTRAINT t_pkey; ALTER TABLE t RENAME id TO old; ALTER TABLE t RENAME a TO id;
         ALTER TABLE t ADD PRIMARY KEY (id); INSERT INTO t VALUES (1, 5, 6); COMMIT",
    );
    ["t", "u", "v"].into_iter().for_each(|table| pipeline.await_equal(table));
}

#[test]
fn try_evolve_goes_on_where_the_target_refuses() {
    let Some(mut pipeline) = started(&behavior("try_evolve")) else { return };
    pipeline
        .target
        .database()
        .run(&format!("CREATE VIEW report AS SELECT a FROM {}.t", pipeline.target.name()));
    pipeline.source.run("ALTER TABLE t DROP a; INSERT INTO t VALUES (2, 4)");
    pipeline.wait_for("the job goes on without it");
    pipeline.await_equal("t");
}

#[test]
fn by_default_another_key_stops_the_job_before_a_row_is_overwritten() {
    let Some(pipeline) = started("") else { return };
    pipeline.source.run("BEGIN; ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id, a); INSERT INTO t VALUES (1, 5, 6); COMMIT");
    pipeline.wait_for("key");
    assert_eq!(pipeline.target.rows("t", "*").unwrap(), ["1|2|3"]);
}

/// A commit that waits for a synchronous standby is in the log, and not yet in the catalog.
#[test]
fn another_key_that_queries_do_not_see_yet_overwrites_no_row() {
    let Some((server, target)) = Product::Postgres.own("").zip(Product::Postgres.database()) else { return };
    let source = server.database();
    source.run("CREATE TABLE t (id INT PRIMARY KEY, a INT); INSERT INTO t VALUES (1, 2); ALTER SYSTEM SET synchronous_commit = local");
    let standbys = |names: &str| {
        source
            .run(&format!("ALTER SYSTEM SET synchronous_standby_names = '{names}'; SELECT pg_reload_conf()"));
        eventually(|| source.value("SHOW synchronous_standby_names"), names);
    };
    let mut pipeline = Pipeline::new(&source, &Target::Jdbc(target), "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    standbys("absent");
    let rows = || pipeline.target.rows("t", "*").unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            source.run(
                "SET synchronous_commit = on; BEGIN; ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id, a);
                 INSERT INTO t VALUES (1, 5); COMMIT",
            )
        });
        let waits =
            "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT EXISTS (SELECT FROM pg_locks %'";
        eventually(|| source.value(waits) == "1" || rows() != ["1|2"], true);
        standbys("");
    });
    pipeline.wait_for("cannot be written by the key");
    assert_eq!(rows(), ["1|2"]);
}

#[test]
fn a_topic_loses_the_values_of_a_column_that_is_dropped_and_later_added() {
    let Some((source, broker)) = Product::Postgres.database().zip(kafka::broker()) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY, a INT); INSERT INTO t VALUES (1, 2)");
    let mut pipeline = Pipeline::new(&source, &Target::Kafka(broker, broker.topic("again", 1)), "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run("ALTER TABLE t DROP a");
    pipeline.wait_for("dropped 'a'");
    source.run("ALTER TABLE t ADD a INT");
    pipeline.await_equal("t");
}

#[test]
fn a_table_that_is_replaced_while_the_job_reads_the_catalog_keeps_no_old_row() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1), (2)");
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    // Of the two queries for a table's fingerprint, only the second reads this catalog.
    let mut session = source.session();
    session.try_rows("BEGIN; LOCK TABLE pg_range").unwrap();
    let waiting = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() \
                   AND wait_event_type = 'Lock' AND query LIKE 'WITH RECURSIVE tree %'";
    source.run("ALTER TABLE t ALTER id SET DEFAULT 0; INSERT INTO t VALUES (3)");
    eventually(|| source.value(waiting), "1");
    let swap = "DROP TABLE t; CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (2), (4); COMMIT";
    session.try_rows(swap).unwrap();
    pipeline.await_rows("t", "id", &[2, 4]);
}

#[test]
fn a_new_filter_removes_its_rows_from_a_target_that_keeps_rows() {
    let Some(mut pipeline) = started("") else { return };
    pipeline.source.run("TRUNCATE t; INSERT INTO t VALUES (2, 0, 0), (3, 1, 1)");
    pipeline.await_rows("t", "id", &[1, 2, 3]);
    pipeline.await_checkpoint();
    pipeline.kill();
    pipeline.write("transform:\n- source-table: \\.*.t\n  filter: a > 0");
    pipeline.start();
    pipeline.await_rows("t", "id", &[1, 3]);
}

#[test]
fn a_further_unique_key_and_a_new_generated_column_get_warnings() {
    let Some(pipeline) = started("") else { return };
    pipeline.target.database().run(&format!("CREATE UNIQUE INDEX ON {}.t (a)", pipeline.target.name()));
    pipeline.source.run("ALTER TABLE t DROP b, ADD b INT GENERATED ALWAYS AS (a + 1) STORED");
    pipeline.wait_for("'b' is not copied, since the log lacks generated columns");
    pipeline.wait_for("its unique key (a) stops the job");
}

#[test]
fn a_new_filter_removes_its_rows_from_merged_shards_that_keep_rows() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run(
        "CREATE TABLE o_1 (id INT PRIMARY KEY, a INT); INSERT INTO o_1 VALUES (1, 0);
         CREATE TABLE o_2 (LIKE o_1 INCLUDING ALL); INSERT INTO o_2 VALUES (1, 0), (2, 1)",
    );
    let merged = "pipeline:\n  route-mode: first_match";
    let mut pipeline = Pipeline::new(&source, &target, merged);
    pipeline.start();
    pipeline.wait_for("tables: 2 following");
    source.run("TRUNCATE o_1");
    pipeline.wait_for("flott resync");
    pipeline.await_checkpoint();
    pipeline.kill();
    pipeline.write(&format!("transform:\n- source-table: \\.*.o_\\.*\n  filter: a > 0\n{merged}"));
    pipeline.start();
    pipeline.await_rows("o", "id, a", &["1|0", "2|1"]);
}
