//! Messages decoded and encoded per second on one core, by format. Run in release mode:
//!
//! `cargo run --release -p flott-connectors --example format_rate [MILLION MESSAGES]`
//!
//! A record has six fields: two integers, two strings, a float and a bool. Time is CPU time, and includes
//! dropping the records.

use std::time::Duration;

use flott_connectors::change::{Change, ChangeMessages};
use flott_connectors::csv::CsvMessages;
use flott_connectors::json::JsonMessages;
use flott_connectors::message::{MessageDecoder, MessageEncoder, MessageFormat};
use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};

/// Messages prepared before timing starts, and decoded repeatedly.
const MESSAGES: usize = 1000;

#[derive(Clone, Serialize, Deserialize)]
struct Order {
    id: u64,
    customer: String,
    item: String,
    price: f64,
    count: u32,
    paid: bool,
}

fn order(id: u64) -> Order {
    let (customer, item) = (format!("customer {}", id % 1000), format!("item-{}", id % 77));
    Order { id, customer, item, price: id as f64 / 7.0, count: id as u32 % 9, paid: id.is_multiple_of(2) }
}

fn main() -> Result<()> {
    let millions: usize = match std::env::args().nth(1) {
        Some(word) => word.parse()?,
        None => 2,
    };
    let rounds = millions * 1_000_000 / MESSAGES;
    println!("{:<12} {:>12} {:>12} {:>8}", "million/s", "decoded", "encoded", "bytes");
    let orders: Vec<Order> = (0..MESSAGES as u64).map(order).collect();
    measure("JSON", JsonMessages::<Order>::new(), &orders, rounds)?;
    measure("CSV", CsvMessages::<Order>::new(), &orders, rounds)?;
    let changes: Vec<Change<Order>> =
        orders.into_iter().map(|order| Change::insert(order).at(1_700_000_000_000)).collect();
    measure("Debezium", ChangeMessages::debezium(), &changes, rounds)?;
    measure("Canal", ChangeMessages::canal(), &changes, rounds)
}

fn measure<F>(name: &str, mut format: F, records: &[F::Record], rounds: usize) -> Result<()>
where
    F: MessageFormat + MessageEncoder<F::Record>,
{
    let mut messages = Vec::new();
    for record in records {
        let mut message = Vec::new();
        format.encode(record, &mut message)?;
        messages.push(message);
    }
    let (mut decoder, mut decoded) = (format.decoder()?, Vec::with_capacity(MESSAGES));
    let begin = processor_time()?;
    for _ in 0..rounds {
        for message in &messages {
            decoder.decode(message, &mut decoded).map_err(|why| Error::internal(why.0))?;
        }
        decoded.clear();
    }
    let between = processor_time()?;
    let mut message = Vec::new();
    for _ in 0..rounds {
        for record in records {
            message.clear();
            format.encode(record, &mut message)?;
        }
    }
    let end = processor_time()?;
    let rate = |time: Duration| (rounds * MESSAGES) as f64 / time.as_secs_f64() / 1e6;
    let bytes = messages.iter().map(Vec::len).sum::<usize>() / messages.len();
    println!("{name:<12} {:>12.2} {:>12.2} {bytes:>8}", rate(between - begin), rate(end - between));
    Ok(())
}

/// CPU time of this process, at 10 ms resolution.
fn processor_time() -> Result<Duration> {
    let path = "/proc/self/stat";
    let text = std::fs::read_to_string(path).map_err(|error| Error::io(path, error))?;
    // User and system time are fields 12 and 13 after the name, which may contain spaces.
    let fields = text.rsplit_once(')').map_or("", |(_, fields)| fields).split_whitespace();
    let ticks: u64 = fields.skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum();
    Ok(Duration::from_millis(ticks * 10))
}
