//! SQL types and the contract of table connectors.
//!
//! Shared by the planner, the operators and the connectors. Knows no SQL syntax.

pub mod catalog;
pub mod connector;
pub mod descriptors;
#[doc(hidden)]
pub mod held;
mod logical;
pub mod lookup;
pub mod options;
pub mod pushdown;
pub mod retry;
#[doc(hidden)]
pub mod runtime_filter;
pub mod statistics;
pub mod text;
pub mod time_pattern;
mod zone;

pub use chrono_tz::Tz;
pub use logical::{Column, Type};
pub use zone::{ZoneId, read_offset};
