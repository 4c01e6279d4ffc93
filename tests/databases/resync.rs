//! `'scan.keep-rows'`: a new snapshot mends a SQL job's state and sinks.

use std::process::Command;

use super::pipelines::Group;
use crate::cluster_support::Cluster;
use crate::process::{flott, run};
use crate::servers::database::{Database, Product};
use crate::servers::sql::{Script, eventually, run_sql};

const KEEPS: &str = ", 'scan.keep-rows' = 'true'";
const TRUSTS: &str = ", 'scan.keep-rows' = 'true', 'scan.trust-snapshot' = 'true'";

/// `t` has 9,000 rows, and `u` has one. `totals` and `copy` follow `t`, and `other` follows `u`.
fn create(db: &Database) {
    let rows = Vec::from_iter((0..9000).map(|id| format!("({id}, {id}.25, 'row {id}')"))).join(", ");
    for name in ["t", "copy", "u", "other"] {
        db.run(&format!("CREATE TABLE {name} (id INT PRIMARY KEY, n DECIMAL(10, 2), s VARCHAR(40))"));
    }
    db.run("CREATE TABLE totals (part INT PRIMARY KEY, n BIGINT, total DECIMAL(38, 2))");
    db.run(&format!("INSERT INTO t VALUES {rows}; INSERT INTO u VALUES (1, 1, NULL)"));
    if db.product == Product::Postgres {
        db.run("ALTER TABLE t REPLICA IDENTITY FULL; ALTER TABLE u REPLICA IDENTITY FULL");
    }
}

/// With more options for `t`, and for `u`.
fn job(db: &Database, of_t: &str, of_u: &str) -> String {
    let columns = "(id INT, n DECIMAL(10, 2), s STRING, PRIMARY KEY (id) NOT ENFORCED)";
    format!(
        "CREATE TABLE t {columns} WITH ({}{of_t}); CREATE TABLE u {columns} WITH ({}{of_u});
         CREATE TABLE `copy` {columns} WITH ({}); CREATE TABLE other {columns} WITH ({});
         CREATE TABLE totals (part INT, n BIGINT, total DECIMAL(38, 2), PRIMARY KEY (part) NOT ENFORCED) WITH ({});
         EXECUTE STATEMENT SET BEGIN
         INSERT INTO totals SELECT MOD(id, 3), COUNT(*), SUM(n) FROM t GROUP BY MOD(id, 3);
         INSERT INTO `copy` SELECT * FROM t; INSERT INTO other SELECT * FROM u; END;",
        db.cdc("t"),
        db.cdc("u"),
        db.jdbc("copy"),
        db.jdbc("other"),
        db.jdbc("totals")
    )
}

/// The sinks that differ from what the sources make.
fn wrong(db: &Database) -> Vec<&'static str> {
    let pairs = [
        ("totals", "MOD(id, 3), COUNT(*), SUM(n) FROM t GROUP BY 1"),
        ("copy", "id, n, s FROM t"),
        ("other", "* FROM u"),
    ];
    let rows = |query: &str| db.rows(&format!("SELECT {query} ORDER BY 1"));
    pairs
        .into_iter()
        .filter(|(sink, query)| rows(&format!("* FROM {sink}")) != rows(query))
        .map(|pair| pair.0)
        .collect()
}

#[track_caller]
fn await_equal(script: &mut Script, db: &Database) {
    script.eventually(|_| wrong(db), [""; 0]);
}

fn mends_a_lost_log(db: &Database, options: &str, lose: impl FnOnce()) {
    create(db);
    let keeps = format!("{KEEPS}{options}");
    let mut script = Script::start(&job(db, &keeps, &keeps));
    await_equal(&mut script, db);
    script.wait_for_checkpoint();
    script.kill();
    db.run("DELETE FROM t WHERE MOD(id, 3) = 0 OR id > 8000; UPDATE t SET n = 0 WHERE id < 99; UPDATE u SET id = 2");
    lose();
    // The job cannot know that this is the latest snapshot.
    script.restore();
    assert!(script.wait().stderr.contains("'scan.trust-snapshot' = 'true'"));
    script.restore_as(&job(db, &format!("{TRUSTS}{options}"), &keeps));
    script.wait_for("again");
    script.wait_for_checkpoint();
    db.run("DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (-2, 7, NULL)");
    script.restore();
    await_equal(&mut script, db);
    db.run("UPDATE t SET n = n + 1 WHERE id < 5");
    await_equal(&mut script, db);
}

