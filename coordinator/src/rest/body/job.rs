//! One job.

use std::collections::BTreeMap;

use flott_schema::config::Configuration;
use flott_schema::config::options::PIPELINE_GLOBAL_JOB_PARAMETERS;
use flott_schema::graph::JobGraph;
use flott_schema::job::RestartStrategy;
use flott_schema::plan::Plan;
use serde::Serialize;
use serde_json::json;

use super::Body;
use super::cluster::OnDemand;
use super::counts::{Counts, VertexCounts, state_of};
use super::exceptions::class_of;
use super::io::{Io, Numbers};
use super::jobs::SCHEDULER;
use super::throwable::throwable;
use super::times::{Span, Timestamps};
use crate::machine::{JobOutcome, JobRecord, Launches};
use crate::sql_description::planner_settings;
use crate::sql_description::{DESCRIPTION_KEY, SQL_KEY, SqlDescription};

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct JobDetail<'a> {
    jid: String,
    application_id: String,
    name: &'a str,
    #[serde(rename = "isStoppable")]
    is_stoppable: bool,
    state: &'static str,
    job_type: &'static str,
    #[serde(rename = "schedulerType")]
    scheduler_type: &'static str,
    #[serde(flatten)]
    span: Span,
    #[serde(rename = "maxParallelism")]
    max_parallelism: i64,
    now: u64,
    timestamps: Timestamps<'a>,
    vertices: Vec<VertexSummary<'a>>,
    status_counts: VertexCounts,
    plan: Plan,
    pending_operators: u32,
    /// Flott extension: the user who has started it.
    #[serde(skip_serializing_if = "Option::is_none")]
    owner: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    slot_wait: Option<SlotWait>,
    #[serde(skip_serializing_if = "Option::is_none")]
    workers_on_demand: Option<OnDemand>,
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct VertexSummary<'a> {
    id: String,
    #[serde(rename = "slotSharingGroupId")]
    slot_sharing_group: String,
    name: &'a str,
    #[serde(rename = "maxParallelism")]
    max_parallelism: u32,
    parallelism: u32,
    status: &'static str,
    #[serde(flatten)]
    span: Span,
    tasks: Counts,
    metrics: Io,
}

/// Flott extension: what a job is waiting for.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct SlotWait {
    since: u64,
    slots_needed: u32,
}

impl From<crate::machine::SlotWait> for SlotWait {
    fn from(wait: crate::machine::SlotWait) -> Self {
        SlotWait { since: wait.since_ms, slots_needed: wait.needed }
    }
}

/// `/jobs/:jobid`.
pub(in crate::rest) fn detail(job: &JobRecord, launches: &Launches, numbers: &Numbers, now_ms: u64) -> Body {
    let graph = job.graph();
    let vertices = graph.vertices.iter().zip(job.vertices()).map(|(vertex, record)| VertexSummary {
        id: vertex.id.to_string(),
        slot_sharing_group: flott_schema::ids::OperatorId::of_uid(&vertex.slot_sharing_group).to_string(),
        name: &vertex.name,
        max_parallelism: vertex.max_parallelism,
        parallelism: vertex.parallelism,
        status: state_of(record.counts()),
        span: Span::of_tasks(record.tasks().iter(), now_ms),
        tasks: Counts(*record.counts()),
        metrics: Io::sum(numbers, record.tasks().iter()),
    });
    let body = JobDetail {
        jid: job.id().to_string(),
        application_id: job.id().to_string(),
        name: &graph.name,
        is_stoppable: false,
        state: job.state().word(),
        job_type: graph.mode.word(),
        scheduler_type: SCHEDULER,
        span: Span::of_job(job, now_ms),
        max_parallelism: -1,
        now: now_ms,
        timestamps: Timestamps(job),
        vertices: vertices.collect(),
        status_counts: VertexCounts::of(job.vertices().iter().map(|vertex| state_of(vertex.counts()))),
        plan: plan(job),
        pending_operators: 0,
        owner: job.setting(flott_schema::job::OWNER_KEY),
        workers_on_demand: job.slot_wait().and_then(|_| OnDemand::of(launches)),
        slot_wait: job.slot_wait().map(SlotWait::from),
    };
    Body::of(&body)
}

/// `/jobs/:jobid/plan`. The operators of a SQL job are described with their expressions.
pub(in crate::rest) fn plan(job: &JobRecord) -> Plan {
    let Some(sql) = SqlDescription::of(job) else { return Plan::of(job.graph(), job.id()) };
    let details: BTreeMap<_, _> = sql.operators.iter().map(|one| (&one.name, &one.detail)).collect();
    let mut graph = JobGraph::clone(job.graph());
    for operator in graph.vertices.iter_mut().flat_map(|vertex| &mut vertex.operators) {
        if let Some(detail) = details.get(&operator.name) {
            operator.name = format!("{}({detail})", operator.name);
        }
    }
    Plan::of(&graph, job.id())
}

