//! Updates and deletes, and the tables that cannot take them.

use std::io::Write;

use tempfile::NamedTempFile;

use super::support::{REMEMBERS, advised, fails, printed, warnings};
use crate::process::root;
use crate::servers::clickhouse::{self, Database};
use crate::servers::sql::Script;

const UPDATES: &str = r#"{"op": "c", "after": {"id": 1, "day": 1, "amount": 10}}
{"op": "c", "after": {"id": 2, "day": 1, "amount": 20}}
{"op": "u", "before": {"id": 1, "day": 1, "amount": 10}, "after": {"id": 1, "day": 2, "amount": 11}}
"#;
const DELETE: &str = r#"{"op": "d", "before": {"id": 2, "day": 1, "amount": 20}}"#;
const COLUMNS: &str = "id Int64, day Int32, amount Int64";
const ALL: &str = "SELECT id, day, amount FROM t FINAL ORDER BY id";

struct Changes(NamedTempFile);

impl Changes {
    fn of(lines: &[&str]) -> Self {
        let mut file = NamedTempFile::new().unwrap();
        file.write_all(lines.concat().as_bytes()).unwrap();
        Changes(file)
    }

    fn job(&self, db: &Database, options: &str) -> String {
        let columns = "id BIGINT, `day` INT, amount BIGINT, PRIMARY KEY (id) NOT ENFORCED";
        // The planner merges the changes of a key within a batch.
        format!(
            "SET 'table.exec.batch-size' = '1';
            CREATE TABLE changes ({columns}) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'debezium-json');
            CREATE TABLE t ({columns}) WITH ({}{options}); INSERT INTO t SELECT * FROM changes;",
            self.0.path().display(),
            db.options("t")
        )
    }
}

fn create(db: &Database, more: &str, engine: &str) {
    db.run(&format!("DROP TABLE IF EXISTS t;\nCREATE TABLE t ({COLUMNS}{more}) ENGINE = {engine}"));
}

#[test]
fn versions_outrank_what_the_table_has_and_hide_rows_in_other_partitions() {
    let Some(db) = clickhouse::recent() else { return };
    create(&db, ", v UInt64, gone UInt8", "ReplacingMergeTree((v), gone) PARTITION BY day ORDER BY (id)");
    // As if a host whose clock is a century ahead had written them.
    db.run("INSERT INTO t VALUES (1, 1, 0, 5000000000000000000, 0), (2, 3, 0, 5000000000000000000, 0)");
    let changes = Changes::of(&[UPDATES, DELETE]);
    let rows = printed(&format!(
        "{} CREATE TABLE shown (id BIGINT, amount BIGINT) WITH ('connector' = 'print');
        INSERT INTO shown SELECT id, amount FROM t WHERE `day` = 1;
        INSERT INTO shown SELECT id, amount FROM t WHERE `day` = 2;",
        changes.job(&db, "")
    ));
    assert_eq!((db.rows(ALL), rows), (vec!["1|2|11".into()], vec!["1, 11".into()]));
}

#[test]
fn tables_that_would_give_wrong_rows_are_refused_with_one_that_works() {
    let Some(db) = clickhouse::recent() else { return };
    let changes = Changes::of(&[UPDATES, DELETE]);
    let mut said = String::new();
    for (engine, words) in [
        ("ReplacingMergeTree ORDER BY day", "its ORDER BY lacks 'id'"),
        ("ReplacingMergeTree ORDER BY (day, id)", "its ORDER BY has 'day'"),
        ("ReplacingMergeTree PARTITION BY day ORDER BY id", "it has no version"),
        ("ReplacingMergeTree ORDER BY id", "cannot take deletes"),
        ("MergeTree ORDER BY id", ": its engine is MergeTree"),
    ] {
        create(&db, "", engine);
        said = fails(&changes.job(&db, ""), words);
    }
    db.run("TRUNCATE TABLE t");
    warnings(&changes.job(&db, ", 'sink.update-strategy' = 'insert', 'sink.ignore-delete' = 'true'"));
    assert_eq!(db.rows("SELECT amount FROM t ORDER BY amount"), ["10", "11", "20"]);
    db.run(&format!("DROP TABLE t;\n{}", advised(&said, "CREATE TABLE `")));
    let exactly_once = changes.job(&db, ", 'sink.delivery-guarantee' = 'exactly-once'");
    warnings(&format!("SET 'execution.checkpointing.interval' = '200 ms'; {exactly_once}"));
    assert_eq!(db.rows(ALL), ["1|2|11"]);
}

