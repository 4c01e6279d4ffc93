//! `APPROX_COUNT_DISTINCT`: HyperLogLog with 2^14 registers, whose standard error is 0.8 %.
//!
//! The hash is Flink's, and so are the estimates for few and for many values. Between those, Flink corrects a bias from
//! tables, and this uses Ertl's estimator.
//!
//! A small state is a sorted list of registers, 32 bits each. A large one has a byte for each register, then the number of
//! registers with each value.

use flott_schema::Result;
use flott_types::Type;

use super::hash::xxh64;
use super::numbers::DistinctCount;
use super::words::{set_u32, u32_at};
use crate::aggregate::Aggregate;
use crate::aggregate::function::{Definition, Empty, Growth, Retraction};
use crate::row::float_of;
use crate::row::token::{put_int, take_bytes, take_int, take_wide};

pub const FUNCTIONS: &[Definition] = &[Definition {
    empty: Empty::Zero,
    growth: Growth::WithRetractions,
    retraction: Retraction::BySet(|_| Ok(Box::new(DistinctCount { is_nullable: false }))),
    ..Definition::new(
        "ApproxCountDistinct",
        &["APPROX_COUNT_DISTINCT"],
        |ty| (!ty.is_nested()).then_some(Type::BigInt),
        |call| Ok(Box::new(Sketch(call.argument_type.clone()))),
    )
}];

const BITS: u32 = 14;
const REGISTERS: usize = 1 << BITS;
/// The values that a register can have.
const RANKS: usize = 64 - BITS as usize + 2;
const DENSE_BYTES: usize = REGISTERS + 4 * RANKS;
const LISTED_MAX: usize = 1024;
/// Up to this estimate, the number of empty registers gives the better one.
const LINEAR_MAX: f64 = 11_500.0;
const SEED: u64 = 42;

/// The register and the value of each item of a list.
fn listed(state: &[u8]) -> impl Iterator<Item = (usize, u8)> {
    state
        .as_chunks()
        .0
        .iter()
        .map(|item| u32::from_le_bytes(*item))
        .map(|item| (item as usize >> 8, item as u8))
}

#[inline]
fn raise(state: &mut Vec<u8>, register: usize, rank: u8) {
    if state.len() == 4 * LISTED_MAX {
        let list = std::mem::replace(state, vec![0; DENSE_BYTES]);
        set_u32(state, REGISTERS, REGISTERS as u32);
        listed(&list).for_each(|(register, rank)| raise(state, register, rank));
    }
    if state.len() == DENSE_BYTES {
        if rank > state[register] {
            let old = std::mem::replace(&mut state[register], rank);
            for (at, by) in [(old, -1), (rank, 1)].map(|(rank, by)| (REGISTERS + 4 * usize::from(rank), by)) {
                let count = u32_at(state, at);
                set_u32(state, at, count.wrapping_add_signed(by));
            }
        }
        return;
    }
    match state.as_chunks().0.binary_search_by_key(&register, |item| u32::from_le_bytes(*item) as usize >> 8)
    {
        Ok(at) => state[4 * at] = state[4 * at].max(rank),
        Err(at) => _ = state.splice(4 * at..4 * at, ((register as u32) << 8 | u32::from(rank)).to_le_bytes()),
    }
}

/// What the empty registers add to the harmonic sum in Ertl's estimator, if they are this part of all.
fn sigma(mut part: f64) -> f64 {
    let (mut sum, mut weight) = (part, 1.0);
    loop {
        part *= part;
        if sum + part * weight == sum {
            return sum;
        }
        (sum, weight) = (sum + part * weight, 2.0 * weight);
    }
}

pub struct Sketch(pub Type);

impl Aggregate for Sketch {
    #[inline]
    fn add(&self, state: &mut Vec<u8>, mut value: &[u8]) -> Result<()> {
        let value = &mut value;
        let hash = match self.0 {
            Type::String | Type::Bytes => xxh64(take_bytes(value), SEED),
            Type::Decimal(..=18, _) => xxh64(&(take_wide(value) as i64).to_le_bytes(), SEED),
            Type::Decimal(..) => {
                // The shortest two's complement.
                let number = take_wide(value);
                let unused = ((number ^ number >> 127).leading_zeros() as usize - 1) / 8;
                xxh64(&number.to_be_bytes()[unused..], SEED)
            }
            Type::Float => xxh64(&(float_of(take_int(value)) as f32 + 0.0).to_le_bytes(), SEED),
            Type::Double => xxh64(&(float_of(take_int(value)) + 0.0).to_le_bytes(), SEED),
            Type::TinyInt | Type::SmallInt | Type::Int => {
                xxh64(&(take_int(value) as i32).to_le_bytes(), SEED)
            }
            _ => xxh64(&take_int(value).to_le_bytes(), SEED),
        };
        let rank = (hash << BITS | 1 << (BITS - 1)).leading_zeros() + 1;
        raise(state, (hash >> (64 - BITS)) as usize, rank as u8);
        Ok(())
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        if later.len() == DENSE_BYTES {
            let used = later[..REGISTERS].iter().enumerate().filter(|(_, rank)| **rank > 0);
            used.for_each(|(register, rank)| raise(state, register, *rank));
        } else {
            listed(later).for_each(|(register, rank)| raise(state, register, rank));
        }
        Ok(())
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        let (all, is_dense) = (REGISTERS as f64, state.len() == DENSE_BYTES);
        let with_rank = |rank: usize| f64::from(u32_at(state, REGISTERS + 4 * rank));
        let empty = if is_dense { with_rank(0) } else { all - (state.len() / 4) as f64 };
        let mut estimate = all * (all / empty).ln();
        if estimate > LINEAR_MAX {
            let sum: f64 = (1..RANKS).map(|rank| with_rank(rank) / (1u64 << rank) as f64).sum();
            let scale = 0.7213 / (1.0 + 1.079 / all) * all * all;
            estimate = scale / (sum + empty);
            if estimate < 5.0 * all {
                estimate = scale / (sum + all * sigma(empty / all));
            }
        }
        put_int(estimate.round() as i64, to);
        Ok(())
    }
}
