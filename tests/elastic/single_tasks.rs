//! Operators that must keep one task while the rest of their job changes.

use std::collections::BTreeSet;
use std::path::Path;

use super::await_parallelism;
use crate::chaos_support::{await_answer, await_checkpoint, restarts};
use crate::cluster_support::Cluster;
use crate::process::{example_text, run};

/// Returns once the finite branch has finished.
fn submit(cluster: &Cluster, folder: &Path, flags: &[&str]) -> String {
    let flags = [&["-D", "execution.checkpointing.interval=200 ms"], flags].concat();
    let job = cluster.submit(&flags, &[&example_text("test_job"), "single-files", folder.to_str().unwrap()]);
    cluster.until("the finite branch ends", |_| folder.join("finite").exists());
    await_checkpoint(cluster, &job);
    await_checkpoint(cluster, &job);
    job
}

fn drain_and_check(cluster: &Cluster, job: &str, folder: &Path) {
    run(&mut cluster.flott(&["stop", job, "--drain", "--savepoint-path", folder.to_str().unwrap()]))
        .succeeded();
    let read = |name| std::fs::read_to_string(folder.join(name)).unwrap();
    assert_eq!(read("finite").lines().count(), 3);
    let endless = read("endless");
    let distinct: BTreeSet<u64> = endless.lines().map(|line| line.parse().unwrap()).collect();
    assert!(distinct.contains(&0) && distinct.len() == endless.lines().count(), "{endless}");
    // The generator has one or two lanes, which end at different numbers.
    assert_eq!(distinct.range(2..).find(|n| !distinct.contains(&(*n - 2))), None, "its predecessor is lost");
}

#[test]
fn a_single_file_keeps_one_writer_through_a_rescale() {
    let cluster = Cluster::prepare(1).with(&["worker.slots=6"]).started();
    for parallelism in ["1", "2"] {
        let folder = tempfile::tempdir().unwrap();
        let job = submit(&cluster, folder.path(), &["-p", parallelism]);
        run(&mut cluster.flott(&["rescale", &job, "-p", "3"])).succeeded();
        await_parallelism(&cluster, &job, |tasks| tasks == 3);
        assert_eq!(restarts(&cluster, &job), 0);
        drain_and_check(&cluster, &job, folder.path());
    }
    cluster.stop();
}

#[test]
fn files_of_changes_keep_their_one_writer_through_a_rescale() {
    let cluster = Cluster::prepare(1).with(&["worker.slots=3"]).started();
    let folder = tempfile::tempdir().unwrap();
    let script = format!("CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '20');
        CREATE TABLE counts (k BIGINT, c BIGINT)
          WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'debezium-json', 'sink.parallelism' = '1');
        INSERT INTO counts SELECT n % 5, COUNT(*) FROM numbers GROUP BY n % 5", folder.path().display());
    run(&mut cluster.flott(&["sql", "-d", "-p", "2", "-e", &script])).succeeded();
    let job = cluster.jobs()[0]["jid"].as_str().unwrap().to_string();
    await_parallelism(&cluster, &job, |_| true);
    let vertices = || await_answer(&cluster, &job, "", |job| job["vertices"].as_array().cloned());
    let before = vertices();
    assert_eq!(before.last().unwrap()["parallelism"], 1);
    run(&mut cluster.flott(&["rescale", &job, "-p", "3"])).succeeded();
    for (before, after) in before.iter().zip(vertices()) {
        assert_eq!(after["parallelism"], if before["parallelism"] == 1 { 1 } else { 3 }, "{after}");
    }
    cluster.stop();
}

#[test]
fn a_reactive_job_grows_before_a_single_file() {
    let cluster = Cluster::prepare(1).with(&["worker.slots=3"]).started();
    let folder = tempfile::tempdir().unwrap();
    let job = submit(&cluster, folder.path(), &["-p", "1", "-D", "scheduler-mode=reactive"]);
    await_parallelism(&cluster, &job, |tasks| tasks == 3);
    drain_and_check(&cluster, &job, folder.path());
    cluster.stop();
}

#[test]
fn a_finished_chain_stays_finished_when_it_is_split() {
    let cluster = Cluster::prepare(1).with(&["worker.slots=4"]).started();
    let folder = tempfile::tempdir().unwrap();
    let job = submit(&cluster, folder.path(), &["-p", "1", "-D", "pipeline.max-parallelism=1"]);
    let savepoints = folder.path().join("savepoints");
    run(&mut cluster.flott(&["stop", &job, "--savepoint-path", savepoints.to_str().unwrap()])).succeeded();
    let savepoint = std::fs::read_dir(savepoints).unwrap().next().unwrap().unwrap().path();
    let job = submit(&cluster, folder.path(), &["-p", "2", "-s", savepoint.to_str().unwrap()]);
    drain_and_check(&cluster, &job, folder.path());
    cluster.stop();
}
