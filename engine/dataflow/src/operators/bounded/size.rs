//! Estimates of the memory size of records.

use std::marker::PhantomData;

use derive_where::derive_where;
use serde::Serialize;

use crate::codec::encode_value;

/// One in this many values is measured.
const SAMPLED: u32 = 32;

/// Number of values measured per slice.
pub const SAMPLED_OF_SLICE: usize = 8;

/// A value's heap memory, estimated from its encoded size. `None` if encoding fails; that error is reported
/// when the value must really be encoded.
fn owned_bytes<T: Serialize>(value: &T, encoded: &mut Vec<u8>) -> Option<usize> {
    encoded.clear();
    encode_value(value, encoded).ok()?;
    // Doubled for spare capacity, allocator overhead and integers that encode shorter.
    Some(encoded.len() * 2)
}

/// The mean heap bytes of `values`, from a small, evenly spaced sample. Vary `turn` between calls to sample
/// different values. Free for types without heap memory.
pub fn mean_owned_bytes<T: Serialize>(values: &[T], turn: usize) -> usize {
    if values.is_empty() || !std::mem::needs_drop::<T>() {
        return 0;
    }
    let step = values.len().div_ceil(SAMPLED_OF_SLICE);
    mean_owned_bytes_of(values.iter().skip(turn % step).step_by(step))
}

/// The mean heap bytes of `values`, measuring all of them.
pub fn mean_owned_bytes_of<'a, T: Serialize + 'a>(values: impl Iterator<Item = &'a T>) -> usize {
    if !std::mem::needs_drop::<T>() {
        return 0;
    }
    let mut encoded = Vec::new();
    let (mut sum, mut count) = (0, 0);
    for value in values {
        if let Some(bytes) = owned_bytes(value, &mut encoded) {
            sum += bytes;
            count += 1;
        }
    }
    sum.checked_div(count).unwrap_or(0)
}

/// Estimates the memory of values: inline size, plus heap size from the encoded size of a sample. Types
/// without heap memory are never sampled.
#[derive_where(Default)]
pub struct SizeEstimate<T> {
    owned_bytes: usize,
    until_sample: u32,
    encoded: Vec<u8>,
    value: PhantomData<fn(T)>,
}

impl<T: Serialize> SizeEstimate<T> {
    /// Observes a value, so that the mean tracks the input.
    #[inline]
    pub fn observe(&mut self, value: &T) {
        if !std::mem::needs_drop::<T>() {
            return;
        }
        match self.until_sample {
            0 => self.sample(value),
            _ => self.until_sample -= 1,
        }
    }

    /// The mean size of recent values, bytes.
    #[inline]
    pub fn mean_bytes(&self) -> usize {
        size_of::<T>() + self.owned_bytes
    }

    /// Observes a value and returns the mean size.
    #[inline]
    pub fn of(&mut self, value: &T) -> usize {
        self.observe(value);
        self.mean_bytes()
    }

    #[cold]
    fn sample(&mut self, value: &T) {
        self.until_sample = SAMPLED - 1;
        if let Some(owned_bytes) = owned_bytes(value, &mut self.encoded) {
            self.owned_bytes =
                if self.owned_bytes == 0 { owned_bytes } else { (self.owned_bytes * 3 + owned_bytes) / 4 };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_own_memory_count_for_more_than_their_own_size() {
        let mut plain = SizeEstimate::<(u64, u32)>::default();
        assert_eq!(plain.of(&(1, 2)), size_of::<(u64, u32)>());
        let mut owning = SizeEstimate::<String>::default();
        let text = "x".repeat(1000);
        assert!((2000..2100).contains(&owning.of(&text)), "{}", owning.mean_bytes());
        let short = String::new();
        (0..SAMPLED * 40).for_each(|_| owning.observe(&short));
        assert!(owning.mean_bytes() < 100, "the mean follows: {}", owning.mean_bytes());
    }

    #[test]
    fn the_mean_of_a_slice_comes_from_values_spread_over_it() {
        assert_eq!(mean_owned_bytes(&[1u64, 2, 3], 0), 0);
        assert_eq!(mean_owned_bytes::<String>(&[], 0), 0);
        let half: Vec<String> = (0..1000).map(|n| "x".repeat(if n < 500 { 0 } else { 1000 })).collect();
        for turn in [0, 1, 124, 125, 7777] {
            assert!((900..1100).contains(&mean_owned_bytes(&half, turn)), "turn {turn}");
        }
        let alternating: Vec<String> = (0..16).map(|n| "x".repeat(n % 2 * 1000)).collect();
        assert!(mean_owned_bytes(&alternating, 0) < 10);
        assert!(mean_owned_bytes(&alternating, 1) > 2000, "another turn looks at others");
    }
}
