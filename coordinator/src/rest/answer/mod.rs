//! Request handlers: turn a route and its body into a response.
//!
//! This file dispatches to one file per subject. State is read in a single query, so that a response is
//! consistent.

mod checkpoints;
mod coordinator;
mod files;
mod group;
mod jobs;
mod programs;
mod result;
mod rows;
mod scaling;
mod submit;
mod upgrades;
mod vertices;
mod workers;

use std::time::Duration;

use actix_web::http::{StatusCode, header};
use actix_web::web::{Bytes, Payload};
use actix_web::{HttpRequest, HttpResponse};
use futures_util::StreamExt;
use tokio::time::timeout;

use super::api::Api;
use super::archived;
use super::body::{self, Body};
use super::error::ApiError;
use super::openapi;
use super::origin::changes;
use super::path::Parameters;
use super::route::Route;
use crate::machine::ClusterState;

/// The parts of a request other than its route.
pub(super) struct Asked<'a> {
    pub(super) request: &'a HttpRequest,
    pub(super) parameters: Parameters,
    pub(super) payload: Payload,
}

/// Handles a request. Queries about an evicted job may be served from the archive.
pub(super) async fn answer(
    route: &Route,
    request: &HttpRequest,
    payload: Payload,
    api: &Api,
) -> Result<HttpResponse, ApiError> {
    let answered = now(route, request, payload, api).await;
    let is_unknown = answered.as_ref().is_err_and(|error| error.status == StatusCode::NOT_FOUND);
    if is_unknown
        && !changes(request.method(), route)
        && let Some(kept) = archived::again(api, route, request.path()).await
    {
        return kept.map(body);
    }
    answered
}

/// The response body for a job path that gets archived.
pub(super) async fn kept_answer(api: &Api, route: &Route) -> Result<Body, ApiError> {
    let parameters = Parameters::default();
    match route {
        Route::Job(job, part) => jobs::told(api, *job, *part, &parameters).await,
        Route::Vertex(job, vertex, part) => vertices::told(api, *job, *vertex, *part, &parameters).await,
        Route::Snapshots(job, part) => checkpoints::told(api, *job, *part).await,
        _ => Err(ApiError::not_found("This is not an answer about a job.")),
    }
}

/// Responds from the current state.
async fn now(
    route: &Route,
    request: &HttpRequest,
    payload: Payload,
    api: &Api,
) -> Result<HttpResponse, ApiError> {
    let asked = Asked { request, parameters: Parameters::parse(request.query_string()), payload };
    let range = request.headers().get(header::RANGE).and_then(|range| range.to_str().ok());
    match route {
        Route::Overview => {
            let shelf = api.options.shelf.clone();
            let overview = move |state: &ClusterState| body::overview(state, shelf.as_ref());
            let overview = api.services.handle.read("overview", overview).await?;
            Ok(json(&overview))
        }
        Route::Config => Ok(json(&body::config(&api.options))),
        Route::OpenApi => Ok(self::body(openapi::document().clone())),
        Route::Coordinators => group::show(api).await,
        Route::AddCoordinator => group::add(api, asked).await,
        Route::RemoveCoordinator(name) => group::remove(api, name).await,
        Route::Datasets => Ok(json(&serde_json::json!({ "dataSets": [] }))),
        Route::Applications => {
            let now_ms = (api.options.now_ms)();
            let applications = move |state: &ClusterState| body::applications(state, now_ms);
            Ok(self::body(api.services.handle.read("applications", applications).await?))
        }
        Route::StopCluster => {
            (api.services.stop_cluster)();
            Ok(accepted(StatusCode::OK))
        }
        Route::Prometheus => coordinator::prometheus(api).await,
        Route::Jobs => {
            let shelf = api.options.shelf.clone();
            let jobs = move |state: &ClusterState| body::jobs_list(state, shelf.as_ref());
            let jobs = api.services.handle.read("jobs", jobs).await?;
            Ok(json(&jobs))
        }
        Route::JobsOverview => {
            let now_ms = (api.options.now_ms)();
            let shelf = api.options.shelf.clone();
            let jobs = move |state: &ClusterState| body::jobs_overview(state, shelf.as_ref(), now_ms);
            let jobs = api.services.handle.read("jobs", jobs).await?;
            Ok(json(&jobs))
        }
        Route::JobsTrends => Ok(json(&api.trends.recent((api.options.now_ms)()))),
        Route::JobsHealth => jobs::health(api, &asked.parameters).await,
        Route::JobsMetrics => jobs::metrics_of_all(api, &asked.parameters).await,
        Route::Submit => submit::submit(api, asked).await,
        Route::Resubmit(job) => submit::resubmit(api, *job, asked).await,
        Route::Upgrade(job) => upgrades::status(api, *job).await,
        Route::UpgradeBasis(job) => upgrades::basis(api, *job, asked).await,
        Route::Rollback(job) => upgrades::roll_back(api, *job, asked).await,
        Route::Rows(job) => rows::sample(api, *job, &asked.parameters).await,
        Route::Tables(job) => rows::tables(api, *job, &asked.parameters, false).await,
        Route::Resync(job) => rows::tables(api, *job, &asked.parameters, true).await,
        Route::DrainWorker(name) => workers::drain(api, name, asked).await,
        Route::Job(job, part) => jobs::job(api, *job, *part, &asked.parameters).await,
        Route::Snapshots(job, part) => checkpoints::snapshots(api, *job, *part, asked).await,
        Route::ResultPiece(job, token) => result::piece(api, *job, *token).await,
        Route::Dispose => checkpoints::dispose(api, asked).await,
        Route::Disposal(operation) => checkpoints::disposal(api, *operation),
        Route::CancelJob(job) => jobs::terminate(api, *job, &asked.parameters).await,
        Route::CancelJobByGet(job) => jobs::cancel(api, *job).await,
        Route::Vertex(job, vertex, part) => {
            vertices::vertex(api, *job, *vertex, *part, &asked.parameters).await
        }
        Route::Workers => workers::all(api).await,
        Route::WorkersMetrics => workers::metrics_of_all(api, &asked.parameters).await,
        Route::Worker(name, part) => workers::worker(api, name, part, &asked.parameters, range).await,
        Route::Coordinator(part) => coordinator::coordinator(api, part, &asked.parameters, range).await,
        Route::Programs => programs::list(api).await,
        Route::UploadProgram => programs::upload(api, asked).await,
        Route::DeleteProgram(digest) => programs::remove(api, *digest).await,
        Route::RunProgram(digest) => programs::run(api, *digest, asked, false).await,
        Route::PlanProgram(digest) => programs::run(api, *digest, asked, true).await,
    }
}

