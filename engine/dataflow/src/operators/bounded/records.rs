//! The records of a partition or of a key, as a function reads them.

use std::cell::Cell;
use std::collections::VecDeque;

use derive_where::derive_where;
use flott_schema::{Error, Result};

use crate::batch::NO_TIMESTAMP;

/// Records fetched at a time.
pub(super) const FETCHED: usize = 1024;

/// Supplies records in chunks.
pub(super) trait Fetch<T> {
    /// Appends the next records to `ready`, about [`FETCHED`]; none when there are no more.
    fn fetch(&mut self, ready: &mut VecDeque<(T, i64)>) -> Result<()>;
}

/// A single pass over the owned records of a partition or key. They may come from disk: only those the
/// function keeps stay in memory.
pub struct Records<'a, T> {
    reading: &'a mut Reading<T>,
    source: &'a mut dyn Fetch<T>,
    largest: &'a Cell<i64>,
    timestamp: i64,
}

/// Read state kept between function calls.
#[derive_where(Default)]
pub(super) struct Reading<T> {
    ready: VecDeque<(T, i64)>,
    /// Why the records ended early.
    failure: Option<Error>,
}

impl<T> Reading<T> {
    /// The records of `source`; `largest` tracks the largest timestamp returned.
    pub fn records<'a>(&'a mut self, source: &'a mut dyn Fetch<T>, largest: &'a Cell<i64>) -> Records<'a, T> {
        Records { reading: self, source, largest, timestamp: NO_TIMESTAMP }
    }

    /// Call after the function: returns the error that cut its input short, if any.
    pub fn failed(&mut self) -> Result<()> {
        self.failure.take().map_or(Ok(()), Err)
    }

    /// Call after the function: skips unread records, and reports errors like [`Self::failed`].
    pub fn finish(&mut self, source: &mut dyn Fetch<T>) -> Result<()> {
        self.failed()?;
        loop {
            self.ready.clear();
            source.fetch(&mut self.ready)?;
            if self.ready.is_empty() {
                return Ok(());
            }
        }
    }
}

impl<T> Records<'_, T> {
    /// The timestamp of the last record returned, in epoch milliseconds.
    pub fn timestamp(&self) -> Option<i64> {
        Some(self.timestamp).filter(|timestamp| *timestamp != NO_TIMESTAMP)
    }

    #[cold]
    fn fetch(&mut self) {
        if self.reading.failure.is_none() {
            self.reading.failure = self.source.fetch(&mut self.reading.ready).err();
        }
    }
}

impl<T> Iterator for Records<'_, T> {
    type Item = T;

    #[inline]
    fn next(&mut self) -> Option<T> {
        if self.reading.ready.is_empty() {
            self.fetch();
        }
        let (record, timestamp) = self.reading.ready.pop_front()?;
        self.timestamp = timestamp;
        self.largest.set(self.largest.get().max(timestamp));
        Some(record)
    }
}
