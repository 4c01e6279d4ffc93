//! The snapshot in chunks, and how it joins the log.

use flott_connector_kit::{Proxy, Server};

use super::*;
use crate::servers::sql::run_sql;
use crate::servers::{database, search};

const SLOW: Option<u64> = Some(100_000);

#[test]
fn a_table_is_mirrored_into_a_search_index() {
    let (Some(db), Some(index)) = (database::postgres(), search::index()) else { return };
    create(&db, 3);
    index.create(&serde_json::json!({"mappings": {"properties": {"v": {"type": "keyword"}}}}));
    let mut script = Script::start(&format!(
        "CREATE TABLE t (id INT, v STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ({});
         CREATE TABLE found (id INT, v STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ({});
         INSERT INTO found SELECT * FROM t;",
        db.cdc("t"),
        index.options("elasticsearch-7")
    ));
    let documents = |_: &Script| -> Vec<String> {
        index
            .documents()
            .iter()
            .map(|(id, source)| format!("{id} {}", source["v"].as_str().unwrap()))
            .collect()
    };
    script.eventually(documents, ["1 v1", "2 v2", "3 v3"]);
    db.run(
        "UPDATE t SET v = '中文' WHERE id = 1; UPDATE t SET id = 4 WHERE id = 2; DELETE FROM t WHERE id = 3",
    );
    script.eventually(documents, ["1 中文", "4 v2"]);
}

/// Each cut makes a new snapshot, so keys move between chunks that were read at different times.
#[test]
fn keys_of_any_order_change_during_an_interrupted_snapshot() {
    const ROWS: usize = 1500;
    let Some(db) = database::postgres() else { return };
    let mixed = "CASE n % 2 WHEN 0 THEN md5(n::text) ELSE upper(md5(n::text)) END";
    let tables = [
        ("numbers", "k BIGINT PRIMARY KEY", "(n::bigint * 7919) % 1000003 - 500000", "k"),
        ("collated", "k TEXT COLLATE \"und-x-icu\", PRIMARY KEY (part, k)", mixed, "part, k"),
        ("bytes", "k TEXT COLLATE \"C\" PRIMARY KEY", mixed, "k"),
        ("uuids", "k UUID PRIMARY KEY", "md5(n::text)::uuid", "k"),
        ("unindexed", "k TEXT", mixed, "k"),
        ("keyless", "k TEXT", "(n % 40)::text", ""),
    ];
    let mut proxy = Proxy::to(db.address);
    let (mut sql, mut selects, mut truths) =
        ("SET 'table.exec.batch-size' = '50';".to_string(), vec![], vec![]);
    for (name, column, key, declared) in tables {
        db.run(&format!(
            "CREATE TABLE {name} (part INT DEFAULT 1, n INT, v INT DEFAULT 0, pad TEXT DEFAULT repeat('x', 100), {column});
             ALTER TABLE {name} REPLICA IDENTITY FULL;
             INSERT INTO {name} (n, k) SELECT n, {key} FROM generate_series(1, {ROWS}) n"
        ));
        let key = if declared.is_empty() {
            String::new()
        } else {
            format!(", PRIMARY KEY ({declared}) NOT ENFORCED")
        };
        sql += &format!(
            "CREATE TABLE {name} (part INT, k STRING, v INT, pad STRING{key})
             WITH ({}, 'scan.incremental.snapshot.chunk.size' = '130', 'scan.snapshot.connections' = '2');",
            db.through(proxy.address()).cdc(name)
        );
        selects.push(format!("INSERT INTO shown SELECT '{name}', k, v + CHAR_LENGTH(pad) FROM {name};"));
        truths.push(format!("SELECT '{name}', k, v + 100 FROM {name};"));
    }
    db.run("ALTER TABLE keyless DROP n; ALTER TABLE keyless ADD n INT GENERATED ALWAYS AS (k::int) STORED");
    sql += "CREATE TABLE shown (name STRING, k STRING, v INT) WITH ('connector' = 'print');";
    proxy.limit(SLOW);
    let mut script = Script::start(&format!("{sql} EXECUTE STATEMENT SET BEGIN {} END;", selects.concat()));
    let (mut writer, mut slow_writer) = (db.session(), db.session());
    for round in 1..=12 {
        wait_for_changes(&mut script, round * ROWS * 2 / 5);
        slow_writer.run("COMMIT");
        for (name, _, key, _) in tables {
            let (moved, first) =
                (key.replace("n::", "(n + 5000)::").replace("n % 40", "n + 1"), 100_000 * round);
            writer.run(&format!(
                "UPDATE {name} SET v = v + 1 WHERE n % 13 = {round}; DELETE FROM {name} WHERE n % 97 = {round} + 20;
                 BEGIN; UPDATE {name} SET k = {moved} WHERE n % 31 = {round}; SAVEPOINT s; DELETE FROM {name};
                 ROLLBACK TO s; COMMIT;
                 INSERT INTO {name} (k) SELECT {key} FROM generate_series({first} / 10, {first} / 10 + 9) n"
            ));
        }
        // It is open while the next snapshot is taken.
        slow_writer.run("BEGIN; UPDATE numbers SET v = v + 100 WHERE n % 50 = 0");
        proxy.take_away();
        proxy.give_back();
    }
    slow_writer.run("COMMIT");
    proxy.limit(None);
    mirrors(&mut script, &db, &truths.concat());
    assert_eq!(of_slot(&db, "slot_name"), [db.name.as_str()]);
}

/// The job's state counts each row, so a lost or repeated one shows.
pub fn summing(db: &Database, more: &str) -> String {
    format!(
        "SET 'table.exec.batch-size' = '100';
         CREATE TABLE t (id INT, v STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ({}{more});
         CREATE TABLE shown (n BIGINT, total BIGINT) WITH ('connector' = 'print');
         INSERT INTO shown SELECT COUNT(*), SUM(CAST(id AS BIGINT) * CHAR_LENGTH(v)) FROM t;",
        db.cdc("t")
    )
}

/// The last count and sum of [`summing`].
pub fn sums(script: &Script) -> String {
    changes(script).pop().map_or(String::new(), |last| last[3..last.len() - 1].replace(", ", "|"))
}

pub const SUMS: &str = "SELECT count(*), sum(id::bigint * length(v)) FROM t";

#[test]
fn a_snapshot_resumes_from_a_checkpoint_on_another_address() {
    let Some(db) = database::postgres() else { return };
    create(&db, 100_000);
    let proxy = Proxy::to(db.address);
    proxy.limit(SLOW);
    let mut script =
        Script::start(&summing(&db.through(proxy.address()), ", 'scan.snapshot.connections' = '2'"));
    for round in 1..=2 {
        wait_for_changes(&mut script, 3);
        script.wait_for_checkpoint();
        let read: u32 = sums(&script).split('|').next().unwrap().parse().unwrap();
        assert!(read < 95_000, "the snapshot has ended");
        script.kill();
        db.run(&format!(
            "UPDATE t SET id = -id WHERE id % 101 = {round}; UPDATE t SET v = v || 'x' WHERE id % 53 = 0;
             DELETE FROM t WHERE id % 211 = {round}"
        ));
        if round == 1 { script.restore() } else { script.restore_as(&summing(&db, "")) }
    }
    db.run("INSERT INTO t VALUES (0, 'last'), (200000, 'last')");
    script.eventually(sums, db.value(SUMS));
    // Nothing more follows.
    db.run("DELETE FROM t WHERE id = 200000");
    script.eventually(sums, db.value(SUMS));
}

#[test]
fn a_snapshot_does_not_resume_in_another_order_of_its_key() {
    for collation in ["C", "sv-x-icu"] {
        let Some(db) = database::postgres() else { return };
        create(&db, 50_000);
        db.run("ALTER TABLE t ALTER id TYPE text COLLATE \"en-x-icu\"");
        let proxy = Proxy::to(db.address);
        proxy.limit(SLOW);
        let mut script = Script::start(&summing(&db.through(proxy.address()), ""));
        wait_for_changes(&mut script, 3);
        script.wait_for_checkpoint();
        script.kill();
        db.run(&format!("ALTER TABLE t ALTER id TYPE text COLLATE \"{collation}\""));
        script.restore_as(&summing(&db, ""));
        fails_with(&mut script, &["was altered during its snapshot"]);
    }
}

#[test]
fn a_snapshot_resumes_after_a_grant_on_its_key() {
    let Some(db) = database::postgres() else { return };
    create(&db, 50_000);
    db.run("ALTER TABLE t ALTER id TYPE numeric(9)");
    let proxy = Proxy::to(db.address);
    proxy.limit(SLOW);
    let mut script = Script::start(&summing(&db.through(proxy.address()), ""));
    wait_for_changes(&mut script, 3);
    script.wait_for_checkpoint();
    script.kill();
    db.run("GRANT SELECT (id) ON t TO PUBLIC");
    script.restore_as(&summing(&db, ""));
    script.eventually(sums, db.value(SUMS));
    db.run("DELETE FROM t WHERE id = 1");
    script.eventually(sums, db.value(SUMS));
}

#[test]
fn a_declared_key_without_an_index_is_warned_of() {
    let Some(db) = database::postgres() else { return };
    create(&db, 1);
    db.run("ALTER TABLE t DROP CONSTRAINT t_pkey");
    Script::start(&summing(&db, ""))
        .eventually(|script| script.stderr().contains("no unique index keeps"), true);
}

/// It takes a minute, but hardly any CPU.
#[test]
fn a_long_snapshot_lets_vacuum_go_on_and_stays_exact() {
    let Some(db) = database::postgres() else { return };
    create(&db, 100_000);
    let proxy = Proxy::to(db.address);
    proxy.limit(Some(10_000));
    let options = ", 'scan.snapshot.connections' = '2', 'scan.incremental.snapshot.chunk.size' = '500'";
    let job = summing(&db.through(proxy.address()), options);
    let mut script = Script::start(&format!("SET 'execution.checkpointing.interval' = '5 s'; {job}"));
    let mut session = db.session();
    let mut exporters = || {
        session.rows(
            "SELECT pid, xact_start FROM pg_stat_activity WHERE datname = current_database()
             AND state = 'idle in transaction' AND query LIKE '%pg_export_snapshot%'",
        )
    };
    let write = |round: u32| {
        db.run(&format!(
            "UPDATE t SET id = id + 200000 WHERE id % 1009 = {round}; UPDATE t SET id = -id WHERE id % 1013 = {round};
             UPDATE t SET v = v || 'x' WHERE id % 503 = 0; DELETE FROM t WHERE id % 1019 = {round}"
        ));
    };
    wait_for_changes(&mut script, 1);
    let first = exporters().remove(0);
    write(1);
    script.eventually(|_| exporters().iter().any(|exporter| *exporter != first), true);
    assert_eq!(exporters()[0].split('|').next(), first.split('|').next(), "the job has connected anew");
    write(2);
    proxy.limit(None);
    script.eventually(sums, db.value(SUMS));
    // Nothing more follows.
    db.run("INSERT INTO t VALUES (1000000, 'last')");
    script.eventually(sums, db.value(SUMS));
}

#[test]
fn rows_that_a_failed_attempt_has_written_do_not_stay_in_the_sink() {
    let Some(db) = database::postgres() else { return };
    create(&db, 6);
    db.run("CREATE TABLE copy (id INT PRIMARY KEY, v TEXT)");
    let job = format!(
        "SET 'execution.checkpointing.interval' = '1000 h';
         CREATE TABLE t (id INT, v STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ({});
         CREATE TABLE copy (id INT, v STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ({});
         INSERT INTO copy SELECT * FROM t WHERE v <> 'hidden';",
        db.cdc("t"),
        db.jdbc("copy")
    );
    let (mut script, copy) = (Script::start(&job), |_: &Script| db.rows("SELECT * FROM copy ORDER BY id"));
    script.eventually(copy, db.rows("SELECT * FROM t ORDER BY id"));
    script.kill();
    db.run(
        "DELETE FROM t WHERE id IN (1, 4); UPDATE t SET id = 20 WHERE id = 2; UPDATE t SET v = 'hidden' WHERE id = 3;
         INSERT INTO t VALUES (4, 'back'); UPDATE t SET v = 'new' WHERE id = 5",
    );
    script.restore_from(&job, None);
    script.eventually(copy, ["4|back", "5|new", "6|v6", "20|v2"]);
}

#[test]
fn a_row_that_has_moved_between_shards_meanwhile_stays_in_the_sink() {
    let Some(db) = database::postgres() else { return };
    create(&db, 2);
    db.run("CREATE TABLE copy (LIKE t INCLUDING ALL); CREATE TABLE t2 (LIKE copy INCLUDING ALL); ALTER TABLE t2 REPLICA IDENTITY FULL");
    let job = super::log::copying(&db).replace("'table-name' = 't'", "'table-name' = 't2?'");
    let job = format!("SET 'execution.checkpointing.interval' = '1000 h'; {job}");
    let (mut script, copy) = (Script::start(&job), |_: &Script| db.rows("SELECT * FROM copy ORDER BY id"));
    script.eventually(copy, ["1|v1", "2|v2"]);
    script.kill();
    db.run("DELETE FROM t; INSERT INTO t2 VALUES (1, 'moved')");
    script.restore_from(&job, None);
    script.eventually(copy, ["1|moved"]);
    db.run("INSERT INTO t VALUES (3, 'last')");
    script.eventually(copy, ["1|moved", "3|last"]);
}

#[test]
fn neither_a_chunk_nor_a_transaction_is_held_in_memory() {
    let Some(db) = database::postgres() else { return };
    create(&db, 0);
    let megabytes = |first: u32| {
        db.run(&format!(
            "INSERT INTO t SELECT n, repeat('x', 1000000) FROM generate_series({first}, {first} + 399) n"
        ));
    };
    megabytes(1);
    let job = summing(&db, ", 'debezium.database.sslmode' = 'disable'").replace("'100'", "'4096'");
    let mut script = Script::start(&job);
    script.eventually(sums, "400|80200000000");
    megabytes(401);
    script.eventually(sums, "800|320400000000");
    let status = std::fs::read_to_string(format!("/proc/{}/status", script.id())).unwrap();
    let peak_kb: u64 =
        status.split("VmHWM:").nth(1).unwrap().split_whitespace().next().unwrap().parse().unwrap();
    assert!(peak_kb < 350_000, "{peak_kb} kB");
}

#[test]
fn tables_that_are_added_get_their_snapshot() {
    let Some(db) = database::postgres() else { return };
    let shard = |name: &str, id: u32| {
        format!(
            "BEGIN; CREATE TABLE {name} (id INT PRIMARY KEY, v TEXT); ALTER TABLE {name} REPLICA IDENTITY FULL;
             INSERT INTO {name} VALUES ({id}, 'a'); COMMIT;"
        )
    };
    db.run(&[shard("orders_1", 1), shard("orders_2", 2), shard("orders_old", 3), shard("shops", 4)].concat());
    let job = |more: &str| {
        format!(
            "CREATE TABLE orders (id INT, v STRING, name STRING METADATA FROM 'table_name' VIRTUAL,
               PRIMARY KEY (id) NOT ENFORCED) WITH ({}, 'heartbeat.interval.ms' = '100');
             CREATE TABLE shops (id INT, v STRING) WITH ({});
             CREATE TABLE order_ids (id INT) WITH ({});
             CREATE TABLE shown (name STRING, id INT, v STRING) WITH ('connector' = 'print');
             CREATE TABLE more (name STRING, id INT, v STRING) WITH ('connector' = 'print');
             EXECUTE STATEMENT SET BEGIN {more} INSERT INTO shown SELECT name, id, v FROM orders; END;",
            db.cdc("orders_[0-9]+"),
            db.cdc("shops").replace("'slot.name' = '", "'slot.name' = 'other_"),
            db.cdc("orders_1")
        )
    };
    let mut script = Script::start(&job(""));
    script.eventually(folded, ["orders_1|1|a", "orders_2|2|a"]);
    db.run(&shard("orders_3", 5));
    script.eventually(folded, ["orders_1|1|a", "orders_2|2|a", "orders_3|5|a"]);
    script.wait_for_checkpoint();
    script.kill();
    db.run("INSERT INTO orders_1 VALUES (6, 'b'); UPDATE shops SET v = 'b'");
    script.restore_as(&job(
        "INSERT INTO more SELECT 'shops', id, v FROM shops UNION ALL SELECT 'ids', id, '' FROM order_ids;",
    ));
    script.eventually(folded, ["ids|1|", "ids|6|", "orders_1|6|b", "shops|4|b"]);
    assert_eq!(of_slot(&db, "slot_name"), [db.name.as_str()]);
}

#[test]
fn a_table_that_is_taken_out_of_a_pattern_is_read_no_more_and_cannot_return() {
    let Some(db) = database::postgres() else { return };
    create(&db, 1);
    db.run("CREATE TABLE a (LIKE t INCLUDING ALL); ALTER TABLE a REPLICA IDENTITY FULL");
    let plain = printing(&db, "");
    let both = plain.replace("'table-name' = 't'", "'table-name' = 'a|t'");
    let mut script = Script::start(&both);
    wait_for_changes(&mut script, 1);
    script.wait_for_checkpoint();
    let dropping = format!("SELECT pg_drop_replication_slot('{}');", db.name);
    assert_eq!(script.stderr().matches(&dropping).count(), 1, "{}", script.stderr());
    script.restore_as(&plain);
    db.run("INSERT INTO a VALUES (2, 'a'); INSERT INTO t VALUES (3, 't')");
    script.eventually(changes, ["+I[3, t]"]);
    script.wait_for("'public.a' no longer matches");
    assert!(!script.stderr().contains(&dropping));
    script.wait_for_checkpoint();
    script.restore_as(&both);
    fails_with(&mut script, &["'public.a' was taken out of 'table-name' earlier"]);
}

#[test]
fn equal_rows_without_a_key_are_held_only_up_to_a_limit() {
    let Some(db) = database::postgres() else { return };
    db.run("CREATE TABLE t (id INT, v TEXT); INSERT INTO t SELECT 1, repeat('x', 1000000) FROM generate_series(1, 90)");
    let options = ", 'scan.startup.mode' = 'snapshot', 'debezium.database.sslmode' = 'disable'";
    let mut script = Script::start(&printing(&db, options).replace(", PRIMARY KEY (id) NOT ENFORCED", ""));
    fails_with(&mut script, &["'public.t' has no unique index, and over 128 MiB"]);
}

#[test]
fn a_bounded_read_needs_no_slot_and_no_identity() {
    let Some(db) = database::postgres() else { return };
    db.run("CREATE TABLE t (id INT PRIMARY KEY, v TEXT); INSERT INTO t SELECT n, 'v' FROM generate_series(1, 999) n");
    for mode in ["'scan.startup.mode' = 'snapshot'", "'debezium.snapshot.mode' = 'initial_only'"] {
        let job = summing(&db, &format!(", {mode}, 'scan.incremental.snapshot.chunk.size' = '111'"));
        let out = run_sql(&format!("SET 'execution.runtime-mode' = 'batch'; {job}")).succeeded();
        assert!(out.contains("+I[999, 499500]"), "{out}");
    }
    assert_eq!((of_slot(&db, "1"), db.rows("SELECT * FROM pg_publication")), (vec![], vec![]));
}
