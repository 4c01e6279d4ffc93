//! The log: kinds of changes, large transactions, and lost connections.

use flott_connector_kit::{Proxy, Server};

use super::snapshot::{SUMS, summing, sums};
use super::*;
use crate::servers::database::{self, Product};
use crate::servers::sql::eventually;

#[test]
fn changes_have_their_kinds_and_metadata() {
    let Some(db) = database::postgres() else { return };
    create(&db, 1);
    let mut script = Script::start(&format!(
        "SET 'parallelism.default' = '1';
         CREATE TABLE t (id INT, v STRING, kind STRING METADATA FROM 'row_kind' VIRTUAL,
           db STRING METADATA FROM 'database_name' VIRTUAL, schema_name STRING METADATA VIRTUAL,
           op_ts TIMESTAMP_LTZ(3) METADATA VIRTUAL, PRIMARY KEY (id) NOT ENFORCED)
           WITH ({}, 'scan.read-changelog-as-append-only.enabled' = 'true', 'decoding.plugin.name' = 'pgoutput');
         CREATE TABLE shown (kind STRING, id INT, v STRING, place STRING, recent BOOLEAN) WITH ('connector' = 'print');
         INSERT INTO shown SELECT kind, id, v, REPLACE(db, '{}', 'db') || '.' || schema_name,
           op_ts BETWEEN NOW() - INTERVAL '10' MINUTE AND NOW() + INTERVAL '1' MINUTE FROM t;",
        db.cdc("t"),
        db.name
    ));
    wait_for_changes(&mut script, 1);
    db.run("UPDATE t SET v = 'b'; UPDATE t SET id = 2; DELETE FROM t");
    let of_log = ["-U, 1, v1", "+U, 1, b", "-D, 1, b", "+I, 2, b", "-D, 2, b"];
    let mut wanted = vec!["+I[+I, 1, v1, db.public, false]".to_string()];
    wanted.extend(of_log.map(|change| format!("+I[{change}, db.public, true]")));
    script.eventually(changes, wanted);
}

#[test]
fn upserts_need_only_the_default_identity() {
    let Some(db) = database::postgres() else { return };
    create(&db, 3);
    db.run("ALTER TABLE t REPLICA IDENTITY DEFAULT");
    let mut script = Script::start(&printing(&db, ", 'changelog-mode' = 'upsert'"));
    wait_for_changes(&mut script, 3);
    db.run("UPDATE t SET v = 'b' WHERE id = 1; UPDATE t SET id = 9 WHERE id = 2; DELETE FROM t WHERE id = 3");
    mirrors(&mut script, &db, "SELECT * FROM t");
}

#[test]
fn a_job_goes_on_inside_a_transaction_whose_rows_share_their_place() {
    let Some(db) = database::postgres() else { return };
    create(&db, 1);
    let mut proxy = Proxy::to(db.address);
    let mut script = Script::start(&summing(&db.through(proxy.address()), ""));
    wait_for_changes(&mut script, 1);
    proxy.limit(Some(200_000));
    let rows: String = (2..=60_000).map(|id| format!("{id}\tv\n")).collect();
    db.run(&format!("COPY t FROM STDIN;\n{rows}\\.\nSELECT"));
    let count = |script: &Script| sums(script).split('|').next().unwrap().parse::<u32>().unwrap_or(0);
    script.eventually(|script| count(script) > 500, true);
    proxy.take_away();
    proxy.give_back();
    let before = count(&script);
    script.eventually(|script| count(script) > before + 1000, true);
    script.wait_for_checkpoint();
    assert!(count(&script) < 60_000, "the transaction has ended");
    script.kill();
    db.run("INSERT INTO t VALUES (-7, 'last')");
    script.restore_as(&summing(&db, ""));
    script.eventually(sums, db.value(SUMS));
}

