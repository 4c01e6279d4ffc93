//! The updates of a key stay in order between vertices of different parallelism.

use std::collections::{BTreeMap, BTreeSet};

use super::await_parallelism;
use crate::chaos_support::{await_answer, await_checkpoint};
use crate::cluster_support::Cluster;
use crate::process::{flott, run};

const COUNTS: &str = "SELECT n % 10, COUNT(*) FROM numbers GROUP BY n % 10";
const SINGLE: &str = ", 'sink.parallelism' = '1'";

fn script(rows: u32, sink_options: &str, query: &str) -> String {
    format!(
        "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '100',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '{rows}');
         CREATE TABLE counts (k BIGINT NOT NULL, c BIGINT) WITH ('connector' = 'print' {sink_options});
         INSERT INTO counts {query}"
    )
}

/// Checks that one writer printed all changes of a key. Lines of a single writer have no prefix, and are left out.
fn assert_one_writer_per_key(printed: &str) {
    let mut writers = BTreeMap::<&str, BTreeSet<&str>>::new();
    for (writer, change) in printed.lines().filter_map(|line| line.split_once("> ")) {
        writers.entry(change.split(['[', ',']).nth(1).unwrap()).or_default().insert(writer);
    }
    assert!(!writers.is_empty() && writers.values().all(|writers| writers.len() == 1), "{printed}");
}

#[test]
fn a_sink_with_its_own_parallelism_gets_each_key_in_one_task() {
    for (job, sink) in [("2", 3), ("3", 2)] {
        let script = script(100, &format!(", 'sink.parallelism' = '{sink}'"), COUNTS);
        assert_one_writer_per_key(&run(&mut flott(&["sql", "-p", job, "-e", &script])).succeeded());
    }
}

#[test]
fn vertices_that_are_widened_by_hand_get_each_key_in_one_task() {
    let cluster = Cluster::prepare(1).with(&["worker.slots=3"]).started();
    let script =
        format!("SET 'pipeline.operator-chaining.enabled' = 'false'; {}", script(1_000_000, "", COUNTS));
    run(&mut cluster.flott(&["sql", "-d", "-p", "1", "-e", &script])).succeeded();
    let job = &cluster.jobs()[0]["jid"].as_str().unwrap().to_string();
    await_parallelism(&cluster, job, |_| true);
    let vertices = await_answer(&cluster, job, "", |job| job["vertices"].as_array().cloned());
    let widened =
        vertices.iter().rev().take_while(|one| !one["name"].as_str().unwrap().starts_with("GroupAggregate"));
    let flags = widened.map(|one| format!("--vertex={}=3", one["id"].as_str().unwrap()));
    run(cluster.flott(&["rescale", job]).args(flags)).succeeded();
    let printed = || run(&mut cluster.flott(&["logs", job])).succeeded();
    cluster.until("the wider sink prints", |_| printed().matches("> +").count() > 100);
    run(&mut cluster.flott(&["cancel", job])).succeeded();
    cluster.wait_for(job, "CANCELED");
    assert_one_writer_per_key(&printed());
    cluster.stop();
}

#[test]
fn a_single_writer_stays_single_when_its_job_is_rescaled() {
    let cluster = Cluster::prepare(1).with(&["worker.slots=3"]).started();
    run(&mut cluster.flott(&["sql", "-d", "-p", "1", "-e", &script(1_000_000, SINGLE, COUNTS)])).succeeded();
    let job = &cluster.jobs()[0]["jid"].as_str().unwrap().to_string();
    await_parallelism(&cluster, job, |_| true);
    run(&mut cluster.flott(&["rescale", job, "-p", "3"])).succeeded();
    let vertices = await_answer(&cluster, job, "", |job| job["vertices"].as_array().cloned());
    let tasks = Vec::from_iter(vertices.iter().map(|one| one["parallelism"].as_u64().unwrap()));
    assert_eq!(tasks[tasks.len() - 2..], [3, 1]);
    cluster.stop();
}

#[test]
fn files_of_changes_are_read_in_order_after_rescales() {
    let cluster = Cluster::prepare(1).with(&["worker.slots=3"]).started();
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("counts");
    let files = format!("'filesystem', 'path' = '{}', 'format' = 'debezium-json'", path.display());
    let script = script(1_000_000, "", COUNTS).replace("'print'", &files);
    let script = format!("SET 'execution.checkpointing.interval' = '300 ms'; {script}");
    run(&mut cluster.flott(&["sql", "-d", "-p", "3", "-e", &script])).succeeded();
    let job = cluster.jobs()[0]["jid"].as_str().unwrap().to_string();
    for parallelism in ["1", "2", "1"] {
        await_checkpoint(&cluster, &job);
        await_checkpoint(&cluster, &job);
        run(&mut cluster.flott(&["rescale", &job, "-p", parallelism])).succeeded();
    }
    await_checkpoint(&cluster, &job);
    run(&mut cluster.flott(&["stop", &job, "--savepoint-path", folder.path().to_str().unwrap()])).succeeded();
    cluster.stop();

    let as_rows = files.replace("debezium-json", "json");
    let query = format!(
        "CREATE TABLE changes (`after` ROW<k BIGINT, c BIGINT>) WITH ('connector' = {as_rows});
         SELECT `after`.k, `after`.c FROM changes WHERE `after`.k IS NOT NULL"
    );
    let rows = run(&mut flott(&["sql", "-p", "1", "-e", &query])).succeeded();
    let mut counts = BTreeMap::<&str, Vec<u64>>::new();
    for (key, count) in rows.lines().skip(1).map(|row| row.split_once([',', '\t']).unwrap()) {
        counts.entry(key).or_default().push(count.parse().unwrap());
    }
    assert!(
        counts.len() == 10 && counts.values().all(|counts| counts.is_sorted_by(|a, b| a < b)),
        "{counts:?}"
    );
}
