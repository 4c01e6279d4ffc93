//! Sinks show no part of a transaction or of a snapshot, and what holds only inside one is no error.

use std::collections::BTreeSet;

use super::{create_tables, keeping, result};
use crate::servers::sql::Script;
use crate::servers::{database, kafka, mongodb};

/// Fails if `look` returns anything but `states` before it returns their last.
#[track_caller]
fn only(script: &mut Script, mut look: impl FnMut() -> String, states: &[&str]) {
    let mut seen = BTreeSet::new();
    let note = |_: &Script| {
        let state = look();
        seen.insert(state.clone());
        state
    };
    script.eventually(note, states[states.len() - 1]);
    assert!(seen.iter().all(|state| states.contains(&&**state)), "{seen:?}");
}

#[test]
fn a_snapshot_and_a_transaction_that_span_checkpoints_appear_at_once() {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    db.run("INSERT INTO t SELECT n, 0, 1 FROM generate_series(1, 40000) n");
    let job = keeping(&db, "SELECT 1, SUM(v) FROM t");
    let mut script = Script::start(&job);
    only(&mut script, || result(&db).concat(), &["", "1|40000"]);
    db.run("UPDATE t SET v = 2");
    script.wait_for_checkpoint();
    script.restore();
    only(&mut script, || result(&db).concat(), &["1|40000", "1|80000"]);
}

#[test]
fn kafka_transactions_end_only_at_cuts() {
    let Some((db, kafka)) = database::postgres().zip(kafka::broker()) else { return };
    create_tables(&db);
    db.run("INSERT INTO t SELECT n, 0, 1 FROM generate_series(1, 40000) n");
    let topic = kafka.topic("cuts", 1);
    let mut script = Script::start(&format!(
        "SET 'execution.checkpointing.interval' = '1 h';
         CREATE TABLE t (id BIGINT PRIMARY KEY NOT ENFORCED, v BIGINT) WITH ({});
         CREATE TABLE total (k INT PRIMARY KEY NOT ENFORCED, a BIGINT) WITH ('connector' = 'upsert-kafka', 'topic' = '{topic}',
           'properties.bootstrap.servers' = '{}', 'key.format' = 'json', 'value.format' = 'csv', 'value.fields-include' = 'EXCEPT_KEY',
           'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{topic}',
           'properties.transaction.timeout.ms' = '600000');
         INSERT INTO total SELECT 1, SUM(v) FROM t",
        db.cdc("t"),
        kafka.address
    ));
    let sums = |_: &Script| {
        let mut sums =
            Vec::from_iter(kafka.stored(&topic, "read_committed").into_iter().filter_map(|one| one.value));
        sums.iter_mut().for_each(|sum| sum.truncate(sum.trim_end().len()));
        sums
    };
    script.eventually(sums, ["40000"]);
    db.run("UPDATE t SET v = 2");
    script.restore();
    script.eventually(sums, ["40000", "80000"]);
}

#[test]
fn a_copy_that_waits_in_state_is_written_after_a_restore() {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    let budget = "SET 'state.backend.rocksdb.memory.fixed-per-slot' = '1 mb';";
    let mut script = Script::start(&format!("{budget} {}", keeping(&db, "SELECT id, v FROM t")));
    script.wait_for_checkpoint();
    db.run(
        "BEGIN; INSERT INTO t SELECT n, 0, 1 FROM generate_series(1, 90000) n; DELETE FROM t WHERE id % 3 = 0;
         UPDATE t SET v = 2 WHERE id <= 3000; COMMIT",
    );
    script.wait_for_checkpoint();
    script.restore();
    only(&mut script, || db.value("SELECT COUNT(*), SUM(a) FROM result"), &["0|NULL", "60000|62000"]);
}

