//! The sink's public API.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use flott_dataflow::batch::Record;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::sink::{Async, OnThreads, Sink};
use flott_schema::{Error, Result};

use super::cleanup::Written;
use super::committer::KafkaCommitter;
use super::guarantee::DeliveryGuarantee;
use super::leftovers::{Start, TaskName};
use super::producer::{self, Producer};
use super::serializer::KafkaRecordSerializer;
use super::transactions::{KafkaCommittable, Settings, Transactions};
use super::writer::{KafkaWriter, restored};
use crate::client::{ClientConfig, Properties};

/// The brokers' default maximum.
const TRANSACTION_TIMEOUT_MS: u64 = 15 * 60 * 1000;
/// As in Java.
const DELIVERY_TIMEOUT_MS: u64 = 120 * 1000;
/// How long transactions wait for a broker response; as in Java.
const MAX_BLOCK_MS: u64 = 60 * 1000;
/// One commit, plus an abandoned one that is still running.
const COMMITS_AT_ONCE: usize = 2;

/// Writes records to Kafka.
///
/// ```
/// # use flott_connectors::message::{MessageEncoder, Taken};
/// # #[derive(Clone)]
/// # struct Text;
/// # impl MessageEncoder<String> for Text {
/// #     fn encode(&mut self, record: &String, message: &mut Vec<u8>) -> flott_schema::Result<Taken> {
/// #         message.extend(record.bytes());
/// #         Ok(Taken::Yes)
/// #     }
/// # }
/// use flott_kafka::sink::{DeliveryGuarantee, KafkaSink, RecordSerializer};
/// let sink = KafkaSink::builder()
///     .bootstrap_servers("kafka-1:9092,kafka-2:9092")
///     .record_serializer(RecordSerializer::new("words", Text))
///     .delivery_guarantee(DeliveryGuarantee::ExactlyOnce)
///     .transactional_id_prefix("word-count")
///     .property("compression.type", "lz4")
///     .build();
/// ```
#[derive(Clone)]
pub struct KafkaSink<S> {
    options: SinkOptions,
    serializer: S,
    /// Shared by each task's writer and committer.
    tasks: Arc<Mutex<BTreeMap<u32, Weak<Transactions>>>>,
}

#[derive(Clone, Default)]
struct SinkOptions {
    properties: Properties,
    guarantee: DeliveryGuarantee,
    prefix: String,
    accepts_losses: bool,
    has_fixed_partitions: bool,
    pins_partition_count: bool,
    /// The task that these options are for.
    subtask: u32,
}

/// Builds a [`KafkaSink`].
#[derive(Clone)]
#[must_use]
pub struct KafkaSinkBuilder<S = ()> {
    options: SinkOptions,
    serializer: S,
}

impl KafkaSink<()> {
    /// Returns a builder that follows Flink's naming.
    pub fn builder() -> KafkaSinkBuilder {
        KafkaSinkBuilder { options: SinkOptions::default(), serializer: () }
    }
}

impl<S> KafkaSinkBuilder<S> {
    /// A comma-separated list of bootstrap brokers, each `host:port`.
    pub fn bootstrap_servers(self, servers: impl Into<String>) -> Self {
        self.property("bootstrap.servers", servers)
    }

    /// Converts records to messages; usually a [`RecordSerializer`](super::RecordSerializer).
    pub fn record_serializer<R>(self, serializer: R) -> KafkaSinkBuilder<R> {
        KafkaSinkBuilder { options: self.options, serializer }
    }

    /// Sets the delivery guarantee. Default: at least once.
    pub fn delivery_guarantee(mut self, guarantee: DeliveryGuarantee) -> Self {
        self.options.guarantee = guarantee;
        self
    }

