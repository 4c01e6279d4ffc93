//! The options that Flott reads, one file per subject.
//!
//! Every option is declared here, with Flink's key and default where Flink has it; where the default differs, its documentation
//! says so. Adding one means adding it to `deploy/conf/flott.yaml` too: `UPDATE=1 cargo test -p flott-schema shipped` writes that file.

mod checkpointing;
mod cluster;
mod coordinator;
mod demand;
mod gateway;
mod history;
mod job;
mod kubernetes;
mod log;
mod metrics;
mod rest;
mod restart;
mod scaling;
mod security;
mod sinks;
mod state;
mod worker;
mod yarn;

pub use checkpointing::*;
pub use cluster::*;
pub use coordinator::*;
pub use demand::*;
pub use gateway::*;
pub use history::*;
pub use job::*;
pub use kubernetes::*;
pub use log::*;
pub use metrics::*;
pub use rest::*;
pub use restart::*;
pub use scaling::*;
pub use security::*;
pub use sinks::*;
pub use state::*;
pub use worker::*;
pub use yarn::*;

use super::option::{AnyOption, OptionGroup};

/// The options by subject, in the order in which they are documented.
pub(super) fn groups() -> [&'static OptionGroup; 18] {
    [
        &coordinator::GROUP,
        &worker::GROUP,
        &demand::GROUP,
        &cluster::GROUP,
        &log::GROUP,
        &metrics::GROUP,
        &job::GROUP,
        &checkpointing::GROUP,
        &sinks::GROUP,
        &state::GROUP,
        &restart::GROUP,
        &scaling::GROUP,
        &rest::GROUP,
        &gateway::GROUP,
        &history::GROUP,
        &security::GROUP,
        &yarn::GROUP,
        &kubernetes::GROUP,
    ]
}

/// The options whose values in a coordinator's configuration are defaults for its jobs: those that do not
/// change a job's graph, which its client has already built.
pub fn job_defaults() -> impl Iterator<Item = &'static dyn AnyOption> {
    // A snapshot belongs to one job, and temporary folders to a host.
    let others =
        [RECOVERY_PATH.key(), RECOVERY_CLAIM_MODE.key(), RECOVERY_IGNORE_UNCLAIMED.key(), TMP_DIRS.key()];
    [&checkpointing::GROUP, &sinks::GROUP, &state::GROUP, &restart::GROUP]
        .into_iter()
        .flat_map(|group| group.options.iter().copied())
        .chain([&TASK_CANCELLATION_TIMEOUT as &dyn AnyOption])
        .filter(move |option| !others.contains(&option.key()) && option.no_effect().is_none())
}

/// The options that the leader reads for each job: from the job's configuration, or else from its own.
pub fn of_scaling() -> impl Iterator<Item = &'static dyn AnyOption> {
    scaling::GROUP.options.iter().copied()
}

/// The options that shape a job's graph, and that only its client reads.
pub fn of_clients() -> impl Iterator<Item = &'static dyn AnyOption> {
    job::GROUP.options.iter().copied()
}

/// All options.
pub fn all() -> impl Iterator<Item = &'static dyn AnyOption> {
    groups().into_iter().flat_map(|group| group.options.iter().copied())
}
