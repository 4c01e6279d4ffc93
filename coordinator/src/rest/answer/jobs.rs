//! Job queries and termination.

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use flott_schema::ids::JobId;
use serde_json::json;

use super::{accepted, body};
use crate::journal::raft::SCALING_REVISION;
use crate::machine::{ClusterState, JobRecord, JobState};
use crate::rest::api::Api;
use crate::rest::body::{self as bodies, Body, Hosts, Numbers};
use crate::rest::error::ApiError;
use crate::rest::metrics::{self, Metrics};
use crate::rest::path::Parameters;
use crate::rest::route::JobPart;
use crate::service::CoordinatorError;

/// Default and maximum time span and point count of trends.
const SPAN_SECS: u64 = 600;
const SPAN_SECS_MAX: u64 = 86_400;
const POINTS: usize = 120;
const POINTS_MAX: usize = 3_600;

/// Queries the state about a job.
pub(super) async fn of_job<T: Send + 'static>(
    api: &Api,
    job: JobId,
    question: impl FnOnce(&ClusterState, &JobRecord) -> T + Send + 'static,
) -> Result<T, ApiError> {
    let handle = &api.services.handle;
    let answer = handle.read("job", move |state| state.job(job).map(|record| question(state, record)));
    answer.await?.ok_or_else(|| ApiError::no_job(job))
}

/// The statistics of a job's tasks.
pub(super) fn numbers(api: &Api, job: JobId) -> Numbers {
    Numbers::new(api.services.stats.tasks(job), (api.options.now_ms)())
}

/// Handles requests about a job.
pub(super) async fn job(
    api: &Api,
    job: JobId,
    part: JobPart,
    parameters: &Parameters,
) -> Result<HttpResponse, ApiError> {
    let told = told(api, job, part, parameters).await?;
    Ok(match part {
        JobPart::Heartbeat => accepted(StatusCode::ACCEPTED),
        _ => body(told),
    })
}

/// The response body for a job query.
pub(super) async fn told(
    api: &Api,
    job: JobId,
    part: JobPart,
    parameters: &Parameters,
) -> Result<Body, ApiError> {
    let now_ms = (api.options.now_ms)();
    Ok(match part {
        JobPart::Detail => {
            let numbers = numbers(api, job);
            of_job(api, job, move |state, record| bodies::detail(record, state.launches(), &numbers, now_ms))
                .await?
        }
        JobPart::Status => {
            let state = of_job(api, job, |_, record| record.state().word()).await?;
            Body::of(&json!({ "status": state }))
        }
        JobPart::Config => of_job(api, job, |_, record| bodies::job_config(record)).await?,
        JobPart::Plan => {
            let plan = |_: &ClusterState, record: &JobRecord| bodies::plan(record);
            Body::of(&json!({ "plan": of_job(api, job, plan).await? }))
        }
        JobPart::Exceptions => {
            let max = parameters.number("maxExceptions")?.unwrap_or(api.options.exceptions_max);
            of_job(api, job, move |state, record| {
                bodies::exceptions(record, &Hosts::of_job(state, record), max)
            })
            .await?
        }
        JobPart::Result => of_job(api, job, move |_, record| bodies::result(record, now_ms)).await?,
        JobPart::Accumulators => {
            of_job(api, job, |_, _| ()).await?;
            bodies::accumulators()
        }
        JobPart::Metrics => {
            let metrics = of_job(api, job, move |_, record| of_record(record, now_ms)).await?;
            metrics::listed(&metrics, parameters)
        }
        JobPart::Figures => {
            let numbers = numbers(api, job);
            of_job(api, job, move |_, record| bodies::figures(record, &numbers, now_ms)).await?
        }
        JobPart::CoordinatorConfig | JobPart::CoordinatorEnvironment => {
            of_job(api, job, |_, _| ()).await?;
            match part {
                JobPart::CoordinatorConfig => super::coordinator::configuration(api),
                _ => super::coordinator::environment(),
            }
        }
        JobPart::Heartbeat => {
            // Jobs outlive their clients here, so there is nothing to record.
            of_job(api, job, |_, _| ()).await?;
            Body::of(&json!({}))
        }
        JobPart::Trends => {
            of_job(api, job, |_, _| ()).await?;
            let vertex = parameters.get("vertex").map(crate::rest::route::vertex_id).transpose()?;
            let span = parameters.number("span")?.unwrap_or(SPAN_SECS).clamp(1, SPAN_SECS_MAX);
            let points = parameters.number("points")?.unwrap_or(POINTS).clamp(1, POINTS_MAX);
            bodies::trends(&api.trends.of(job, vertex, span, points).unwrap_or_default())
        }
        JobPart::Application => {
            of_job(api, job, move |_, record| bodies::application(record, now_ms)).await?
        }
        JobPart::ApplicationExceptions => {
            of_job(api, job, |_, record| bodies::application_exceptions(record)).await?
        }
    })
}

