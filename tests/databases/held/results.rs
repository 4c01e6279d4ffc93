//! Results that must not depend on what their input once held.

use std::collections::BTreeSet;
use std::io::Write;
use std::time::{Duration, SystemTime};

use super::{create_tables, keeping, result};
use crate::servers::database;
use crate::servers::sql::{Script, run_sql};

#[test]
fn sums_of_doubles_recover_from_retractions() {
    let Some(db) = database::postgres() else { return };
    db.run(
        "CREATE TABLE t (id INT PRIMARY KEY, v FLOAT8); CREATE TABLE result (k INT PRIMARY KEY, n INT, total FLOAT8, mean FLOAT8);
         ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1, 1.5)",
    );
    let mut script = Script::start(&format!(
        "CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED, v DOUBLE) WITH ({});
         CREATE TABLE sums (k INT PRIMARY KEY NOT ENFORCED, n BIGINT, total DOUBLE, mean DOUBLE) WITH ({});
         INSERT INTO sums SELECT 0, COUNT(*), SUM(v), AVG(v) FROM t",
        db.cdc("t"),
        db.jdbc("result")
    ));
    for (value, sums) in [("1e18", "1e+18|5e+17"), ("NaN", "NaN|NaN"), ("-Infinity", "-Infinity|-Infinity")] {
        db.run(&format!("INSERT INTO t VALUES (2, '{value}')"));
        script.eventually(|_| result(&db), [format!("0|2|{sums}")]);
        script.restore();
        db.run("DELETE FROM t WHERE id = 2");
        script.eventually(|_| result(&db), ["0|1|1.5|1.5"]);
    }
}

#[test]
fn a_row_that_moves_between_shards_stays() {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    db.run("INSERT INTO t VALUES (1, 0, 1), (2, 0, 2)");
    let job = keeping(&db, "SELECT id, v FROM t").replace("'table-name' = 't'", "'table-name' = '[tu]'");
    let mut script = Script::start(&job);
    script.eventually(|_| result(&db), ["1|1", "2|2"]);
    db.run("BEGIN; INSERT INTO u VALUES (1, 0, 10); DELETE FROM t WHERE id = 1; UPDATE t SET v = 20; COMMIT");
    script.eventually(|_| result(&db), ["1|10", "2|20"]);
    db.run("DELETE FROM u");
    script.eventually(|_| result(&db), ["2|20"]);
}

#[test]
fn a_count_of_no_rows_is_zero() {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    db.run("INSERT INTO t VALUES (1, 0, 1)");
    let mut script = Script::start(&keeping(&db, "SELECT 1, COUNT(*) FROM t WHERE v < 0"));
    for count in ["1|0", "1|1", "1|0"] {
        script.eventually(|_| result(&db), [count]);
        db.run("UPDATE t SET v = -v");
    }
}

#[test]
fn a_journal_is_applied_in_its_order_by_several_tasks() {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    db.run(
        "CREATE TABLE journal (op TEXT, k BIGINT, a BIGINT);
         INSERT INTO journal SELECT 'INSERT', n, n FROM generate_series(0, 20000) n;
         INSERT INTO journal SELECT 'DELETE', n, n FROM generate_series(20000, 1, -1) n",
    );
    run_sql(&format!(
        "SET 'parallelism.default' = '3'; CREATE TABLE journal (op STRING, k BIGINT, a BIGINT) WITH ({});
         CREATE TABLE live (k BIGINT PRIMARY KEY NOT ENFORCED, a BIGINT) WITH ({});
         INSERT INTO live SELECT * FROM FROM_CHANGELOG(input => TABLE journal)",
        db.jdbc("journal"),
        db.jdbc("result")
    ))
    .succeeded();
    assert_eq!(result(&db), ["0|0"]);
}

#[test]
fn sorted_input_gives_a_temporal_join_its_versions_in_order() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let line = |id: usize| format!("{id},{},2026-01-01 00:{:02}:{:02}\n", id % 40, id / 60, id % 60);
    std::fs::write(&file, String::from_iter((0..2000).map(line))).unwrap();
    let printed = run_sql(&format!(
        "SET 'parallelism.default' = '3'; SET 'table.exec.batch-size' = '7';
         CREATE TABLE r (id INT, k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND)
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv', 'scan.parallelism' = '1');
         CREATE VIEW latest AS SELECT k, id, ts FROM (
           SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM r WHERE MOD(id, 7) <> 0) WHERE n = 1;
         CREATE TABLE shown (id INT, version INT) WITH ('connector' = 'print');
         INSERT INTO shown SELECT r.id, l.id FROM r JOIN latest FOR SYSTEM_TIME AS OF r.ts AS l ON r.k = l.k",
        file.path().display()
    ))
    .succeeded();
    let found =
        BTreeSet::from_iter(printed.lines().filter_map(|line| Some(line.split_once("+I")?.1.to_string())));
    let version = |id: i32| Some(if id % 7 == 0 { id - 40 } else { id }).filter(|version| *version >= 0);
    assert_eq!(found, (0..2000).filter_map(|id| Some(format!("[{id}, {}]", version(id)?))).collect());
}

