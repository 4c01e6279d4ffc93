//! Protobuf messages.
//!
//! [`ProtobufMessages`] reads messages as prost types; [`ProtobufValues`] reads them as [`Value`]s using a
//! [`Schema`] from a `.proto` file, a descriptor set or a registry. [`ProtobufEncoder`] and
//! [`ProtobufValueEncoder`] write them. [`build`] generates Rust types from `.proto` files, without `protoc`.
//!
//! `schema`: message types and their files. `front`: the prefix between schema id and payload. `typed`,
//! `values`, `encoder`: messages. `value`: values in the Protobuf wire format.
//!
//! Used by job authors. Must never allocate based only on a size that a message claims.

pub mod build;
mod encoder;
mod front;
mod schema;
#[cfg(test)]
mod tests;
mod typed;
mod value;
mod values;

/// Compiles the manual's examples.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/book/protobuf.md")]
struct Manual;

pub use encoder::{ProtobufEncoder, ProtobufValueEncoder};
pub use flott_registry::value::Projection;
pub use flott_registry::{Registry, Subject, Value};
pub use schema::Schema;
pub use typed::{Plain, ProtobufDecoder, ProtobufMessages};
pub use value::Columns;
pub use values::{ProtobufValues, ValuesDecoder};
