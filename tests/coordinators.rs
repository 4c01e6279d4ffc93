//! Coordinators join and leave while a job runs and takes checkpoints, until all their disks are lost.

use std::time::Instant;

use serde_json::Value;

use crate::chaos_support::{finish, get, judge, submit};
use crate::cluster_support::{Cluster, kill};
use crate::process::{flott, run};

/// Checkpoints of the job: completed, failed.
fn checkpoints(cluster: &Cluster, job: &str) -> (u64, u64) {
    let answer = get(cluster, &format!("/jobs/{job}/checkpoints")).unwrap_or_default();
    let count = |kind: &str| answer["counts"][kind].as_u64().unwrap_or_default();
    (count("completed"), count("failed"))
}

/// Waits until checkpoints are completed again.
fn goes_on(cluster: &Cluster, job: &str) {
    let (before, _) = checkpoints(cluster, job);
    cluster.until("no checkpoint is completed", |cluster| checkpoints(cluster, job).0 >= before + 2);
}

fn add(cluster: &Cluster, address: &str) -> String {
    run(&mut cluster.flott(&["cluster", "add-coordinator", address])).succeeded()
}

fn remove(cluster: &Cluster, address: &str) {
    let said = run(&mut cluster.flott(&["cluster", "remove-coordinator", address])).succeeded();
    assert!(said.contains("is no longer a coordinator"), "{said}");
}

#[test]
fn a_group_of_one_grows_to_three_and_goes_back_to_another_one_under_a_running_job() {
    let mut cluster = Cluster::start(1);
    let folder = tempfile::tempdir().unwrap();
    let started = Instant::now();
    let job = submit(&cluster, folder.path(), &["execution.checkpointing.interval=200 ms"]);
    cluster.wait_for(&job, "RUNNING");
    let executors = cluster.executors();
    goes_on(&cluster, &job);

    let status = run(&mut cluster.flott(&["cluster", "status", "--json"])).succeeded();
    let status: Value = serde_json::from_str(&status).unwrap();
    let first = status["group"]["coordinators"][0]["address"].as_str().unwrap().to_string();
    let (second, third) = (cluster.start_coordinator(2), cluster.start_coordinator(3));
    add(&cluster, &second.0);
    let shown = add(&cluster, &third.0);
    assert_eq!((shown.matches("leader").count(), shown.matches("follower").count()), (1, 2), "{shown}");
    goes_on(&cluster, &job);

    // Lose one coordinator with its disk, and replace it.
    let lost = cluster.process("coordinator-3");
    kill(lost);
    cluster.until("a killed coordinator lives", |cluster| !cluster.lives(lost));
    let status = run(&mut cluster.flott(&["cluster", "status"])).succeeded();
    assert!(status.contains("silent") && status.contains(&third.0), "{status}");
    let stderr = run(&mut cluster.flott(&["cluster", "remove-coordinator", &second.0])).failed_with(1);
    assert!(stderr.contains("no majority"), "{stderr}");
    remove(&cluster, &third.0);
    let fourth = cluster.start_coordinator(4);
    add(&cluster, &fourth.0);
    goes_on(&cluster, &job);
    let (_, failed) = checkpoints(&cluster, &job);
    assert_eq!(failed, 0);

    // None of the remaining coordinators is in the worker's configuration.
    remove(&cluster, &first);
    cluster.until("a removed coordinator lives", |cluster| !cluster.lives(cluster.process("coordinator-1")));
    let said = std::fs::read_to_string(cluster.output("coordinator-1")).unwrap();
    assert!(said.contains("the group has removed this coordinator"), "{said}");
    cluster.address = second.1;
    goes_on(&cluster, &job);
    remove(&cluster, &fourth.0);
    goes_on(&cluster, &job);
    let status = run(&mut cluster.flott(&["cluster", "status"])).succeeded();
    assert!(status.contains(&second.0) && !status.contains(&fourth.0), "{status}");

    assert_eq!(cluster.executors(), executors);
    let restarts = get(&cluster, &format!("/jobs/{job}/metrics?get=numRestarts")).unwrap();
    assert_eq!(restarts[0]["value"], "0", "{restarts}");
    let end = finish(&cluster, &job, folder.path(), started);
    judge(folder.path(), end).passes(0);
    cluster.stop();
}

