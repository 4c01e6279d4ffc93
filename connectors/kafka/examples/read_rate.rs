//! Source throughput, compared with a plain `rdkafka` consumer loop. Run in release mode, with a broker:
//!
//! ```sh
//! scripts/lib/kafka.sh start /tmp/kafka
//! cargo run --release -p flott-kafka --example read_rate -- 127.0.0.1:9092 [MILLION MESSAGES] [BYTES]
//! ```

use std::fs;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::{Duration, Instant};

use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
use flott_dataflow::source::{ReaderInfo, Source, SourceReader, SplitEnumerator, SplitRead};
use flott_kafka::source::{KafkaSource, Message, OffsetsInitializer, from_fn};
use flott_schema::{Error, Result};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientConfig, Message as _, Offset, TopicPartitionList};

const PARTITIONS: i32 = 4;
const ROUNDS: usize = 3;

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let Some(address) = arguments.next() else {
        return Err(Error::configuration("usage: read_rate ADDRESS [MILLION MESSAGES] [BYTES]"));
    };
    let count = arguments.next().map_or(Ok(2), |word| word.parse::<usize>())? * 1_000_000;
    let bytes = arguments.next().map_or(Ok(150), |word| word.parse::<usize>())?;
    let topic = format!("rate-{}", std::process::id());
    fill(&address, &topic, count, bytes)?;
    println!("{:<12} {:>12} {:>16}", format!("{bytes} bytes"), "M/s", "M/CPU-second");
    for _ in 0..ROUNDS {
        measure("rdkafka", count, || bare(&address, &topic))?;
        measure("flott", count, || source(&address, &topic))?;
    }
    Ok(())
}

fn fill(address: &str, topic: &str, count: usize, bytes: usize) -> Result<()> {
    let producer: BaseProducer = ClientConfig::new()
        .set("bootstrap.servers", address)
        .set("allow.auto.create.topics", "true")
        .create()?;
    let admin: rdkafka::admin::AdminClient<_> =
        ClientConfig::new().set("bootstrap.servers", address).create()?;
    let new = rdkafka::admin::NewTopic::new(topic, PARTITIONS, rdkafka::admin::TopicReplication::Fixed(1));
    let made = admin.create_topics([&new], &rdkafka::admin::AdminOptions::new());
    tokio::runtime::Builder::new_current_thread().build()?.block_on(made)?;
    let value = "x".repeat(bytes);
    for number in 0..count {
        let mut record =
            BaseRecord::<(), str>::to(topic).partition(number as i32 % PARTITIONS).payload(&value);
        while let Err((_, again)) = producer.send(record) {
            producer.poll(Duration::from_millis(10));
            record = again;
        }
    }
    producer.flush(Duration::from_secs(60))?;
    Ok(())
}

fn measure(name: &str, count: usize, read: impl FnOnce() -> Result<usize>) -> Result<()> {
    let (began, cpu) = (Instant::now(), cpu_seconds());
    assert_eq!(read()?, count, "messages of {name}");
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

fn bare(address: &str, topic: &str) -> Result<usize> {
    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", address)
        .set("group.id", "bare")
        .set("enable.auto.commit", "false")
        .set("enable.partition.eof", "true")
        .create()?;
    let mut assignment = TopicPartitionList::new();
    for partition in 0..PARTITIONS {
        assignment.add_partition_offset(topic, partition, Offset::Beginning)?;
    }
    consumer.assign(&assignment)?;
    let (mut count, mut bytes, mut ended) = (0, 0, 0);
    while ended < PARTITIONS {
        match consumer.poll(Duration::from_secs(1)) {
            Some(Ok(message)) => {
                count += 1;
                bytes += message.payload().map_or(0, <[u8]>::len);
            }
            Some(Err(KafkaError::PartitionEOF(_))) => ended += 1,
            Some(Err(error)) => return Err(error.into()),
            None => {}
        }
    }
    assert!(bytes > 0);
    Ok(count)
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Drives the reader as a task would.
fn source(address: &str, topic: &str) -> Result<usize> {
    let lengths = from_fn(|message: &Message<'_>| Ok(Some(message.value.map_or(0, <[u8]>::len) as u64)));
    let source = KafkaSource::builder()
        .bootstrap_servers(address)
        .topics([topic])
        .bounded(OffsetsInitializer::latest())
        .deserializer(lengths)
        .build();
    let mut enumerator = source.enumerator(1)?;
    if let Some(mut discovery) = enumerator.discovery() {
        enumerator.discovered(discovery.look()?)?;
    }
    let task = TaskContext::new("rate", "rate", 0, 1, 128, Settings::default());
    let mut reader = source.reader(&OperatorContext::new(Rc::new(task), "rate", "rate"))?;
    for split in enumerator.assign(&ReaderInfo::new(0, true, &[0]))?.splits {
        reader.add_split(split)?;
    }
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    let mut cx = Context::from_waker(&waker);
    let (mut count, mut bytes) = (0, 0);
    loop {
        match reader.read_split(1024, &mut cx)? {
            Poll::Ready(SplitRead::Batch(_, batch)) => {
                count += batch.len();
                bytes += batch.records.iter().sum::<u64>();
            }
            Poll::Ready(SplitRead::AllRead) => break,
            Poll::Ready(_) => {}
            Poll::Pending => std::thread::park_timeout(Duration::from_secs(1)),
        }
    }
    assert!(bytes > 0);
    reader.close()?;
    Ok(count)
}