pub fn copying(db: &Database) -> String {
    format!(
        "SET 'table.exec.batch-size' = '100';
         CREATE TABLE t (id INT, v STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ({});
         CREATE TABLE copy (id INT, v STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ({});
         INSERT INTO copy SELECT * FROM t;",
        db.cdc("t"),
        db.jdbc("copy")
    )
}

/// More than the buffers of the job and of the sockets hold.
const FLOOD: &str = "INSERT INTO t SELECT n, repeat('x', 1000) FROM generate_series(2, 30000) n";
const SENDER_WAITS: &str = "SELECT wait_event FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'walsender'";

/// By default the whole flood would wait in the job's state, not in the server.
fn copying_at_once(db: &Database) -> String {
    copying(db).replace("'jdbc',", "'jdbc', 'sink.delivery-guarantee' = 'at-least-once',")
}

#[test]
fn a_backpressured_reader_keeps_its_connection() {
    let Some(db) = database::postgres() else { return };
    create(&db, 1);
    db.run(&format!(
        "CREATE TABLE copy (id INT PRIMARY KEY, v TEXT); ALTER DATABASE {} SET wal_sender_timeout = '3s'",
        db.name
    ));
    let mut script = Script::start(&copying_at_once(&db));
    let copied = |_: &Script| db.value("SELECT count(*) FROM copy");
    script.eventually(copied, "1");
    script.eventually(|_| of_slot(&db, "active"), ["t"]);
    let (reader, mut blocker) = (of_slot(&db, "active_pid"), db.session());
    // This mode takes no transaction id, so it does not hold up the slots of other tests.
    blocker.run("BEGIN; LOCK copy IN SHARE MODE");
    db.run(FLOOD);
    let is_blocked_for_long = "SELECT count(*) > 0 FROM pg_stat_activity WHERE datname = current_database()
        AND wait_event_type = 'Lock' AND query_start < now() - interval '7s'";
    script.eventually(|_| db.value(is_blocked_for_long), "t");
    script.eventually(|_| db.rows(SENDER_WAITS), ["WalSenderWriteData"]);
    blocker.run("COMMIT");
    script.eventually(copied, "30000");
    assert_eq!(of_slot(&db, "active_pid"), reader);
}

#[test]
fn a_reader_goes_on_exactly_after_a_crash_and_does_not_hold_up_a_shutdown() {
    let Some(server) = Product::Postgres.own("") else { return };
    let db = server.database();
    create(&db, 2);
    let mut script = Script::start(&printing(&db, ""));
    wait_for_changes(&mut script, 2);
    db.run("UPDATE t SET v = 'before'");
    mirrors(&mut script, &db, "SELECT * FROM t");
    script.wait_for_checkpoint();
    server.restart();
    db.run("UPDATE t SET v = v || ' and after'");
    mirrors(&mut script, &db, "SELECT * FROM t");
    assert_eq!(changes(&script).len(), 10);

    script.wait_for_checkpoint();
    script.restore_as(&format!("SET 'execution.checkpointing.interval' = '1000 h'; {}", printing(&db, "")));
    db.run("INSERT INTO t VALUES (3, 'unconfirmed')");
    wait_for_changes(&mut script, 1);
    server.stop();
    server.start();
    assert!(server.log().contains("database system is shut down"), "{}", server.log());
    db.run("INSERT INTO t VALUES (4, 'last')");
    script.eventually(folded, ["3|unconfirmed", "4|last"]);
}

#[test]
fn a_backpressured_reader_does_not_hold_up_a_shutdown() {
    let Some(server) = Product::Postgres.own("") else { return };
    let db = server.database();
    create(&db, 1);
    db.run("CREATE TABLE copy (id INT PRIMARY KEY, v TEXT)");
    let mut script = Script::start(&copying_at_once(&db));
    let copied = |_: &Script| db.value("SELECT count(*) FROM copy");
    script.eventually(copied, "1");
    let mut blocker = db.session();
    blocker.run("BEGIN; LOCK copy IN SHARE MODE");
    db.run(FLOOD);
    script.eventually(|_| db.rows(SENDER_WAITS), ["WalSenderWriteData"]);
    server.stop();
    server.start();
    assert!(server.log().contains("database system is shut down"), "{}", server.log());
    script.eventually(copied, "30000");
}

#[test]
fn a_truncation_fails_the_job_unless_it_is_skipped() {
    let Some(db) = database::postgres() else { return };
    create(&db, 1);
    let mut script = Script::start(&printing(&db, ""));
    wait_for_changes(&mut script, 1);
    script.wait_for_checkpoint();
    db.run("TRUNCATE t; INSERT INTO t VALUES (2, 'after')");
    fails_with(&mut script, &["'public.t' was truncated", "'scan.on-truncate' = 'skip'"]);
    script.restore_from(&printing(&db, ""), None);
    script.eventually(folded, ["2|after"]);
    script.kill();

    eventually(|| of_slot(&db, "active"), ["f"]);
    let mut script = Script::start(&printing(&db, ", 'scan.on-truncate' = 'skip'"));
    wait_for_changes(&mut script, 1);
    db.run("TRUNCATE t; INSERT INTO t VALUES (3, 'later')");
    script.eventually(folded, ["2|after", "3|later"]);
}

#[test]
fn the_log_starts_now_or_at_the_slot() {
    let Some(db) = database::postgres() else { return };
    create(&db, 1);
    db.run(&format!(
        "CREATE PUBLICATION dbz_publication FOR ALL TABLES; SELECT pg_create_logical_replication_slot('{}', 'pgoutput');
         INSERT INTO t VALUES (2, 'waiting')",
        db.name
    ));
    let never = "SET 'execution.checkpointing.interval' = '1000 h';";
    let mut script =
        Script::start(&format!("{never} {}", printing(&db, ", 'scan.startup.mode' = 'committed-offset'")));
    script.eventually(changes, ["+I[2, waiting]"]);
    script.kill();
    eventually(|| of_slot(&db, "active"), ["f"]);
    script.restore_from(&printing(&db, ", 'scan.startup.mode' = 'latest-offset'"), None);
    let is_streaming = "SELECT count(*) FROM pg_stat_replication JOIN pg_stat_activity USING (pid)
        WHERE datname = current_database() AND write_lsn IS NOT NULL";
    script.eventually(|_| db.value(is_streaming), "1");
    db.run("INSERT INTO t VALUES (3, 'new')");
    script.eventually(changes, ["+I[3, new]"]);
    assert_eq!(db.rows("SELECT pubname FROM pg_publication"), ["dbz_publication"]);
}
