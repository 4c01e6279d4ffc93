//! Sink throughput, compared with a plain `rdkafka` producer loop with the same settings. Run in release
//! mode, with a broker:
//!
//! ```sh
//! scripts/lib/kafka.sh start /tmp/kafka
//! cargo run --release -p flott-kafka --example write_rate -- 127.0.0.1:9092 [MILLION MESSAGES] [BYTES]
//! ```

use std::fs;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use flott_connectors::message::{MessageEncoder, Taken};
use flott_dataflow::batch::Batch;
use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
use flott_dataflow::sink::{Sink, SinkWriter};
use flott_kafka::sink::{KafkaSink, RecordSerializer};
use flott_schema::{Error, Result};
use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

const PARTITIONS: i32 = 4;
const ROUNDS: usize = 3;
const BATCH: usize = 1024;
/// The sink's settings.
const SETTINGS: [(&str, &str); 4] = [
    ("partitioner", "murmur2_random"),
    ("queue.buffering.max.kbytes", "32768"),
    ("enable.idempotence", "true"),
    ("delivery.report.only.error", "true"),
];

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let Some(address) = arguments.next() else {
        return Err(Error::configuration("usage: write_rate ADDRESS [MILLION MESSAGES] [BYTES]"));
    };
    let count = arguments.next().map_or(Ok(2), |word| word.parse::<usize>())? * 1_000_000;
    let bytes = arguments.next().map_or(Ok(150), |word| word.parse::<usize>())?;
    let topic = format!("rate-{}", std::process::id());
    let admin: rdkafka::admin::AdminClient<_> =
        ClientConfig::new().set("bootstrap.servers", &address).create()?;
    let new = rdkafka::admin::NewTopic::new(&topic, PARTITIONS, rdkafka::admin::TopicReplication::Fixed(1));
    let made = admin.create_topics([&new], &rdkafka::admin::AdminOptions::new());
    tokio::runtime::Builder::new_current_thread().build()?.block_on(made)?;
    println!("{:<12} {:>12} {:>16}", format!("{bytes} bytes"), "M/s", "M/CPU-second");
    for _ in 0..ROUNDS {
        measure("rdkafka", count, || bare(&address, &topic, count, bytes))?;
        measure("flott", count, || sink(&address, &topic, count, bytes))?;
    }
    Ok(())
}

fn measure(name: &str, count: usize, write: impl FnOnce() -> Result<()>) -> Result<()> {
    let (began, cpu) = (Instant::now(), cpu_seconds());
    write()?;
    let rate = |seconds: f64| count as f64 / seconds / 1e6;
    println!("{name:<12} {:>12.2} {:>16.2}", rate(began.elapsed().as_secs_f64()), rate(cpu_seconds() - cpu));
    Ok(())
}

/// CPU time of all threads, including the client's.
fn cpu_seconds() -> f64 {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
    fields.skip(11).take(2).filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() / 100.0
}

fn bare(address: &str, topic: &str, count: usize, bytes: usize) -> Result<()> {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", address);
    for (key, value) in SETTINGS {
        config.set(key, value);
    }
    let producer: BaseProducer = config.create()?;
    let value = vec![b'x'; bytes];
    for number in 0..count as u64 {
        let key = number.to_le_bytes();
        let mut record = BaseRecord::to(topic).key(&key).payload(&value);
        while let Err((_, again)) = producer.send(record) {
            std::thread::sleep(Duration::from_millis(2));
            record = again;
        }
    }
    producer.flush(Duration::from_secs(60))?;
    Ok(())
}

/// Encodes every record as this many bytes.
#[derive(Clone)]
struct Bytes(usize);

impl MessageEncoder<u64> for Bytes {
    fn encode(&mut self, _number: &u64, message: &mut Vec<u8>) -> Result<Taken> {
        message.resize(self.0, b'x');
        Ok(Taken::Yes)
    }
}

/// Drives the writer as a task would.
fn sink(address: &str, topic: &str, count: usize, bytes: usize) -> Result<()> {
    let serializer =
        RecordSerializer::new(topic, Bytes(bytes)).key(|number: &u64, key| key.extend(number.to_le_bytes()));
    let sink = KafkaSink::builder().bootstrap_servers(address).record_serializer(serializer).build();
    let task = TaskContext::new("rate", "rate", 0, 1, 128, Settings::default());
    let mut writer = Sink::<u64>::writer(&sink, &OperatorContext::new(Rc::new(task), "rate", "rate"))?;
    let mut cx = Context::from_waker(Waker::noop());
    let mut wait = |poll: &mut dyn FnMut(&mut Context<'_>) -> Result<Poll<()>>| -> Result<()> {
        while poll(&mut cx)?.is_pending() {
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(())
    };
    for first in (0..count as u64).step_by(BATCH) {
        writer.write(Batch::of((first..(first + BATCH as u64).min(count as u64)).collect()))?;
        wait(&mut |cx| writer.poll_ready(cx))?;
    }
    wait(&mut |cx| writer.poll_prepare(true, cx))?;
    writer.prepare_commit(true)?;
    writer.close()
}