#[test]
fn a_mongodb_transaction_appears_at_once() {
    let Some((source, db)) = mongodb::database().zip(database::postgres()) else { return };
    create_tables(&db);
    source.python("db.c.insert_many({'_id': n, 'v': 1} for n in range(5000)) and None");
    let mut script = Script::start(&format!(
        "CREATE TABLE c (_id INT PRIMARY KEY NOT ENFORCED, v BIGINT) WITH ({});
         CREATE TABLE total (k BIGINT PRIMARY KEY NOT ENFORCED, a BIGINT) WITH ({}); INSERT INTO total SELECT 1, SUM(v) FROM c",
        source.cdc("c"),
        db.jdbc("result")
    ));
    only(&mut script, || result(&db).concat(), &["", "1|5000"]);
    source.python(
        "db.client.start_session().with_transaction(lambda it: db.c.update_many({}, {'$set': {'v': 3}}, session=it)) and None",
    );
    only(&mut script, || result(&db).concat(), &["1|5000", "1|15000"]);
}

/// Each change passes through a state with an error. The last one ends in it.
fn passing(query: &str, changes: &[(&str, &[&str])], fatal: &str, error: &str) {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    // Each change is a batch of its own.
    let mut script = Script::start(&format!("SET 'table.exec.batch-size' = '1'; {}", keeping(&db, query)));
    for (change, rows) in changes {
        db.run(&format!("BEGIN; {change}; COMMIT"));
        script.eventually(|_| result(&db), *rows);
    }
    let before = result(&db);
    db.run(fatal);
    let stderr = script.wait().failed_with(1);
    assert!(stderr.contains(error), "{stderr}");
    assert_eq!(result(&db), before);
}

#[test]
fn a_division_by_zero_fails_only_at_a_commit() {
    passing(
        "SELECT t.id, 100 * t.v / s FROM t JOIN (SELECT g, SUM(v) s FROM t GROUP BY g) x ON t.g = x.g WHERE t.v > 0",
        &[
            ("INSERT INTO t VALUES (1, 1, 0), (2, 2, 1)", &["2|100"]),
            ("UPDATE t SET v = 5 WHERE id = 1", &["1|100", "2|100"]),
            ("INSERT INTO t VALUES (3, 1, -5); UPDATE t SET v = 15 WHERE id = 3", &["1|25", "2|100", "3|75"]),
        ],
        "UPDATE t SET v = -5 WHERE id = 3",
        "by zero",
    );
}

#[test]
fn a_division_in_the_condition_of_an_outer_join_fails_only_at_a_commit() {
    passing(
        "SELECT t.id, u.id FROM t LEFT JOIN u ON t.g = u.g AND t.v / u.v > 1",
        &[
            ("INSERT INTO t VALUES (1, 1, 10), (2, 1, 1)", &["1|NULL", "2|NULL"]),
            (
                "INSERT INTO u VALUES (7, 1, 0); INSERT INTO t VALUES (3, 1, 20); UPDATE u SET v = 2",
                &["1|7", "2|NULL", "3|7"],
            ),
            ("UPDATE u SET v = 0; DELETE FROM t WHERE id = 3; DELETE FROM u", &["1|NULL", "2|NULL"]),
        ],
        "INSERT INTO u VALUES (8, 1, 0)",
        "by zero",
    );
}

#[test]
fn a_division_in_the_condition_of_a_lookup_join_fails_only_at_a_commit() {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    db.run("INSERT INTO u VALUES (1, 0, 100); INSERT INTO t VALUES (1, 1, 1)");
    let query = "SELECT t.id, t.v FROM (SELECT *, PROCTIME() AS now FROM t) t
        JOIN limits FOR SYSTEM_TIME AS OF t.now AS l ON t.g = l.id AND l.v / t.v > 1";
    let mut script = Script::start(&format!(
        "SET 'table.exec.batch-size' = '1'; CREATE TABLE limits (id BIGINT PRIMARY KEY NOT ENFORCED, v BIGINT) WITH ({}); {}",
        db.jdbc("u"),
        keeping(&db, query)
    ));
    script.eventually(|_| result(&db), ["1|1"]);
    db.run("BEGIN; UPDATE t SET v = 0; UPDATE t SET v = 5; COMMIT");
    script.eventually(|_| result(&db), ["1|5"]);
    db.run("UPDATE t SET v = 0");
    assert!(script.wait().failed_with(1).contains("by zero"));
}

