//! Tracks the watermark of one stream or split.

use super::WatermarkGenerator;
use crate::batch::{Batch, NO_TIMESTAMP};

/// A watermark generator and its progress.
pub(crate) struct Marks<T> {
    generator: Box<dyn WatermarkGenerator<T>>,
    /// The largest timestamp, for generators bounded by it.
    largest: i64,
    /// The largest watermark triggered directly by a record.
    punctuated: i64,
    restored: i64,
}

impl<T> Marks<T> {
    pub fn new(generator: Box<dyn WatermarkGenerator<T>>) -> Self {
        Marks { generator, largest: NO_TIMESTAMP, punctuated: i64::MIN, restored: i64::MIN }
    }

    /// Observes a batch. Returns the largest watermark that records have triggered so far.
    #[inline]
    pub fn see(&mut self, batch: &Batch<T>) -> i64 {
        if self.generator.bounded_by().is_some() {
            self.largest = self.largest.max(batch.timestamps.max(batch.len()).unwrap_or(NO_TIMESTAMP));
            return self.punctuated;
        }
        for (record, timestamp) in batch.iter() {
            if let Some(watermark) = self.generator.on_event(record, timestamp) {
                self.punctuated = self.punctuated.max(watermark);
            }
        }
        self.punctuated
    }

    pub fn restore(&mut self, watermark: i64) {
        self.restored = watermark;
    }

    /// The current watermark; `i64::MIN` before the first.
    pub fn current(&mut self) -> i64 {
        let periodic = match self.generator.bounded_by() {
            Some(_) if self.largest == NO_TIMESTAMP => None,
            Some(bound) => Some(self.largest.saturating_sub(bound).saturating_sub(1)),
            None => self.generator.on_periodic(),
        };
        periodic.unwrap_or(i64::MIN).max(self.punctuated).max(self.restored)
    }
}
