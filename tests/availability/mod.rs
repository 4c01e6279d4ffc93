//! A cluster that keeps running through upgrades, faults of its processes and its network, and damaged logs.

mod damaged_logs;
mod faults;
mod kafka_to_database;
mod partitions;
mod upgrades;

use std::process::Command;

use crate::cluster_support::Cluster;
use crate::process::{example, run};

const CHECKPOINTS: &[&str] =
    &["execution.checkpointing.interval=1 s", "execution.checkpointing.tolerable-failed-checkpoints=100000"];

/// Three coordinators, not started yet.
fn group(workers: u64) -> Cluster {
    Cluster::prepare_group(3, workers as usize, "worker.slots: 2\n").with_members()
}

#[test]
fn simulated_clusters_keep_their_invariants() {
    // The single ones have found bugs; see the simulation's README.
    let runs = [("0", "8"), ("58", "1"), ("91", "1"), ("2185", "1"), ("45311", "1"), ("8", "8"), ("16", "8")];
    for &(first, count) in if flott_testing::is_long() { &runs[..] } else { &runs[..5] } {
        let said =
            run(Command::new(example("simulate")).args(["--seed", first, "--seeds", count, "--jobs", "1"]))
                .succeeded();
        assert!(said.ends_with("failed=0\n") && !said.contains("checkpoints=0"), "{said}");
    }
}
