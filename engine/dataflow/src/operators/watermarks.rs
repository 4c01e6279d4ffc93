//! Assigns timestamps and watermarks.

mod resume;

use std::task::Context;

use flott_schema::{Error, Result};

use self::resume::Resume;
use crate::batch::{Batch, Timestamps};
use crate::context::OperatorContext;
use crate::element::{Barrier, MAX_WATERMARK, Signal};
use crate::key::stable_hash;
use crate::operator::{Collector, Operator};
use crate::stage::Flow;
use crate::time::marks::Marks;
use crate::time::per_split::PerSplit;
use crate::time::{Alignment, Order, TimestampAssigner, Unchained, WatermarkStrategy};

/// Runs a [`WatermarkStrategy`]. Watermarks come at the watermark interval under load, and within a millisecond when
/// the task goes idle: low latency without load, few watermarks under load. Watermarks from upstream are dropped
/// except the final one. In batch execution there are none before the end.
///
/// Directly after a source whose splits have ids, each split has its own generator. Anywhere in a source's chain, the
/// watermark is held while older records may wait in the source's backlog.
pub struct AssignWatermarks<T> {
    ctx: OperatorContext,
    assigner: Option<Box<dyn TimestampAssigner<T>>>,
    marks: Marks<T>,
    /// Set directly after a source; used once there are splits with ids.
    per_split: Option<PerSplit<T>>,
    /// The last seen version of the split set; see [`Splits::version`](crate::time::Splits).
    splits_version: u64,
    /// The largest watermark triggered directly by a record.
    asked_for: i64,
    /// Since the last drain.
    has_records: bool,
    unchained: Option<Unchained>,
    /// Whether the watermark stays at `drained_at`.
    is_held: bool,
    /// The last seen drain of the enumerator, and the watermark of the records before it.
    drains: u64,
    drained_at: i64,
    emitted: i64,
    emitted_at_ms: i64,
    due_ms: i64,
    /// No watermark is due before this; see [`Self::wake`].
    settled_ms: i64,
    /// A watermark held back by backpressure.
    pending: Option<i64>,
    /// Whether this task was reported downstream as idle.
    is_idle: bool,
    /// Whether the reader has no splits, and whether idleness is yet to be signalled.
    rests: bool,
    goes_idle: bool,
    idleness: Option<Idleness>,
    alignment: Option<Aligned>,
    resume: Resume,
}

struct Idleness {
    timeout_ms: i64,
    last_record_ms: i64,
    /// At the last check.
    was_disconnected: bool,
    next_check_ms: i64,
}

struct Aligned {
    settings: Alignment,
    member: u64,
    due_ms: i64,
    paused: bool,
}

