//! Users' functions in Rust: scalar, table and aggregate.
//!
//! ```no_run
//! use flott_sql::{Session, functions};
//!
//! let mut session = Session::new();
//! session.create_function("initial", functions::scalar(|name: &str| name.chars().next().map(String::from)))?;
//! session.create_function("words", functions::table(|line: &str| Vec::from_iter(line.split(' ').map(String::from))))?;
//! session.create_function("squares", functions::aggregate(|sum: &mut i64, x: i64| *sum += x * x, |sum| *sum))?;
//! session.execute("SELECT initial('Ada')")?;
//! # Ok::<(), flott::Error>(())
//! ```
//!
//! The types of a closure give those of the function; see [`Argument`] and [`Value`]. A row is skipped if an argument is
//! NULL and its parameter is no `Option`: a scalar function then gives NULL.

mod accumulating;
mod closures;
mod function;
mod registry;
mod values;

pub use accumulating::{Accumulating, aggregate};
pub use arrow_array;
pub use closures::{RowClosure, StepClosure};
pub use function::{Function, columns, columns_per_task, scalar, table};
pub(crate) use registry::{RUST, Registry};
pub use values::{Argument, Date, Decimal, Timestamp, TimestampLtz, Value};
