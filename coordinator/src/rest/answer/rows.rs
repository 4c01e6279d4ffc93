//! Rows from all workers of a job: a sample of what a SQL operator emits, or the status of a pipeline's tables.

use std::collections::BTreeSet;

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use flott_schema::control::TaskState;
use flott_schema::graph::JobGraph;
use flott_schema::ids::JobId;
use flott_schema::row_samples::{ROWS_MAX, RowSample, SampleRequest, WAIT_MS_MAX};
use futures_util::future::join_all;

use super::jobs::of_job;
use crate::rest::api::Api;
use crate::rest::error::ApiError;
use crate::rest::path::Parameters;

const ID_PREFIX_MIN: usize = 4;

/// A vertex stands for the last operator of its chain that has an output.
fn candidates(graph: &JobGraph, wanted: &str) -> Vec<String> {
    let is_id = |id: String| wanted.len() >= ID_PREFIX_MIN && id.starts_with(wanted);
    let vertex = graph.vertices.iter().find(|vertex| vertex.name == wanted || is_id(vertex.id.to_string()));
    let chain =
        vertex.into_iter().flat_map(|vertex| vertex.operators.iter().rev().map(|operator| &*operator.name));
    [wanted].into_iter().chain(chain).map(|name| name.strip_prefix("Sink: ").unwrap_or(name).into()).collect()
}

/// `GET /jobs/:jobid/rows`.
pub(super) async fn sample(api: &Api, job: JobId, parameters: &Parameters) -> Result<HttpResponse, ApiError> {
    let (limit, wait_ms) =
        (parameters.number("limit")?.unwrap_or(20), parameters.number("wait")?.unwrap_or(1000));
    if !(1..=ROWS_MAX).contains(&limit) || wait_ms > WAIT_MS_MAX {
        return Err(ApiError::bad_request(format!(
            "A sample has 1 to {ROWS_MAX} rows, and takes up to {WAIT_MS_MAX} ms."
        )));
    }
    let [wanted, filter] =
        ["operator", "filter"].map(|name| parameters.get(name).unwrap_or_default().to_string());
    let request = SampleRequest { filter, limit, wait_ms, ..SampleRequest::default() };
    let mut sample = ask_workers(api, job, wanted.clone(), request).await?;
    sample.operators.sort_by_key(|name| {
        name.rsplit_once('[').and_then(|(_, at)| at.trim_end_matches(']').parse::<usize>().ok())
    });
    let known = sample.operators.join(", ");
    match (&*sample.operator, &*known, &*wanted) {
        ("", "", _) => Err(ApiError::not_found(format!(
            "Job {job} has no SQL operator that runs; only those show their rows."
        ))),
        ("", _, "") => Err(ApiError::not_found(format!("Name one of the job's operators: {known}."))),
        ("", ..) => Err(ApiError::not_found(format!(
            "Job {job} has no operator, table or vertex '{wanted}' that emits rows; it has {known}."
        ))),
        _ => Ok(super::json(&sample)),
    }
}

/// `GET /jobs/:jobid/tables`, or with `resyncs`, `POST /jobs/:jobid/resync`.
pub(super) async fn tables(
    api: &Api,
    job: JobId,
    parameters: &Parameters,
    resyncs: bool,
) -> Result<HttpResponse, ApiError> {
    let resync = parameters.get("table").filter(|_| resyncs).map(String::from);
    if resyncs && resync.is_none() {
        return Err(ApiError::bad_request("Name the table to read again, as in ?table=shop.orders."));
    }
    let filter = parameters.get("filter").unwrap_or_default().into();
    let request =
        SampleRequest { filter, limit: ROWS_MAX, is_for_tables: true, resync, ..SampleRequest::default() };
    match ask_workers(api, job, String::new(), request).await? {
        status if status.operator.is_empty() => {
            Err(ApiError::not_found(format!("Job {job} runs no pipeline of tables, or is still starting.")))
        }
        status => Ok(super::json(&status)),
    }
}

/// `name` is that of an operator or a vertex.
async fn ask_workers(
    api: &Api,
    job: JobId,
    name: String,
    request: SampleRequest,
) -> Result<RowSample, ApiError> {
    let found = of_job(api, job, move |_, record| {
        let tasks = record.vertices().iter().flat_map(|vertex| vertex.tasks());
        let running = tasks.filter(|task| task.state() == TaskState::Running);
        let workers = BTreeSet::from_iter(running.filter_map(|task| Some(task.slot()?.worker)));
        (candidates(record.graph(), &name), workers, record.state())
    });
    let (names, workers, state) = found.await?;
    if workers.is_empty() {
        return Err(ApiError::new(
            StatusCode::CONFLICT,
            format!("Job {job} is {}, and none of its tasks runs.", state.word()),
        ));
    }
    let (limit, request) = (request.limit, serde_json::json!(SampleRequest { names, ..request }).to_string());
    let asked = workers.iter().map(|worker| api.services.workers.sample_rows(*worker, job, request.clone()));
    let mut sample = RowSample::default();
    for answer in join_all(asked).await {
        let part = answer.and_then(|text| Ok(serde_json::from_str(&text)?));
        // Not 503, which clients take for an election.
        sample.merge(part.map_err(|error| ApiError::new(StatusCode::BAD_GATEWAY, error.to_string()))?, limit);
    }
    Ok(sample)
}