impl<T: 'static> AssignWatermarks<T> {
    /// An operator running `strategy`.
    pub fn new(strategy: &WatermarkStrategy<T>, ctx: &OperatorContext) -> Self {
        let streaming = !ctx.task.is_batch();
        if streaming && strategy.is_on_event {
            ctx.task.splits.set_on_event(true);
        }
        if strategy.idleness_ms.is_some() {
            ctx.task.splits.may_idle.set(true);
        }
        if strategy.has_ordered_splits {
            ctx.task.splits.are_declared_ordered.set(true);
        }
        let now_ms = ctx.task.now_ms();
        AssignWatermarks {
            ctx: ctx.clone(),
            assigner: strategy.assigner(),
            marks: Marks::new(strategy.generator()),
            per_split: None,
            resume: Resume::new(strategy),
            splits_version: 0,
            asked_for: i64::MIN,
            has_records: false,
            unchained: None,
            is_held: false,
            drains: 0,
            drained_at: i64::MIN,
            emitted: i64::MIN,
            emitted_at_ms: i64::MIN,
            due_ms: i64::MAX,
            settled_ms: i64::MIN,
            pending: None,
            is_idle: false,
            rests: false,
            goes_idle: false,
            idleness: strategy.idleness_ms.filter(|_| streaming).map(|timeout_ms| Idleness {
                timeout_ms,
                last_record_ms: now_ms,
                was_disconnected: false,
                next_check_ms: i64::MIN,
            }),
            alignment: strategy.alignment.clone().filter(|_| streaming).map(|settings| Aligned {
                settings,
                member: stable_hash(&(&*ctx.uid, ctx.task.subtask)),
                due_ms: i64::MIN,
                paused: false,
            }),
        }
    }

    /// For the operator directly after a source, which may have per-split watermarks.
    pub fn behind_source(self, strategy: &WatermarkStrategy<T>) -> Self {
        let unchained = self.ctx.task.splits.unchained.get();
        if unchained == Some(Unchained::Timestamps) {
            return AssignWatermarks { unchained, idleness: None, alignment: None, ..self };
        }
        let per_split = (!self.ctx.task.is_batch()).then(|| PerSplit::new(strategy.clone()));
        AssignWatermarks { per_split, unchained, ..self }
    }

    /// The splits of the reader, if they have ids.
    #[inline]
    fn splits(&mut self) -> Option<&mut PerSplit<T>> {
        self.per_split.as_mut().filter(|_| self.splits_version > 0)
    }

    /// Syncs with the reader's current splits.
    fn follow_splits(&mut self, now_ms: i64, out: &mut Collector<T>) -> Result<()> {
        let (splits, Some(per_split)) = (&self.ctx.task.splits, &mut self.per_split) else { return Ok(()) };
        if splits.version() == self.splits_version {
            return Ok(());
        }
        self.splits_version = splits.version();
        if per_split.set(&splits.at_hand(), now_ms) {
            // A new split's records may be older than those of other tasks.
            self.wake(now_ms, out)?;
        }
        self.look_soon(now_ms);
        Ok(())
    }

    fn must_hold(&self) -> bool {
        match self.ctx.task.splits.order() {
            Order::Ordered => false,
            Order::WithinSplits => !self.ctx.task.splits.are_declared_ordered.get(),
            Order::Unordered => true,
        }
    }

    /// Syncs with the source's backlog. It must precede the records of a new split.
    fn follow_backlog(&mut self, now_ms: i64, out: &mut Collector<T>) -> Result<()> {
        let drained = self.ctx.task.splits.drained();
        if std::mem::replace(&mut self.drains, drained.count) != drained.count {
            // Only the source's own strategy knows that the others measure the same time, and that no record is on its way.
            let of_others = if self.per_split.is_some() { drained.watermark } else { i64::MIN };
            self.drained_at = self.current().max(of_others).max(self.resume.at_drain);
            self.has_records = false;
            if !self.is_idle {
                self.look_soon(now_ms);
            }
        }
        if self.is_held != self.must_hold() {
            self.is_held = !self.is_held;
            self.wake(now_ms, out)?;
            self.look_soon(now_ms);
        }
        Ok(())
    }

    /// Tracks whether the reader has any splits. A reader without splits would stall event time forever.
    fn follow_reader(&mut self, now_ms: i64, out: &mut Collector<T>) -> Result<()> {
        let rests = self.ctx.task.splits.is_resting();
        if std::mem::replace(&mut self.rests, rests) == rests {
            return Ok(());
        }
        if !rests {
            return self.wake(now_ms, out);
        }
        self.go_idle(now_ms);
        Ok(())
    }

    /// Signals idleness after the last watermark.
    fn go_idle(&mut self, now_ms: i64) {
        if !std::mem::replace(&mut self.goes_idle, true) {
            self.look_soon(now_ms);
        }
    }

    /// Marks the task as active. After idleness, its first watermark waits for one interval. It would otherwise
    /// overtake the records of splits and tasks that wake with it, but still count as idle.
    fn wake(&mut self, now_ms: i64, out: &mut Collector<T>) -> Result<()> {
        if self.is_idle {
            self.settled_ms = now_ms.saturating_add(self.ctx.task.settings.watermark_interval_ms);
        }
        self.goes_idle = false;
        if let Some(idleness) = &mut self.idleness {
            idleness.last_record_ms = now_ms;
        }
        self.tell_idle(false, out)
    }

    fn tell_idle(&mut self, is_idle: bool, out: &mut Collector<T>) -> Result<()> {
        if std::mem::replace(&mut self.is_idle, is_idle) != is_idle {
            // Status signals are always accepted.
            let _ = out.signal(Signal::Idle(is_idle))?;
        }
        Ok(())
    }

    fn assign(&mut self, batch: &mut Batch<T>) {
        if let Some(assigner) = &mut self.assigner {
            let mut timestamps = Timestamps::Each(Vec::with_capacity(batch.len()));
            for (index, record) in batch.records.iter().enumerate() {
                timestamps.push(index, assigner.timestamp(record, batch.timestamps.get(index)));
            }
            batch.timestamps = timestamps;
        }
    }

    /// Feeds a batch to the generator. Returns the largest watermark that its records triggered.
    fn see(&mut self, batch: &Batch<T>, now_ms: i64) -> Result<i64> {
        match (self.ctx.task.splits.current(), self.splits()) {
            (Some(split), Some(splits)) => splits.see(split, batch, now_ms),
            (None, Some(_)) => Err(Error::user(
                "the reader of this source names its splits, but not that of its records: implement read_split() and give Some(id) with \
                 each batch",
            )),
            (_, None) => Ok(self.marks.see(batch)),
        }
    }

    fn current(&mut self) -> i64 {
        let has_records = self.has_records;
        let own = match self.splits() {
            Some(splits) => splits.lowest(),
            None if has_records => self.marks.current(),
            None => i64::MIN,
        };
        own.max(self.drained_at)
    }

    fn emit_pending(&mut self, out: &mut Collector<T>) -> Result<Flow> {
        let Some(watermark) = self.pending else { return Ok(Flow::Done) };
        // It may end its chain, so that no other operator of the task sees it.
        self.ctx.metrics.watermark_ms.0.store(watermark, std::sync::atomic::Ordering::Relaxed);
        let flow = out.signal(Signal::Watermark(watermark))?;
        self.pending.take_if(|_| flow == Flow::Done);
        Ok(flow)
    }

    /// Schedules an early watermark check, for a cause other than records.
    fn look_soon(&mut self, now_ms: i64) {
        let is_wanted = self.ctx.task.settings.watermark_interval_ms > 0 || self.asked_for > self.emitted;
        if is_wanted && !self.ctx.task.is_batch() {
            self.due_ms = self.due_ms.min(now_ms);
        }
    }

    /// Compares watermarks with the group: pauses splits that are too far ahead, or the source if all are.
    fn align(&mut self, now_ms: i64) {
        if self.alignment.as_ref().is_none_or(|aligned| now_ms < aligned.due_ms) {
            return;
        }
        let known = match self.splits() {
            Some(splits) => splits.lowest_known(),
            None => Some(self.marks.current()).filter(|watermark| *watermark > i64::MIN),
        };
        // A task that waits for the watermark of the others must not pause them.
        let waits = !self.has_records && self.ctx.task.splits.shared().is_some();
        let Some(aligned) = &mut self.alignment else { return };
        let Alignment { group, max_drift_ms, update_interval_ms } = &aligned.settings;
        aligned.due_ms = now_ms.saturating_add(*update_interval_ms);
        let known = known
            .filter(|_| !self.is_idle && !self.goes_idle && !self.is_held && !waits)
            .map(|own| own.max(self.drained_at));
        let lowest = self.ctx.task.alignment.report(group, aligned.member, known);
        let is_ahead = |own: i64, lowest: i64| own.saturating_sub(lowest) > *max_drift_ms;
        let ahead = known.zip(lowest).is_some_and(|(own, lowest)| is_ahead(own, lowest));
        if let (Some(splits), true) = (&mut self.per_split, self.splits_version > 0) {
            let splits_ahead = lowest.map(|lowest| splits.ahead_of(lowest, *max_drift_ms));
            self.ctx.task.splits.set_ahead(splits_ahead.unwrap_or_default());
        }
        if ahead != aligned.paused {
            aligned.paused = ahead;
            let congestion = &self.ctx.task.congestion;
            if ahead { congestion.block_input() } else { congestion.unblock_input() }
        }
    }

    fn leave_alignment(&mut self) {
        if let Some(aligned) = self.alignment.take() {
            self.ctx.task.alignment.report(&aligned.settings.group, aligned.member, None);
            if aligned.paused {
                self.ctx.task.congestion.unblock_input();
            }
        }
    }

    fn check_idle(&mut self, now_ms: i64) {
        let (Some(idleness), task) = (&mut self.idleness, &self.ctx.task) else { return };
        let is_disconnected = task.splits.are_awaited.get() || task.splits.is_connected.get() == Some(false);
        let was_disconnected = std::mem::replace(&mut idleness.was_disconnected, is_disconnected);
        // A task that cannot read, also for backpressure or alignment, is not idle: its idleness timer starts anew.
        let is_held_back = is_disconnected || was_disconnected || task.congestion.is_input_blocked();
        let are_idle = match self.per_split.as_mut().filter(|splits| !splits.is_empty()) {
            Some(splits) => {
                if is_held_back {
                    splits.hold_back(now_ms);
                }
                let some_became_idle = splits.check_idle(now_ms, &task.splits.idle_clock);
                let are_idle = splits.are_idle();
                if some_became_idle {
                    self.look_soon(now_ms);
                }
                Some(are_idle)
            }
            None => None,
        };
        let Some(idleness) = &mut self.idleness else { return };
        if is_held_back {
            idleness.last_record_ms = now_ms;
        }
        let deadline_ms = idleness.last_record_ms.saturating_add(idleness.timeout_ms);
        let next_check_ms = self.ctx.task.splits.idle_clock.next_check_ms(deadline_ms, now_ms);
        idleness.next_check_ms = next_check_ms.unwrap_or(i64::MIN);
        if !self.is_idle && are_idle.unwrap_or(next_check_ms.is_none()) {
            self.go_idle(now_ms);
        }
    }

    /// When [`Self::check_idle`] next has something to do.
    fn idle_from_ms(&self) -> i64 {
        match (&self.idleness, &self.per_split) {
            _ if self.is_held => i64::MAX,
            (Some(_), Some(splits)) if !splits.is_empty() => splits.deadline_ms(),
            (Some(idleness), _) if !self.is_idle && !self.goes_idle => {
                idleness.last_record_ms.saturating_add(idleness.timeout_ms).max(idleness.next_check_ms)
            }
            _ => i64::MAX,
        }
    }
}

