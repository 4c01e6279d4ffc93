//! Appends: once, through replays and lost answers, and with a warning where they cannot be.

use super::support::{Mishap, REMEMBERS, Saboteur, advised, fails, numbers, warnings};
use crate::servers::clickhouse::{self, Database};
use crate::servers::database::PASSWORD;
use crate::servers::sql::{Script, run_sql};

const EXACTLY_ONCE: &str = ", 'sink.delivery-guarantee' = 'exactly-once'";
const CHECKPOINTS: &str = "SET 'execution.checkpointing.interval' = '200 ms';";

/// Writes the last two digits of each number, so that blocks can be equal.
fn job(db: &Database, count: usize, options: &str) -> String {
    format!(
        "{} CREATE TABLE t (n INT) WITH ({}{options}); INSERT INTO t SELECT MOD(n, 100) FROM numbers;",
        numbers(count),
        db.options("t")
    )
}

#[test]
fn a_table_or_view_that_cannot_deduplicate_is_named_with_the_statement_that_mends_it() {
    let Some(db) = clickhouse::recent() else { return };
    db.run(
        "CREATE TABLE t (n UInt8) ENGINE = MergeTree ORDER BY n;
        CREATE TABLE copy (n UInt8) ENGINE = MergeTree ORDER BY n;
        CREATE MATERIALIZED VIEW copies TO copy AS SELECT * FROM t",
    );
    let demanding = format!("{CHECKPOINTS} {}", job(&db, 10, EXACTLY_ONCE));
    let said = warnings(&format!("{CHECKPOINTS} {}", job(&db, 10, "")));
    assert!(said.contains("a failure may repeat rows"), "{said}");
    db.run(advised(&said, "ALTER TABLE"));
    db.run(advised(&fails(&demanding, "feeds a materialized view"), "ALTER TABLE"));
    fails(&job(&db, 10, EXACTLY_ONCE), "needs checkpoints");
    // Another job with the same rows is no repetition.
    warnings(&demanding);
    warnings(&demanding);
    assert_eq!(db.row("SELECT count(), (SELECT count() FROM copy) FROM t"), "30|30");
}

#[test]
fn an_insert_whose_answer_is_lost_counts_once_in_all_partitions_and_views() {
    let Some(db) = clickhouse::recent() else { return };
    db.run(&format!(
        "CREATE TABLE t (n UInt8) ENGINE = MergeTree PARTITION BY n % 3 ORDER BY n {REMEMBERS};
        CREATE MATERIALIZED VIEW copy ENGINE = MergeTree ORDER BY n {REMEMBERS} AS SELECT * FROM t"
    ));
    for (setting, options, total) in [("", "", "500|500"), (CHECKPOINTS, EXACTLY_ONCE, "1000|1000")] {
        let proxy = Saboteur::start(db.address, Mishap::LostAnswer);
        warnings(&format!("{setting} {}", job(&db.through(proxy.address), 500, options)));
        assert!(proxy.inserts() >= 2);
        assert_eq!(db.row("SELECT count(), (SELECT count() FROM copy) FROM t"), total);
    }
}

#[test]
fn the_real_server_keeps_nothing_of_an_insert_that_is_cut_off() {
    let Some(db) = clickhouse::debian().map(|server| server.database()) else { return };
    db.run("CREATE TABLE t (n UInt8) ENGINE = MergeTree ORDER BY n");
    let proxy = Saboteur::start(db.address, Mishap::CutRequest);
    let said = warnings(&job(&db.through(proxy.address), 5000, ""));
    assert!(proxy.inserts() >= 2 && said.contains("no deduplication tokens"), "{said}");
    assert_eq!(db.row("SELECT count() FROM t"), "5000");
}

#[test]
fn too_many_parts_hold_the_job_back_until_they_are_merged() {
    let Some(db) = clickhouse::recent() else { return };
    db.run(
        "CREATE TABLE t (n UInt8) ENGINE = MergeTree ORDER BY n SETTINGS parts_to_throw_insert = 2, parts_to_delay_insert = 2;
        SYSTEM STOP MERGES t;
        INSERT INTO t VALUES (1);
        INSERT INTO t VALUES (2)",
    );
    let mut script = Script::start(&job(&db, 100, ", 'sink.max-retries' = '0', 'sink.parallelism' = '1'"));
    script.wait_for("let merges catch up");
    db.run("ALTER TABLE t MODIFY SETTING parts_to_throw_insert = 100, parts_to_delay_insert = 100");
    script.wait().succeeded();
    assert_eq!(db.row("SELECT count() FROM t"), "102");
}

