//! Avro: messages and files.
//!
//! [`AvroMessages`] reads messages and [`AvroEncoder`] writes them, bare or with the registry id of a
//! [`Schema`]; connectors accept both. Records are user-defined types, or [`Value`]s whose fields come from
//! the schema. [`build`] generates Rust types from schemas.
//!
//! [`avro_files`] reads files, and [`AvroFileEncoder`] writes them.
//!
//! `schema`: schemas. `format`, `encoder`: messages. `files`: files. `plan`: schema resolution. `binary`: the
//! binary encoding; `typed`: typed records; `value`: dynamic values. `derive`: the schema of a type.
//!
//! Used by job authors. Must never allocate based only on a size that a message claims.

mod binary;
pub mod build;
mod derive;
mod encoder;
mod files;
mod format;
mod plan;
mod schema;
#[cfg(test)]
mod test_kit;
#[cfg(test)]
mod tests;
mod typed;
mod value;

/// Compiles the manual's examples.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/book/avro.md")]
struct Manual;

pub use encoder::AvroEncoder;
#[doc(hidden)]
pub use files::container;
pub use files::{AvroCodec, AvroContainer, AvroFileEncoder, AvroFiles, ContainerDecoder, avro_files};
pub use flott_registry::value::{Decimal, Projection, Uuid, Value};
pub use flott_registry::{Registry, Subject};
pub use format::{AvroDecoder, AvroMessages};
pub use schema::Schema;
#[doc(hidden)]
pub use schema::graph;
pub use serde_bytes as bytes;
