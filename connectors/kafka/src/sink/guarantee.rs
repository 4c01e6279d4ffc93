//! The sink's delivery guarantees.

/// The sink's delivery guarantee.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeliveryGuarantee {
    /// No guarantee: a failure may lose or duplicate records.
    None,
    /// No record is lost, but a failure may cause duplicates. Brokers acknowledge a checkpoint's records
    /// before it completes.
    #[default]
    AtLeastOnce,
    /// Consumers with `isolation.level=read_committed` see each record once, when its checkpoint completes.
    /// Needs [`transactional_id_prefix`](super::KafkaSinkBuilder::transactional_id_prefix)
    /// and Kafka 3.0 or later.
    ExactlyOnce,
}
