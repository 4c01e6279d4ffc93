//! Checkpoints, savepoints, stops and rescaling over REST, in Flink's formats.

use std::path::Path;
use std::time::Duration;

use flott_schema::control::{SnapshotReport, TaskState, ToCoordinator};
use flott_schema::ids::JobId;
use flott_schema::job::{CheckpointSettings, JobSettings, JobSpec, RestartStrategy};
use flott_schema::snapshot::{SnapshotTimes, TaskSnapshot};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::timeout;

use super::cluster::{Answer, Cluster, graph, options, spec};
use super::golden::check;
use crate::machine::{ScalingCause, ScalingDecision, VertexChange};

const NUMBER: u128 = 0xc;
const DEADLINE: Duration = Duration::from_secs(20);

struct Played {
    cluster: Cluster,
    folder: TempDir,
}

impl Played {
    /// Starts a job that takes checkpoints on request.
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut cluster = Cluster::start(options()).await;
        cluster.worker(1, 8).await;
        let checkpoints = CheckpointSettings {
            interval_ms: Some(3_600_000),
            directory: Some(folder.path().join("checkpoints").display().to_string()),
            savepoint_directory: Some(folder.path().join("savepoints").display().to_string()),
            ..CheckpointSettings::default()
        };
        let plain = spec(2, RestartStrategy::None);
        let settings = JobSettings { checkpoints, ..plain.settings.clone() };
        cluster.handle.submit(JobId(NUMBER), JobSpec { settings, ..plain }).await.unwrap();
        cluster.report(NUMBER, TaskState::Running, None).await;
        cluster.wait_ms(5_000);
        Played { cluster, folder }
    }

    fn path(&self, rest: &str) -> String {
        format!("/jobs/{}/{rest}", JobId(NUMBER))
    }

    async fn call(&self, method: &str, path: &str, body: Value) -> Answer {
        let headers = [("content-type", "application/json"), ("connection", "close")];
        self.cluster.send(method, path, &headers, body.to_string().as_bytes()).await
    }

    /// The response without the parts that vary between runs.
    fn plain(&self, answer: &Answer) -> Value {
        let folder = self.folder.path().to_str().unwrap();
        let mut plain: Value = serde_json::from_str(&answer.body.replace(folder, "/FOLDER")).unwrap();
        // The serialized exception contains the folder too.
        if let Some(cause) = plain.pointer_mut("/operation/failure-cause/serialized-throwable") {
            assert!(cause.as_str().is_some_and(|text| text.starts_with("rO0ABXNy")), "{cause}");
            *cause = json!("SERIALIZED");
        }
        plain
    }

    async fn golden(&self, name: &str, path: &str) {
        let answer = self.cluster.call("GET", path).await;
        check(name, &format!("GET {path}"), answer.status, self.plain(&answer));
    }

    /// Acknowledges the checkpoint for up to `count` tasks.
    async fn hand_in(&self, checkpoint: u64, count: usize) {
        self.hand_in_for(JobId(NUMBER), checkpoint, count).await;
    }

    async fn hand_in_for(&self, job: JobId, checkpoint: u64, count: usize) {
        let record = self.cluster.handle.status(job).await.unwrap();
        let tasks = record.vertices().iter().flat_map(|vertex| vertex.tasks()).take(count);
        for (number, task) in (1..).zip(tasks) {
            let attempt = task.attempt();
            let times = SnapshotTimes {
                start_delay_ms: number,
                alignment_ms: 2 * number,
                sync_us: 3_000 * number,
                async_ms: 4 * number,
                written_bytes: 100 * number,
                state_bytes: 1_000 * number,
                processed_bytes: 10 * number,
                persisted_bytes: 0,
                unaligned: false,
            };
            let part = TaskSnapshot {
                task: attempt.task,
                finished: false,
                operators: Vec::new(),
                channels: Vec::new(),
                times,
            };
            let report = SnapshotReport {
                job,
                attempt,
                checkpoint,
                handed_in: 0,
                result: Ok(part),
                storage: Default::default(),
            };
            self.cluster.wait_ms(10);
            self.cluster.handle.worker_message(ToCoordinator::Snapshot(Box::new(report))).await.unwrap();
        }
    }

    /// Polls a request until it completes.
    async fn outcome(&self, path: &str) -> Answer {
        timeout(DEADLINE, async {
            loop {
                let answer = self.cluster.call("GET", path).await;
                if answer.json()["status"]["id"] != "IN_PROGRESS" {
                    return answer;
                }
            }
        })
        .await
        .expect("the request has an end")
    }
}

