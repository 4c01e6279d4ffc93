//! The record in all topics: JSON with six fields, about 150 bytes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use serde::{Deserialize, Serialize};

use crate::Result;
use crate::broker::{Broker, PARTITIONS};

#[derive(Clone, Serialize, Deserialize)]
pub struct Order {
    pub id: u64,
    /// Creation time, in epoch microseconds.
    pub at_us: u64,
    pub customer: String,
    pub item: String,
    pub price: f64,
    pub count: u32,
}

impl Order {
    pub fn new(id: u64, at_us: u64) -> Self {
        let customer = format!("customer-{:06}", id.wrapping_mul(7919) % 1_000_000);
        let item = format!("stainless steel bottle, {} ml", 250 + id % 75 * 10);
        Order {
            id,
            at_us,
            customer,
            item,
            price: (id * 37 % 100_000) as f64 / 100.0,
            count: id as u32 % 9 + 1,
        }
    }
}

pub fn now_us() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_micros() as u64)
}

/// Writes orders 0 to `count` to a topic, round-robin across partitions.
pub fn fill(broker: &Broker, topic: &str, count: u64) -> Result<()> {
    let producer: BaseProducer = broker.client().set("queue.buffering.max.kbytes", "65536").create()?;
    let (began_us, mut text) = (now_us(), Vec::new());
    for id in 0..count {
        text.clear();
        serde_json::to_writer(&mut text, &Order::new(id, began_us + id))?;
        let mut record =
            BaseRecord::<(), [u8]>::to(topic).partition((id % PARTITIONS as u64) as i32).payload(&text);
        while let Err((_, again)) = producer.send(record) {
            producer.poll(Duration::from_millis(10));
            record = again;
        }
    }
    producer.flush(Duration::from_secs(60))?;
    Ok(())
}
