//! Kafka topics as sources and sinks.
//!
//! `client`: shared settings and errors; `records`: the brokers' record batch format; `source`: partitions as
//! splits; `sink`: at least once, and exactly once with transactions.

pub mod client;
mod records;
pub mod sink;
pub mod source;

/// For the fuzzer.
#[doc(hidden)]
pub use records::{Chunk, Compression, headers, outlines};

#[cfg(test)]
mod frozen_tests;
