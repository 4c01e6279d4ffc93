//! Event time (timestamps, watermarks, idleness, alignment) and aggregate functions.
//!
//! Callers: job authors, operators. Not allowed here: reading a clock.

pub mod aggregate;
pub mod alignment;
mod idle_clock;
pub(crate) mod marks;
pub(crate) mod per_split;
pub(crate) mod progress;
pub(crate) mod splits;
mod strategy;

pub use aggregate::AggregateFunction;
#[doc(hidden)]
pub use splits::Splits;
pub(crate) use splits::{Drained, Order, Unchained};
pub use strategy::{Alignment, TimestampAssigner, WatermarkGenerator, WatermarkStrategy};
pub(crate) use strategy::{Stored, millis};