    /// The prefix of the sink's transactional ids; it must be unique among the sinks of all jobs on these
    /// brokers. The user needs Describe and Write permissions on transactional ids with this prefix.
    pub fn transactional_id_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.options.prefix = prefix.into();
        self
    }

    /// Maximum duration of a transaction, from its first record to the commit after its checkpoint completes.
    /// Brokers abort longer ones, and allow at most their `transaction.max.timeout.ms`. Should exceed any job
    /// outage. Default: 15 minutes, as on the brokers.
    pub fn transaction_timeout(self, timeout: Duration) -> Self {
        self.property("transaction.timeout.ms", timeout.as_millis().to_string())
    }

    /// Whether a restored job continues if the brokers have aborted one of its checkpoint's transactions,
    /// losing those records. Default: the job fails with an explanation.
    pub fn accept_lost_transactions(mut self, accepts: bool) -> Self {
        self.options.accepts_losses = accepts;
        self
    }

    /// Sends all messages of a task to one partition, whatever their keys, as Flink's `fixed` partitioner does.
    pub fn fixed_partitions(mut self, are_fixed: bool) -> Self {
        self.options.has_fixed_partitions = are_fixed;
        self
    }

    /// Keeps each key in its partition if the topic gains more, which then stay unused. Checkpoints hold the first count.
    /// Use it for changes and upserts, whose readers need their order. Default: keys are spread over all partitions.
    pub fn pin_partition_count(mut self, pins: bool) -> Self {
        self.options.pins_partition_count = pins;
        self
    }

    /// Sets a Kafka client property, by its librdkafka or Java client name.
    pub fn property(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.options.properties.set(key, value);
        self
    }

    /// Sets several client properties.
    pub fn properties<K: Into<String>, V: Into<String>>(
        self,
        properties: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        properties.into_iter().fold(self, |builder, (key, value)| builder.property(key, value))
    }

    /// Builds the sink. Invalid settings are reported when the job starts.
    pub fn build(self) -> KafkaSink<S> {
        KafkaSink { options: self.options, serializer: self.serializer, tasks: Arc::default() }
    }
}

impl SinkOptions {
    fn of_task(&self, ctx: &OperatorContext) -> Self {
        SinkOptions { subtask: ctx.task.subtask, ..self.clone() }
    }

    fn millis(&self, key: &str, default: u64) -> Result<u64> {
        Ok(self.properties.parse(key, "a number of milliseconds")?.unwrap_or(default))
    }

    /// The producer configuration.
    fn config(&self) -> Result<ClientConfig> {
        let transaction_ms = self.millis("transaction.timeout.ms", TRANSACTION_TIMEOUT_MS)?;
        let in_transactions = self.guarantee == DeliveryGuarantee::ExactlyOnce;
        let delivery_ms = match in_transactions {
            true => DELIVERY_TIMEOUT_MS.min(transaction_ms),
            false => DELIVERY_TIMEOUT_MS,
        };
        let (transaction_ms, delivery_ms) = (transaction_ms.to_string(), delivery_ms.to_string());
        let fixed = format!("{}{}", producer::partitioner::FIXED, self.subtask);
        let mut defaults = vec![
            // Java's partitioner, so keys land where other producers put them.
            ("partitioner", if self.has_fixed_partitions { &fixed } else { "murmur2_random" }),
            ("message.timeout.ms", delivery_ms.as_str()),
            ("queue.buffering.max.kbytes", "32768"),
            // Records already arrive in batches, so a longer linger only adds latency.
            ("linger.ms", "1"),
        ];
        // Retries must not write duplicates.
        if in_transactions || (self.guarantee == DeliveryGuarantee::AtLeastOnce && self.waits_for_all()) {
            defaults.push(("enable.idempotence", "true"));
        }
        if in_transactions {
            defaults.push(("transaction.timeout.ms", &transaction_ms));
        }
        let mut config = self.properties.with_defaults(&defaults);
        if !in_transactions {
            config.remove("transaction.timeout.ms");
        }
        Ok(config)
    }

    fn waits_for_all(&self) -> bool {
        let acks = ["acks", "request.required.acks"].into_iter().find_map(|key| self.properties.get(key));
        acks.is_none_or(|acks| ["all", "-1"].contains(&acks.trim()))
    }

    fn check(&self) -> Result<()> {
        self.properties.check()?;
        producer::check(&self.config()?)?;
        if self.guarantee != DeliveryGuarantee::ExactlyOnce {
            return Ok(());
        }
        if self.prefix.is_empty() {
            return Err(Error::configuration(
                "exactly-once delivery needs a `transactional_id_prefix` that no other sink uses",
            ));
        }
        if self.properties.get("transactional.id").is_some() {
            return Err(Error::configuration("`transactional.id` cannot be set: each task has several")
                .with_remedy("set a `transactional_id_prefix`"));
        }
        if !self.waits_for_all() {
            return Err(Error::configuration(
                "exactly-once delivery needs `acks=all`, which is the default: leave `acks` out",
            ));
        }
        Ok(())
    }

    fn settings(&self, topics: Vec<String>) -> Result<Settings> {
        Ok(Settings {
            config: self.config()?,
            prefix: self.prefix.clone(),
            timeout: Duration::from_millis(self.millis("transaction.timeout.ms", TRANSACTION_TIMEOUT_MS)?),
            patience: Duration::from_millis(self.millis("max.block.ms", MAX_BLOCK_MS)?),
            accepts_losses: self.accepts_losses,
            topics,
        })
    }
}

impl<S> KafkaSink<S> {
    /// For a further sink of the same declaration, whose transactions need ids of their own.
    #[doc(hidden)]
    #[must_use]
    pub fn numbered(mut self, number: u32) -> Self {
        if !self.options.prefix.is_empty() {
            self.options.prefix += &format!(".{number}");
        }
        KafkaSink { tasks: Arc::default(), ..self }
    }

