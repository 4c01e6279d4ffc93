//! Per-split watermarks: the reader's watermark is the minimum over its non-idle splits.

use std::collections::BTreeSet;

use flott_schema::{Error, Result};

use super::WatermarkStrategy;
use super::idle_clock::IdleClock;
use super::marks::Marks;
use crate::batch::Batch;
use crate::source::SplitId;

/// The splits of one reader.
pub(crate) struct PerSplit<T> {
    strategy: WatermarkStrategy<T>,
    /// Sorted by id.
    splits: Vec<OneSplit<T>>,
    /// The watermark when the last split was removed.
    reached: i64,
    /// When the whole reader was last blocked; its splits cannot become idle while it is.
    held_back_ms: i64,
    /// No split becomes idle before this.
    idle_from_ms: i64,
}

struct OneSplit<T> {
    id: SplitId,
    marks: Marks<T>,
    last_record_ms: i64,
    is_idle: bool,
    /// Paused for being too far ahead, which does not count as idle.
    is_ahead: bool,
}

impl<T: 'static> PerSplit<T> {
    pub fn new(strategy: WatermarkStrategy<T>) -> Self {
        PerSplit {
            strategy,
            splits: Vec::new(),
            reached: i64::MIN,
            held_back_ms: i64::MIN,
            idle_from_ms: i64::MAX,
        }
    }

    /// Syncs with the reader's current splits. Returns whether any are new.
    pub fn set(&mut self, at_hand: &BTreeSet<SplitId>, now_ms: i64) -> bool {
        if at_hand.is_empty() {
            self.reached = self.lowest();
        }
        self.splits.retain(|split| at_hand.contains(&split.id));
        let before = self.splits.len();
        for id in at_hand {
            if let Err(place) = self.splits.binary_search_by_key(id, |split| split.id) {
                let marks = Marks::new(self.strategy.generator());
                let split =
                    OneSplit { id: *id, marks, last_record_ms: now_ms, is_idle: false, is_ahead: false };
                self.splits.insert(place, split);
            }
        }
        self.idle_from_ms = self.idle_from_ms.min(self.timeout_from(now_ms));
        self.splits.len() > before
    }

    /// Whether the reader has no splits.
    pub fn is_empty(&self) -> bool {
        self.splits.is_empty()
    }

    pub fn marks(&mut self) -> impl Iterator<Item = (SplitId, &mut Marks<T>)> {
        self.splits.iter_mut().map(|split| (split.id, &mut split.marks))
    }

    fn timeout_from(&self, now_ms: i64) -> i64 {
        self.strategy.idleness_ms.map_or(i64::MAX, |timeout_ms| now_ms.saturating_add(timeout_ms))
    }

    /// Observes a split's records. Returns the largest watermark that they triggered.
    pub fn see(&mut self, id: SplitId, batch: &Batch<T>, now_ms: i64) -> Result<i64> {
        let place = self.splits.binary_search_by_key(&id, |split| split.id).map_err(|_| {
            Error::user(format!(
                "the reader of this source gave records of split {}, which it does not have: split_id() gives another id, or \
                 the split has ended",
                id.0
            ))
        })?;
        let from_ms = self.timeout_from(now_ms);
        let split = &mut self.splits[place];
        split.last_record_ms = now_ms;
        if std::mem::take(&mut split.is_idle) {
            self.idle_from_ms = self.idle_from_ms.min(from_ms);
        }
        Ok(split.marks.see(batch))
    }

    /// Records that the whole reader is blocked.
    pub fn hold_back(&mut self, now_ms: i64) {
        self.held_back_ms = now_ms;
    }

    /// Marks timed-out splits as idle. Returns whether any became idle.
    pub fn check_idle(&mut self, now_ms: i64, clock: &IdleClock) -> bool {
        let Some(timeout_ms) = self.strategy.idleness_ms.filter(|_| now_ms >= self.idle_from_ms) else {
            return false;
        };
        let mut any = false;
        self.idle_from_ms = i64::MAX;
        for split in self.splits.iter_mut().filter(|split| !split.is_idle) {
            if split.is_ahead {
                split.last_record_ms = now_ms;
            }
            let from_ms = split.last_record_ms.max(self.held_back_ms).saturating_add(timeout_ms);
            match clock.next_check_ms(from_ms, now_ms) {
                Some(next_ms) => self.idle_from_ms = self.idle_from_ms.min(next_ms),
                None => (split.is_idle, any) = (true, true),
            }
        }
        any
    }

    /// When [`PerSplit::check_idle`] next has something to do.
    pub fn deadline_ms(&self) -> i64 {
        self.idle_from_ms
    }

    /// Whether there are splits, and all are idle.
    pub fn are_idle(&self) -> bool {
        !self.splits.is_empty() && self.splits.iter().all(|split| split.is_idle)
    }

    /// The reader's watermark: `i64::MIN` while an active split has none. If all splits are idle, it is their highest,
    /// whichever went idle last. Without splits, it is the watermark when the last one was removed.
    pub fn lowest(&mut self) -> i64 {
        if self.are_idle() {
            return self.splits.iter_mut().map(|split| split.marks.current()).fold(i64::MIN, i64::max);
        }
        let active = self.splits.iter_mut().filter(|split| !split.is_idle);
        active.map(|split| split.marks.current()).min().unwrap_or(self.reached)
    }

    /// The lowest watermark among splits that have one, for alignment: an unstarted split holds back no
    /// others.
    pub fn lowest_known(&mut self) -> Option<i64> {
        let active = self.splits.iter_mut().filter(|split| !split.is_idle);
        active.map(|split| split.marks.current()).filter(|watermark| *watermark > i64::MIN).min()
    }

    /// The splits that are more than `drift_ms` ahead of `lowest`.
    pub fn ahead_of(&mut self, lowest: i64, drift_ms: i64) -> BTreeSet<SplitId> {
        for split in &mut self.splits {
            let watermark = split.marks.current();
            split.is_ahead = watermark > i64::MIN && watermark.saturating_sub(lowest) > drift_ms;
        }
        self.splits.iter().filter(|split| split.is_ahead).map(|split| split.id).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const A: SplitId = SplitId(1);
    const B: SplitId = SplitId(2);

    fn of_two() -> PerSplit<u64> {
        let strategy = WatermarkStrategy::monotonous().with_idleness(Duration::from_millis(100));
        let mut splits = PerSplit::new(strategy);
        assert!(splits.set(&[A, B].into(), 0));
        splits
    }

    fn at(timestamp_ms: i64) -> Batch<u64> {
        let mut batch = Batch::default();
        batch.push(0, timestamp_ms);
        batch
    }

    #[test]
    fn the_lowest_split_that_is_not_idle_counts() {
        let mut splits = of_two();
        splits.see(A, &at(1000), 10).unwrap();
        assert_eq!((splits.lowest(), splits.lowest_known()), (i64::MIN, Some(999)), "b has yet to begin");
        splits.see(B, &at(500), 20).unwrap();
        assert_eq!(splits.lowest(), 499);
        splits.see(A, &at(1100), 90).unwrap();
        assert_eq!(splits.deadline_ms(), 100);
        assert!(!splits.check_idle(100, &IdleClock::default()), "it had a record meanwhile");
        assert_eq!(splits.deadline_ms(), 120);
        assert!(splits.check_idle(120, &IdleClock::default()));
        assert_eq!((splits.lowest(), splits.are_idle()), (1099, false));
        splits.see(B, &at(600), 130).unwrap();
        assert_eq!(splits.lowest(), 599);
        assert!(splits.check_idle(300, &IdleClock::default()) && splits.are_idle());
        assert!(splits.set(&[A, B, SplitId(3)].into(), 300) && !splits.are_idle());
        assert!(!splits.set(&[B].into(), 300));
        assert!(splits.are_idle());
        assert!(splits.see(A, &at(1), 300).is_err(), "it is gone");
    }

    #[test]
    fn the_watermark_stands_when_the_last_split_has_gone() {
        let mut splits = of_two();
        splits.see(A, &at(1000), 0).unwrap();
        splits.set(&[A].into(), 0);
        splits.set(&[].into(), 0);
        assert_eq!((splits.lowest(), splits.lowest_known()), (999, None));
        splits.set(&[B].into(), 0);
        assert_eq!(splits.lowest(), i64::MIN, "it may begin anywhere");
    }

    #[test]
    fn a_split_that_is_held_back_does_not_become_idle() {
        let mut splits = of_two();
        splits.see(A, &at(5000), 0).unwrap();
        splits.see(B, &at(1000), 0).unwrap();
        assert_eq!(splits.ahead_of(999, 2000), [A].into());
        assert!(splits.check_idle(100, &IdleClock::default()), "b is");
        assert_eq!(splits.lowest(), 4999);
        assert!(splits.ahead_of(4999, 2000).is_empty());
        splits.hold_back(190);
        assert!(!splits.check_idle(200, &IdleClock::default()));
        assert!(splits.check_idle(290, &IdleClock::default()) && splits.are_idle());
    }
}
