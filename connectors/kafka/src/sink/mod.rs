//! The sink: at least once, and exactly once by transactions.
//!
//! What lives here: [`KafkaSink`] and how records become messages ([`serializer`]); a client that writes ([`producer`]); the writer of a task; the
//! transactions of a task, from their first record to their end ([`transactions`], [`committer`]); and requests about them ([`wire`], [`markers`]). Who may call it: job authors. What must never happen here: a wait on the thread of a task.
//!
//! **Exactly once.** Each task writes in a transaction, which ends with a checkpoint: when the checkpoint is complete the transaction is committed, by the
//! same client, which stayed open, or after a failure by the transaction's id, its producer's id and epoch, which are in the checkpoint. Then
//! a task goes on with the next one of a few transactional ids that are its own.

mod builder;
mod committer;
mod failures;
mod leftovers;
mod markers;
mod producer;
mod record;
mod serializer;
mod transactions;
mod wire;
mod writer;

pub use builder::{DeliveryGuarantee, KafkaSink, KafkaSinkBuilder};
pub use committer::KafkaCommitter;
pub use record::ProducerRecord;
pub use serializer::{Choice, KafkaRecordSerializer, KeyIn, RecordSerializer, With};
pub use transactions::KafkaCommittable;
pub use writer::KafkaWriter;
