//! Window functions: `OVER`.
//!
//! One evaluator, `partition`, takes the rows of a key in their order. The operators differ in how they get that order.

mod batch;
mod buffer;
mod cells;
mod changes;
mod closing;
mod directory;
mod entry;
mod frame;
mod keyed;
mod occurrences;
mod operator;
mod others;
mod partition;
mod queue;
mod spec;
mod store;
mod streaming;
#[cfg(test)]
mod tests;

pub use batch::Analyzing;
pub use spec::{Analytic, Extent, Frame, Offset, Over, Pace, Pick, Unit};