/// Ends a job according to `mode`.
pub(super) async fn terminate(
    api: &Api,
    job: JobId,
    parameters: &Parameters,
) -> Result<HttpResponse, ApiError> {
    match parameters.get("mode").map(str::to_ascii_lowercase).as_deref() {
        None | Some("cancel") => cancel(api, job).await,
        // Flott's own, for `flott upgrade` of earlier releases.
        Some("rollback") => {
            of_job(api, job, |_, _| ()).await?;
            super::scaling::check_versions(api, SCALING_REVISION).await?;
            api.services.handle.roll_back(job).await?;
            Ok(accepted(StatusCode::ACCEPTED))
        }
        Some("stop") => Err(ApiError::new(
            StatusCode::PERMANENT_REDIRECT,
            "The termination mode \"stop\" has been removed. For an ungraceful shutdown, please use \"cancel\" instead. \
             For a graceful shutdown, please use \"jobs/:jobId/stop\" instead.",
        )),
        Some(other) => Err(ApiError::parameters(format!(
            "Cannot resolve query parameter (mode) from value \"{other}\"."
        ))),
    }
}

/// Cancels a job.
pub(super) async fn cancel(api: &Api, job: JobId) -> Result<HttpResponse, ApiError> {
    match api.services.handle.cancel(job).await {
        // Cancelling a cancelled job succeeds, so the call is idempotent.
        Ok(()) | Err(CoordinatorError::JobEnded { state: JobState::Canceled, .. }) => {
            Ok(accepted(StatusCode::ACCEPTED))
        }
        Err(CoordinatorError::JobEnded { state, .. }) => {
            let message = format!("Flink job ({job}) was not canceled, but instead {}.", state.word());
            Err(ApiError::new(StatusCode::CONFLICT, message))
        }
        Err(other) => Err(other.into()),
    }
}

/// The metrics of a job as a whole.
fn of_record(record: &JobRecord, now_ms: u64) -> Metrics {
    let mut metrics = Metrics::new();
    let since = |state| record.entered_ms(state).map_or(0, |at| now_ms.saturating_sub(at));
    let current = record.state();
    for (name, state) in [
        ("created", JobState::Created),
        ("running", JobState::Running),
        ("restarting", JobState::Restarting),
        ("failing", JobState::Failing),
        ("cancelling", JobState::Cancelling),
    ] {
        let here = current == state;
        metrics.insert(format!("{name}State"), u64::from(here).into());
        metrics.insert(format!("{name}Time"), if here { since(state) } else { 0 }.into());
    }
    let running = if current == JobState::Running { since(JobState::Running) } else { 0 };
    metrics.insert("uptime".into(), running.into());
    metrics.insert("numRestarts".into(), u64::from(record.restarts()).into());
    for (name, value) in bodies::checkpoint_metrics(record.checkpoints()) {
        metrics.insert(name.into(), metrics::Number::Int(value));
    }
    metrics
}

/// The jobs that a request names; `None` means all.
fn named(parameters: &Parameters) -> Result<Option<Vec<JobId>>, ApiError> {
    let ids = parameters.list("jobs");
    ids.map(|ids| ids.into_iter().map(super::super::route::job_id).collect()).transpose()
}

/// `/jobs/health`.
pub(super) async fn health(api: &Api, parameters: &Parameters) -> Result<HttpResponse, ApiError> {
    let now_ms = (api.options.now_ms)();
    let wanted = named(parameters)?;
    let stats = api.services.stats.clone();
    let numbers = move |job: &JobRecord| match job.state().is_terminal() {
        true => Numbers::default(),
        false => Numbers::new(stats.tasks(job.id()), now_ms),
    };
    let health = api.services.handle.read_with_ledger("health", move |state, ledger| {
        let is_wanted = |job: &JobRecord| wanted.as_ref().is_none_or(|wanted| wanted.contains(&job.id()));
        bodies::health(state, ledger, state.jobs().filter(|job| is_wanted(job)), numbers, now_ms)
    });
    Ok(body(health.await?))
}

/// `/jobs/metrics`.
pub(super) async fn metrics_of_all(api: &Api, parameters: &Parameters) -> Result<HttpResponse, ApiError> {
    let now_ms = (api.options.now_ms)();
    let wanted = named(parameters)?;
    let members = api.services.handle.read("jobs", move |state| {
        let jobs = state.jobs().filter(|job| wanted.as_ref().is_none_or(|wanted| wanted.contains(&job.id())));
        jobs.map(|job| of_record(job, now_ms)).collect::<Vec<_>>()
    });
    Ok(body(metrics::aggregated(&members.await?, parameters)?))
}
