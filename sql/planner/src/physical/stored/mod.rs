//! The plan as data: shipped to executors, held by snapshots, and compared with the plan of an edited statement.

mod aggregates;
mod bytes;
mod compare;
mod form;
mod holder;
mod places;
mod shipped;
mod structure;
mod tables;
mod takeover;
mod views;

pub use form::StoredPlan;
pub(super) use structure::novelty;
pub use tables::Tables;
pub use takeover::{RestoreOutcome, Saved, Snapshot, Verdict};
pub use views::StateView;