#[test]
fn a_job_whose_input_gets_an_end_commits_what_it_holds() {
    let Some(db) = database::postgres() else { return };
    for query in ["SELECT n, n FROM numbers", "SELECT MOD(n, 2), SUM(n) FROM numbers GROUP BY MOD(n, 2)"] {
        db.run("DROP TABLE IF EXISTS result; CREATE TABLE result (k BIGINT PRIMARY KEY, a BIGINT)");
        let input = tempfile::tempdir().unwrap();
        let job = |options: &str| {
            format!(
                "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv'{options});
                 CREATE TABLE `result` (k BIGINT PRIMARY KEY NOT ENFORCED, a BIGINT) WITH ({}); INSERT INTO `result` {query};",
                input.path().display(),
                db.jdbc("result")
            )
        };
        std::fs::write(input.path().join("1.csv"), "1\n2\n").unwrap();
        // The checkpoint has rows that are not committed.
        let mut blocker = db.session();
        blocker.run("BEGIN; LOCK TABLE result IN SHARE MODE");
        let mut script = Script::start(&job(", 'source.monitor-interval' = '100 ms'"));
        let waits = "SELECT count(*) FROM pg_locks WHERE relation = 'result'::regclass AND NOT granted";
        script.eventually(|_| db.value(waits), "1");
        script.kill();
        blocker.run("ROLLBACK");
        assert!(super::result(&db).is_empty());
        std::fs::write(input.path().join("2.csv"), "3\n").unwrap();
        script.restore_as(&job(""));
        script.wait().succeeded();
        let wanted = if query.contains("SUM") { &["0|2", "1|4"][..] } else { &["1|1", "2|2", "3|3"] };
        assert_eq!(super::result(&db), wanted);
    }
}

#[test]
fn a_log_that_grows_and_rotates_is_summed_once_through_kills() {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    let input = tempfile::tempdir().unwrap();
    let mut script = Script::start(&format!(
        "CREATE TABLE log (note STRING, n BIGINT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv',
           'source.monitor-interval' = '20 ms');
         CREATE TABLE `result` (k BIGINT PRIMARY KEY NOT ENFORCED, a BIGINT) WITH ({});
         INSERT INTO `result` SELECT 0, SUM(n) FROM log",
        input.path().display(),
        db.jdbc("result")
    ));
    let text = String::from_iter((0..3000).map(|n| format!("\"two\nlines\",{n}\n")));
    for round in 1..=3 {
        let mut log = std::fs::File::create(input.path().join("app.log")).unwrap();
        for (at, buffer) in format!("note,n\n{text}").as_bytes().chunks(4096).enumerate() {
            log.write_all(buffer).unwrap();
            std::thread::sleep(Duration::from_millis(100));
            if at == 6 {
                script.wait_for_checkpoint();
                script.restore();
            }
        }
        script.eventually(|_| result(&db), [format!("0|{}", round * 2999 * 1500)]);
        log.set_modified(SystemTime::now()).unwrap();
        std::fs::rename(input.path().join("app.log"), input.path().join(format!("app.log.{round}"))).unwrap();
    }
}

#[test]
fn a_database_that_has_lost_commits_stops_the_job_until_that_is_accepted() {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    db.run("INSERT INTO t VALUES (1, 1, 1)");
    let mut script = Script::start(&keeping(&db, "SELECT id, v FROM t"));
    script.eventually(|_| result(&db), ["1|1"]);
    db.run("CREATE TABLE dump AS TABLE flott_checkpoints; INSERT INTO t VALUES (2, 2, 2)");
    script.eventually(|_| result(&db), ["1|1", "2|2"]);
    script.wait_for_checkpoint();
    db.run(
        "DELETE FROM result WHERE k = 2; DELETE FROM flott_checkpoints; INSERT INTO flott_checkpoints TABLE dump;
         INSERT INTO t VALUES (3, 3, 3)",
    );
    script.wait_for("a backup has replaced it");
    script.restore();
    script.wait_for("lacks changes that the job has committed");
    assert_eq!(result(&db), ["1|1"]);
    db.run("DELETE FROM flott_checkpoints");
    script.restore();
    script.eventually(|_| result(&db), ["1|1", "3|3"]);
}

#[test]
fn a_restore_warns_of_a_sink_that_names_another_table() {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    db.run("CREATE TABLE other (LIKE result INCLUDING ALL); INSERT INTO t VALUES (1, 1, 1)");
    let job = keeping(&db, "SELECT id, v FROM t");
    let mut script = Script::start(&job);
    script.eventually(|_| result(&db), ["1|1"]);
    script.wait_for_checkpoint();
    script.restore_as(&job.replace(&db.jdbc("result"), &db.jdbc("other")));
    script.eventually(|script| script.stderr().contains("lacks the rows from before the snapshot"), true);
}
