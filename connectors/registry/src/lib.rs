//! Message schemas from a registry, and code shared by the formats that use them.
//!
//! [`Registry`] holds the address and credentials. [`RegistryDecoder`] and [`Registration`] add registry
//! support to any format: they read and write the id prefix, and fetch schemas on the registry client's
//! thread, never on a task thread. [`value`] holds records whose fields are known only at run time.
//!
//! Used by the Avro and Protobuf formats, and by job authors who configure a registry. Must never contact an
//! address that the user did not configure.

pub mod binary;
mod client;
mod decoder;
mod fault;
mod frame;
mod registration;
mod schema;
mod subject;
pub mod value;

/// Compiles the manual's examples.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/book/schema-registries.md")]
struct Manual;

pub use client::{Call, Lookup, Registry};
pub use decoder::{Body, RegistryDecoder};
pub use fault::Fault;
pub use frame::{Frame, id_in_headers, split_frame};
pub use registration::Registration;
pub use schema::{Draft, Import, Kind, Reference, Referenced, Registered};
pub use subject::Subject;
pub use value::Value;
