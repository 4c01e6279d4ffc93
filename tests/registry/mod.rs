//! The schema registry client and its formats, with a real registry.

mod avro;
mod client;
mod protobuf;
mod tls;
