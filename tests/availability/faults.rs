//! Exactly-once on three coordinators, while processes are killed and stopped and a coordinator's disk is full.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::{CHECKPOINTS, group};
use crate::chaos_support::disk::{Disk, fill};
use crate::chaos_support::runs::{Plan, Random, await_leader, freeze, kill_leader, kill_worker};
use crate::chaos_support::{await_checkpoint, finish, judge, restarts, submit};
use crate::cluster_support::{Cluster, kill};

/// Injects the fault of this number; the kinds take turns.
pub fn strike(cluster: &Cluster, plan: &Plan, number: u64, random: &mut Random) {
    let length = Duration::from_millis(random.below(4_000));
    let worker = random.below(plan.workers) + 1;
    eprintln!("fault {} of {}", number + 1, plan.faults);
    match number % 6 {
        0 => freeze(cluster.process(&format!("coordinator-{}", await_leader(cluster))), || sleep(length)),
        1 => kill_worker(cluster, worker),
        2 => freeze(cluster.process(&format!("worker-{worker}")), || sleep(length)),
        3 => kill_leader(cluster),
        4 => cluster.executors().into_iter().take(1).for_each(|executor| freeze(executor, || sleep(length))),
        _ => cluster.executors().into_iter().take(1).for_each(kill),
    }
    sleep(Duration::from_millis(random.below(1_500)));
}

#[test]
fn stopped_processes_and_full_disks_lose_nothing() {
    let plan = Plan::or("5 1 1");
    let (cluster, mut random) = (group(plan.workers), Random(plan.seed));
    // Smaller than the space that RocksDB reserves for its log, which would hide a full disk.
    let Some(disks) = (1..=3)
        .map(|member| Disk::mount(&cluster.data(member).join("log"), "4m"))
        .collect::<Option<Vec<_>>>()
    else {
        return flott_testing::skip("mounting a small disk needs root");
    };
    cluster.script("start-cluster.sh", &[]).succeeded();
    let (folder, started) = (tempfile::tempdir().unwrap(), Instant::now());
    let job = submit(
        &cluster,
        folder.path(),
        &[CHECKPOINTS, &["execution.checkpointing.interval=300 ms"]].concat(),
    );
    await_checkpoint(&cluster, &job);
    for number in 0..plan.faults {
        if number % 11 != 3 {
            strike(&cluster, &plan, number, &mut random);
            continue;
        }
        let leader = await_leader(&cluster);
        let (name, ballast) = (format!("coordinator-{leader}"), fill(&cluster.data(leader).join("log")));
        cluster.until("it goes on with a full disk", |cluster| !cluster.lives(cluster.process(&name)));
        assert!(cluster.log(&name).contains("No space left on device"));
        await_checkpoint(&cluster, &job);
        std::fs::remove_file(ballast).unwrap();
        cluster.restart_member(leader);
    }
    judge(folder.path(), finish(&cluster, &job, folder.path(), started)).passes(plan.faults);
    cluster.script("stop-cluster.sh", &[]).succeeded();
    drop(disks);
}

/// `FLOTT_CHAOS_PERIOD` is the seconds from one kill to the next.
#[test]
fn killed_leaders_restart_no_task() {
    let plan = Plan::or("2 1 1");
    let period =
        Duration::from_secs(std::env::var("FLOTT_CHAOS_PERIOD").map_or(2, |text| text.parse().unwrap()));
    let cluster = group(plan.workers).started();
    let (folder, started) = (tempfile::tempdir().unwrap(), Instant::now());
    let job = submit(&cluster, folder.path(), CHECKPOINTS);
    await_checkpoint(&cluster, &job);
    for _ in 0..plan.faults {
        let killed = Instant::now();
        kill_leader(&cluster);
        sleep(period.saturating_sub(killed.elapsed()));
    }
    let end = finish(&cluster, &job, folder.path(), started);
    let restarts = restarts(&cluster, &job);
    judge(folder.path(), end).passes_with(plan.faults, &format!(" restarts={restarts}"));
    assert_eq!(restarts, 0);
    cluster.stop();
}
