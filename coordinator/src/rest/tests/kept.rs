//! Ended jobs are served from the archive after eviction.

use std::path::Path;
use std::time::Duration;

use flott_schema::control::TaskState;
use flott_schema::ids::JobId;
use flott_schema::job::RestartStrategy;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, graph, options};
use crate::archive::{Shelf, ShelfOptions};
use crate::rest::RestOptions;

const DEADLINE: Duration = Duration::from_secs(20);

fn with_shelf(folder: &Path) -> RestOptions {
    let shelf = Shelf::open(ShelfOptions {
        folders: vec![folder.display().to_string()],
        jobs_max: 10,
        age_max: Duration::from_secs(86_400),
        refresh_interval: Duration::from_millis(100),
        deletes: true,
    });
    RestOptions { shelf: Some(shelf.unwrap()), ..options() }
}

async fn until(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !is_so().await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(DEADLINE, wait).await.unwrap_or_else(|_| panic!("{what}"));
}

#[tokio::test]
async fn a_job_that_has_ended_is_told_of_by_a_coordinator_that_never_knew_it() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(with_shelf(folder.path())).await;
    cluster.worker(1, 8).await;
    cluster.submit(1, 2, RestartStrategy::None).await;
    cluster.submit(2, 2, RestartStrategy::None).await;
    cluster.report(1, TaskState::Running, None).await;
    cluster.fail(1, 0).await;
    cluster.report(1, TaskState::Canceled, None).await;
    let file = folder.path().join(JobId(1).to_string());
    until("the job is kept", async || file.exists()).await;
    // The file is in Flink's archive format.
    let archive: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    assert_eq!(archive["archive"][0]["path"], "/jobs/overview");

    let job = format!("/jobs/{}", JobId(1));
    let vertex = format!("{job}/vertices/{}", graph(2).vertices[1].id);
    let paths = [
        job.clone(),
        format!("{job}/exceptions?maxExceptions=9"),
        format!("{job}/config"),
        format!("{job}/plan"),
        format!("{job}/checkpoints"),
        format!("{job}/execution-result"),
        vertex.clone(),
        format!("{vertex}/figures"),
        format!("{vertex}/subtasktimes"),
    ];
    let known = cluster.call("GET", "/jobs/overview").await.json();
    let known =
        known["jobs"].as_array().unwrap().iter().find(|known| known["jid"] == JobId(1).to_string()).cloned();
    let other = Cluster::start(with_shelf(folder.path())).await;
    until("the archive is found", async || !other.call("GET", "/jobs").await.json()["jobs"][0].is_null())
        .await;
    for path in paths {
        let (one, kept) = (cluster.call("GET", &path).await, other.call("GET", &format!("/v1{path}")).await);
        assert_eq!((kept.status, kept.json()), (200, one.json()), "{path}");
    }
    assert_eq!(other.call("GET", "/jobs/overview").await.json()["jobs"][0], known.unwrap());
    assert_eq!(other.call("GET", "/overview").await.json()["jobs-failed"], 1);
    let missing = other.call("GET", &format!("{job}/metrics")).await;
    assert_eq!(missing.status, 404);
    assert!(missing.error().contains("was not archived"), "{missing:?}");
    assert_eq!(other.call("PATCH", &job).await.status, 404);
    assert_eq!(other.call("GET", &format!("/jobs/{}", JobId(2))).await.status, 404);
}

#[tokio::test]
async fn a_history_server_changes_nothing_and_keeps_no_jobs() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(RestOptions { is_history: true, ..with_shelf(folder.path()) }).await;
    let features = cluster.call("GET", "/config").await.json()["features"].clone();
    assert_eq!((&features["web-history"], &features["web-cancel"]), (&true.into(), &false.into()));
    for (method, path) in [("DELETE", "/cluster"), ("POST", "/jobs"), ("POST", "/jars/upload")] {
        let refused = cluster.call(method, path).await;
        assert_eq!(refused.status, 404, "{refused:?}");
        assert!(refused.error().contains("changes nothing"), "{refused:?}");
    }
}
