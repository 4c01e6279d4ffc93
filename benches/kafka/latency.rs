//! Topic-to-topic latency: from passing a record to the producer until a consumer of the output topic
//! receives it.

use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use rdkafka::Message;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use crate::Result;
use crate::bare::consumer;
use crate::broker::Broker;
use crate::order::{Order, now_us};
use crate::topic::Topic;
use crate::work::Work;

const EVENTS_PER_SECOND: u64 = 10_000;
/// Events are written in groups, a millisecond apart.
const TICK: Duration = Duration::from_millis(1);
/// Time to connect and warm up.
const WARM_UP: Duration = Duration::from_secs(5);
/// No record takes that long.
const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug)]
pub struct Latency {
    pub p50_ms: f64,
    pub p99_ms: f64,
    pub worst_ms: f64,
}

/// Measures a job between two topics or, without a job, writing and reading a single topic.
pub fn measure(broker: &Broker, with_job: bool, time: Duration) -> Result<Latency> {
    let place = |topic: &str| Topic { servers: broker.address.clone(), topic: topic.into() };
    let (from, to) = (place("paced"), place("paced-copies"));
    broker.create(&[&from.topic, &to.topic])?;
    let job = Work::CopyAtLeastOnce { from: from.clone(), to: to.clone(), ends: false };
    let running = with_job.then(|| job.start()).transpose()?;
    let latencies = thread::scope(|scope| {
        let writing = scope.spawn(|| write(broker, &from.topic, time).map_err(|error| error.to_string()));
        let latencies = read(if with_job { &to } else { &from }, time);
        writing.join().map_err(|_| "the writer panicked")??;
        latencies
    });
    drop(running);
    broker.delete(&[&from.topic, &to.topic])?;
    let mut latencies_us = latencies?;
    latencies_us.sort_unstable();
    let at = |share: f64| latencies_us[((latencies_us.len() - 1) as f64 * share) as usize] as f64 / 1e3;
    Ok(Latency { p50_ms: at(0.5), p99_ms: at(0.99), worst_ms: at(1.0) })
}

fn write(broker: &Broker, topic: &str, time: Duration) -> Result<()> {
    // Batch the records of a tick: one request per record would overload the broker.
    let producer: BaseProducer = broker.client().set("linger.ms", "1").create()?;
    let (began, mut id) = (Instant::now(), 0);
    let count = EVENTS_PER_SECOND * (WARM_UP + time).as_secs();
    while id < count {
        let due = (began.elapsed().as_secs_f64() * EVENTS_PER_SECOND as f64) as u64;
        while id < due.min(count) {
            let order = serde_json::to_string(&Order::new(id, now_us()))?;
            producer.send(BaseRecord::<(), str>::to(topic).payload(&order)).map_err(|(error, _)| error)?;
            id += 1;
        }
        producer.poll(Duration::ZERO);
        sleep(TICK);
    }
    producer.flush(PATIENCE)?;
    Ok(())
}

/// Record latencies in microseconds, excluding the warm-up.
fn read(from: &Topic, time: Duration) -> Result<Vec<u64>> {
    let consumer = consumer(from)?;
    let (first, count) = (EVENTS_PER_SECOND * WARM_UP.as_secs(), EVENTS_PER_SECOND * time.as_secs());
    let (began, mut latencies_us) = (Instant::now(), Vec::new());
    while (latencies_us.len() as u64) < count {
        if began.elapsed() > WARM_UP + time + PATIENCE {
            return Err(format!("{} of {count} records have arrived", latencies_us.len()).into());
        }
        let Some(Ok(message)) = consumer.poll(Duration::from_millis(100)) else { continue };
        let order: Order = serde_json::from_slice(message.payload().unwrap_or_default())?;
        if order.id >= first {
            latencies_us.push(now_us().saturating_sub(order.at_us));
        }
    }
    Ok(latencies_us)
}
