//! Record batches as brokers keep them: read in place (`batches`, and `old_batches` for logs from before Kafka 0.11), filled record by record (`pack`),
//! compressed either way (`compression`).
//!
//! Callers: source and sink. Not allowed here: an allocation for a record.

mod batches;
mod compression;
mod old_batches;
mod pack;

pub use batches::{Chunk, Damage, Marker, Read, headers, outlines};
pub use compression::Compression;
pub use pack::{Identity, NO_HEADERS, Pack, Stamp, put_header, put_number};