#[test]
fn versions_that_could_hide_a_later_row_are_refused() {
    let Some(db) = clickhouse::recent() else { return };
    create(&db, ", v DateTime", "ReplacingMergeTree(v) PARTITION BY day ORDER BY id");
    fails(&Changes::of(&[UPDATES]).job(&db, ""), "no version in nanoseconds");

    let without = "{\"op\": \"c\", \"after\": {\"id\": 1, \"day\": 1}}\n";
    let changes = Changes::of(&[without, UPDATES]);
    db.run("DROP TABLE t;\nCREATE TABLE t (id Int64, day Int32, amount UInt64) ENGINE = ReplacingMergeTree(amount) ORDER BY id");
    fails(
        &format!("SET 'parallelism.default' = '1'; {}", changes.job(&db, "")),
        "lacks its version 'amount'",
    );
}

#[test]
fn the_real_server_takes_updates_with_and_without_a_version() {
    let Some(db) = clickhouse::debian().map(|server| server.database()) else { return };
    let changes = Changes::of(&[UPDATES, DELETE]);
    for (more, engine) in [("", "ReplacingMergeTree"), (", v DateTime", "ReplacingMergeTree(v)")] {
        create(&db, more, &format!("{engine} ORDER BY id"));
        db.run("INSERT INTO t (id, day, amount) VALUES (1, 0, 0)");
        warnings(&changes.job(&db, ", 'ignoreDelete' = 'true'"));
        assert_eq!(db.rows(ALL), ["1|2|11", "2|1|20"]);
    }
}

#[test]
fn a_distributed_table_takes_updates_only_if_a_key_keeps_its_shard() {
    let Some(db) = clickhouse::debian().map(|server| server.database()) else { return };
    db.run(&format!("CREATE TABLE stored ({COLUMNS}, v UInt64) ENGINE = ReplacingMergeTree(v) ORDER BY id"));
    let changes = Changes::of(&[UPDATES]);
    let shard_by =
        |key: &str| create(&db, ", v UInt64", &format!("Distributed(one, {}, stored, {key})", db.name));
    for key in ["rand()", "day"] {
        shard_by(key);
        fails(&changes.job(&db, ""), "shard it by cityHash64(`id`)");
    }
    shard_by("cityHash64(id)");
    // The first host refuses connections.
    let job =
        changes.job(&db, "").replace("clickhouse://", &format!("clickhouse://{},", flott_ports::address()));
    let shown = "CREATE TABLE shown (amount BIGINT) WITH ('connector' = 'print');";
    assert_eq!(printed(&format!("{job} {shown} INSERT INTO shown SELECT amount FROM t;")), ["11", "20"]);
}

#[test]
fn retractions_cancel_their_rows_in_a_collapsing_table() {
    let Some(db) = clickhouse::recent() else { return };
    let (changes, collapse) =
        (Changes::of(&[UPDATES, DELETE]), ", 'sink.update-strategy' = 'collapse', 'sink.batch-size' = '1'");
    create(&db, ", sign Int8", "CollapsingMergeTree(sign) ORDER BY id");
    let said = fails(&changes.job(&db, collapse), "must not be declared");
    db.run(&format!("DROP TABLE t;\n{} {REMEMBERS}", advised(&said, "CREATE TABLE `")));
    warnings(&changes.job(&db, collapse));
    assert_eq!(db.rows(ALL), ["1|2|11"]);
    assert_eq!(db.row("SELECT sum(_sign * amount) FROM t"), "11");
}

#[test]
fn the_job_of_the_book_runs() {
    let Some(db) = clickhouse::recent() else { return };
    let page = std::fs::read_to_string(root().join("docs/book/clickhouse.md")).unwrap();
    let blocks =
        Vec::from_iter(page.split("```sql\n").skip(1).map(|rest| rest.split("```").next().unwrap().trim()));
    db.run(blocks[0].trim_end_matches(';'));
    let mut script = Script::start(&blocks[1].replace("clickhouse://localhost:8123/default", &db.url()));
    let agree = "SELECT count() > 0 AND count() = (SELECT sum(clicks) FROM totals FINAL) FROM clicks";
    script.wait().succeeded();
    assert_eq!(db.row(agree), "1");
}

#[test]
fn two_keys_that_the_table_rounds_to_one_are_refused() {
    let Some(db) = clickhouse::recent() else { return };
    db.run("CREATE TABLE t (at DateTime, n Int64, v UInt64) ENGINE = ReplacingMergeTree(v) ORDER BY at");
    let job = |second: &str| {
        format!(
            "CREATE TABLE t (`at` TIMESTAMP(3) PRIMARY KEY NOT ENFORCED, n BIGINT) WITH ({});
             INSERT INTO t SELECT `at`, COUNT(*) FROM (VALUES (TIMESTAMP '2024-01-01 00:00:00.1'),
               (TIMESTAMP '2024-01-01 00:00:{second}')) v (`at`) GROUP BY `at`",
            db.options("t")
        )
    };
    warnings(&job("01.1"));
    assert_eq!(db.rows("SELECT n FROM t FINAL"), ["1", "1"]);
    fails(&job("00.9"), "the row of another key, since the column 'at' is DateTime");
}
