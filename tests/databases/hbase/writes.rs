//! Puts, deletes and their timestamps.

use flott::prelude::*;
use flott_connectors::change::Change;

use super::support::{Item, item, typed};
use crate::process::root;
use crate::servers::hbase;
use crate::servers::sql::{Script, eventually, run_sql};

#[test]
fn the_job_of_the_book_runs() {
    let Some((server, _turn)) = hbase::shared() else { return };
    let [users, totals] = ["shop:users", "shop:totals"].map(|name| server.table(name));
    users.run("create", &["info"]);
    totals.run("create", &["sums"]);
    users.put([["string:u1", "info:city", "string:Oslo"], ["string:u2", "info:city", "string:Oslo"]]);
    let page = std::fs::read_to_string(root().join("docs/book/hbase.md")).unwrap();
    let job = page.split("```sql").nth(1).unwrap().split("```").next().unwrap();
    run_sql(&job.replace("zk1:2181,zk2:2181", &server.quorum)).succeeded();
    assert_eq!(totals.run("rows", &["string", "sums:orders", "long"]), ["Oslo|200", "unknown|100"]);
}

#[test]
fn a_delete_takes_all_versions_of_its_own_cells_and_masks_no_later_put() {
    let Some((server, _turn)) = hbase::shared() else { return };
    let (table, env) = (server.create("f", &[]), flott::env().unwrap());
    for value in ["string:older", "string:old"] {
        table.put([["int:100", "f:name", value], ["int:100", "f:theirs", "string:stays"]]);
    }
    // The row between them keeps the two in separate requests.
    let changes =
        (1..100).flat_map(|id| [Change::delete(item(id)), Change::insert(item(0)), Change::insert(item(id))]);
    let sink = typed(&table).options([("sink.buffer-flush.max-rows", "1")]);
    sink.write_changes::<Item>(
        &env.from_collection(Vec::from_iter(changes.chain([Change::delete(item(100))]))).parallelism(1),
    )
    .unwrap();
    env.execute("deletes").unwrap();
    let expected = (0..100).map(|id| format!("{id}|item {id}|NULL")).chain(["100|NULL|stays".into()]);
    assert_eq!(
        table.run("rows", &["int", "f:name", "string", "f:theirs", "string"]),
        Vec::from_iter(expected)
    );
}

#[test]
fn updates_nulls_and_metadata_touch_only_their_cells() {
    let Some((server, _turn)) = hbase::shared() else { return };
    let table = server.create("f", &[]);
    table.put([["string:partial", "f:c", "string:kept"]]);
    table.put(["string:few", "string:gone", "string:earlier"].map(|key| [key, "f:n", "string:old"]));
    run_sql(&format!(
        "SET 'parallelism.default' = '1';
        CREATE TABLE counts (k STRING, f ROW<n STRING>) WITH ({0});
        CREATE TABLE partial (k STRING, f ROW<a STRING, b STRING, c STRING>) WITH ({0}, 'sink.ignore-null-value' = 'true');
        CREATE TABLE dated (k STRING, f ROW<v STRING>, version TIMESTAMP_LTZ(3) METADATA FROM 'timestamp') WITH ({0});
        CREATE TABLE brief (k STRING, f ROW<v STRING>, ttl BIGINT METADATA) WITH ({0});
        CREATE TABLE changes (k STRING, n STRING) WITH ('connector' = 'filesystem', 'format' = 'debezium-json', 'path' = '{1}');
        EXECUTE STATEMENT SET BEGIN
          INSERT INTO counts SELECT k, ROW(n) FROM changes;
          INSERT INTO partial SELECT k, ROW(a, b, CAST(NULL AS STRING)) FROM (VALUES
            ('partial', '1', '1'), ('partial', '2', NULL), ('nothing', NULL, NULL)) AS t(k, a, b);
          INSERT INTO dated SELECT 'dated', ROW(v), TO_TIMESTAMP_LTZ(ms, 3) FROM (VALUES ('x', 20), ('new', 20), ('old', 10)) AS t(v, ms);
          INSERT INTO brief SELECT k, ROW('v'), ms FROM (VALUES ('brief', 1), ('lasting', 86400000)) AS t(k, ms);
        END",
        table.options(),
        changes(&server.path("changes.json")),
    ))
    .succeeded();
    let expected = [
        "dated f:v=new",
        "lasting f:v=v",
        "moved f:n=2",
        "partial f:a=2",
        "partial f:b=1",
        "partial f:c=kept",
    ];
    eventually(|| table.run("cells", &[]), expected);
    assert_eq!(table.run("versions", &[])[..2], ["dated f:v@20=new", "dated f:v@10=old"]);
}

/// A row that comes and goes, one that was there before the job, and one whose key changes.
fn changes(path: &std::path::Path) -> String {
    let lines = r#"{"op": "c", "after": {"k": "few", "n": "1"}}
        {"op": "d", "before": {"k": "few", "n": "1"}}
        {"op": "d", "before": {"k": "earlier", "n": "old"}}
        {"op": "c", "after": {"k": "gone", "n": "1"}}
        {"op": "u", "before": {"k": "gone", "n": "1"}, "after": {"k": "moved", "n": "2"}}"#;
    std::fs::write(path, lines).unwrap();
    path.display().to_string()
}

#[test]
fn partial_rows_that_wait_for_one_checkpoint_are_all_written() {
    let Some((server, _turn)) = hbase::shared() else { return };
    let table = server.create("f", &[]);
    let mut script = Script::start(&format!(
        "SET 'parallelism.default' = '1';
        CREATE TABLE partial (k STRING, f ROW<a STRING, b STRING>) WITH ({}, 'sink.ignore-null-value' = 'true');
        CREATE TABLE ticks (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1');
        INSERT INTO partial SELECT k, ROW(a, b) FROM (VALUES ('k', 'a', NULL), ('k', NULL, 'b')) AS t(k, a, b)
        UNION ALL SELECT 'never', ROW('a', 'b') FROM ticks WHERE n IS NULL",
        table.options()
    ));
    script.eventually(|_| table.run("cells", &[]), ["k f:a=a", "k f:b=b"]);
}
