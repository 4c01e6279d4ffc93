//! The plan as data: shipped to executors, held by snapshots, and compared with the plan of an edited statement.

mod bytes;
mod compare;
mod form;
mod holder;
mod shipped;
mod structure;
mod tables;
mod takeover;

pub use form::StoredPlan;
pub(super) use structure::novelty;
pub use tables::Tables;
pub use takeover::{RestoreOutcome, Saved, Snapshot, Verdict};
