//! Flott's sources, sinks and formats, one module each.
//!
//! Sources: [`collection`], [`sequence`], [`generator`], [`nexmark`], [`text`], [`csv`], [`json`] (line-based
//! files and folders, built on [`files`]), [`socket`]. Sinks: [`mod@print`], [`file_sink`], [`blackhole`],
//! [`collect`]. Shorthands for all of them are in [`api`]; policies for bad input are in [`bad_record`].
//! Message formats are in [`text`], [`json`], [`csv`] and [`change`]; `docs/book/datastream-formats.md` lists them all.
//!
//! Callers: job authors, the SQL planner and the binary. Not allowed here: a use of the runtime; a
//! connector knows the traits of `flott-dataflow` and nothing that runs them.

mod alike;
pub mod api;
#[cfg(test)]
mod api_tests;
#[cfg(test)]
mod as_saved_tests;
pub mod bad_record;
pub mod blackhole;
pub mod change;
pub mod collect;
pub mod collection;
pub mod csv;
#[doc(hidden)]
pub mod dates;
pub mod file_sink;
pub mod files;
#[doc(hidden)]
pub mod fs;
pub mod generator;
pub mod json;
#[doc(hidden)]
pub mod lanes;
mod leaves;
pub mod message;
#[doc(hidden)]
pub mod names;
pub mod nexmark;
pub mod print;
mod respelled;
pub mod sequence;
pub mod socket;
#[cfg(test)]
mod test_kit;
pub mod text;

pub use api::{Connectors, LineParsers, SinkConnectors};
pub use bad_record::OnBadRecord;
