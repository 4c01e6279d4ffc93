//! From a logical plan to operators, and from there to a job.

mod build;
mod group;
mod join;
mod lower;
mod multi_join;
mod node;
mod plan;
mod prefilter;
mod rank;
mod stateless;

pub use plan::Plan;
