//! Exactly-once under faults. While a job runs, executors and workers are killed at random times, executors
//! and the coordinator are killed at chosen checkpoint steps, some file writes fail, the job is rescaled, and
//! savepoints are taken. At the end the visible files contain every expected line once.
//! The snapshots are in a folder, or in a bucket.
//!
//! `FLOTT_CHAOS="FAULTS SEED WORKERS"` configures a longer run (`scripts/chaos.sh`).

use std::time::{Duration, Instant};

use crate::chaos_support::faults::{Faults, POINTS};
use crate::chaos_support::runs::{Plan, Random, kill_at, kill_worker, restart_coordinator, said};
use crate::chaos_support::{finish, judge, submit, visible};
use crate::cluster_support::{Cluster, kill};
use crate::process::run;
use crate::servers::s3::S3Server;

/// Some fault points are rarely hit: shared checkpoint files are only deleted occasionally.
const PASSAGE: Duration = Duration::from_secs(5);

/// Only writes to a file system pass these points.
const LOCAL_POINTS: &[&str] = &["storage.half", "storage.link", "storage.rename"];

#[test]
fn every_record_counts_once_whatever_is_killed() {
    survives(&Plan::or("8 7 2"), None);
}

#[test]
fn with_snapshots_in_a_bucket_every_record_counts_once() {
    let Some(server) = S3Server::start() else { return };
    // This seed kills a worker, kills the coordinator before a manifest, and takes a savepoint.
    survives(&Plan::or("3 10 2"), Some(&server));
}

fn survives(plan: &Plan, bucket: Option<&S3Server>) {
    let mut random = Random(plan.seed);
    let faults = Faults::new();
    // Some checkpoint uploads fail throughout the run.
    let environment = faults.environment_with(plan.seed, "executor/storage.half=eio:0.01");
    let mut cluster = Cluster::prepare(plan.workers as usize).with_environment(environment);
    let mut settings = vec![
        "execution.checkpointing.interval=300 ms",
        "execution.checkpointing.tolerable-failed-checkpoints=1000",
    ];
    let mut points = POINTS.to_vec();
    if let Some(server) = bucket {
        for (key, value) in server.keys() {
            cluster = cluster.with(&[format!("{key}={value}").as_str()]);
        }
        settings.push("execution.checkpointing.dir=s3://bucket/checkpoints");
        settings.push("execution.checkpointing.savepoint-dir=s3://bucket/savepoints");
        points.retain(|line| !LOCAL_POINTS.iter().any(|point| line.contains(*point)));
    }
    let cluster = cluster.started();
    let folder = tempfile::tempdir().unwrap();
    let started = Instant::now();
    let job = submit(&cluster, folder.path(), &settings);
    cluster.wait_for(&job, "RUNNING");
    if let Some(server) = bucket {
        cluster.until("no checkpoint is in the bucket", |_| server.object("checkpoints").exists());
    }
    let mut parallelism = 2;
    let mut done = 0;
    while done < plan.faults {
        restart_coordinator(&cluster);
        std::thread::sleep(Duration::from_millis(200 + random.below(1500)));
        let what = match random.below(14) {
            0..5 => {
                let executors = cluster.executors();
                match executors.get(random.below(executors.len().max(1) as u64) as usize) {
                    Some(executor) => kill(*executor),
                    None => continue,
                }
                "executor killed"
            }
            5..7 => {
                kill_worker(&cluster, random.below(plan.workers) + 1);
                "worker killed"
            }
            7..9 => {
                cluster.wait_for(&job, "RUNNING");
                parallelism = if parallelism == 2 { 1 } else { 2 };
                let wanted = parallelism.to_string();
                let ended = run(&mut cluster.flott(&["rescale", &job, "-p", &wanted]));
                said(&ended);
                "rescaled"
            }
            9 => {
                let ended = run(&mut cluster.flott(&["savepoint", &job]));
                said(&ended);
                "savepoint"
            }
            _ => {
                let line = random.one_of(&points);
                match kill_at(&cluster, &faults, line, PASSAGE) {
                    true => line,
                    false => continue,
                }
            }
        };
        done += 1;
        eprintln!(
            "{:.1} s: fault {done} of {}: {what}; {} files visible",
            started.elapsed().as_secs_f64(),
            plan.faults,
            visible(folder.path())
        );
    }
    restart_coordinator(&cluster);
    let end = finish(&cluster, &job, folder.path(), started);
    judge(folder.path(), end).passes(plan.faults);
    cluster.stop();
}
