//! Proves that the backend lacks a key, which saves a lookup of several microseconds.

use std::ops::Range;

use flott_dataflow::state::prefetch;

use crate::row::token::skip;

/// The maximum of each of the first parts of some keys. Ids and times grow, so new keys usually exceed it.
#[derive(Clone, Copy)]
pub struct Ceiling(pub [i64; 6]);

impl Default for Ceiling {
    fn default() -> Self {
        Ceiling([i64::MIN; 6])
    }
}

fn parts(mut key: &[u8]) -> impl Iterator<Item = i64> {
    std::iter::from_fn(move || (!key.is_empty()).then(|| skip(&mut key).unwrap_or(0)))
}

impl Ceiling {
    pub fn raise(&mut self, key: &[u8]) {
        self.0.iter_mut().zip(parts(key)).for_each(|(max, part)| *max = part.max(*max));
    }

    fn covers(&self, key: &[u8]) -> bool {
        self.0.iter().zip(parts(key)).all(|(max, part)| part <= *max)
    }
}

/// With so many percent of its bits set, a Bloom filter errs for about one key in a hundred, and for two in three.
const FULL_PERCENT: usize = 30;
const USELESS_PERCENT: usize = 90;

/// A Bloom filter with all bits of a key in one word.
struct Bloom {
    words: Vec<u64>,
    set_bits: usize,
}

impl Bloom {
    fn new(bytes: usize) -> Self {
        Bloom { words: vec![0; bytes / 8 + 1], set_bits: 0 }
    }

    #[inline]
    fn bits(&self, hash: u64) -> (usize, u64) {
        let word = ((u128::from(hash) * self.words.len() as u128) >> 64) as usize;
        (word, (0..4).fold(0, |bits, at| bits | 1 << (hash >> (6 * at) & 63)))
    }

    #[inline]
    fn may_have(&self, hash: u64) -> bool {
        let (word, bits) = self.bits(hash);
        self.words[word] & bits == bits
    }

    fn add(&mut self, hash: u64) {
        let (word, bits) = self.bits(hash);
        self.set_bits += (bits & !self.words[word]).count_ones() as usize;
        self.words[word] |= bits;
    }

    fn is_filled_to(&self, percent: usize) -> bool {
        self.set_bits * 100 >= self.words.len() * 64 * percent
    }
}

/// Covers the keys that only the backend has.
#[derive(Default)]
pub struct KeyFilter {
    /// Of the snapshot that the job started from.
    pub restored: Option<Ceiling>,
    evicted: Option<Ceiling>,
    /// Of the evicted keys. When the last is full, a larger one follows if there is room. Otherwise it fills up, and then all
    /// are dropped for good.
    blooms: Vec<Bloom>,
}

impl KeyFilter {
    /// Whether the backend has no key that the table lacks.
    pub fn is_empty(&self) -> bool {
        self.evicted.is_none() && self.restored.is_none()
    }

    pub fn bytes(&self) -> usize {
        self.blooms.iter().map(|bloom| size_of_val(&bloom.words[..])).sum()
    }

    #[inline]
    pub fn prefetch(&self, hash: u64) {
        self.blooms.iter().for_each(|bloom| prefetch(&bloom.words[bloom.bits(hash).0]));
    }

    /// Adds an evicted key. The filter begins with the least of `bytes`, and grows to the most.
    pub fn add(&mut self, hash: u64, key: &[u8], bytes: &Range<usize>) {
        if self.may_have(hash, key) {
            return;
        }
        match self.blooms.last() {
            None if self.evicted.is_none() => self.blooms.push(Bloom::new(bytes.start)),
            Some(last) if last.is_filled_to(USELESS_PERCENT) => self.blooms.clear(),
            Some(last) if last.is_filled_to(FULL_PERCENT) && 2 * self.bytes() <= bytes.end => {
                self.blooms.push(Bloom::new(bytes.end.min(4 * self.bytes()) - self.bytes()))
            }
            _ => {}
        }
        self.blooms.last_mut().into_iter().for_each(|last| last.add(hash));
        self.evicted.get_or_insert_default().raise(key);
    }

    #[inline]
    pub fn may_have(&self, hash: u64, key: &[u8]) -> bool {
        let passes_blooms = || self.blooms.is_empty() || self.blooms.iter().any(|bloom| bloom.may_have(hash));
        self.evicted.as_ref().is_some_and(|evicted| passes_blooms() && evicted.covers(key))
            || self.restored.as_ref().is_some_and(|restored| restored.covers(key))
    }
}

#[cfg(test)]
mod tests {
    use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

    use super::*;

    #[test]
    fn it_grows_within_its_limit_frees_what_is_useless_and_misses_no_key() {
        let hash = |number: u32| BuildHasherDefault::<DefaultHasher>::default().hash_one(number);
        let mut filter = KeyFilter::default();
        // Keys, KiB, and errors among a thousand others.
        for (keys, kib, errors) in
            [(500, 1, 0..20), (10_000, 16, 0..60), (20_000, 16, 0..200), (100_000, 0, 1000..1001)]
        {
            (0..keys).for_each(|number| filter.add(hash(number), &[], &(1 << 10..16 << 10)));
            assert!((0..keys).all(|number| filter.may_have(hash(number), &[])));
            let others = (keys..keys + 1000).filter(|number| filter.may_have(hash(*number), &[])).count();
            assert!(errors.contains(&others), "{others} at {keys} keys");
            assert_eq!((filter.bytes() >> 10, filter.is_empty()), (kib, false));
        }
    }
}