#[test]
fn a_null_key_fails_only_at_a_commit() {
    passing(
        "SELECT u.g, SUM(t.v) FROM t LEFT JOIN u ON t.g = u.id GROUP BY u.g",
        &[
            ("INSERT INTO t VALUES (1, 1, 5); INSERT INTO u VALUES (1, 7, 0)", &["7|5"]),
            (
                "DELETE FROM u; INSERT INTO t VALUES (2, 2, 1); INSERT INTO u VALUES (1, 8, 0), (2, 8, 0)",
                &["8|6"],
            ),
        ],
        "INSERT INTO t VALUES (3, 3, 1)",
        "NULL",
    );
}

#[test]
fn a_second_row_of_a_scalar_subquery_fails_only_at_a_commit() {
    passing(
        "SELECT id, (SELECT v FROM u WHERE u.g = t.id) FROM t",
        &[
            ("INSERT INTO t VALUES (1, 0, 0); INSERT INTO u VALUES (1, 1, 10)", &["1|10"]),
            ("INSERT INTO u VALUES (2, 1, 20); DELETE FROM u WHERE id = 1", &["1|20"]),
        ],
        "INSERT INTO u VALUES (3, 1, 30)",
        "more than one row",
    );
}

#[test]
fn watermarks_wait_for_the_snapshot() {
    count_the_days_of_a_snapshot("");
    count_the_days_of_a_snapshot("SET 'pipeline.operator-chaining.enabled' = 'false';");
}

fn count_the_days_of_a_snapshot(settings: &str) {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    // In the order of the key, each chunk has all days.
    db.run(
        "CREATE TABLE events (id INT PRIMARY KEY, at TIMESTAMP(3)); ALTER TABLE events REPLICA IDENTITY FULL;
         INSERT INTO events SELECT n, TIMESTAMP '2026-01-01' + n % 3 * INTERVAL '1 day' + INTERVAL '1 hour' FROM generate_series(1, 30000) n",
    );
    let mut script = Script::start(&format!(
        "SET 'pipeline.auto-watermark-interval' = '1 ms'; {settings}
         CREATE TABLE events (id INT PRIMARY KEY NOT ENFORCED, `at` TIMESTAMP(3), WATERMARK FOR `at` AS `at`)
         WITH ({}, 'scan.incremental.snapshot.chunk.size' = '500');
         CREATE TABLE days (k BIGINT PRIMARY KEY NOT ENFORCED, a BIGINT) WITH ({});
         INSERT INTO days SELECT DAYOFMONTH(window_start), COUNT(*) FROM TUMBLE(TABLE events, DESCRIPTOR(`at`), INTERVAL '1' DAY)
         GROUP BY window_start, window_end",
        db.cdc("events"),
        db.jdbc("result")
    ));
    script.eventually(|_| result(&db), ["1|10000", "2|10000"]);
}

#[test]
fn a_bounded_table_beside_a_capture_counts_only_whole() {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    db.run("INSERT INTO t SELECT n, 0, 1 FROM generate_series(1, 40) n");
    let slow = "CREATE TABLE slow (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '10',
        'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '40');";
    let job = keeping(&db, "SELECT 1, COUNT(*) FROM t JOIN slow ON t.id = slow.n");
    let mut script = Script::start(&format!("{slow} {job}"));
    only(&mut script, || result(&db).concat(), &["", "1|40"]);
    script.restore();
    db.run("DELETE FROM t WHERE id > 30");
    only(&mut script, || result(&db).concat(), &["1|40", "1|30"]);
}

#[test]
fn a_division_over_upserts_fails_only_at_a_commit() {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    db.run("ALTER TABLE t REPLICA IDENTITY DEFAULT; INSERT INTO t VALUES (1, 0, 1)");
    let job = keeping(&db, "SELECT id, 100 / v FROM t");
    let job = job.replace(&db.cdc("t"), &(db.cdc("t") + ", 'changelog-mode' = 'upsert'"));
    let mut script = Script::start(&format!("SET 'table.exec.batch-size' = '1'; {job}"));
    script.eventually(|_| result(&db), ["1|100"]);
    db.run("BEGIN; UPDATE t SET v = 0; UPDATE t SET v = 5; COMMIT");
    script.eventually(|_| result(&db), ["1|20"]);
    db.run("UPDATE t SET v = 0");
    assert!(script.wait().failed_with(1).contains("by zero"));
}
