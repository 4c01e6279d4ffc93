//! JSON response bodies, with Flink's field names.
//!
//! Pure functions that build bodies from records and statistics. Only `answer` calls them.

mod applications;
mod checkpoints;
mod cluster;
mod counts;
mod exceptions;
mod figures;
mod group;
mod io;
mod job;
mod jobs;
mod scaling;
mod subtask;
mod suspects;
mod threads;
mod throwable;
mod times;
mod trends;
mod vertex;
mod worker;

pub(super) use applications::{application, application_exceptions, applications};
pub(crate) use checkpoints::metrics as checkpoint_metrics;
pub(super) use checkpoints::{
    checkpoint_config, checkpoints, details, failure, operation, retained, status, subtask_details,
};
pub(super) use cluster::{config, overview};
pub(super) use exceptions::exceptions;
pub(super) use figures::{figures, health, subtask_figures};
pub(super) use group::Coordinators;
pub(super) use io::Numbers;
pub(super) use job::{accumulators, detail, job_config, plan, result};
pub(super) use jobs::{jobs_list, jobs_overview, overview_of};
pub(super) use scaling::{requirements, scaling};
pub(super) use subtask::{Hosts, subtask, subtask_times};
pub(super) use threads::threads;
pub(super) use throwable::throwable;
pub(super) use trends::trends;
pub(super) use vertex::{backpressure, vertex, vertex_workers};
pub(super) use worker::{WorkerSlots, worker, workers};

use serde::Serialize;

/// JSON, ready to be sent.
#[derive(Clone, Debug)]
pub(super) struct Body(pub(super) Vec<u8>);

impl Body {
    /// The JSON of a value.
    pub(super) fn of(value: &impl Serialize) -> Self {
        Body(serde_json::to_vec(value).expect("bodies have text keys and plain values"))
    }
}