#[test]
fn a_lost_slot_is_mended() {
    for mode in ["all", "upsert"] {
        let Some(db) = Product::Postgres.database() else { return };
        let dropping = format!("SELECT pg_drop_replication_slot('{}')", db.name);
        let options = format!(", 'changelog-mode' = '{mode}'");
        mends_a_lost_log(&db, &options, || eventually(|| db.try_rows(&dropping).is_ok(), true));
    }
}

#[test]
fn a_purged_binlog_is_mended() {
    let Some(server) = Product::Mysql.own("") else { return };
    let db = server.database();
    let purge = || {
        db.run("FLUSH BINARY LOGS");
        let logs = db.rows("SHOW BINARY LOGS");
        db.run(&format!("PURGE BINARY LOGS TO '{}'", logs.last().unwrap().split('|').next().unwrap()));
        logs.len()
    };
    mends_a_lost_log(&db, "", || {
        purge();
        eventually(purge, 2);
    });
}

/// The sink has a row that the snapshot lacks, so no resync would remove it.
#[test]
fn an_older_snapshot_is_not_resynced_until_its_replay_has_ended() {
    let Some(db) = Product::Mysql.database() else { return };
    create(&db);
    let text = format!("SET 'execution.checkpointing.num-retained' = '10000'; {}", job(&db, KEEPS, KEEPS));
    let mut script = Script::start(&text);
    await_equal(&mut script, &db);
    script.wait_for_checkpoint();
    let older = script.last_checkpoint();
    db.run("TRUNCATE t; INSERT INTO t VALUES (-1, 1, 'later')");
    await_equal(&mut script, &db);
    script.wait_for_checkpoint();
    script.kill();
    let latest = script.last_checkpoint();
    db.run("DELETE FROM t");
    script.restore_from(&text, older.as_deref());
    let said = script.wait().stderr;
    assert!(said.contains("was truncated") && said.contains("may not be the latest"), "{said}");

    script.restore_from(&text, latest.as_deref());
    await_equal(&mut script, &db);
    db.run("INSERT INTO t VALUES (1, 1, ''); TRUNCATE t; INSERT INTO t VALUES (2, 2, '')");
    await_equal(&mut script, &db);
}

#[test]
fn a_state_folder_resyncs_after_a_kill_unless_a_sink_is_written_at_once() {
    for guarantee in ["", ", 'sink.delivery-guarantee' = 'at-least-once'"] {
        let (Some(db), folder) = (Product::Postgres.database(), tempfile::tempdir().unwrap()) else { return };
        create(&db);
        let text = job(&db, KEEPS, KEEPS).replace(&db.jdbc("copy"), &(db.jdbc("copy") + guarantee));
        std::fs::write(folder.path().join("job.sql"), text).unwrap();
        let command = || {
            // A job that has completed a checkpoint would repeat the refusal with backoff, and never end.
            let mut command =
                flott(&["sql", "-Drestart-strategy.type=none", "--state", "state", "-f", "job.sql"]);
            command.current_dir(&folder);
            command
        };
        let first = Group::spawn(&mut command());
        eventually(|| wrong(&db), [""; 0]);
        drop(first);
        db.run("DELETE FROM t WHERE id < 10");
        eventually(|| db.try_rows(&format!("SELECT pg_drop_replication_slot('{}')", db.name)).is_ok(), true);
        if guarantee.is_empty() {
            let _second = Group::spawn(&mut command());
            eventually(|| wrong(&db), [""; 0]);
        } else {
            // The second start has a checkpoint of the first, at most.
            for _ in 0..2 {
                let said = run(&mut command()).stderr;
                assert!(said.contains("gets its changes before their checkpoint"), "{said}");
            }
        }
    }
}

