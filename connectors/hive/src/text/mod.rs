//! Hive's text format, `LazySimpleSerDe`: a row per line, with another separator at each level of nesting.

mod format;
mod read;
#[cfg(test)]
mod tests;
mod write;

pub use format::{Delimited, is_on};
