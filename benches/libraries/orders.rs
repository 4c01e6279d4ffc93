//! The input of the message formats: one batch of orders.

use flott_connectors::message::{MessageDecoder, MessageEncoder};
use serde::{Deserialize, Serialize};

pub const COUNT: usize = 4096;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Order {
    id: i64,
    customer: String,
    page: String,
    price: f64,
    coupon: Option<i32>,
    at: i64,
    lines: Vec<Line>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Line {
    item: String,
    quantity: i32,
}

/// A number below `limit` that looks random, and is the same in every run.
pub fn scattered(row: usize, column: u64, limit: u64) -> i64 {
    let mix = |bits: u64| (bits ^ (bits >> 31)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((mix(mix(mix(row as u64 + 1) ^ column)) >> 16) % limit) as i64
}

pub fn orders() -> Vec<Order> {
    let order = |row: usize| Order {
        id: row as i64,
        customer: format!("customer-{}", scattered(row, 1, 100_000)),
        page: format!("/page/{}", scattered(row, 2, 500)),
        price: scattered(row, 3, 10_000) as f64 / 100.0,
        coupon: (scattered(row, 4, 10) > 0).then_some(row as i32),
        at: 1_700_000_000_000 + row as i64,
        lines: (1..=scattered(row, 5, 4) as i32)
            .map(|quantity| Line { item: format!("item-{row}"), quantity })
            .collect(),
    };
    (0..COUNT).map(order).collect()
}

pub fn decode<D: MessageDecoder>(decoder: &mut D, messages: &[Vec<u8>]) -> Vec<D::Record> {
    let mut records = Vec::with_capacity(messages.len());
    for message in messages {
        let _ = decoder.decode(message, &mut records).unwrap();
    }
    records
}

/// The messages that `write` makes, one after another.
pub fn joined<T, R>(records: &[T], mut write: impl FnMut(&T, &mut Vec<u8>) -> R) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(records.len() * 128);
    for record in records {
        write(record, &mut bytes);
    }
    bytes
}

pub fn encode<T>(encoder: &mut impl MessageEncoder<T>, records: &[T]) -> Vec<u8> {
    joined(records, |record, bytes| encoder.encode(record, bytes).unwrap())
}

pub fn messages<T>(encoder: &mut impl MessageEncoder<T>, records: &[T]) -> Vec<Vec<u8>> {
    records.chunks(1).map(|one| encode(encoder, one)).collect()
}
