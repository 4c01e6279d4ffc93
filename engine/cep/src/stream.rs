//! Patterns on keyed streams.

mod api;
mod buffer;
mod condition;
mod function;
mod updates;

pub use api::{PatternStream, Patterns};
pub use buffer::{Earlier, Match};
pub use condition::{Condition, Predicate};
#[cfg(test)]
pub(crate) use function::Finder;
pub use updates::PatternUpdate;
#[cfg(test)]
pub(crate) use updates::Updated;
