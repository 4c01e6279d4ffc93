//! Lists of jobs.

use std::borrow::Cow;
use std::cmp::Reverse;

use flott_schema::ids::JobId;
use serde::Serialize;
use serde_json::Value;

use super::Body;
use super::counts::LowerCounts;
use super::times::{Span, last_modification};
use crate::archive::{Listed, Shelf};
use crate::machine::{ClusterState, JobRecord};

/// Flink's name for a scheduler that places a job at its requested parallelism.
pub(super) const SCHEDULER: &str = "Default";

/// `/jobs`.
#[derive(Serialize)]
pub(in crate::rest) struct JobsList {
    jobs: Vec<JobAndState>,
}

#[derive(Serialize)]
struct JobAndState {
    id: String,
    status: Cow<'static, str>,
}

/// `/jobs/overview`.
#[derive(Serialize)]
pub(in crate::rest) struct JobsOverview {
    jobs: Vec<Shown>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Shown {
    Known(JobSummary),
    /// A job found only in the archive.
    Kept(Value),
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct JobSummary {
    jid: String,
    name: String,
    #[serde(rename = "jobType")]
    job_type: &'static str,
    #[serde(rename = "schedulerType")]
    scheduler_type: &'static str,
    #[serde(flatten)]
    span: Span,
    state: &'static str,
    last_modification: i64,
    tasks: LowerCounts,
    pending_operators: u32,
}

/// All jobs and their states.
pub(in crate::rest) fn jobs_list(state: &ClusterState, shelf: Option<&Shelf>) -> JobsList {
    let known = newest_first(state).into_iter();
    let known = known.map(|job| JobAndState { id: job.id().to_string(), status: job.state().word().into() });
    let kept = forgotten(state, shelf).into_iter().map(|(job, kept)| {
        let status = kept.summary["state"].as_str().unwrap_or("FINISHED").to_owned();
        JobAndState { id: job.to_string(), status: status.into() }
    });
    JobsList { jobs: known.chain(kept).collect() }
}

/// Archived jobs that were evicted from the state.
pub(super) fn forgotten(state: &ClusterState, shelf: Option<&Shelf>) -> Vec<(JobId, Listed)> {
    shelf.map(|shelf| shelf.listed(|job| state.job(job).is_none())).unwrap_or_default()
}

/// A summary of every job.
pub(in crate::rest) fn jobs_overview(
    state: &ClusterState,
    shelf: Option<&Shelf>,
    now_ms: u64,
) -> JobsOverview {
    let known = newest_first(state).into_iter().map(|job| Shown::Known(JobSummary::of(job, now_ms)));
    let kept = forgotten(state, shelf).into_iter().map(|(_, kept)| Shown::Kept(kept.summary));
    JobsOverview { jobs: known.chain(kept).collect() }
}

/// The overview of a single job.
pub(in crate::rest) fn overview_of(job: &JobRecord, now_ms: u64) -> Body {
    Body::of(&JobsOverview { jobs: vec![Shown::Known(JobSummary::of(job, now_ms))] })
}

impl JobSummary {
    pub(super) fn of(job: &JobRecord, now_ms: u64) -> Self {
        JobSummary {
            jid: job.id().to_string(),
            name: job.graph().name.clone(),
            job_type: job.graph().mode.word(),
            scheduler_type: SCHEDULER,
            span: Span::of_job(job, now_ms),
            state: job.state().word(),
            last_modification: last_modification(job),
            tasks: LowerCounts(job.counts()),
            pending_operators: 0,
        }
    }
}

/// The order is stable between calls.
pub(super) fn newest_first(state: &ClusterState) -> Vec<&JobRecord> {
    let mut jobs: Vec<_> = state.jobs().collect();
    jobs.sort_by_key(|job| (Reverse(Span::of_job(job, 0).start_time), job.id()));
    jobs
}
