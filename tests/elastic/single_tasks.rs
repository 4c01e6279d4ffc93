//! Operators that must keep one task while the rest of their job changes.

use std::collections::BTreeSet;
use std::path::Path;

use super::await_parallelism;
use crate::chaos_support::{await_checkpoint, restarts};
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