impl<T: 'static> Operator for AssignWatermarks<T> {
    type In = T;
    type Out = T;

    fn open(&mut self, _ctx: &OperatorContext) -> Result<()> {
        self.restore();
        Ok(())
    }

    fn snapshot(&mut self, _barrier: &Barrier) -> Result<()> {
        self.store();
        Ok(())
    }

    fn process(&mut self, mut batch: Batch<T>, out: &mut Collector<T>) -> Result<()> {
        if self.unchained == Some(Unchained::Timestamps) {
            self.assign(&mut batch);
            return out.push_batch(batch);
        }
        let now_ms = self.ctx.task.now_ms();
        self.follow_splits(now_ms, out)?;
        self.follow_backlog(now_ms, out)?;
        self.has_records = true;
        let unassigned = self.unchained.map(|_| batch.timestamps.clone());
        self.assign(&mut batch);
        self.asked_for = self.see(&batch, now_ms)?.max(self.asked_for);
        batch.timestamps = unassigned.unwrap_or(batch.timestamps);
        self.wake(now_ms, out)?;
        out.push_batch(batch)?;
        if !self.ctx.task.is_batch() {
            if self.asked_for > self.emitted || self.ctx.task.splits.is_on_event() {
                self.due_ms = now_ms;
            } else if self.due_ms == i64::MAX && self.ctx.task.settings.watermark_interval_ms > 0 {
                self.due_ms = now_ms.saturating_add(self.ctx.task.settings.watermark_interval_ms);
            }
        }
        Ok(())
    }

    fn signal(&mut self, signal: Signal, out: &mut Collector<T>) -> Result<Flow> {
        match signal {
            Signal::Watermark(MAX_WATERMARK) => {
                self.leave_alignment();
                self.emitted = MAX_WATERMARK;
                self.due_ms = i64::MAX;
                self.pending = None;
                out.signal(signal)
            }
            Signal::Watermark(_) if self.unchained != Some(Unchained::Timestamps) => Ok(Flow::Done),
            _ => out.signal(signal),
        }
    }

    fn flush(&mut self, _out: &mut Collector<T>) -> Result<()> {
        // A task flushes before it asks for a split.
        if self.per_split.is_some() && self.ctx.task.splits.shared().is_some() {
            let watermark = self.current();
            self.ctx.task.splits.share(watermark);
        }
        if self.due_ms != i64::MAX {
            self.due_ms = self.due_ms.min(self.emitted_at_ms.saturating_add(1));
        }
        Ok(())
    }

    fn poll(&mut self, now_ms: i64, _cx: &mut Context<'_>, out: &mut Collector<T>) -> Result<Flow> {
        // No other signal may precede the end of a watermark that has begun.
        let flow = self.emit_pending(out)?;
        if flow == Flow::Done {
            self.follow_splits(now_ms, out)?;
            self.follow_backlog(now_ms, out)?;
            self.follow_reader(now_ms, out)?;
            self.resume_splits(now_ms, out)?;
        }
        if !self.is_held {
            self.check_idle(now_ms);
        }
        self.align(now_ms);
        if flow == Flow::Again {
            return Ok(flow);
        }
        if now_ms >= self.due_ms.max(self.settled_ms) {
            self.due_ms = i64::MAX;
            let watermark = if self.is_held { self.drained_at } else { self.current() };
            if watermark > self.emitted {
                self.emitted = watermark;
                self.emitted_at_ms = now_ms;
                self.pending = Some(watermark);
            }
        }
        if self.emit_pending(out)? == Flow::Again {
            return Ok(Flow::Again);
        }
        if self.due_ms == i64::MAX && std::mem::take(&mut self.goes_idle) {
            self.tell_idle(true, out)?;
        }
        Ok(Flow::Done)
    }

    fn next_deadline_ms(&self) -> i64 {
        let aligned_ms = self.alignment.as_ref().map_or(i64::MAX, |aligned| aligned.due_ms);
        let checks_ms = self.idle_from_ms().min(aligned_ms);
        if self.pending.is_some() {
            return checks_ms;
        }
        let splits = &self.ctx.task.splits;
        if self.is_held != self.must_hold() || self.drains != splits.drained().count {
            return i64::MIN;
        }
        let is_changed = self.per_split.is_some() && splits.version() != self.splits_version;
        if is_changed || splits.is_resting() != self.rests || self.may_resume_splits() {
            return i64::MIN;
        }
        self.due_ms.max(self.settled_ms).min(checks_ms)
    }

    fn close(&mut self) -> Result<()> {
        self.leave_alignment();
        Ok(())
    }
}

#[cfg(test)]
#[path = "watermarks_tests.rs"]
mod tests;
