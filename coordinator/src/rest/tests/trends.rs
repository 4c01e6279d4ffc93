//! Metrics are sampled and served.

use std::time::Duration;

use flott_schema::control::TaskState;
use flott_schema::ids::JobId;
use flott_schema::job::RestartStrategy;
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, graph, options};
use super::golden::check;

#[tokio::test]
async fn the_numbers_of_a_running_job_are_sampled() {
    let mut cluster = Cluster::start(options()).await;
    cluster.worker(1, 8).await;
    cluster.submit(1, 2, RestartStrategy::None).await;
    let path = format!("/jobs/{}/trends", JobId(1));
    cluster.report(1, TaskState::Running, None).await;
    let known = async {
        while cluster.call("GET", &path).await.json()["series"]["held-up"].is_null() {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(Duration::from_secs(20), known).await.expect("a sample");
    for (name, path) in [
        ("job_trends", path.clone()),
        ("jobs_trends", "/jobs/trends".into()),
        ("vertex_trends", format!("{path}?vertex={}&span=60&points=10", graph(2).vertices[1].id)),
    ] {
        let answer = cluster.call("GET", &path).await;
        check(name, &format!("GET {path}"), answer.status, answer.json());
    }
    assert_eq!(cluster.call("GET", &format!("{path}?vertex=x")).await.status, 400);
    assert_eq!(cluster.call("GET", &format!("/jobs/{}/trends", JobId(2))).await.status, 404);
}
