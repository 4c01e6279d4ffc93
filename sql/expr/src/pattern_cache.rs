//! Keeps the patterns of a column compiled from batch to batch, such as the rules of a joined table.

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;
use std::sync::{Arc, Mutex};

use flott_schema::sync::lock;
use regex::{Regex, RegexBuilder};

use crate::kernel::Pattern;

/// The size of a compiled regular expression that counts as one pattern.
const PATTERN_BYTES: usize = 32 << 10;
/// Of a regular expression of up to 512 KiB, and of one up to the crate's usual limit.
pub(crate) const LARGE_WEIGHT: usize = 16;
const LARGEST_WEIGHT: usize = 320;
/// For one call in one task, by [`Pattern::weight`].
const PATTERNS_MAX: usize = 5_000;
const TEXT_BYTES_MAX: usize = 1 << 20;
const SEEN_MAX: usize = 8 * PATTERNS_MAX;

/// The caches of one call that no task is using.
pub(crate) type Pool<P> = Mutex<Vec<PatternCache<P>>>;

/// A text, and its pattern if it is valid.
type Entry<P> = (Arc<str>, Option<P>);

fn weight<P: Pattern>((_, pattern): &Entry<P>) -> usize {
    pattern.as_ref().map_or(1, P::weight)
}

/// Compiles a regular expression, and weighs it. The crate tells a size only by refusing it.
pub(crate) fn weighed_regex(text: &str) -> Result<(Regex, usize), regex::Error> {
    let within = |weight| Ok((RegexBuilder::new(text).size_limit(weight * PATTERN_BYTES).build()?, weight));
    within(1).or_else(|_: regex::Error| within(LARGE_WEIGHT)).or_else(|_| within(LARGEST_WEIGHT))
}

pub(crate) struct PatternCache<P> {
    entries: Vec<Entry<P>>,
    places: HashMap<Arc<str>, usize>,
    text_bytes: usize,
    weight: usize,
    /// Hashes of texts. Only one that recurs is kept, since a query may build another pattern for each row.
    seen: HashSet<u64>,
    /// The last one that was not kept.
    passing: Option<Entry<P>>,
    evictions: u64,
}

impl<P> Default for PatternCache<P> {
    fn default() -> Self {
        let (entries, places, seen) = Default::default();
        PatternCache { entries, places, text_bytes: 0, weight: 0, seen, passing: None, evictions: 0 }
    }
}

impl<P: Pattern> PatternCache<P> {
    pub fn get(&mut self, text: &str, compile: impl FnOnce() -> Option<P>) -> Option<&P> {
        if let Some(at) = self.places.get(text) {
            return self.entries[*at].1.as_ref();
        }
        if self.passing.as_ref().is_some_and(|(own, _)| **own == *text) {
            return self.passing.as_ref()?.1.as_ref();
        }
        let entry = (Arc::from(text), compile());
        if self.seen.len() >= SEEN_MAX {
            self.seen.clear();
        }
        if self.seen.insert(self.places.hasher().hash_one(text)) || text.len() > TEXT_BYTES_MAX {
            return self.passing.insert(entry).1.as_ref();
        }
        self.text_bytes += text.len();
        self.weight += weight(&entry);
        while self.weight > PATTERNS_MAX || self.text_bytes > TEXT_BYTES_MAX {
            self.evict();
        }
        self.places.insert(entry.0.clone(), self.entries.len());
        self.entries.push(entry);
        self.entries.last()?.1.as_ref()
    }

    /// At random: a join repeats its rules in a cycle, in which the oldest is needed next.
    fn evict(&mut self) {
        self.evictions += 1;
        let at = self.places.hasher().hash_one(self.evictions) as usize % self.entries.len();
        self.weight -= weight(&self.entries[at]);
        let (text, _) = self.entries.swap_remove(at);
        self.text_bytes -= text.len();
        self.places.remove(&text);
        self.places.extend(self.entries.get(at).map(|(moved, _)| (moved.clone(), at)));
    }
}

/// A cache that returns to its pool after a batch.
pub(crate) struct Borrowed<'a, P> {
    pub cache: PatternCache<P>,
    pool: Option<&'a Pool<P>>,
}

impl<'a, P> Borrowed<'a, P> {
    pub fn of(pool: Option<&'a Pool<P>>) -> Self {
        Borrowed { cache: pool.and_then(|pool| lock(pool).pop()).unwrap_or_default(), pool }
    }
}

impl<P> Drop for Borrowed<'_, P> {
    fn drop(&mut self) {
        if let Some(pool) = self.pool {
            lock(pool).push(std::mem::take(&mut self.cache));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Numbered {
        number: usize,
        weight: usize,
    }

    impl Pattern for Numbered {
        fn compile(_: &str, _: &[crate::Expr]) -> Result<Self, flott_schema::Error> {
            unreachable!("the tests compile it")
        }

        fn weight(&self) -> usize {
            self.weight
        }
    }

    /// How many patterns were compiled, and how many are kept.
    fn after(batches: usize, patterns: usize, width: usize, weight: usize) -> (usize, usize) {
        let (pool, mut compiled) = (Pool::default(), 0);
        for _ in 0..batches {
            let mut borrowed = Borrowed::of(Some(&pool));
            for at in 0..patterns {
                let compile = || {
                    compiled += 1;
                    Some(Numbered { number: at, weight })
                };
                assert_eq!(borrowed.cache.get(&format!("{at:width$}"), compile).unwrap().number, at);
            }
        }
        (compiled, pool.into_inner().unwrap()[0].entries.len())
    }

    #[test]
    fn patterns_that_recur_are_kept_within_the_limits() {
        assert_eq!(after(1, 1000, 0, 1), (1000, 0));
        assert_eq!(after(10, 1000, 0, 1), (1999, 999));
        assert_eq!(after(3, 100, 1 << 15, 1).1, 32);
        assert_eq!(after(3, 100, 0, LARGEST_WEIGHT).1, 15);
        let (compiled, kept) = after(10, PATTERNS_MAX + 100, 0, 1);
        assert!(compiled < 3 * PATTERNS_MAX && kept == PATTERNS_MAX, "{compiled}, {kept}");
    }

    #[test]
    fn a_short_text_may_compile_to_a_heavy_pattern() {
        let weights = [r"^user-7/[a-z]+\.html$", r"\p{L}{3}", r"\p{L}{1,60}"];
        assert_eq!(weights.map(|text| weighed_regex(text).unwrap().1), [1, LARGE_WEIGHT, LARGEST_WEIGHT]);
    }
}
