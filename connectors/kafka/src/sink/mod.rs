//! The sink: at least once, and exactly once with transactions.
//!
//! Contains [`KafkaSink`] and record serialization ([`serializer`]); the producer ([`producer`]); a task's
//! writer; the lifecycle of a task's transactions ([`transactions`], [`committer`]); and transaction requests
//! ([`wire`], [`markers`]). Used by job authors. Must never block a task thread.
//!
//! **Exactly once.** Each task writes in a transaction that ends at a checkpoint. When the checkpoint
//! completes, the same client, kept open, commits the transaction. After a failure it is committed using the
//! transactional id, producer id and epoch stored in the checkpoint. The task continues with the next id from
//! its own small pool. An id is reused only after the partitions have shown its transaction's markers
//! ([`repairs`]).

mod builder;
mod cleanup;
mod committer;
mod failures;
mod guarantee;
mod leftovers;
mod markers;
mod pinned;
mod producer;
mod record;
mod repairs;
mod serializer;
mod transactions;
mod unmarked;
mod wire;
mod writer;

pub use builder::{KafkaSink, KafkaSinkBuilder};
pub use committer::KafkaCommitter;
pub use guarantee::DeliveryGuarantee;
pub use record::ProducerRecord;
pub use serializer::{Choice, KafkaRecordSerializer, KeyIn, RecordSerializer, With};
pub use transactions::KafkaCommittable;
pub use writer::KafkaWriter;