#[tokio::test]
async fn checkpoints_and_savepoints_have_the_shapes_of_flink() {
    let played = Played::start().await;
    let count = graph(2).vertices[1].id;
    played.golden("checkpoints_config", &played.path("checkpoints/config")).await;
    // Flink's client chooses the trigger id.
    let trigger = format!("{:032x}", 0xabc);
    let body = json!({ "checkpointType": "CONFIGURED", "triggerId": trigger });
    for _ in 0..2 {
        let begun = played.call("POST", &played.path("checkpoints"), body.clone()).await;
        assert_eq!((begun.status, begun.json()), (202, json!({ "request-id": trigger })));
    }
    let status = played.path(&format!("checkpoints/{trigger}"));
    played.hand_in(1, 2).await;
    played.golden("checkpoint_pending", &status).await;
    played.golden("checkpoints_pending", &played.path("checkpoints")).await;
    played.golden("checkpoint_details_pending", &played.path("checkpoints/details/1")).await;
    played.hand_in(1, 99).await;
    played.outcome(&status).await;
    played.golden("checkpoint_completed", &status).await;

    let trigger = format!("{:032x}", 0xdef);
    let body = json!({ "formatType": "NATIVE", "triggerId": trigger });
    let begun = played.call("POST", &played.path("savepoints"), body).await;
    assert_eq!(begun.status, 202, "{begun:?}");
    let status = played.path(&format!("savepoints/{trigger}"));
    played.hand_in(2, 99).await;
    let location = played.outcome(&status).await.json()["operation"]["location"].clone();
    assert!(Path::new(location.as_str().unwrap()).join("_metadata").exists());
    played.golden("savepoint_completed", &status).await;

    // A savepoint that fails.
    let trigger = format!("{:032x}", 0xbad);
    std::fs::write(played.folder.path().join("file"), b"").unwrap();
    let target = played.folder.path().join("file").display().to_string();
    let body = json!({ "target-directory": target, "triggerId": trigger });
    assert_eq!(played.call("POST", &played.path("savepoints"), body).await.status, 202);
    played.hand_in(3, 99).await;
    let failed = played.outcome(&played.path(&format!("savepoints/{trigger}"))).await;
    played.golden("savepoint_failed", &played.path(&format!("savepoints/{trigger}"))).await;
    assert!(failed.body.contains("its manifest: "), "{failed:?}");

    played.golden("checkpoints_ended", &played.path("checkpoints")).await;
    played.golden("checkpoint_details", &played.path("checkpoints/details/1")).await;
    played
        .golden("checkpoint_subtasks", &played.path(&format!("checkpoints/details/1/subtasks/{count}")))
        .await;
    played.golden("checkpoint_unknown", &played.path("checkpoints/details/77")).await;
    played.golden("checkpoint_status_unknown", &played.path(&format!("checkpoints/{:032x}", 1))).await;
    let metrics = "metrics?get=numberOfCompletedCheckpoints,lastCheckpointSize,numberOfFailedCheckpoints";
    played.golden("checkpoint_metrics", &played.path(metrics)).await;
    let text = played.cluster.call("GET", "/metrics").await.body;
    let completed =
        text.lines().find(|line| line.starts_with("flink_jobmanager_job_numberOfCompletedCheckpoints"));
    assert!(completed.is_some_and(|line| line.ends_with("} 2")), "{completed:?}");

    played.golden("checkpoints_retained", &played.path("checkpoints/retained")).await;

    let body = json!({ "savepoint-path": location });
    let begun = played.call("POST", "/savepoint-disposal", body.clone()).await;
    assert_eq!(begun.status, 200, "{begun:?}");
    let of_disposal =
        |begun: &Answer| format!("/savepoint-disposal/{}", begun.json()["request-id"].as_str().unwrap());
    let disposed = played.outcome(&of_disposal(&begun)).await;
    assert_eq!(disposed.json(), json!({ "status": { "id": "COMPLETED" }, "operation": {} }));
    let path = format!("GET /savepoint-disposal/{}", "5".repeat(32));
    check("disposal_completed", &path, disposed.status, disposed.json());
    assert!(!Path::new(location.as_str().unwrap()).exists());
    let again = played.call("POST", "/savepoint-disposal", body).await;
    let again = played.outcome(&of_disposal(&again)).await;
    assert!(again.body.contains("there is no snapshot in"), "{again:?}");
    assert_eq!(played.call("GET", &format!("/savepoint-disposal/{:032x}", 5), json!({})).await.status, 404);
}

