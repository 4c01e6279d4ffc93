//! Workers, as Flink's task managers.

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use flott_schema::stats::WorkerUsage;
use serde::Deserialize;

use super::files::{self, Files};
use super::{Asked, body, json, json_body};
use crate::live::{Sample, is_stale};
use crate::machine::ClusterState;
use crate::rest::api::Api;
use crate::rest::body::{self as bodies, WorkerSlots};
use crate::rest::error::ApiError;
use crate::rest::metrics::{self, Metrics};
use crate::rest::path::Parameters;
use crate::rest::route::ProcessPart;
use crate::scaling::slots_lacking_without;

/// `/taskmanagers`.
pub(super) async fn all(api: &Api) -> Result<HttpResponse, ApiError> {
    let all = api.services.handle.read("workers", WorkerSlots::all).await?;
    Ok(body(bodies::workers(&all, &*api.services.stats, (api.options.now_ms)())))
}

/// `/taskmanagers/metrics`.
pub(super) async fn metrics_of_all(api: &Api, parameters: &Parameters) -> Result<HttpResponse, ApiError> {
    let wanted = parameters.list("taskmanagers");
    let all = api.services.handle.read("workers", WorkerSlots::all).await?;
    let wanted =
        all.iter().filter(|held| wanted.as_ref().is_none_or(|names| names.contains(&held.name().as_str())));
    let members: Vec<Metrics> = wanted.map(|held| metrics_of(api, held)).collect();
    Ok(body(metrics::aggregated(&members, parameters)?))
}

/// Handles requests about a worker.
pub(super) async fn worker(
    api: &Api,
    name: &str,
    part: &ProcessPart,
    parameters: &Parameters,
    range: Option<&str>,
) -> Result<HttpResponse, ApiError> {
    let held = find(api, name).await?;
    let files = || Files::of_worker(api.services.workers.clone(), held.id);
    match part {
        ProcessPart::Detail => Ok(body(bodies::worker(&held, usage(api, &held).as_ref()))),
        ProcessPart::Metrics => Ok(body(metrics::listed(&metrics_of(api, &held), parameters))),
        ProcessPart::ThreadDump => {
            let threads = api.services.workers.list_threads(held.id).await?;
            Ok(body(bodies::threads(&threads)))
        }
        ProcessPart::Logs => files::list(&files()).await,
        ProcessPart::Log(name) => {
            files::read(files(), name.as_deref().unwrap_or("flott-worker.log"), range).await
        }
        ProcessPart::Stdout => files::read(files(), "flott-worker.out", range).await,
        ProcessPart::Config | ProcessPart::Environment => {
            Err(ApiError::not_found(format!("Not found: /taskmanagers/{name}")))
        }
    }
}

async fn find(api: &Api, name: &str) -> Result<WorkerSlots, ApiError> {
    let all = api.services.handle.read("worker", WorkerSlots::all).await?;
    all.into_iter()
        .find(|held| held.name() == name)
        .ok_or_else(|| ApiError::not_found(format!("TaskExecutor not found: {name}")))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Drain {
    force: bool,
}

/// `POST /taskmanagers/:taskmanagerid/drain`. It may be repeated until the worker is drained.
pub(super) async fn drain(api: &Api, name: &str, mut asked: Asked<'_>) -> Result<HttpResponse, ApiError> {
    let Drain { force } = json_body(api, &mut asked.payload).await?;
    let WorkerSlots { id, record, .. } = find(api, name).await?;
    if !force && !record.is_draining() {
        let configuration = api.options.configuration.clone();
        let lacking = move |state: &ClusterState| slots_lacking_without(state, id, &configuration);
        if let lacking @ 1.. = api.services.handle.read("drain", lacking).await? {
            let message = format!(
                "The jobs on worker {name} cannot move; slots lacking elsewhere: {lacking}. Start another worker first, or force \
                 the drain (--force), which then waits for one."
            );
            return Err(ApiError::new(StatusCode::CONFLICT, message));
        }
    }
    Ok(json(&serde_json::json!({ "drained": api.services.handle.drain_worker(id).await? })))
}

fn usage(api: &Api, held: &WorkerSlots) -> Option<Sample<WorkerUsage>> {
    api.services.stats.worker(held.id)
}

fn metrics_of(api: &Api, held: &WorkerSlots) -> Metrics {
    let usage = usage(api, held).filter(|usage| !is_stale(usage.at_ms, (api.options.now_ms)()));
    usage
        .map(|usage| metrics::of_worker(&usage.value, held.record.profile().memory_bytes))
        .unwrap_or_default()
}
