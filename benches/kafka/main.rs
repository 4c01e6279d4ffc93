//! Compares the Kafka connector with Flink and with the bare client, on the same broker and topics.
//!
//! `cargo bench -p flott-benches --features kafka --bench kafka [-- read|write|latency|memory]... [--millions
//! 10] [--rounds 3]` starts a broker, fills a topic with six-field JSON records, and prints the results next
//! to their targets. It needs JDK 17 and Maven, which fetches Kafka and Flink; Flink is skipped if
//! unavailable. Topics go in a temporary folder that is removed afterwards: 1.5 GB for ten million records,
//! and as much again for copies.
//!
//! The feature keeps the Kafka client out of other builds.

mod bare;
mod broker;
mod job;
mod latency;
mod order;
mod stall;
mod table;
mod topic;
mod work;

use std::time::Duration;

use clap::Parser;

use broker::Broker;
use table::{Row, Table, met};
use topic::Topic;
use work::{Sample, Work};

/// Applies to the whole process, including the bare loops.
#[global_allocator]
static ALLOCATOR: flott::MiMalloc = flott::MiMalloc;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const FLOTT: &str = "Flott";
const FLINK: &str = "Flink 2.3.0";
const LIMIT: &str = "rdkafka and serde_json";

#[derive(Parser)]
struct Options {
    /// read, write, latency, memory; default: all
    what: Vec<String>,
    /// Records in the topic, in millions.
    #[arg(long, default_value_t = 10)]
    millions: u64,
    /// Runs per measurement; the table shows medians.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Duration in seconds of the latency run, and of the sink broker's suspension.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Skips Flink.
    #[arg(long)]
    without_flink: bool,
    /// A single workload to run in this process.
    #[arg(long, hide = true)]
    work: Option<String>,
    /// Passed by cargo to every benchmark.
    #[arg(long, hide = true)]
    bench: bool,
}

fn main() -> Result<()> {
    let options = Options::parse();
    if let Some(work) = &options.work {
        println!("{}", serde_json::to_string(&serde_json::from_str::<Work>(work)?.run()?)?);
        return Ok(());
    }
    let is_wanted = |what: &str| options.what.is_empty() || options.what.iter().any(|one| one == what);
    println!("{}", table::machine());
    let broker = Broker::start()?;
    let orders = Topic { servers: broker.address.clone(), topic: "orders".into() };
    if is_wanted("read") || is_wanted("write") || is_wanted("memory") {
        broker.create(&[&orders.topic])?;
        order::fill(&broker, &orders.topic, options.count())?;
    }
    if is_wanted("read") {
        read(&options, &orders)?;
    }
    if is_wanted("write") {
        write(&options, &broker, &orders)?;
    }
    let time = Duration::from_secs(options.seconds);
    if is_wanted("latency") {
        println!("\nfrom topic to topic at 10,000 events a second, at least once: ms");
        for (name, with_job) in [("without a job, one topic", false), (FLOTT, true)] {
            let latency::Latency { p50_ms, p99_ms, worst_ms } = latency::measure(&broker, with_job, time)?;
            let verdict = if with_job { met("p99 < 10", p99_ms < 10.0) } else { String::new() };
            println!(
                "  {name:<28} p50 {p50_ms:>6.2}   p99 {p99_ms:>6.2}   worst {worst_ms:>6.2}   {verdict}"
            );
        }
    }
    if is_wanted("memory") {
        let stall::Memory { before_bytes, full_bytes, most_bytes, peak_bytes } =
            stall::measure(&orders, options.count(), time)?;
        let mb = |bytes: u64| bytes >> 20;
        println!("\nthe sink's broker is stopped for {} s: MB in memory", options.seconds);
        println!(
            "  before {}, after 5 s {}, most until it goes on {}, peak of the job {}   {}",
            mb(before_bytes),
            mb(full_bytes),
            mb(most_bytes),
            mb(peak_bytes),
            met("flat", most_bytes <= full_bytes + full_bytes / 50)
        );
    }
    Ok(())
}

impl Options {
    fn count(&self) -> u64 {
        self.millions * 1_000_000
    }

    /// Enough to warm up Flink's JIT compiler.
    fn warm_up(&self) -> u64 {
        self.count() / 5
    }

    fn flink(&self, from: &Topic, to: Option<Topic>) -> Option<Work> {
        (!self.without_flink).then(|| Work::Flink { from: from.clone(), to, warm_up: self.warm_up() })
    }

    /// Records a workload's result and its record count.
    fn note(&self, table: &mut Table, name: &'static str, work: &Work) -> Result<()> {
        let Some(sample) = work.measure()? else { return Ok(()) };
        if ![0, self.count()].contains(&sample.records) {
            return Err(format!("{name} has read {} of {} records", sample.records, self.count()).into());
        }
        table.note(name, Sample { records: self.count(), ..sample });
        Ok(())
    }
}

fn read(options: &Options, from: &Topic) -> Result<()> {
    let mut table = Table::default();
    for _ in 0..options.rounds {
        options.note(&mut table, "rdkafka, nothing parsed", &Work::Bare { from: from.clone() })?;
        options.note(&mut table, LIMIT, &Work::BareOrders { from: from.clone() })?;
        options.note(&mut table, FLOTT, &Work::Read { from: from.clone() })?;
        if let Some(flink) = options.flink(from, None) {
            options.note(&mut table, FLINK, &flink)?;
        }
    }
    println!("\nfrom a topic to a blackhole, {} M records of JSON", options.millions);
    table.print();
    let rate = |name| table.row(name).map(Row::per_cpu_second);
    targets(rate(FLOTT), rate(FLINK));
    if let (Some(flott), Some(limit)) = (rate(FLOTT), rate(LIMIT)) {
        println!(
            "  {}",
            met(&format!("{:.0} % of the limit, 85 %", flott / limit * 100.0), flott >= limit * 0.85)
        );
    }
    Ok(())
}

fn write(options: &Options, broker: &Broker, from: &Topic) -> Result<()> {
    let mut table = Table::default();
    let to = Topic { servers: broker.address.clone(), topic: "copies".into() };
    let flink = options.flink(from, Some(to.clone()));
    let flott = Work::Copy { from: from.clone(), to: to.clone() };
    for _ in 0..options.rounds {
        for (name, work) in [(FLOTT, Some(&flott)), (FLINK, flink.as_ref())] {
            let Some(work) = work else { continue };
            let topics = [to.topic.as_str(), "copies-warm-up"];
            broker.create(&topics)?;
            options.note(&mut table, name, work)?;
            let copied = bare::count(&to)?;
            if table.row(name).is_some() && copied != options.count() {
                return Err(format!("{name} has copied {copied} of {} records", options.count()).into());
            }
            broker.delete(&topics)?;
        }
    }
    println!(
        "\nfrom topic to topic, exactly once, a checkpoint every 10 s, {} M records of JSON",
        options.millions
    );
    table.print();
    let rate = |name| table.row(name).map(Row::per_cpu_second);
    targets(rate(FLOTT), rate(FLINK));
    Ok(())
}

fn targets(flott: Option<f64>, flink: Option<f64>) {
    if let (Some(flott), Some(flink)) = (flott, flink) {
        println!("  {}", met(&format!("{:.1} x Flink, 8 x", flott / flink), flott >= flink * 8.0));
    }
}