#[test]
fn blocks_in_a_checkpoint_outlive_a_refusal_an_altered_column_and_repeated_restores() {
    let Some(db) = clickhouse::recent() else { return };
    db.run(&format!("CREATE TABLE t (n UInt8, CONSTRAINT lucky CHECK n != 13) ENGINE = MergeTree ORDER BY tuple() {REMEMBERS}"));
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("rows"), String::from_iter((1..=20).map(|n| format!("{n}\n"))))
        .unwrap();
    let job = |options: &str| {
        format!(
            "CREATE TABLE numbers (n INT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv',
               'source.monitor-interval' = '1 s');
            CREATE TABLE t (n INT) WITH ({}{options}); INSERT INTO t SELECT * FROM numbers;",
            folder.path().display(),
            db.options("t")
        )
    };
    let mut script = Script::start(&job(""));
    let said = script.wait().stderr;
    assert!(said.contains("refuses a row") && said.contains("n = 13"), "{said}");
    // Else a restore without the constraint would repeat rows.
    assert_eq!(db.row("SELECT count() FROM t"), "0");
    let checkpoint = script.last_checkpoint().unwrap();

    db.run("ALTER TABLE t MODIFY COLUMN n Int64");
    for tasks in [1, 3] {
        let text =
            format!("SET 'parallelism.default' = '{tasks}'; {}", job(", 'sink.skip-bad-rows' = 'true'"));
        script.restore_from(&text, Some(&checkpoint));
        script.eventually(|_| db.row("SELECT count() >= 19 FROM t"), "1");
        script.wait_for_checkpoint();
        assert_eq!(db.row("SELECT count(), sum(n) FROM t"), "19|197");
    }
    script.kill();

    // Other clients push the block out of the window.
    db.run("ALTER TABLE t MODIFY SETTING non_replicated_deduplication_window = 8");
    db.run(
        &["INSERT INTO t SETTINGS deduplicate_insert = 'disable', async_insert = 0 VALUES (0)"; 4]
            .join(";\n"),
    );
    script.restore_from(&job(EXACTLY_ONCE), Some(&checkpoint));
    let said = script.wait().stderr;
    assert!(said.contains("remembers 8 inserts, and has had"), "{said}");
}

#[test]
fn a_task_that_holds_too_much_slows_down_and_loses_nothing() {
    let Some(db) = clickhouse::recent() else { return };
    db.run(&format!("CREATE TABLE t (n UInt8) ENGINE = MergeTree ORDER BY n {REMEMBERS}"));
    let job = job(&db, 2000, ", 'sink.max-held-bytes' = '10', 'sink.batch-size' = '100'")
        .replace("'1000000'", "'2000'");
    let said = warnings(&format!("SET 'execution.checkpointing.interval' = '1 h'; {job}"));
    assert!(said.contains("fill 'sink.max-held-bytes'"), "{said}");
    assert_eq!(db.row("SELECT count() FROM t"), "2000");
}

#[test]
fn a_task_that_holds_too_much_stops_while_its_insert_waits() {
    let Some(db) = clickhouse::recent() else { return };
    db.run(&format!(
        "CREATE TABLE t (n UInt8) ENGINE = MergeTree ORDER BY n {REMEMBERS}, parts_to_throw_insert = 1, parts_to_delay_insert = 1;
        INSERT INTO t VALUES (1)"
    ));
    let job = job(&db, 1_000_000, ", 'sink.max-held-bytes' = '10', 'sink.parallelism' = '1'");
    let mut script = Script::start(&format!(
        "SET 'parallelism.default' = '1'; {}",
        job.replacen("'1000000'", "'2000'", 1)
    ));
    script.wait_for("let merges catch up");
    script.wait_for("fill 'sink.max-held-bytes'");
    // A task that takes no rows lets no barrier pass.
    let number = |script: &Script| -> u32 {
        script
            .last_checkpoint()
            .map_or(0, |folder| folder.to_str().unwrap().rsplit('-').next().unwrap().parse().unwrap())
    };
    let before = number(&script);
    std::thread::sleep(std::time::Duration::from_secs(2));
    assert!(number(&script) <= before + 3, "{}", script.stderr());
    db.run("ALTER TABLE t MODIFY SETTING parts_to_throw_insert = 1000, parts_to_delay_insert = 1000");
    script.wait_for_checkpoint();
}

#[test]
fn the_constraint_of_a_view_makes_no_bad_row_since_the_table_may_be_written() {
    let Some(db) = clickhouse::recent() else { return };
    db.run(
        "CREATE TABLE t (n UInt8) ENGINE = MergeTree ORDER BY n;
        CREATE TABLE copy (n UInt8, CONSTRAINT lucky CHECK n != 13) ENGINE = MergeTree ORDER BY n;
        CREATE MATERIALIZED VIEW copies TO copy AS SELECT * FROM t",
    );
    fails(&job(&db, 20, ", 'sink.skip-bad-rows' = 'true'"), "so drop this one");
    assert_eq!(db.row("SELECT count() = uniqExact(n) FROM t"), "1");
}

