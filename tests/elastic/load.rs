//! The job of `tests/programs/load.rs` with more input than it can take.

use std::io::Write;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::Value;

use super::await_parallelism;
use crate::chaos_support::{await_answer, await_checkpoint, get, submit_program};
use crate::cluster_support::Cluster;
use crate::process::{example_text, run};

pub const AUTOSCALER: &[&str] = &[
    "execution.checkpointing.interval=2 s",
    "job.autoscaler.enabled=true",
    "job.autoscaler.stabilization.interval=2 s",
    "job.autoscaler.metrics.window=5 s",
    "job.autoscaler.scale-down.interval=1 s",
    "job.autoscaler.vertex.max-parallelism=4",
];

pub fn set_rate(folder: &Path, rate: u32) {
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
    let mut rates = std::fs::File::options().create(true).append(true).open(folder.join("rates")).unwrap();
    rates.write_all(format!("{now_ms} {rate}\n").as_bytes()).unwrap();
}

/// A record takes 20 ms, so the job's two tasks take 100 a second.
fn submit(cluster: &Cluster, folder: &Path, settings: &[&str], kind: &str) -> String {
    let program = [&example_text("test_job"), "load", folder.to_str().unwrap(), "20000", kind];
    let job = submit_program(cluster, folder, settings, &[], &program);
    await_parallelism(cluster, &job, |_| true);
    job
}

#[track_caller]
fn await_decision(cluster: &Cluster, job: &str, cause: &str) -> Value {
    await_answer(cluster, job, "/scaling", |it| {
        it["decisions"].as_array()?.iter().rfind(|one| one["cause"] == cause).cloned()
    })
}

#[test]
fn tasks_and_workers_follow_the_load_and_decisions_outlive_the_leader() {
    let cluster = Cluster::prepare(0)
        .with(&["coordinator.launcher=local", "resourcemanager.taskmanager-timeout=5 s"])
        .started();
    let workers = |count: u32| {
        cluster.until("workers", |it| get(it, "/overview").is_some_and(|it| it["taskmanagers"] == count))
    };
    let folder = tempfile::tempdir().unwrap();
    let job = submit(&cluster, folder.path(), AUTOSCALER, "even");
    set_rate(folder.path(), 140);
    await_parallelism(&cluster, &job, |tasks| tasks > 2);
    workers(2);
    set_rate(folder.path(), 5);
    await_parallelism(&cluster, &job, |tasks| tasks == 1);
    workers(1);

    let first = await_decision(&cluster, &job, "LOAD");
    cluster.script("coordinator.sh", &["restart"]).succeeded();
    assert_eq!(await_decision(&cluster, &job, "LOAD"), first);
    cluster.stop();
}

#[test]
fn a_hot_key_and_a_slow_sink_are_named() {
    let cluster = Cluster::prepare(1).with(&["worker.slots=4"]).started();
    for (kind, cause, name) in [("hot", "HOT_KEY", "celebrity"), ("slow-sink", "SLOW_SINK", "Store")] {
        let folder = tempfile::tempdir().unwrap();
        set_rate(folder.path(), 1_000);
        let job = submit(&cluster, folder.path(), AUTOSCALER, kind);
        let decision = await_decision(&cluster, &job, cause);
        assert!(decision["reason"].as_str().unwrap().contains(name), "{decision}");
        run(&mut cluster.flott(&["cancel", &job])).succeeded();
    }
    cluster.stop();
}

#[test]
fn aligned_checkpoints_pass_a_slow_operator() {
    let cluster = Cluster::start(1);
    for kind in ["even", "chained"] {
        let folder = tempfile::tempdir().unwrap();
        set_rate(folder.path(), 1_000_000);
        let job = submit(&cluster, folder.path(), &["execution.checkpointing.interval=1 s"], kind);
        await_checkpoint(&cluster, &job);
        await_checkpoint(&cluster, &job);
        // One full batch takes 20 s.
        await_answer(&cluster, &job, "/checkpoints", |it| {
            it["latest"]["completed"]["end_to_end_duration"].as_u64().filter(|ms| *ms < 5_000)
        });
        run(&mut cluster.flott(&["cancel", &job])).succeeded();
    }
    cluster.stop();
}
