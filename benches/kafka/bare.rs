//! Bare client loops: the baseline for the engines.

use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::{ClientConfig, Message, Offset, TopicPartitionList};

use crate::Result;
use crate::broker::PARTITIONS;
use crate::order::Order;
use crate::topic::Topic;

/// The same settings as Flott's source. With its defaults, the client pauses whenever its queue fills.
const SETTINGS: [(&str, &str); 7] = [
    ("group.id", "bare"),
    ("enable.auto.commit", "false"),
    ("enable.partition.eof", "true"),
    ("isolation.level", "read_committed"),
    ("queued.max.messages.kbytes", "16384"),
    ("queued.min.messages", "50000"),
    ("fetch.queue.backoff.ms", "5"),
];

/// A consumer of a whole topic.
pub fn consumer(from: &Topic) -> Result<BaseConsumer> {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", &from.servers);
    for (key, value) in SETTINGS {
        config.set(key, value);
    }
    let consumer: BaseConsumer = config.create()?;
    let mut assignment = TopicPartitionList::new();
    for partition in 0..PARTITIONS {
        assignment.add_partition_offset(&from.topic, partition, Offset::Beginning)?;
    }
    consumer.assign(&assignment)?;
    Ok(consumer)
}

/// Reads a topic to its end; returns the sum of `take` over its messages.
pub fn read(from: &Topic, take: impl Fn(&[u8]) -> Result<u64>) -> Result<u64> {
    let consumer = consumer(from)?;
    let (mut sum, mut ended) = (0u64, 0);
    while ended < PARTITIONS {
        match consumer.poll(Duration::from_secs(1)) {
            Some(Ok(message)) => sum = sum.wrapping_add(take(message.payload().unwrap_or_default())?),
            Some(Err(KafkaError::PartitionEOF(_))) => ended += 1,
            Some(Err(error)) => return Err(error.into()),
            None => {}
        }
    }
    Ok(sum)
}

/// Counts a topic's messages.
pub fn count(from: &Topic) -> Result<u64> {
    read(from, |message| Ok(u64::from(!message.is_empty())))
}

/// Counts the messages that parse as orders.
pub fn count_orders(from: &Topic) -> Result<u64> {
    read(from, |message| {
        let order: Order = serde_json::from_slice(message)?;
        Ok(u64::from(order.count > 0))
    })
}