#[test]
fn a_state_folder_from_a_backup_is_not_resynced() {
    for flags in ["-a", "-r"] {
        let (Some(db), folder) = (Product::Postgres.database(), tempfile::tempdir().unwrap()) else { return };
        create(&db);
        std::fs::write(folder.path().join("job.sql"), job(&db, KEEPS, KEEPS)).unwrap();
        let command = || {
            let mut command =
                flott(&["sql", "-Drestart-strategy.type=none", "--state", "state", "-f", "job.sql"]);
            command.current_dir(&folder);
            command
        };
        let shell =
            |line: &str| drop(run(Command::new("sh").args(["-c", line]).current_dir(&folder)).succeeded());
        for (change, then) in [("u", "state backup"), ("t", "backup state")] {
            db.run(&format!("INSERT INTO {change} VALUES (-1, 1, '')"));
            let job = Group::spawn(&mut command());
            eventually(|| wrong(&db), [""; 0]);
            drop(job);
            shell(&format!("rm -rf {}; cp {flags} {then}", then.split_once(' ').unwrap().1));
        }
        // The sink has this row, and the backup lacks it.
        db.run("DELETE FROM t WHERE id = -1");
        eventually(|| db.try_rows(&format!("SELECT pg_drop_replication_slot('{}')", db.name)).is_ok(), true);
        for _ in 0..2 {
            let said = run(&mut command()).stderr;
            assert!(said.contains("may not be the latest"), "{said}");
        }
    }
}

#[test]
fn a_truncation_is_followed_only_where_the_rows_are_kept() {
    for product in [Product::Postgres, Product::Mysql] {
        let Some(db) = product.database() else { return };
        create(&db);
        let mut script = Script::start(&job(&db, KEEPS, ""));
        await_equal(&mut script, &db);
        for change in
            ["TRUNCATE t; INSERT INTO t VALUES (4, 1, 'new'), (-1, 2, ''); UPDATE u SET n = 5", "TRUNCATE t"]
        {
            db.run(change);
            await_equal(&mut script, &db);
        }
        db.run("TRUNCATE u");
        assert!(script.wait().stderr.contains("empty the job's sinks"));
    }
}

#[test]
fn rewritten_values_are_retracted_and_a_new_column_is_taken_on() {
    let Some(db) = Product::Postgres.database() else { return };
    create(&db);
    let text = job(&db, &format!("{KEEPS}, 'heartbeat.interval.ms' = '200'"), KEEPS);
    let mut script = Script::start(&text);
    await_equal(&mut script, &db);
    script.wait_for_checkpoint();
    db.run("ALTER TABLE t ADD extra INT[] DEFAULT '{1,NULL}'");
    let wider = text
        .replacen("(id INT,", "(extra ARRAY<INT>, id INT,", 1)
        .replace("SELECT * FROM t", "SELECT id, n, s FROM t");
    script.restore_as(&wider);
    db.run("DELETE FROM t WHERE id < 10; UPDATE t SET n = 1 WHERE id < 20");
    await_equal(&mut script, &db);
    db.run("ALTER TABLE t ALTER n TYPE DECIMAL(10, 2) USING n * 2");
    await_equal(&mut script, &db);
}

#[test]
fn the_command_mends_a_sink_on_a_cluster_and_with_a_state_folder() {
    let (Some(db), Some(other)) = (Product::Postgres.database(), Product::Mysql.database()) else { return };
    let (cluster, folder) = (Cluster::start(1), tempfile::tempdir().unwrap());
    let write = |db: &Database, settings: &str| {
        create(db);
        let text =
            format!("SET 'execution.checkpointing.interval' = '200 ms'; {settings} {}", job(db, KEEPS, ""));
        std::fs::write(folder.path().join("job.sql"), text).unwrap();
    };
    let mends = |db: &Database, resync: &dyn Fn()| {
        eventually(|| wrong(db), [""; 0]);
        db.run("DELETE FROM copy WHERE id = 5; UPDATE copy SET s = 'damaged' WHERE id = 6");
        resync();
        eventually(|| wrong(db), [""; 0]);
    };
    write(&db, "SET 'execution.checkpointing.dir' = 'checkpoints';");
    let command = |words: &[&str]| run(cluster.flott(words).current_dir(&folder));
    command(&["sql", "-m", &cluster.address, "-d", "-f", "job.sql"]).succeeded();
    let id = cluster.jobs()[0]["jid"].as_str().unwrap().to_string();
    mends(&db, &|| drop(command(&["resync", &id, "public.t"]).succeeded()));
    assert!(command(&["tables", &id]).succeeded().contains("public.u"));
    assert!(command(&["resync", &id, "u"]).stderr.contains("'scan.keep-rows'"));
    assert!(command(&["resync", &id, "pub"]).stderr.contains("no table 'pub'"));
    cluster.stop();

    write(&other, "");
    let _job = Group::spawn(flott(&["sql", "--state", "state", "-f", "job.sql"]).current_dir(&folder));
    mends(&other, &|| drop(run(flott(&["resync", "state", "t"]).current_dir(&folder)).succeeded()));
    eventually(|| folder.path().join("state/flott-state/resync").read_dir().unwrap().count(), 0);
}

