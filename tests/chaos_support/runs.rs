//! Shared parts of random fault runs: run length, random numbers, and actions on a cluster.

use std::time::{Duration, Instant};

use super::faults::Faults;
use crate::cluster_support::{Cluster, kill};
use crate::process::{Ended, pause};

/// A small generator (Vigna: *SplitMix64*), so that the seed determines the run.
pub struct Random(pub u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }

    pub fn one_of<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len() as u64) as usize]
    }

    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last as u64 + 1) as usize);
        }
    }
}

/// The size of a run.
#[derive(Debug)]
pub struct Plan {
    pub faults: u64,
    pub seed: u64,
    pub workers: u64,
}

impl Plan {
    /// Parses faults, seed and workers from `FLOTT_CHAOS`, defaulting to `usual`.
    pub fn or(usual: &str) -> Self {
        let text = std::env::var("FLOTT_CHAOS").unwrap_or_else(|_| usual.into());
        let numbers: Vec<u64> =
            text.split_whitespace().map(|number| number.parse().expect("a number")).collect();
        let [faults, seed, workers] = numbers[..] else {
            panic!("FLOTT_CHAOS is 'FAULTS SEED WORKERS', not '{text}'")
        };
        Plan { faults, seed, workers }
    }
}

/// Prints a command's last line and returns whether it succeeded. A fault may have made it fail.
pub fn said(ended: &Ended) -> bool {
    assert!(ended.code == Some(0) || ended.code == Some(1), "{ended:?}");
    eprintln!("  {}", ended.stderr.lines().chain(ended.stdout.lines()).last().unwrap_or_default());
    ended.code == Some(0)
}

/// Kills processes at the points of a line. Returns false if the first point was not hit within `patience`.
pub fn kill_at(cluster: &Cluster, faults: &Faults, line: &str, patience: Duration) -> bool {
    let life = faults.arm_kills(line);
    let wanted = line.split(' ').count();
    let armed = Instant::now();
    while faults.killed(life).len() < wanted && armed.elapsed() < patience {
        std::thread::sleep(Duration::from_millis(10));
    }
    faults.arm("");
    let killed = faults.killed(life);
    for strike in &killed {
        cluster.until("what was struck is killed", |cluster| !cluster.lives(strike.process));
    }
    restart_coordinator(cluster);
    !killed.is_empty()
}

/// Kills a worker, and starts it again.
pub fn kill_worker(cluster: &Cluster, number: u64) {
    let (name, number) = (format!("worker-{number}"), number.to_string());
    kill(cluster.process(&name));
    cluster.until("a killed worker lives", |cluster| !cluster.lives(cluster.process(&name)));
    cluster.script("worker.sh", &["start", &number]).succeeded();
}

/// The instance of a group that leads, once one does.
pub fn await_leader(cluster: &Cluster) -> usize {
    let started = Instant::now();
    loop {
        match cluster.leader() {
            Some(leader) => return leader,
            None => assert!(started.elapsed() < Duration::from_secs(60), "no leader is elected"),
        }
        pause(started);
    }
}

/// Keeps a process stopped during `meanwhile`.
pub fn freeze(process: i32, meanwhile: impl FnOnce()) {
    // SAFETY: touches no memory. The process is one of this test's own cluster.
    let signal = |signal| unsafe { libc::kill(process, signal) };
    signal(libc::SIGSTOP);
    meanwhile();
    signal(libc::SIGCONT);
}

/// Kills the leader of a group, and starts it again.
pub fn kill_leader(cluster: &Cluster) {
    let leader = await_leader(cluster);
    let process = cluster.process(&format!("coordinator-{leader}"));
    kill(process);
    cluster.until("a killed leader lives", |cluster| !cluster.lives(process));
    cluster.restart_member(leader);
}

/// Restarts the coordinator if it was killed: a fault may fire late.
pub fn restart_coordinator(cluster: &Cluster) {
    if !cluster.lives(cluster.process("coordinator-1")) {
        cluster.script("coordinator.sh", &["start"]).succeeded();
    }
}
