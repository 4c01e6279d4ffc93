//! Rows as bytes, for keys and state. The format is frozen.
//!
//! A row is a sequence of [`token`]s. Numbers, times and booleans are one integer, decimals two. A nested value
//! is its number of items, followed by the items.

mod decode;
mod encode;
mod encoded;
pub(crate) mod short;
pub(crate) mod token;

pub(crate) use decode::{Output, narrow};
pub(crate) use encode::{Encoder, Values, float_of, integers, put_unordered, times};
pub use encode::{SortKey, with_time_origin};
pub(crate) use encoded::Encoded;

use flott_dataflow::columnar::RowKind;
use flott_schema::Error;

/// Rows per emitted batch.
pub(crate) const BATCH_ROWS: usize = 4096;

#[inline]
pub(crate) fn is_added(kind: RowKind) -> bool {
    matches!(kind, RowKind::Insert | RowKind::UpdateAfter)
}

pub(crate) fn arrow_error(error: arrow_schema::ArrowError) -> Error {
    Error::internal(format!("columnar operator: {error}"))
}
