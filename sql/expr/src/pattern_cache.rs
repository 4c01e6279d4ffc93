//! Keeps the patterns of a column compiled from batch to batch, such as the rules of a joined table.

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;
use std::sync::{Arc, Mutex};

use flott_schema::sync::lock;

/// For one call in one task.
const PATTERNS_MAX: usize = 5_000;
const TEXT_BYTES_MAX: usize = 1 << 20;
const SEEN_MAX: usize = 8 * PATTERNS_MAX;

/// The caches of one call that no task is using.
pub(crate) type Pool<P> = Mutex<Vec<PatternCache<P>>>;

/// A text, and its pattern if it is valid.
type Entry<P> = (Arc<str>, Option<P>);

pub(crate) struct PatternCache<P> {
    entries: Vec<Entry<P>>,
    places: HashMap<Arc<str>, usize>,
    text_bytes: usize,
    /// Hashes of texts. Only one that recurs is kept, since a query may build another pattern for each row.
    seen: HashSet<u64>,
    /// The last one that was not kept.
    passing: Option<Entry<P>>,
    evictions: u64,
}

impl<P> Default for PatternCache<P> {
    fn default() -> Self {
        let (entries, places, seen) = Default::default();
        PatternCache { entries, places, text_bytes: 0, seen, passing: None, evictions: 0 }
    }
}

impl<P> PatternCache<P> {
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
        while self.entries.len() >= PATTERNS_MAX || self.text_bytes > TEXT_BYTES_MAX {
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

    /// How many patterns were compiled, and how many are kept.
    fn after(batches: usize, patterns: usize, width: usize) -> (usize, usize) {
        let (pool, mut compiled) = (Pool::default(), 0);
        for _ in 0..batches {
            let mut borrowed = Borrowed::of(Some(&pool));
            for at in 0..patterns {
                let compile = || {
                    compiled += 1;
                    Some(at)
                };
                assert_eq!(borrowed.cache.get(&format!("{at:width$}"), compile), Some(&at));
            }
        }
        (compiled, pool.into_inner().unwrap()[0].entries.len())
    }

    #[test]
    fn patterns_that_recur_are_kept_within_the_limits() {
        assert_eq!(after(1, 1000, 0), (1000, 0));
        assert_eq!(after(10, 1000, 0), (1999, 999));
        assert_eq!(after(3, 100, 1 << 15).1, 32);
        let (compiled, kept) = after(10, PATTERNS_MAX + 100, 0);
        assert!(compiled < 3 * PATTERNS_MAX && kept == PATTERNS_MAX, "{compiled}, {kept}");
    }
}
