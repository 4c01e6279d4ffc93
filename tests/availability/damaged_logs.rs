//! Coordinators whose log is a copy, stale or corrupt, or on a disk that refuses to sync.

use std::path::Path;
use std::process::Command;

use super::group;
use crate::chaos_support::faults::Faults;
use crate::chaos_support::get;
use crate::chaos_support::runs::await_leader;
use crate::cluster_support::Cluster;
use crate::process::run;

fn copy(from: &Path, to: &Path) {
    let _ = std::fs::remove_dir_all(to);
    run(Command::new("cp").arg("-a").args([from, to])).succeeded();
}

#[track_caller]
fn await_whole(cluster: &Cluster) {
    cluster.until("a member lacks the log", |cluster| {
        let group = get(cluster, "/coordinators").unwrap_or_default();
        let members = group["coordinators"].as_array().into_iter().flatten();
        members
            .filter(|one| one["lag"] == 0 && (one["role"] == "LEADER" || one["role"] == "FOLLOWER"))
            .count()
            == 3
    });
}

#[test]
fn a_copied_stale_or_corrupt_log_is_refused_and_rebuilt() {
    // Only the leader of the time knows what a member has acknowledged, and a busy machine must not depose it.
    let cluster = group(0).with(&["coordinator.election-timeout=5 s"]).started();
    await_whole(&cluster);
    let member = await_leader(&cluster) % 3 + 1;
    let (data, old) = (cluster.data(member), cluster.logs().join("copy"));
    let stop = || cluster.script("coordinator.sh", &["stop", &member.to_string()]).succeeded();
    let is_refused = |text: &str| {
        let said = cluster.start_member(member, &[]).failed_with(1);
        assert!(said.contains(text) && said.contains("--rebuild"), "{said}");
    };
    stop();
    copy(&data, &old);
    cluster.restart_member(member);
    cluster.script("worker.sh", &["start"]).succeeded();
    run(&mut cluster.flott(&["cluster", "status", "--wait", "1"])).succeeded();
    await_whole(&cluster);

    let twin = cluster.logs().join("twin");
    copy(&old, &twin);
    let own = [
        format!("coordinator.port={}", flott_ports::port()),
        format!("coordinator.data-dir={}", twin.display()),
        "rest.bind-port=0".into(),
    ];
    let said = run(cluster.flott(&["coordinator"]).args(own.iter().flat_map(|pair| ["-D", pair]))).stderr;
    assert!(said.contains("has the same id"), "{said}");

    stop();
    copy(&old, &data);
    is_refused("is stale");
    for file in std::fs::read_dir(data.join("log")).unwrap().map(|entry| entry.unwrap().path()) {
        if file.extension().is_some_and(|end| end == "sst") {
            let mut bytes = std::fs::read(&file).unwrap();
            bytes[20] ^= 0xff;
            std::fs::write(file, bytes).unwrap();
        }
    }
    is_refused("checksum");
    cluster.start_member(member, &["--rebuild", &cluster.address]).succeeded();
    await_whole(&cluster);
    cluster.stop();
}

#[test]
fn a_coordinator_that_cannot_sync_ends_and_says_why() {
    let faults = Faults::new();
    let cluster = Cluster::start_with(0, faults.environment(1));
    faults.arm("coordinator/log.sync=eio:1");
    cluster.script("worker.sh", &["start"]).succeeded();
    cluster.until("it goes on", |cluster| !cluster.lives(cluster.process("coordinator-1")));
    let log = cluster.log("coordinator-1");
    assert!(log.contains("Input/output error"), "{log}");
    faults.arm("");
    cluster.started().stop();
}
