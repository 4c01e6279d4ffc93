//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! The types that Flott's crates share.
//!
//! Contents: ids, key groups and the stable hash, the job graph as data, its plan as text and JSON,
//! configuration, the error type, the rules of access, the calendar. Callers: every crate. Not allowed here: I/O, a clock,
//! randomness, or a dependency on another room.

pub mod answer;
pub mod calendar;
pub mod config;
pub mod control;
#[doc(hidden)]
pub mod encoding;
pub mod error;
mod error_code;
pub mod fitting;
pub mod graph;
pub mod ids;
pub mod job;
#[doc(hidden)]
pub mod json;
pub mod key_group;
pub mod metric_names;
pub mod nearest;
pub mod plan;
#[doc(hidden)]
pub mod row_samples;
pub mod samples;
#[doc(hidden)]
pub mod secrets;
pub mod security;
pub mod snapshot;
pub mod stable_hash;
pub mod stats;
#[doc(hidden)]
pub mod stored_plans;
#[doc(hidden)]
pub mod sync;
pub mod uids;
pub mod variables;
pub mod wire;

pub use error::{Context, Error, ErrorCode, ErrorKind, Result};

/// The version that coordinators and workers report. The revision after the `+` grows when the coordinators' log gets new
/// kinds of events, which a leader writes only once all members can read them.
pub const CLUSTER_VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), "+r3");
