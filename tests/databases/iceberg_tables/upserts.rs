//! Upserts, also while others change the table.

use std::sync::Mutex;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;

use flott_connector_kit::{Proxy, Server};
use serde_json::json;

use super::support::{Lake, numbers};
use crate::databases::mirror::{self, COLUMNS, Row, Store};
use crate::databases::moving_rows;
use crate::servers::sql::Script;

const COMPACT: &str = "CALL lake.system.rewrite_data_files('t', rewrite_all => true);";

#[test]
fn changes_replace_rows_of_any_writer_with_position_deletes_only() {
    let Some(lake) = Lake::new() else { return };
    lake.create(
        "t",
        &[("id", json!("int")), ("shop", json!("string")), ("part", json!("string"))],
        &[(3, "identity")],
        json!({}),
    );
    let row = |id: i32, part: &str| json!({"id": id, "shop": "a shop with a long name", "part": part});
    lake.ask("append", "t", json!({"rows": [row(1, "a"), row(1, "b"), row(2, "a"), row(3, "a"), row(4, "a"), {"id": 1, "shop": "other"}]}));
    lake.ask("delete_positions", "t", json!({"column": "id", "values": [4]}));
    lake.ask("alter", "t", json!({"widen": {"id": "long"}}));
    let changes = [
        json!({"op": "c", "after": row(1, "c")}),
        json!({"op": "u", "before": row(2, "a"), "after": row(2, "b")}),
        json!({"op": "d", "before": row(3, "a")}),
        json!({"op": "c", "after": row(4, "b")}),
        json!({"op": "c", "after": row(5, "a")}),
        json!({"op": "d", "before": row(5, "a")}),
        json!({"op": "d", "before": row(6, "a")}),
    ];
    let input = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&input, changes.map(|change| format!("{change}\n")).concat()).unwrap();
    let columns = "id BIGINT, shop STRING, part STRING, PRIMARY KEY (shop, id) NOT ENFORCED";
    lake.selects(
        &format!(
            "CREATE TEMPORARY TABLE changes ({columns}) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'debezium-json');
            CREATE TEMPORARY TABLE keyed ({columns}) WITH ({}); INSERT INTO keyed SELECT * FROM changes;
            SET 'parallelism.default' = '1'; {} CREATE TABLE hot (k BIGINT, n BIGINT, PRIMARY KEY (k) NOT ENFORCED);
            INSERT INTO hot SELECT MOD(n, 2), n FROM many;",
            input.path().display(),
            lake.with("t"),
            // More than a task gathers, so the commit replaces rows of its own files.
            numbers("many", 1, 140_000)
        ),
        &[("id, part FROM t", "1|NULL 1|c 2|b 4|b"), ("k, n FROM hot", "0|140000 1|139999")],
    );
    assert_eq!(lake.texts("t", &["id", "part"]), "1|c 1|null 2|b 4|b");
    assert_eq!(lake.texts("hot", &["n"]), "139999 140000");
    let summary = |table| lake.snapshots(table).pop().unwrap()["summary"].take();
    assert_eq!(
        (&summary("t")["added-position-deletes"], &summary("hot")["added-position-deletes"]),
        (&json!("4"), &json!("2"))
    );
    let seen = lake.python("print(sorted(f\"{row['id']}{row['part']}\" for row in table('t').scan().to_arrow().to_pylist()), len(table('hot').scan().to_arrow()))");
    assert_eq!(seen, "['1None', '1c', '2b', '4b'] 2\n");
}

#[test]
fn rows_move_between_statements() {
    let Some(lake) = Lake::new() else { return };
    let folder = tempfile::tempdir().unwrap();
    let job = moving_rows::between_statements(folder.path(), "t");
    lake.run(&format!("CREATE TABLE t (id INT, n INT, PRIMARY KEY (id) NOT ENFORCED); {job}"));
    assert_eq!(lake.texts("t", &["id", "n"]), "0|0 1|1 2|0 3|1 4|0 5|1");
}