#[tokio::test]
async fn a_stop_ends_the_job_behind_its_savepoint() {
    let played = Played::start().await;
    let begun = played.call("POST", &played.path("stop"), json!({ "drain": true })).await;
    assert_eq!(begun.status, 202, "{begun:?}");
    let status = played.path(&format!("savepoints/{}", begun.json()["request-id"].as_str().unwrap()));
    // Other snapshots are refused meanwhile; the refusal is polled like any result.
    let refused = played.call("POST", &played.path("savepoints"), json!({})).await;
    let refused = played.path(&format!("savepoints/{}", refused.json()["request-id"].as_str().unwrap()));
    let refused = played.outcome(&refused).await;
    assert!(refused.body.contains("it is being stopped"), "{refused:?}");
    played.hand_in(1, 99).await;
    timeout(DEADLINE, async {
        let job = JobId(NUMBER);
        while !played.cluster.handle.status(job).await.unwrap().checkpoints().closing().unwrap().completed {
            tokio::task::yield_now().await;
        }
    })
    .await
    .unwrap();
    assert_eq!(played.cluster.call("GET", &status).await.json()["status"]["id"], "IN_PROGRESS");
    played.cluster.report(NUMBER, TaskState::Finished, None).await;
    let stopped = played.outcome(&status).await;
    assert!(
        stopped.json()["operation"]["location"].as_str().unwrap().contains("/savepoints/savepoint-000000-")
    );
    let late = played.call("POST", &played.path("savepoints"), json!({})).await;
    assert_eq!(late.status, 409, "{late:?}");

    let again =
        json!({ "jobId": JobId(0xd).to_string(), "savepointPath": stopped.json()["operation"]["location"] });
    let resubmitted = played.call("POST", &played.path("resubmit"), again.clone()).await;
    check("resubmit", &format!("POST {}", played.path("resubmit")), resubmitted.status, resubmitted.json());
    let twice = played.call("POST", &format!("/jobs/{}/resubmit", JobId(0xd)), again).await;
    assert!(twice.error().contains("stop it first"), "{twice:?}");
}

#[tokio::test]
async fn decisions_are_listed_with_their_reasons() {
    let played = Played::start().await;
    let decision = ScalingDecision {
        at_ms: 0,
        cause: ScalingCause::Advice,
        reason: "'Count' is 100% busy.".into(),
        changes: vec![VertexChange { vertex: graph(2).vertices[1].id, from: 2, to: 4 }],
        records_per_minute: 0,
    };
    played.cluster.handle.scale(JobId(NUMBER), decision).await.unwrap();
    played.golden("scaling", &played.path("scaling")).await;
}

#[tokio::test]
async fn a_drain_needs_other_slots_or_force() {
    let played = Played::start().await;
    let path = "/taskmanagers/host1:9100-abc/drain";
    let refused = played.call("POST", path, json!({})).await;
    assert!(refused.error().contains("slots lacking elsewhere: 2"), "{refused:?}");
    let forced = played.call("POST", path, json!({ "force": true })).await;
    check("drain", &format!("POST {path}"), forced.status, forced.json());
}

