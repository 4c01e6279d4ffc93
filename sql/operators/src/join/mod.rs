//! Joins. Input 0 is the left side; the output has all left columns, then all right ones.

pub(crate) mod best;
mod bounds;
pub(crate) mod branches;
mod changes;
mod clocked;
mod deferred;
mod dynamic_filter;
mod extremes;
mod hashed;
mod interval;
mod lookup;
mod meeting;
mod multi;
mod null_test;
pub(crate) mod pairs;
mod partners;
mod prefilter;
mod renewals;
mod search;
mod set;
mod side;
mod spec;
mod streaming;
mod temporal;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod texts;
mod totals;
mod view;
mod window;

pub use crate::batch::join::ordered::{reversed, successors, with_ties};
pub use best::{Best, Ties};
pub use clocked::ClockedJoin;
pub use deferred::Deferral;
pub use dynamic_filter::DynamicFilter;
pub use interval::Expiry;
pub use lookup::{Load, LookupJoin};
pub use meeting::Semi;
pub use multi::MultiJoin;
pub use pairs::{Branch, Condition, Containment, Shape};
pub use prefilter::{Closing, Prefilter, Prefiltering};
pub use spec::StreamingJoin;
pub use temporal::TemporalJoin;
pub use texts::TextTest;
pub use totals::{Band, Totals};
pub use window::WindowJoin;