    /// A task's committer is created first; each task attempt has its own transactions.
    fn transactions<T>(&self, ctx: &OperatorContext, is_new: bool) -> Result<Arc<Transactions>>
    where
        S: KafkaRecordSerializer<T>,
    {
        let task = TaskName { parallelism: ctx.task.parallelism, subtask: ctx.task.subtask };
        let mut tasks = self.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = tasks.get(&task.subtask).and_then(Weak::upgrade).filter(|_| !is_new) {
            return Ok(known);
        }
        let settings = self.options.of_task(ctx).settings(self.serializer.known_topics())?;
        let transactions = Arc::new(Transactions::new(Arc::new(settings), task));
        tasks.insert(task.subtask, Arc::downgrade(&transactions));
        Ok(transactions)
    }

    fn start<T>(&self, ctx: &OperatorContext, start: (Start, Written)) -> Result<KafkaWriter<T, S>>
    where
        S: KafkaRecordSerializer<T>,
    {
        let serializer = self.serializer.clone();
        let mut writer = match self.options.guarantee {
            DeliveryGuarantee::ExactlyOnce => {
                KafkaWriter::in_transactions(ctx, serializer, self.transactions::<T>(ctx, false)?, start)?
            }
            guarantee => KafkaWriter::plain(
                ctx,
                serializer,
                Producer::new(&self.options.of_task(ctx).config()?)?,
                guarantee,
            ),
        };
        if self.options.pins_partition_count {
            writer.pin_partition_counts()?;
        }
        Ok(writer)
    }
}

impl<T: Record, S: KafkaRecordSerializer<T>> Sink<T> for KafkaSink<S> {
    type Committable = KafkaCommittable;
    type Writer = KafkaWriter<T, S>;
    type Committer = Async<OnThreads<KafkaCommitter>>;

    fn check(&self) -> Result<()> {
        self.options.check()?;
        self.serializer.check()
    }

    fn writer(&self, ctx: &OperatorContext) -> Result<Self::Writer> {
        // After scaling up, some tasks have no state to restore.
        let is_restored = ctx.state.as_ref().is_some_and(|state| state.is_restored());
        let start = if is_restored { Start::Restored(Vec::new()) } else { Start::Fresh };
        self.start(ctx, (start, Written::default()))
    }

    fn restore_writer(&self, ctx: &OperatorContext, state: Vec<Vec<u8>>) -> Result<Self::Writer> {
        self.start(ctx, restored(&state)?)
    }

    fn committer(&self, ctx: &OperatorContext) -> Result<Self::Committer> {
        let committer = KafkaCommitter(self.transactions::<T>(ctx, true)?);
        Ok(Async::new(OnThreads::new(committer, COMMITS_AT_ONCE)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(builder: KafkaSinkBuilder) -> String {
        let checked = builder.bootstrap_servers("127.0.0.1:9092").build().options.check();
        checked.map_or_else(|error| error.to_string(), |()| "taken".into())
    }

    #[test]
    fn settings_that_make_no_sense_are_refused_before_the_job_starts() {
        let once = || KafkaSink::builder().delivery_guarantee(DeliveryGuarantee::ExactlyOnce);
        assert!(refused(once()).contains("`transactional_id_prefix`"));
        let once = || once().transactional_id_prefix("orders");
        assert_eq!(refused(once()), "taken");
        assert!(refused(once().property("acks", "1")).contains("`acks=all`"));
        assert!(refused(once().property("transactional.id", "a")).contains("prefix"));
        assert!(refused(once().property("transaction.timeout.ms", "soon")).contains("'soon'"));
        assert_eq!(refused(KafkaSink::builder().property("acks", "1")), "taken");
    }

    #[test]
    fn defaults_give_way_to_what_is_set_under_any_name() {
        let config = |builder: KafkaSinkBuilder| builder.build().options.config().unwrap();
        let defaults = config(KafkaSink::builder());
        assert_eq!(defaults.get("enable.idempotence"), Some("true"));
        assert_eq!(defaults.get("message.timeout.ms"), Some("120000"));
        let set = config(KafkaSink::builder().property("delivery.timeout.ms", "5000").property("acks", "0"));
        assert_eq!((set.get("message.timeout.ms"), set.get("enable.idempotence")), (Some("5000"), None));
        let short = KafkaSink::builder().transaction_timeout(Duration::from_secs(30));
        assert_eq!(config(short.clone()).get("transaction.timeout.ms"), None);
        let short = config(short.delivery_guarantee(DeliveryGuarantee::ExactlyOnce));
        assert_eq!(short.get("message.timeout.ms"), Some("30000"));
    }
}
