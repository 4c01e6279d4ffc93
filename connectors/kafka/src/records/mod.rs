//! Record batches in the brokers' format: reading in place (`batches`, and `old_batches` for logs from before
//! Kafka 0.11), building (`pack`), and codecs (`compression`).
//!
//! Used by the source and sink. Must not allocate per record.

mod batches;
mod compression;
mod encoding;
mod old_batches;
mod pack;

pub use batches::{Chunk, Marker, Read, headers, outlines};
pub use compression::Compression;
pub use encoding::Damage;
pub use encoding::put_number;
pub use pack::{Identity, NO_HEADERS, Pack, Stamp, put_header};
