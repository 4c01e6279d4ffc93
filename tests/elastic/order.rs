//! The updates of a key stay in order between vertices of different parallelism.

use std::collections::{BTreeMap, BTreeSet};

use super::await_parallelism;
use crate::chaos_support::await_answer;
use crate::cluster_support::Cluster;
use crate::process::{flott, run};

fn script(rows: u32, sink_options: &str) -> String {
    format!(
        "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '100',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '{rows}');
         CREATE TABLE counts (k BIGINT NOT NULL, c BIGINT) WITH ('connector' = 'print' {sink_options});
         INSERT INTO counts SELECT n % 10, COUNT(*) FROM numbers GROUP BY n % 10"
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
        let script = script(100, &format!(", 'sink.parallelism' = '{sink}'"));
        assert_one_writer_per_key(&run(&mut flott(&["sql", "-p", job, "-e", &script])).succeeded());
    }
}

#[test]
fn vertices_that_are_widened_by_hand_get_each_key_in_one_task() {
    let cluster = Cluster::prepare(1).with(&["worker.slots=3"]).started();
    for (parallelism, chaining, sink_options) in [("2", true, ", 'sink.parallelism' = '1'"), ("1", false, "")]
    {
        let script = format!(
            "SET 'pipeline.operator-chaining.enabled' = '{chaining}'; {}",
            script(1_000_000, sink_options)
        );
        run(&mut cluster.flott(&["sql", "-d", "-p", parallelism, "-e", &script])).succeeded();
        let job = cluster.jobs().into_iter().find(|job| job["state"] != "CANCELED").unwrap();
        let job = job["jid"].as_str().unwrap();
        await_parallelism(&cluster, job, |_| true);
        let vertices = await_answer(&cluster, job, "", |job| job["vertices"].as_array().cloned());
        let after_aggregate = vertices
            .iter()
            .rev()
            .take_while(|one| !one["name"].as_str().unwrap().starts_with("GroupAggregate"));
        let flags = after_aggregate.map(|one| format!("--vertex={}=3", one["id"].as_str().unwrap()));
        run(cluster.flott(&["rescale", job]).args(flags)).succeeded();
        let printed = || run(&mut cluster.flott(&["logs", job])).succeeded();
        cluster.until("the wider sink prints", |_| printed().matches("> +U").count() > 100);
        run(&mut cluster.flott(&["cancel", job])).succeeded();
        cluster.wait_for(job, "CANCELED");
        assert_one_writer_per_key(&printed());
    }
    cluster.stop();
}
