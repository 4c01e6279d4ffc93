//! The definition, the code and the state of each aggregate function. The layouts of the states are frozen.
//!
//! A new function is a file with its [`super::Definition`] and its [`super::Aggregate`], and a line in `registry.rs`.

mod bag;
mod bitmap;
mod exact;
mod hash;
mod lists;
mod numbers;
mod percentile;
mod registry;
mod sketch;
mod spread;
#[cfg(test)]
mod tests;
mod user;
mod values;
mod words;

pub use registry::open;
pub(super) use registry::open_merging;
