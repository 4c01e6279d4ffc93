//! Samples of varying responses, compared in outline, and of mutating requests, run in their own order.

use std::collections::BTreeMap;

use flott_schema::control::TaskState;
use flott_schema::ids::JobId;
use flott_schema::job::{RestartStrategy, Submission};
use flott_schema::wire;
use serde_json::{Map, Value, json};

use super::cluster::{Answer, Cluster, graph, options, spec};
use super::golden::check;
use crate::journal::raft::{MemberView, PeerRole, PeerStatus};
use crate::rest::body::Coordinators;

/// Strips what varies: keeps the first element of lists, and drops string and number values.
fn outline(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().take(1).map(outline).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (name.clone(), outline(value))).collect::<Map<_, _>>().into()
        }
        Value::String(_) => json!("text"),
        Value::Number(_) => json!(0),
        other => other.clone(),
    }
}

#[tokio::test]
async fn what_a_process_measures_has_an_outline() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("flott-coordinator.log"), "a line").unwrap();
    let log_folder = Some(folder.path().to_owned());
    let mut cluster = Cluster::start(crate::rest::RestOptions { log_folder, ..options() }).await;
    cluster.worker(1, 8).await;
    cluster.submit(1, 2, RestartStrategy::None).await;
    let job = format!("/jobs/{}", JobId(1));
    for (name, path) in [
        ("jobmanager_metrics", "/jobmanager/metrics".to_owned()),
        ("jobmanager_thread_dump", "/jobmanager/thread-dump".into()),
        ("jobmanager_environment", "/jobmanager/environment".into()),
        ("jobmanager_logs_some", "/jobmanager/logs".into()),
        ("job_jobmanager_environment", format!("{job}/jobmanager/environment")),
    ] {
        let answer = cluster.call("GET", &path).await;
        check(name, &format!("GET {path}"), answer.status, outline(&answer.json()));
    }
    let threads = cluster.call("GET", "/jobmanager/thread-dump").await.json();
    let threads = threads["threadInfos"].as_array().unwrap();
    assert!(threads.iter().any(|thread| thread["threadName"] == "flott-rest"), "{threads:?}");
    let description = cluster.call("GET", "/openapi.json").await;
    assert_eq!((description.status, &description.json()["openapi"]), (200, &json!("3.1.0")));
}

#[test]
fn the_group_is_told_member_by_member() {
    let status = |id, role| PeerStatus {
        acknowledged: Default::default(),
        id,
        role,
        term: 3,
        entries: 9,
        applied: 8,
        rest_address: "a:8081".into(),
        version: "0.1.0".into(),
        members: BTreeMap::new(),
    };
    let member = |id, status| MemberView { id, address: format!("host{id}:6123"), is_voter: true, status };
    let leader = status(1, PeerRole::Leader);
    let members = [member(1, Ok(leader.clone())), member(2, Err("it does not answer".into()))];
    let told =
        serde_json::to_value(Coordinators::of(&leader, &members, Some("b:6123 is added".into()))).unwrap();
    check("coordinators", "GET /coordinators", 200, told.clone());
    check("coordinators_add", "POST /coordinators", 200, told);
    check("coordinators_remove", "DELETE /coordinators/host2:6123", 200, json!({ "removed": "host2:6123" }));
}

#[tokio::test]
async fn requests_that_change_something_are_answered_as_by_flink() {
    let mut cluster = Cluster::start(options()).await;
    cluster.worker(1, 16).await;
    let json = [("content-type", "application/json")];
    let golden = |name: &str, method: &str, path: &str, answer: Answer| {
        check(name, &format!("{method} {path}"), answer.status, answer.json());
    };
    let submission =
        wire::to_bytes(&Submission { job: JobId(1), spec: spec(2, RestartStrategy::None) }).unwrap();
    let kind = [("content-type", "application/x-flott-submission")];
    golden("submitted", "POST", "/jobs", cluster.send("POST", "/jobs", &kind, &submission).await);
    cluster.report(1, TaskState::Running, None).await;
    let job = format!("/jobs/{}", JobId(1));
    let application = format!("/applications/{}", JobId(1));
    let jar = format!("/jars/{}_words", super::cluster::PROGRAM);
    let trigger = |digit: &str| digit.repeat(32);
    let numbered = |digit: &str| json!({ "triggerId": trigger(digit) });
    let folder = tempfile::tempdir().unwrap();
    let savepoint = json!({ "triggerId": trigger("2"), "target-directory": folder.path() });
    let stop = json!({ "triggerId": trigger("4"), "targetDirectory": folder.path() });
    let vertices = graph(2).vertices;
    let as_it_is = vertices.iter().map(|vertex| {
        (
            vertex.id.to_string(),
            json!({ "parallelism": { "lowerBound": 1, "upperBound": vertex.parallelism } }),
        )
    });
    let as_it_is: Value = as_it_is.collect::<Map<_, _>>().into();
    for (name, method, path, body) in [
        ("heartbeat", "PATCH", format!("{job}/clientHeartbeat"), json!({ "expiredTimestamp": 1 })),
        ("checkpoint_begun", "POST", format!("{job}/checkpoints"), numbered("1")),
        ("savepoint_begun", "POST", format!("{job}/savepoints"), savepoint),
        ("requirements_as_they_are", "PUT", format!("{job}/resource-requirements"), as_it_is),
        ("rescaling_nothing", "PATCH", format!("{job}/rescaling?parallelism=2"), json!({})),
        (
            "rescaling_begun",
            "PATCH",
            format!("{job}/rescaling?parallelism=4&triggerId={}", trigger("3")),
            json!({}),
        ),
        ("rescaling_status", "GET", format!("{job}/rescaling/{}", trigger("3")), json!({})),
        ("stop_begun", "POST", format!("{job}/stop"), stop),
        (
            "disposal_begun",
            "POST",
            "/savepoint-disposal".into(),
            json!({ "savepoint-path": "/none", "triggerId": trigger("5") }),
        ),
        ("program_run", "POST", format!("{jar}/run"), json!({ "parallelism": 3 })),
        ("program_plan", "POST", format!("{jar}/plan"), json!({})),
        ("program_plan_got", "GET", format!("{jar}/plan"), json!({})),
        ("application_canceled", "POST", format!("{application}/cancel"), json!({})),
        ("canceled", "PATCH", format!("{job}?mode=cancel"), json!({})),
        ("canceled_by_get", "GET", format!("{job}/yarn-cancel"), json!({})),
    ] {
        let body = if method == "GET" { String::new() } else { body.to_string() };
        let answer = cluster.send(method, &path, &json, body.as_bytes()).await;
        golden(name, method, &path, answer);
    }
    cluster.report(1, TaskState::Canceled, None).await;
    golden("program_removed", "DELETE", &jar, cluster.call("DELETE", &jar).await);
    golden("cluster_stopped", "DELETE", "/cluster", cluster.call("DELETE", "/cluster").await);
}