/// `/jobs/:jobid/config`.
pub(in crate::rest) fn job_config(job: &JobRecord) -> Body {
    let spec = job.spec();
    let parallelism = spec.graph.vertices.iter().map(|vertex| vertex.parallelism).max();
    let configuration = spec.program.iter().flat_map(|program| &program.configuration);
    // These are not the user's settings; `sql` shows what they hold.
    let configuration = configuration.filter(|(key, _)| !key.starts_with(SQL_KEY) && key != DESCRIPTION_KEY);
    let masked = |key: &str, value: &str| flott_schema::config::masked_value(key, value).into_owned();
    let planning = planner_settings(job);
    let of_tables = planning.iter().filter(|(key, _)| key.starts_with("table."));
    let set = configuration.clone().chain(of_tables).map(|(key, value)| (key.clone(), masked(key, value)));
    // As in Flink, show job parameters under their own names. Unparsable values are shown verbatim.
    let pairs = configuration.map(|(key, value)| format!("{key}={value}"));
    let parameters =
        Configuration::from_pairs(pairs).and_then(|all| all.get(&PIPELINE_GLOBAL_JOB_PARAMETERS));
    let parameters = parameters.unwrap_or_default().into_iter();
    let shown = set.chain(parameters.map(|(key, value)| {
        let value = masked(&key, &value);
        (key, value)
    }));
    let mut body = json!({
        "jid": job.id().to_string(),
        "name": spec.graph.name,
        "execution-config": {
            "restart-strategy": restart_words(&spec.settings.restart),
            "job-parallelism": parallelism.unwrap_or(0),
            "object-reuse-mode": true,
            "user-config": shown.collect::<BTreeMap<_, _>>(),
        },
    });
    if let Some(sql) = SqlDescription::of(job) {
        body["sql"] = json!(sql);
    }
    Body::of(&body)
}

/// A human-readable description of a restart strategy.
fn restart_words(strategy: &RestartStrategy) -> String {
    let factor = |milli: u32| f64::from(milli) / 1_000.0;
    match strategy {
        RestartStrategy::None => "Restart deactivated.".into(),
        RestartStrategy::FixedDelay { attempts, delay_ms } => {
            format!("Restart with fixed delay ({delay_ms} ms). #{attempts} restart attempts.")
        }
        RestartStrategy::FailureRate { failures_max, interval_ms, delay_ms } => format!(
            "Failure rate restart with maximum of {failures_max} failures within interval {interval_ms} ms and fixed delay {delay_ms} ms."
        ),
        RestartStrategy::ExponentialDelay {
            initial_ms,
            max_ms,
            multiplier_milli,
            jitter_milli,
            reset_ms,
            attempts,
        } => {
            format!(
                "Restart with exponential delay: starting at {initial_ms} ms, increasing by {}, up to {max_ms} ms, jitter {}, \
                 reset after {reset_ms} ms. #{attempts} restart attempts.",
                factor(*multiplier_milli),
                factor(*jitter_milli)
            )
        }
    }
}

/// `/jobs/:jobid/execution-result`: the result once the job has ended, `IN_PROGRESS` until then.
pub(in crate::rest) fn result(job: &JobRecord, now_ms: u64) -> Body {
    let Some(outcome) = job.outcome() else {
        return Body::of(&json!({ "status": { "id": "IN_PROGRESS" }, "job-execution-result": null }));
    };
    let span = Span::of_job(job, now_ms);
    let mut result = json!({
        "id": job.id().to_string(),
        "name": job.graph().name,
        "application-id": job.id().to_string(),
        "application-status": match &outcome {
            JobOutcome::Finished => "SUCCEEDED",
            JobOutcome::Canceled => "CANCELED",
            JobOutcome::Failed(_) => "FAILED",
        },
        "accumulator-results": {},
        "net-runtime": span.duration,
        "start-time": span.start_time,
        "end-time": span.end_time,
    });
    if let JobOutcome::Failed(failure) = &outcome {
        let error = failure.to_error();
        result["failure-cause"] = throwable(&class_of(error.kind()), &super::exceptions::trace(&error));
    }
    Body::of(&json!({ "status": { "id": "COMPLETED" }, "job-execution-result": result }))
}

/// `/jobs/:jobid/accumulators`: there are none.
pub(in crate::rest) fn accumulators() -> Body {
    Body::of(&json!({
        "job-accumulators": [],
        "user-task-accumulators": [],
        "serialized-user-task-accumulators": {},
    }))
}