/// 200 with JSON.
fn json(value: &impl serde::Serialize) -> HttpResponse {
    body(Body::of(value))
}

/// 200 with already serialized JSON.
pub(super) fn body(body: Body) -> HttpResponse {
    with_status(StatusCode::OK, body)
}

fn with_status(status: StatusCode, body: Body) -> HttpResponse {
    // Flink's spelling; its clients compare only the prefix.
    let kind = (header::CONTENT_TYPE, "application/json; charset=UTF-8");
    HttpResponse::build(status).insert_header(kind).body(body.0)
}

/// An empty object.
fn accepted(status: StatusCode) -> HttpResponse {
    with_status(status, Body::of(&serde_json::json!({})))
}

/// Reads the whole request body. Fails if it is too large or stalls for too long.
async fn whole_body(api: &Api, payload: &mut Payload) -> Result<Bytes, ApiError> {
    let silence = Duration::from_millis(api.options.idleness_timeout_ms);
    let mut read = Vec::new();
    while let Some(piece) = timeout(silence, payload.next()).await.map_err(|_| silent())? {
        let piece =
            piece.map_err(|error| ApiError::bad_request(format!("The body was interrupted: {error}")))?;
        if (read.len() + piece.len()) as u64 > api.options.content_length_max_bytes {
            return Err(too_large(api));
        }
        read.extend_from_slice(&piece);
    }
    Ok(read.into())
}

fn silent() -> ApiError {
    ApiError::new(StatusCode::REQUEST_TIMEOUT, "Timed out reading the body")
}

fn too_large(api: &Api) -> ApiError {
    let max = api.options.content_length_max_bytes;
    let message =
        format!("HTTP content length exceeded {max} bytes. Try to raise [rest.server.max-content-length]");
    ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, message)
}

/// The body as JSON; an empty one counts as an empty object.
async fn json_body<T: serde::de::DeserializeOwned>(api: &Api, payload: &mut Payload) -> Result<T, ApiError> {
    let bytes = whole_body(api, payload).await?;
    let bytes: &[u8] = if bytes.trim_ascii().is_empty() { b"{}" } else { &bytes };
    serde_json::from_slice(bytes).map_err(|error| {
        ApiError::bad_request(format!("Bad request received. Failed to parse JSON: {error}."))
    })
}
