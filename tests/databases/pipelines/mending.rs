//! `flott verify`, `flott resync`, a log that is lost, and what readers see meanwhile.

use std::sync::atomic::{AtomicBool, Ordering};

use super::{Pipeline, drop_slots, pair};
use crate::servers::database::Product;
use crate::servers::sql::eventually;

#[test]
fn verify_names_the_keys_that_differ_and_resync_mends_them() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t SELECT n, n FROM generate_series(1, 5000) n");
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    let t = format!("{}.t", target.name());
    target.database().run(&format!(
        "UPDATE {t} SET n = 0 WHERE id = 77; DELETE FROM {t} WHERE id = 78; INSERT INTO {t} VALUES (0, 0)"
    ));
    let ended = pipeline.flott(&["verify", "--wait", "1 s", "p.yaml"]);
    let wanted = [
        r#"{"id":0} is only in the target"#,
        r#"{"id":77} differs in 'n'"#,
        r#"{"id":78} is missing in the target"#,
    ];
    assert!(ended.code == Some(1) && wanted.iter().all(|line| ended.stdout.contains(line)), "{ended:?}");
    pipeline.flott(&["resync", "state", "public.t"]).succeeded();
    pipeline.await_equal("t");
    assert!(pipeline.flott(&["verify", "p.yaml", "t"]).succeeded().contains("equal, 5000 rows"));
}

#[test]
fn under_load_readers_see_whole_transactions_and_verify_raises_no_alarm() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run(
        "CREATE TABLE a (id INT PRIMARY KEY, n INT); INSERT INTO a SELECT n, 0 FROM generate_series(0, 99) n;
                CREATE TABLE b (LIKE a INCLUDING ALL); INSERT INTO b TABLE a",
    );
    let (mut pipeline, ends) = (Pipeline::new(&source, &target, ""), AtomicBool::new(false));
    pipeline.start();
    pipeline.wait_for("tables: 2 following");
    let sums = format!("SELECT (SELECT sum(n) FROM {0}.a), (SELECT -sum(n) FROM {0}.b)", target.name());
    let (seen, verified) = std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut session = source.session();
            for step in (0..100_000).take_while(|_| !ends.load(Ordering::Relaxed)) {
                session.run(&format!("BEGIN; UPDATE a SET n = n + 1 WHERE id = {}; UPDATE b SET n = n - 1 WHERE id = 7; COMMIT", step % 100));
            }
        });
        let reader = scope.spawn(|| {
            let (mut session, mut seen) = (target.database().session(), Vec::new());
            while !ends.load(Ordering::Relaxed) {
                seen.extend(session.rows(&sums));
                seen.dedup();
                std::thread::sleep(std::time::Duration::from_millis(2));
            }
            seen
        });
        let verified = [(); 3].map(|()| {
            std::thread::sleep(std::time::Duration::from_secs(1));
            pipeline.start();
            pipeline.flott(&["verify", "p.yaml"])
        });
        ends.store(true, Ordering::Relaxed);
        (reader.join().unwrap(), verified)
    });
    assert!(verified.iter().all(|ended| ended.code == Some(0)), "{verified:?}");
    let totals = Vec::from_iter(
        seen.iter()
            .map(|row| row.split_once('|').filter(|(a, b)| a == b).expect(row).0.parse::<u64>().unwrap()),
    );
    assert!(totals.len() > 3 && totals.is_sorted(), "{totals:?}");
    pipeline.await_equal("a");
}

const ROWS: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)";
const MISSED: &str =
    "DELETE FROM t WHERE id = 1; UPDATE t SET n = 0 WHERE id = 2; INSERT INTO t VALUES (4, 4)";

fn loses_its_log(mut pipeline: Pipeline, lose: impl FnOnce()) {
    pipeline.source.run(ROWS);
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    pipeline.await_checkpoint();
    pipeline.kill();
    pipeline.source.run(MISSED);
    lose();
    pipeline.start();
    pipeline.await_equal("t");
    pipeline.source.run("INSERT INTO t VALUES (5, 5)");
    pipeline.await_equal("t");
}

#[test]
fn a_lost_slot_is_mended() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    loses_its_log(Pipeline::new(&source, &target, ""), || {
        eventually(|| source.try_rows(&drop_slots(&source)).is_ok(), true)
    });
}

#[test]
fn a_purged_binlog_is_mended() {
    let Some(server) = Product::Mysql.own("") else { return };
    let (source, target) = (server.database(), super::Target::Jdbc(server.database()));
    let purge = || {
        source.run("FLUSH BINARY LOGS");
        let logs = source.rows("SHOW BINARY LOGS");
        source.run(&format!("PURGE BINARY LOGS TO '{}'", logs.last().unwrap().split('|').next().unwrap()));
        logs.len()
    };
    loses_its_log(Pipeline::new(&source, &target, ""), || {
        purge();
        eventually(purge, 2);
    });
}

