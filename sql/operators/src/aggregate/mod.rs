//! Aggregate functions and `GROUP BY`.

mod accumulators;
mod arguments;
mod bytes;
mod contract;
mod distinct;
mod extension;
mod extremes;
mod function;
mod functions;
mod group;
mod local;
mod pageable;
mod paged;
mod stored;
#[cfg(test)]
mod tests;

pub(crate) use accumulators::Accumulators;
pub use arguments::{Packed, Written};
pub use contract::{Aggregate, OfSeveral, Rows};
pub(crate) use contract::{overflow, put_number};
pub use extension::Extended;
pub(crate) use extension::{Extension, StoredCalls};
pub use function::{Call, Definition, Empty, Function, UserAggregate};
pub use functions::open;
pub use group::Group;
pub use local::{Combining, Local, keeping_partials};
pub(crate) use local::{distinct_columns, with_partials};
pub use paged::Pages;
pub(crate) use stored::{OpenCalls, Stored};
