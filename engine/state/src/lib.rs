//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! Task state: storage, snapshots and restore.
//!
//! Modules: `options`, settings; `service`, resources shared by an executor's tasks; `task` and `operator`,
//! per-task and per-operator state; `snapshot`, a task's pending snapshot; `pipeline` and `layer`, the write
//! path from tables to files; `memory`, budgets; `keyed`, an operator's rows in either backend, `heap` or
//! [`rocks`]; `evolution`, schema evolution; `compatibility`, restore plans; [`rows`], encoded rows and the
//! row file that both backends read; `manifests`, loading the manifest to restore from; `restored`, a task's
//! share of it; `source`, snapshot rows in any format; `scan`, ordered table scans; `show`, row inspection;
//! `files`, transfers to and from snapshot storage; `place` and `pool`, working files and threads; `checks`,
//! background verification of files in use; `packs`, small files as one object; `cache`, local copies of snapshot
//! files; `prefetch`, filling it for planned tasks; `audit`, the search for deleted files; `finished`, the tasks that stay finished on a restore.
//!
//! Used by the worker, which opens a [`TaskBackend`] for each task and passes it to the operators as
//! `flott_dataflow::snapshot::TaskState`. Must never do work on a task thread that grows with state size,
//! decide which snapshots are taken or kept, or stop reading files of an earlier version.

mod audit;
mod cache;
mod checks;
mod compatibility;
mod ending;
mod evolution;
mod files;
mod finished;
mod heap;
mod keyed;
mod layer;
mod manifests;
mod memory;
mod operator;
mod options;
mod packs;
mod pipeline;
mod place;
mod pool;
mod prefetch;
mod restored;
pub mod rocks;
pub mod rows;
mod scan;
mod service;
mod show;
mod snapshot;
mod source;
mod sync;
mod task;
#[cfg(test)]
mod tests;

pub use compatibility::{OperatorPlan, RestoreOutcome, RestorePlan, StatePlan, check_in_flight};
pub use options::{Backend, CACHE_BYTES, FOLDER_PREFIX, StateOptions, TaskIdentity};
pub use prefetch::{Prefetch, Progressed};
pub use restored::{check_operators, enumerator_state};
pub use service::StateService;
pub use show::{OpenPart, each_row};
pub use snapshot::{ChannelFrames, Done, SnapshotTarget, TaskExtras};
pub use task::{FetchedTask, TaskBackend};

/// The former name of [`RestoreOutcome`].
#[deprecated = "use `RestoreOutcome`"]
pub type Fate = RestoreOutcome;
