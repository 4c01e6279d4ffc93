//! Stores the watermarks of a strategy in its source's chain, and decides when each restored one applies.

use std::collections::BTreeMap;

use flott_schema::Result;

use super::AssignWatermarks;
use crate::element::MAX_WATERMARK;
use crate::key::stable_hash;
use crate::operator::Collector;
use crate::source::SplitId;
use crate::time::progress::{Progress, Restored};
use crate::time::{Stored, WatermarkStrategy};

pub(super) struct Resume {
    stored: Stored,
    /// A restored watermark that waits for the source's backlog.
    pub at_drain: i64,
    /// Restored watermarks that wait for the reader.
    splits: BTreeMap<SplitId, i64>,
}

impl Resume {
    pub fn new<T>(strategy: &WatermarkStrategy<T>) -> Self {
        Resume { stored: strategy.stored, at_drain: i64::MIN, splits: BTreeMap::new() }
    }
}

impl<T: 'static> AssignWatermarks<T> {
    /// Its name among the strategies of the chain, if snapshots hold its watermarks.
    fn stored_as(&self) -> Option<u64> {
        let meaning = match self.resume.stored {
            _ if self.ctx.task.is_batch() => return None,
            Stored::Never => return None,
            Stored::ForItsJob => self.ctx.task.job.0,
            Stored::ForFingerprint(fingerprint) => fingerprint.into(),
        };
        let uid = if self.per_split.is_some() { "" } else { &*self.ctx.uid };
        Some(stable_hash(&(uid, meaning)))
    }

    pub(super) fn store(&mut self) {
        let task = self.ctx.task.clone();
        let mut progress = task.splits.progress.borrow_mut();
        let (Some(progress), Some(strategy)) = (&mut *progress, self.stored_as()) else { return };
        // Time starts over after a stop with drain.
        if self.rests || self.emitted == MAX_WATERMARK {
            return;
        }
        let waiting = &self.resume.splits;
        let (splits, reached) = match self.per_split.as_mut().filter(|_| self.splits_version > 0) {
            Some(splits) => {
                // The task may have passed an idle split.
                let least = |id| waiting.get(&id).copied().unwrap_or(i64::MIN).max(self.emitted);
                (splits.marks().map(|(id, marks)| (id.0, marks.current().max(least(id)))).collect(), i64::MIN)
            }
            None => (waiting.iter().map(|(id, watermark)| (id.0, *watermark)).collect(), self.current()),
        };
        progress.push(Progress {
            strategy,
            subtask: task.subtask,
            parallelism: task.parallelism,
            emitted: self.emitted.max(self.drained_at),
            reached: reached.max(self.resume.at_drain),
            splits,
        });
    }

    pub(super) fn restore(&mut self) {
        let task = self.ctx.task.clone();
        let progress = task.splits.progress.borrow();
        let (Some(all), Some(strategy)) = (&*progress, self.stored_as()) else { return };
        let Restored { lowest, highest, own, splits } =
            Restored::of(all, strategy, task.subtask, task.parallelism, task.now_ms());
        (self.drained_at, self.resume.splits) = (lowest, splits);
        if task.splits.has_backlog.get() {
            self.resume.at_drain = if self.per_split.is_some() { highest } else { own };
        } else if task.parallelism == 1 && own > i64::MIN {
            self.marks.restore(own);
            self.has_records = true;
        }
        if lowest > i64::MIN || self.has_records {
            // Before the first record, which may be late.
            self.look_soon(i64::MIN);
        }
    }

    /// A split that the reader has yet to get may be behind the others.
    pub(super) fn may_resume_splits(&self) -> bool {
        !self.resume.splits.is_empty() && !self.ctx.task.splits.are_awaited.get()
    }

    pub(super) fn resume_splits(&mut self, now_ms: i64, out: &mut Collector<T>) -> Result<()> {
        if !self.may_resume_splits() {
            return Ok(());
        }
        let restored = std::mem::take(&mut self.resume.splits);
        // Splits that only seem idle while the reader connects would all take the highest watermark.
        if self.idleness.is_some() && self.ctx.task.splits.is_connected.get().is_none() {
            return Ok(());
        }
        let Some(splits) = self.splits().filter(|splits| !splits.is_empty()) else { return Ok(()) };
        for (id, marks) in splits.marks() {
            marks.restore(restored.get(&id).copied().unwrap_or(i64::MIN));
        }
        self.look_soon(now_ms);
        self.wake(now_ms, out)
    }
}
