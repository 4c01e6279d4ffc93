//! From a logical plan to operators, and from there to a job.

mod batch;
mod build;
mod capture;
mod changelog;
mod drift;
mod group;
mod hash_join;
mod join;
mod keys;
mod lifetimes;
mod local;
mod looked_up;
mod lookup;
mod lower;
mod multi_join;
mod node;
mod operator;
mod over;
mod pattern;
mod plan;
mod prefilter;
mod pushdown;
mod rank;
mod remember;
mod scan;
mod sharing;
mod sink;
mod stateless;
mod steps;
mod stored;
mod temporal;
mod unnest;
mod updates;

pub use plan::Plan;
pub use stored::{RestoreOutcome, Saved, Snapshot, StoredPlan, Tables, Verdict};
