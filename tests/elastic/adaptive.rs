//! The adaptive scheduler, in reactive mode.

use std::time::Instant;

use serde_json::{Value, json};

use super::await_parallelism;
use crate::chaos_support::{await_answer, finish, judge, restarts, submit};
use crate::cluster_support::{Cluster, kill};
use crate::process::run;

#[test]
fn a_job_follows_its_workers_within_its_bounds() {
    let cluster = Cluster::prepare(1).with(&["worker.slots=1", "scheduler-mode=reactive"]).started();
    let (folder, started) = (tempfile::tempdir().unwrap(), Instant::now());
    let settings = [
        "execution.checkpointing.interval=1 s",
        "jobmanager.adaptive-scheduler.executing.resource-stabilization-timeout=1 s",
        "jobmanager.adaptive-scheduler.executing.cooldown-after-rescaling=0 s",
    ];
    let job = submit(&cluster, folder.path(), &settings);
    let runs_with = |tasks| await_parallelism(&cluster, &job, |found| found == tasks);
    runs_with(1);
    for worker in ["2", "3"] {
        cluster.script("worker.sh", &["start", worker]).succeeded();
    }
    runs_with(3);

    for upper in [2, 3] {
        let mut bounds = await_answer(&cluster, &job, "/resource-requirements", |it| it.as_object().cloned());
        for vertex in bounds.values_mut().filter(|vertex| vertex["parallelism"]["upperBound"] != 1) {
            vertex["parallelism"]["upperBound"] = json!(upper);
        }
        let request = ureq::put(format!("http://{}/jobs/{job}/resource-requirements", cluster.address));
        request.content_type("application/json").send(Value::from(bounds).to_string()).unwrap();
        runs_with(upper);
    }

    let name = cluster.script("worker.sh", &["name", "1"]).succeeded();
    run(&mut cluster.flott(&["cluster", "drain-worker", name.trim()])).succeeded();
    runs_with(2);
    assert!(run(&mut cluster.flott(&["cluster", "status"])).succeeded().contains(" drained"));
    assert_eq!(restarts(&cluster, &job), 0);

    kill(cluster.process("worker-2"));
    runs_with(1);
    judge(folder.path(), finish(&cluster, &job, folder.path(), started)).passes(1);
    cluster.stop();
}