#[test]
fn rows_that_were_not_kept_or_cannot_be_are_refused() {
    let Some(db) = Product::Postgres.database() else { return };
    create(&db);
    let mut script = Script::start(&job(&db, KEEPS, ""));
    await_equal(&mut script, &db);
    script.wait_for_checkpoint();
    script.restore_as(&format!(
        "SET 'execution.savepoint.ignore-unclaimed-state' = 'true'; {}",
        job(&db, "", "")
    ));
    script.wait_for_checkpoint();
    script.restore_as(&job(&db, KEEPS, ""));
    assert!(script.wait().stderr.contains("the snapshot was taken without it"));
    let ended = run_sql(&format!("CREATE TABLE t (id INT) WITH ({}{KEEPS}); SELECT * FROM t;", db.cdc("t")));
    assert!(ended.stderr.contains("'scan.keep-rows' needs a PRIMARY KEY"), "{ended:?}");
}

#[test]
fn readers_see_a_resync_whole_and_a_unique_value_may_get_another_key() {
    let Some(db) = Product::Postgres.database() else { return };
    create(&db);
    db.run("ALTER TABLE copy ADD UNIQUE (s)");
    let slowly = format!("{KEEPS}, 'scan.incremental.snapshot.chunk.size' = '20'");
    let mut script = Script::start(&format!(
        "SET 'execution.checkpointing.interval' = '20 ms'; {}",
        job(&db, &slowly, "")
    ));
    await_equal(&mut script, &db);
    db.run("BEGIN; CREATE TEMP TABLE old AS TABLE t; TRUNCATE t; INSERT INTO t SELECT id + 9000, n, s FROM old; COMMIT");
    let look = |_: &Script| {
        assert_eq!(db.value("SELECT count(*) || ' ' || (SELECT sum(n) FROM totals) FROM copy"), "9000 9000");
        db.value("SELECT min(id) FROM copy")
    };
    script.eventually(look, "9000");
}

#[test]
fn many_tables_are_truncated_at_once() {
    let Some(db) = Product::Postgres.database() else { return };
    let (names, columns) = (["a", "b", "c", "d", "e", "f", "g"], "(id INT, PRIMARY KEY (id) NOT ENFORCED)");
    db.run("CREATE TABLE o (id INT PRIMARY KEY, n BIGINT)");
    let mut text =
        format!("CREATE TABLE o (id INT, n BIGINT, PRIMARY KEY (id) NOT ENFORCED) WITH ({});", db.jdbc("o"));
    for name in names {
        db.run(&format!("CREATE TABLE {name} (id INT PRIMARY KEY); ALTER TABLE {name} REPLICA IDENTITY FULL; INSERT INTO {name} VALUES (1)"));
        text += &format!("CREATE TABLE {name} {columns} WITH ({}{KEEPS});", db.cdc(name));
    }
    let all = names.map(|name| format!("SELECT id FROM {name}")).join(" UNION ALL ");
    let mut script =
        Script::start(&format!("{text} INSERT INTO o SELECT id, COUNT(*) FROM ({all}) GROUP BY id;"));
    script.eventually(|_| db.rows("TABLE o"), ["1|7"]);
    db.run(&format!("TRUNCATE {}; INSERT INTO g VALUES (2)", names.join(", ")));
    script.eventually(|_| db.rows("TABLE o"), ["2|1"]);
}