#[test]
fn a_shard_or_partition_that_the_server_picks_anew_for_each_insert_is_refused() {
    let Some(db) = clickhouse::recent() else { return };
    let demanding = format!("{CHECKPOINTS} {}", job(&db, 10, EXACTLY_ONCE));
    let columns = "(n UInt8, u UUID DEFAULT generateUUIDv4(), h UInt64 DEFAULT cityHash64(u), at DateTime DEFAULT now())";
    db.run(&format!("CREATE TABLE shard {columns} ENGINE = MergeTree ORDER BY n {REMEMBERS}"));
    let distributed = |key: &str| format!("Distributed(one, {}, shard, {key})", db.name);
    db.run(&format!("CREATE TABLE t {columns} ENGINE = {}", distributed("h")));
    fails(&demanding, "picks shards at random");
    db.run(&format!(
        "DROP TABLE t;\nCREATE TABLE t {columns} ENGINE = MergeTree PARTITION BY at ORDER BY n {REMEMBERS}"
    ));
    fails(&demanding, "fills 'at' anew");
    db.run(&format!("DROP TABLE t;\nCREATE TABLE t {columns} ENGINE = {}", distributed("n")));
    warnings(&demanding);
    assert_eq!(db.row("SELECT count() FROM t"), "10");
}

#[test]
fn views_that_the_user_can_see_need_no_wider_grant_until_one_is_hidden() {
    let Some(server) = clickhouse::granting("INSERT, SELECT ON default.*") else { return };
    let db = Database { name: "default".into(), address: server.address };
    let login =
        format!("{EXACTLY_ONCE}, 'username' = 'flott', 'password' = '{}'", PASSWORD.replace('\'', "''"));
    let demanding = format!("{CHECKPOINTS} {}", job(&db, 10, &login));
    for table in ["t", "copy", "last"] {
        db.run(&format!("CREATE TABLE {table} (n UInt8) ENGINE = MergeTree ORDER BY n {REMEMBERS}"));
    }
    db.run(
        "CREATE MATERIALIZED VIEW one TO copy AS SELECT * FROM t;
        CREATE MATERIALIZED VIEW two TO copy AS SELECT n + 1 AS n FROM t;
        CREATE MATERIALIZED VIEW three TO last AS SELECT max(n) AS n FROM copy",
    );
    run_sql(&demanding).succeeded();
    assert_eq!(db.rows("SELECT count() FROM t"), ["10"]);
    db.run(
        "CREATE DATABASE other;
        CREATE MATERIALIZED VIEW other.four ENGINE = MergeTree ORDER BY n AS SELECT * FROM default.last",
    );
    fails(&demanding, "a materialized view that the user may not see");
}

#[test]
fn a_view_or_shard_that_the_user_cannot_see_is_named_with_its_grant() {
    let Some(server) = clickhouse::granting("INSERT, SELECT ON default.t") else { return };
    let db = Database { name: "default".into(), address: server.address };
    let login =
        format!("{EXACTLY_ONCE}, 'username' = 'flott', 'password' = '{}'", PASSWORD.replace('\'', "''"));
    let demanding = format!("{CHECKPOINTS} {}", job(&db, 10, &login));
    db.run(&format!(
        "CREATE TABLE t (n UInt8) ENGINE = MergeTree ORDER BY n {REMEMBERS};
        CREATE TABLE copy (n UInt8) ENGINE = MergeTree ORDER BY n;
        CREATE MATERIALIZED VIEW copies TO copy AS SELECT * FROM t"
    ));
    fails(&demanding, "a materialized view that the user may not see; run GRANT SHOW TABLES");
    db.run("DROP TABLE copies;\nDROP TABLE t;\nCREATE TABLE t (n UInt8) ENGINE = Distributed(one, default, copy, n)");
    fails(&demanding, "GRANT SHOW TABLES, SHOW COLUMNS ON `default`.`copy`");
}

#[test]
fn a_shard_whose_views_the_user_cannot_count_is_refused() {
    let Some(server) = clickhouse::granting("INSERT ON default.t, SELECT ON default.*") else { return };
    let db = Database { name: "default".into(), address: server.address };
    let login =
        format!("{EXACTLY_ONCE}, 'username' = 'flott', 'password' = '{}'", PASSWORD.replace('\'', "''"));
    db.run(&format!(
        "CREATE TABLE shard (n UInt8) ENGINE = MergeTree ORDER BY n {REMEMBERS};
        CREATE TABLE t (n UInt8) ENGINE = Distributed(one, default, shard, n)"
    ));
    fails(
        &format!("{CHECKPOINTS} {}", job(&db, 10, &login)),
        "which materialized views `default`.`shard` feeds",
    );
}