#[test]
fn a_compaction_between_a_checkpoint_and_its_commit_does_no_harm() {
    let Some(lake) = Lake::new() else { return };
    lake.run("CREATE TABLE t (id INT, v STRING, PRIMARY KEY (id) NOT ENFORCED); INSERT INTO t VALUES (1, 'a'), (2, 'a'), (3, 'a')");
    let (mut proxy, input, metadata) =
        (Proxy::to(lake.address), tempfile::tempdir().unwrap(), lake.folder("t").join("metadata"));
    let feed = |name: &str, rows: &str| {
        std::fs::write(input.path().join(".new"), rows).unwrap();
        std::fs::rename(input.path().join(".new"), input.path().join(name)).unwrap();
    };
    let mut script = Script::start(&format!(
        "CREATE TABLE input (id INT, v STRING) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv', 'source.monitor-interval' = '50 ms');
        CREATE TABLE t (id INT, v STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ({}); INSERT INTO t SELECT * FROM input",
        input.path().display(),
        lake.through(proxy.address()).with("t")
    ));
    let rows = |_: &Script| lake.texts("t", &["id", "v"]);
    let has_log = |_: &Script| {
        metadata
            .read_dir()
            .unwrap()
            .any(|file| file.unwrap().path().to_string_lossy().ends_with(".flott-keys"))
    };
    feed("1", "1,b\n");
    script.eventually(rows, "1|b 2|a 3|a");
    for (name, changes, is_killed, wanted) in
        [("2", "1,c\n2,c\n", false, "1|c 2|c 3|a"), ("3", "2,d\n3,d\n", true, "1|c 2|d 3|d")]
    {
        script.eventually(has_log, false);
        proxy.take_away();
        feed(name, changes);
        script.eventually(has_log, true);
        script.wait_for_checkpoint();
        if is_killed {
            script.kill();
        }
        lake.run(COMPACT);
        proxy.give_back();
        if is_killed {
            // The second job finds the commit done, although its snapshot has expired.
            let checkpoint = script.last_checkpoint();
            script.restore();
            script.eventually(rows, wanted);
            script.kill();
            lake.run(COMPACT);
            lake.ask("expire", "t", json!({}));
            let text = std::fs::read_to_string(script.folder().join("job.sql")).unwrap();
            script.restore_from(&text, checkpoint.as_deref());
            script.wait_for_checkpoint();
            assert_eq!(lake.snapshots("t").len(), 1);
        }
        script.eventually(rows, wanted);
    }
    lake.ask("delete_equal", "t", json!({"columns": ["id"], "rows": [{"id": 1}], "append": [{"id": 1, "v": "java"}, {"id": 4, "v": "java"}]}));
    feed("4", "1,e\n");
    script.eventually(rows, "1|e 2|d 3|d 4|java");
    lake.ask("append", "t", json!({"rows": [{"id": 5, "v": "java"}]}));
    feed("5", "4,f\n5,f\n");
    script.eventually(rows, "1|e 2|d 3|d 4|f 5|f");
}

/// The catalog is shared, so a proxy stands for its death.
struct Mirror {
    lake: Lake,
    proxy: Mutex<Proxy>,
    key: &'static str,
}

impl Mirror {
    fn new(key: &'static str) -> Option<Self> {
        let lake = Lake::new()?;
        lake.run(&format!("CREATE TABLE t ({COLUMNS}{key}) WITH ('partitioning' = 'bucket(2, amount)')"));
        Some(Mirror { proxy: Proxy::to(lake.address).into(), lake, key })
    }
}

impl Store for Mirror {
    fn job(&self) -> String {
        let with = self.lake.through(self.proxy.lock().unwrap().address()).with("t");
        format!("CREATE TABLE t ({COLUMNS}{}) WITH ({with}); INSERT INTO t SELECT * FROM source", self.key)
    }

    fn kill(&self) {
        self.proxy.lock().unwrap().take_away();
    }

    fn start(&self) {
        self.proxy.lock().unwrap().give_back();
    }

    fn rows(&self) -> Vec<Row> {
        let row = |row: &serde_json::Value| {
            Row::parse(&format!("{}|{}|{}", row["id"], row["amount"], row["note"].as_str().unwrap_or("")))
        };
        self.lake.rows("t").iter().map(row).collect()
    }
}

#[test]
fn a_table_that_is_compacted_meanwhile_is_mirrored_through_kills() {
    let Some(store) = Mirror::new(", PRIMARY KEY (id) NOT ENFORCED") else { return };
    std::thread::scope(|scope| {
        let ((_running, ended), lake) = (sync_channel::<()>(0), &store.lake);
        scope.spawn(move || {
            while ended.recv_timeout(Duration::from_secs(2)) == Err(RecvTimeoutError::Timeout) {
                lake.run(COMPACT);
            }
        });
        mirror::upserts(&store);
    });
}

#[test]
fn a_growing_table_is_mirrored_through_kills() {
    let Some(store) = Mirror::new("") else { return };
    mirror::appends(&store);
}

#[test]
fn without_its_catalog_an_upsert_jobs_memory_stays_flat() {
    let Some(mut store) = Mirror::new(", PRIMARY KEY (id) NOT ENFORCED") else { return };
    // Writing goes on, so row groups fill their 256 MiB.
    mirror::memory_stays_flat(&store.job(), store.proxy.get_mut().unwrap(), 416);
}
