//! Changelogs as Arrow columns: the second kind of batch, moved by the same channels as typed rows.
//!
//! Contains the batch and its wire format, keys, operators, edges, and `node`, which lets any source, sink or
//! operator work on whole batches. Callers: programs, through [`ChangeStream`](crate::api::ChangeStream).
//! Must never allocate or make a virtual call per row.

mod batch;
pub(crate) mod exchange;
mod key;
pub(crate) mod node;
pub(crate) mod operator;
mod record_batch;
#[cfg(test)]
mod tests;
#[doc(hidden)]
pub mod watch;
mod wire;

pub use batch::{ChangeBatch, Kinds, ROWS_MAX, RowKind};
pub use key::{KeyColumn, key_hashes};
pub use operator::{ColumnarOperator, ColumnarOutput};
pub use record_batch::ColumnarBatch;
pub use {arrow_array, arrow_schema};