#[test]
fn a_cluster_that_has_lost_its_coordinator_with_its_disk_goes_on_from_the_copy_in_the_storage() {
    let folder = tempfile::tempdir().unwrap();
    let storage = format!("high-availability.storageDir={}", folder.path().join("storage").display());
    let cluster = Cluster::prepare(1).with(&[&storage]);
    cluster.script("start-cluster.sh", &[]).succeeded();
    let started = Instant::now();
    let job = submit(&cluster, folder.path(), &["execution.checkpointing.interval=200 ms"]);
    cluster.wait_for(&job, "RUNNING");
    goes_on(&cluster, &job);
    let newest_copy = || {
        let clusters = std::fs::read_dir(folder.path().join("storage")).unwrap().flatten();
        let files = clusters.flat_map(|one| std::fs::read_dir(one.path()).unwrap().flatten());
        files
            .map(|file| file.file_name())
            .filter(|name| name.to_string_lossy().starts_with("metadata-"))
            .max()
    };
    // Copies lag by seconds on a busy disk, and the first new one may have been begun before the job was there.
    for _ in 0..2 {
        let before = newest_copy();
        cluster.until("no copy is written", |_| newest_copy() > before);
    }

    let lost = cluster.process("coordinator-1");
    kill(lost);
    cluster.until("a killed coordinator lives", |cluster| !cluster.lives(lost));
    let logs = cluster.logs();
    let (data, old) = (logs.with_file_name("data"), logs.with_file_name("old"));
    std::fs::rename(&data, &old).unwrap();
    let began = Instant::now();
    cluster.script("coordinator.sh", &["start"]).succeeded();
    cluster.wait_for(&job, "RUNNING");
    eprintln!("from a start without a disk to tasks that run again: {:?}", began.elapsed());
    let restored = get(&cluster, &format!("/jobs/{job}/checkpoints")).unwrap()["latest"]["restored"].clone();
    assert!(restored["id"].as_u64().is_some_and(|id| id > 0), "{restored}");
    goes_on(&cluster, &job);

    // The old one comes back with its disk.
    let old = format!("coordinator.data-dir={}", old.display());
    let ports = ["coordinator.port=0", "rest.port=0", "rest.bind-port=0"];
    let pairs = [&old, &storage].into_iter().map(String::as_str).chain(ports);
    let arguments: Vec<&str> =
        ["coordinator"].into_iter().chain(pairs.flat_map(|pair| ["-D", pair])).collect();
    let stderr = run(&mut flott(&arguments)).failed_with(2);
    assert!(stderr.contains("another coordinator has taken over from the copy"), "{stderr}");

    let end = finish(&cluster, &job, folder.path(), started);
    judge(folder.path(), end).passes(1);
    cluster.stop();
}

#[test]
fn the_scripts_start_a_group_again_after_a_member_was_replaced() {
    let mut cluster = Cluster::prepare_group(3, 1, "");
    cluster.script("start-cluster.sh", &[]).succeeded();
    let job = [&crate::process::example_text("test_job"), "endless"];
    let flags = ["run", "-d", "-Dexecution.checkpointing.interval=1h"];
    let said = run(&mut cluster.flott(&[&flags[..], &job].concat())).stderr;
    assert!(said.contains("warning: checkpoints go to the leading coordinator's own folder"), "{said}");

    let (control, rest) = cluster.start_coordinator(4);
    add(&cluster, &control);
    remove(&cluster, &cluster.control_ports()[0]);
    let conf = cluster.logs().with_file_name("conf").join("coordinators");
    let port = |address: &str| address.rsplit(':').next().unwrap().to_string();
    let lines = std::fs::read_to_string(&conf).unwrap();
    let kept = lines.split_once('\n').unwrap().1;
    std::fs::write(&conf, format!("{kept}localhost:{}:{}\n", port(&rest), port(&control))).unwrap();
    cluster.script("stop-cluster.sh", &[]).succeeded();
    cluster.script("start-cluster.sh", &[]).succeeded();
    cluster.address = rest;
    assert_eq!(cluster.jobs().len(), 1);
    cluster.stop();
}

#[test]
fn a_single_coordinator_listens_on_the_ports_of_its_line() {
    let cluster = Cluster::prepare_group(1, 1, "");
    cluster.script("start-cluster.sh", &[]).succeeded();
    let status = run(&mut cluster.flott(&["cluster", "status", "--json"])).succeeded();
    assert!(status.contains(&cluster.control_ports()[0]), "{status}");
    cluster.stop();
}

#[test]
fn the_scripts_upgrade_a_running_group_whose_members_were_all_replaced() {
    let mut cluster = Cluster::prepare_group(3, 1, "");
    cluster.script("start-cluster.sh", &[]).succeeded();
    let port = |address: &str| address.rsplit(':').next().unwrap().to_string();
    let mut lines = String::new();
    for (old, instance) in cluster.control_ports().into_iter().zip(4..) {
        let (control, rest) = cluster.start_coordinator(instance);
        add(&cluster, &control);
        lines += &format!("localhost:{}:{}\n", port(&rest), port(&control));
        cluster.address = rest;
        let process = cluster.process(&format!("coordinator-{}", instance - 3));
        remove(&cluster, &old);
        cluster.until("a removed coordinator lives", |cluster| !cluster.lives(process));
    }
    std::fs::write(cluster.logs().with_file_name("conf").join("coordinators"), lines).unwrap();
    cluster.script("coordinator.sh", &["stop", "5"]).succeeded();
    let said = cluster.script("start-cluster.sh", &[]).succeeded();
    assert_eq!(said.matches(" started (").count(), 1, "{said}");
    let said = cluster.script("rolling-upgrade.sh", &[]).succeeded();
    assert!(said.contains("replaced 3 coordinators and 1 workers"), "{said}");
    cluster.stop();
}
