//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! The control plane: jobs, their states, and the slots in which their tasks run.
//!
//! Contents: [`machine`], the job state machine (pure); [`scheduler`], the placement of subtasks in
//! slots (pure); [`journal`], where events are committed before they are applied; [`service`], the loop that
//! owns the machine's state and performs its effects; [`link`], the transport to workers; [`launch`], workers
//! on demand; [`live`], unreplicated worker statistics and queries; [`rpc`], the control port; [`programs`],
//! the stored programs of jobs; [`copies`], a copy of the state in the storage; [`rest`], the REST API,
//! [`archive`], its archives of ended jobs, [`metrics`], the Prometheus metrics, and [`trends`], metric
//! history; [`scaling`], the adaptive scheduler and the autoscaler;
//! [`sql_description`], the text of SQL jobs; [`process`], which assembles them. Callers: the
//! `flott` binary and the embedded cluster, through a [`Handle`]. Not allowed here: user code, knowledge of
//! operators, a job's data records.

pub mod archive;
pub mod checkpoints;
pub mod copies;
mod data_directory;
pub mod journal;
pub mod launch;
pub mod link;
pub mod live;
pub mod machine;
pub mod metrics;
pub mod process;
pub mod programs;
pub mod rest;
pub mod rpc;
pub mod scaling;
pub mod scheduler;
pub mod service;
pub mod sql_description;
pub mod trends;

pub use journal::{Journal, LeaderAddresses, MemoryJournal, Role};
pub use launch::{Ending, KnownWorker, LaunchReport, Launcher, WorkerRequest, WorkerSize};
pub use link::{InMemoryLink, LinkError, WorkerLink};
pub use machine::{JobFailure, JobOutcome, JobRecord, JobState, TaskRecord};
#[allow(deprecated)]
pub use service::Options;
pub use service::{
    Change, Coordinator, CoordinatorError, CoordinatorOptions, Handle, JobStateChange, JobStateChanges,
};