#[test]
fn a_target_that_is_set_back_to_a_backup_is_read_again() {
    for (product, is_running) in [(Product::Postgres, false), (Product::Mysql, true)] {
        let Some((source, target)) = pair(product) else { return };
        source.run(ROWS);
        let mut pipeline = Pipeline::new(&source, &target, "");
        pipeline.start();
        pipeline.wait_for("tables: 1 following");
        let tables = [format!("{}.t", target.name()), format!("{}.flott_checkpoints", target.name())];
        let each =
            |sql: &str| tables.iter().map(|table| sql.replace('$', table)).collect::<Vec<_>>().join(";");
        target.database().run(&each("CREATE TABLE $_dump AS SELECT * FROM $"));
        source
            .run("UPDATE t SET n = 0 WHERE id = 1; DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (4, 4)");
        pipeline.await_equal("t");
        pipeline.await_checkpoint();
        if !is_running {
            pipeline.kill();
        }
        target
            .database()
            .run(&format!("BEGIN; {}; COMMIT", each("DELETE FROM $; INSERT INTO $ SELECT * FROM $_dump")));
        source.run("INSERT INTO t VALUES (5, 5)");
        if !is_running {
            pipeline.start();
        }
        pipeline.await_equal("t");
        pipeline.await_checkpoint();
        pipeline.start();
        source.run("INSERT INTO t VALUES (6, 6)");
        pipeline.await_equal("t");
        assert_eq!(pipeline.output().matches("reads all tables again").count(), 1);
    }
}

#[test]
fn a_target_that_was_emptied_is_filled_at_the_next_start() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run(ROWS);
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    pipeline.await_checkpoint();
    pipeline.kill();
    target.database().run(&format!("TRUNCATE {}.t", target.name()));
    source.run("INSERT INTO t VALUES (4, 4)");
    pipeline.start();
    pipeline.await_equal("t");
}

#[test]
fn a_shard_that_returns_leaves_no_stale_row() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    source.run("CREATE TABLE o_1 (id INT PRIMARY KEY); CREATE TABLE o_2 LIKE o_1; INSERT INTO o_1 VALUES (1); INSERT INTO o_2 VALUES (2), (3)");
    let mut pipeline = Pipeline::new(&source, &target, "# first_match");
    pipeline.start();
    pipeline.await_rows("o", "id", &[1, 2, 3]);
    source.run("ALTER TABLE o_2 DROP PRIMARY KEY");
    pipeline.wait_for("is no longer copied");
    pipeline.await_checkpoint();
    pipeline.start();
    source.run("DELETE FROM o_2 WHERE id = 2; ALTER TABLE o_2 ADD PRIMARY KEY (id)");
    pipeline.await_rows("o", "id", &[1, 3]);
}

#[test]
fn verify_fails_for_a_target_whose_source_has_lost_its_key() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    source.run(&format!("{ROWS}; CREATE TABLE keyless (id INT)"));
    target.database().run(&format!("CREATE TABLE {}.keyless (own INT)", target.name()));
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.await_equal("t");
    pipeline.flott(&["verify", "p.yaml"]).succeeded();
    source.run("ALTER TABLE t DROP PRIMARY KEY; DELETE FROM t WHERE id = 1");
    let ended = pipeline.flott(&["verify", "p.yaml"]);
    assert!(ended.code == Some(1) && ended.stdout.contains("may be stale"), "{ended:?}");
}

#[test]
fn a_target_that_is_routed_from_another_table_loses_the_rows_of_the_first() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    source.run(&format!("{ROWS}; CREATE TABLE u LIKE t; INSERT INTO u VALUES (3, 0), (4, 4)"));
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.edit(&format!("tables: {}.\\.*", source.name), &format!("tables: {}.t", source.name));
    pipeline.edit("(\\.*)", "t");
    pipeline.edit("$1", "copy");
    pipeline.start();
    pipeline.await_rows("copy", "id", &[1, 2, 3]);
    pipeline.await_checkpoint();
    (0..2).for_each(|_| pipeline.edit(&format!("{}.t\n", source.name), &format!("{}.u\n", source.name)));
    pipeline.start();
    pipeline.await_rows("copy", "id, n", &["3|0", "4|4"]);
    // No checkpoint may have followed the sweep.
    pipeline.kill();
    (0..2).for_each(|_| pipeline.edit(&format!("{}.u\n", source.name), &format!("{}.t\n", source.name)));
    pipeline.start();
    pipeline.await_rows("copy", "id", &[1, 2, 3]);
}

#[test]
fn a_cascade_and_a_default_that_the_log_lacks_reach_the_target() {
    let Some((source, target)) = pair(Product::Mariadb) else { return };
    source.run(&format!("{ROWS}; CREATE TABLE c (id INT PRIMARY KEY); INSERT INTO c VALUES (1), (2)"));
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 2 following");
    pipeline.await_checkpoint();
    pipeline.kill();
    source.run(
        "ALTER TABLE c ADD CONSTRAINT f FOREIGN KEY (id) REFERENCES t (id) ON DELETE CASCADE; DELETE FROM t WHERE id = 1;
         ALTER TABLE c DROP FOREIGN KEY f; SET sql_log_bin = 0; ALTER TABLE t ADD d INT DEFAULT 4; SET sql_log_bin = 1",
    );
    pipeline.start();
    pipeline.await_equal("c");
    pipeline.await_equal("t");
}