#[tokio::test]
async fn requirements_name_every_vertex_and_change_the_parallelism() {
    let played = Played::start().await;
    let path = played.path("resource-requirements");
    played.golden("requirements", &path).await;
    let vertices = graph(2).vertices;
    let bounds = |tasks: u32| json!({ "parallelism": { "lowerBound": 1, "upperBound": tasks } });
    let wanted = |tasks: [u32; 3]| -> Value {
        vertices
            .iter()
            .zip(tasks)
            .map(|(vertex, tasks)| (vertex.id.to_string(), bounds(tasks)))
            .collect::<serde_json::Map<_, _>>()
            .into()
    };
    let now: Vec<u32> = vertices.iter().map(|vertex| vertex.parallelism).collect();
    let now = [now[0], now[1], now[2]];
    let put = async |body: Value| played.call("PUT", &path, body).await;

    assert_eq!(put(wanted(now)).await.body, "{}", "as it is");
    let mut some = wanted(now);
    some.as_object_mut().unwrap().remove(&vertices[1].id.to_string());
    let incomplete = put(some).await;
    assert_eq!(incomplete.status, 400);
    assert!(incomplete.error().contains(&vertices[1].id.to_string()), "{incomplete:?}");
    let slots = put(wanted([now[0], 99, now[2]])).await;
    assert_eq!(slots.status, 400);
    assert!(slots.error().contains("slots"), "{slots:?}");
    let mut unknown = wanted(now);
    unknown.as_object_mut().unwrap().insert("0".repeat(32), bounds(1));
    assert!(put(unknown).await.error().contains("has no vertex"));

    let mut numbered = wanted([now[0], 4, now[2]]);
    let trigger = "5".repeat(32);
    numbered.as_object_mut().unwrap().insert("triggerId".into(), json!(trigger));
    let begun = put(numbered.clone()).await;
    assert_eq!((begun.status, &begun.json()["request-id"]), (200, &json!(trigger)));
    let status = format!("{}/{trigger}", played.path("checkpoints"));
    assert_eq!(played.cluster.call("GET", &status).await.json()["status"]["id"], "IN_PROGRESS");
    let of_count =
        |answer: &Answer| answer.json()[vertices[1].id.to_string()]["parallelism"]["upperBound"].clone();
    assert_eq!(of_count(&played.cluster.call("GET", &path).await), 4);
    let job = JobId(NUMBER);
    assert_eq!(played.cluster.handle.status(job).await.unwrap().graph().vertices[1].parallelism, 2);
    // One checkpoint precedes the one that stops the tasks.
    played.hand_in(1, 99).await;
    timeout(DEADLINE, async {
        while played.cluster.handle.status(job).await.unwrap().checkpoints().completed() < 1 {
            tokio::task::yield_now().await;
        }
    })
    .await
    .unwrap();
    played.hand_in(2, 99).await;
    timeout(DEADLINE, async {
        while !played.cluster.handle.status(job).await.unwrap().checkpoints().closing().unwrap().completed {
            tokio::task::yield_now().await;
        }
    })
    .await
    .unwrap();
    played.cluster.report(NUMBER, TaskState::Finished, None).await;
    let record = played.cluster.handle.status(job).await.unwrap();
    assert_eq!((record.graph().vertices[1].parallelism, record.vertices()[1].tasks().len()), (4, 4));
    assert_eq!(of_count(&played.cluster.call("GET", &path).await), 4);
    let done = played.cluster.call("GET", &status).await.json();
    assert_eq!(
        (&done["status"]["id"], &done["operation"]["failureCause"]),
        (&json!("COMPLETED"), &Value::Null)
    );
    played.golden("rescaling_completed", &played.path(&format!("rescaling/{trigger}"))).await;
    // A repeated request gets the same response.
    assert_eq!(put(numbered).await.json()["request-id"], json!(trigger));
}

#[tokio::test]
async fn a_failed_job_is_replaced_and_the_old_program_comes_back() {
    let played = Played::start().await;
    let (cluster, old) = (&played.cluster, JobId(0xb));
    played.golden("rows", &played.path("rows?limit=5")).await;
    played.golden("tables", &played.path("tables?filter=a")).await;
    let (resync, answer) =
        (played.path("resync?table=a"), cluster.call("POST", &played.path("resync")).await);
    assert_eq!(answer.status, 400);
    let answer = cluster.call("POST", &resync).await;
    check("resync", &format!("POST {resync}"), answer.status, played.plain(&answer));
    played.golden("upgrade_basis", &played.path("upgrade/basis")).await;
    let refused = played.call("POST", &played.path("rollback"), json!({ "jobId": old.to_string() })).await;
    assert!(refused.status == 409 && refused.error().contains("has replaced no other"), "{refused:?}");
    cluster.fail(NUMBER, 0).await;
    cluster.report(NUMBER, TaskState::Canceled, None).await;

    let mut spec = JobSpec::clone(cluster.handle.status(JobId(NUMBER)).await.unwrap().spec());
    let order = json!({ "replaces": JobId(NUMBER).to_string() }).to_string();
    spec.program.as_mut().unwrap().configuration.push((flott_schema::job::UPGRADE_KEY.into(), order));
    let submission =
        flott_schema::wire::to_bytes(&flott_schema::job::Submission { job: JobId(0xd), spec }).unwrap();
    for _ in 0..2 {
        let accepted = cluster
            .send("POST", "/jobs", &[("content-type", "application/x-flott-submission")], &submission)
            .await;
        assert_eq!(accepted.status, 202, "{accepted:?}");
    }
    cluster.report(0xd, TaskState::Running, None).await;
    played.golden("upgrade", &played.path("upgrade")).await;
    played.golden("upgrade_basis_replaced", &played.path("upgrade/basis")).await;

    let (new, trigger) = (format!("/jobs/{}", JobId(0xd)), "1".repeat(32));
    played.call("POST", &format!("{new}/checkpoints"), json!({ "triggerId": trigger })).await;
    played.hand_in_for(JobId(0xd), 1, usize::MAX).await;
    played.outcome(&format!("{new}/checkpoints/{trigger}")).await;
    assert_eq!(cluster.call("GET", &played.path("upgrade")).await.json()["stage"], "DONE");
    let accepted = played.call("POST", &format!("{new}/rollback"), json!({ "jobId": old.to_string() })).await;
    check("rollback", &format!("POST {new}/rollback"), accepted.status, accepted.json());
}
