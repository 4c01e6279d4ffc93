//! Windows of every kind: any assigner, trigger and evictor, in either time domain.
//!
//! Contents: the operator, which processes batches and advances the clocks, and two window stores:
//! [`ByWindow`], a table of keys per window, and [`Merging`], a list of windows per key, for merging windows.
//! Callers: the API. Not allowed here: a timer per key where one per window will do.

mod by_window;
mod merging;
mod rules;
mod timers;
mod wakes;

use std::task::Context;

use flott_schema::Result;

pub(crate) use self::by_window::ByWindow;
pub(crate) use self::merging::Merging;
pub(crate) use self::rules::Rules;
use super::WindowAssigner;
use super::clocks::{Progress, SavedClocks, save};
use super::final_watermark::FinalWatermark;
use super::logic::WindowLogic;
use super::pause::Pause;
use super::saving::LOOKED_AT_ONCE;
use super::trigger::Trigger;
use crate::batch::{Batch, Record};
use crate::context::OperatorContext;
use crate::element::{Barrier, MAX_WATERMARK, Signal};
use crate::key::{KeySelector, hash_keys};
use crate::operator::{Collector, Operator};
use crate::operators::bounded::ending::Pace;
use crate::stage::Flow;
use crate::state::TimeDomain;

/// Holds the windows that have not expired.
pub(crate) trait Holder<K, T, A: WindowAssigner<T>, Tr, L: WindowLogic<K, T, A::Window>> {
    /// Adds a record to a window; returns the record if the window has expired.
    fn add<S: KeySelector<T, Key = K>>(
        &mut self,
        rules: &mut Rules<T, A, Tr, L>,
        adding: Adding<'_, S, T, A::Window>,
        out: &mut Collector<L::Out>,
    ) -> Result<Option<T>>;

    /// Whether `begin` needs the windows of the records.
    fn fetches_by_window(&self) -> bool {
        false
    }

    /// Fetches the evicted state that a batch needs. `assigned` holds the index of a record with each of its windows, if they are needed.
    fn begin<S: KeySelector<T, Key = K>>(
        &mut self,
        rules: &mut Rules<T, A, Tr, L>,
        selector: &S,
        hashes: &[u64],
        records: &[T],
        assigned: &[(usize, A::Window)],
    ) -> Result<()>;

    /// Called after `added` insertions into windows; evicts state if over budget.
    fn end(&mut self, rules: &mut Rules<T, A, Tr, L>, added: usize) -> Result<()>;

    /// Fetches the evicted state that is due next in a time domain, up to `until_ms`, unless something in
    /// memory is due earlier. Returns whether there was any.
    fn bring(
        &mut self,
        _rules: &mut Rules<T, A, Tr, L>,
        _domain: TimeDomain,
        _until_ms: i64,
    ) -> Result<bool> {
        Ok(false)
    }

    /// Called once all work due on the window clock is done.
    fn caught_up(&mut self, _rules: &Rules<T, A, Tr, L>) {}

    /// A lower bound on the next evicted trigger timer.
    fn next_timer_ms(&self, _domain: TimeDomain) -> i64 {
        i64::MAX
    }

    /// When `on_due` may next have work, on the window clock.
    fn next_due_ms(&self) -> Option<i64>;

    /// Does work due at `due_ms`, if any; stops on backpressure or when `pace` is spent.
    fn on_due(
        &mut self,
        rules: &mut Rules<T, A, Tr, L>,
        due_ms: i64,
        pace: &mut Pace,
        out: &mut Collector<L::Out>,
    ) -> Result<()>;

    /// Called when a trigger's timer fires.
    fn on_timer(
        &mut self,
        rules: &mut Rules<T, A, Tr, L>,
        timer: FiredTimer,
        out: &mut Collector<L::Out>,
    ) -> Result<()>;

    /// Registers and restores the state. `saved` is the progress of the tasks that wrote it.
    fn open(
        &mut self,
        rules: &mut Rules<T, A, Tr, L>,
        ctx: &OperatorContext,
        saved: &SavedClocks,
    ) -> Result<()>;

    /// Freezes the state at a barrier.
    fn freeze(&mut self) -> Result<()>;

    /// Whether frozen rows are still to be copied.
    fn is_draining(&self) -> bool;

    /// Copies frozen rows, visiting at most `budget` rows.
    fn drain(&mut self, budget: usize);
}

/// A record being added to a window.
pub(crate) struct Adding<'a, S, T, W> {
    selector: &'a S,
    /// The hashes of the batch, and the record's index in it.
    hashes: &'a [u64],
    index: usize,
    record: T,
    timestamp_ms: i64,
    window: W,
}

/// A timer of a trigger.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FiredTimer {
    domain: TimeDomain,
    time_ms: i64,
    slot: u32,
}

/// The operator.
pub(crate) struct GeneralWindows<S, T, A: WindowAssigner<T>, Tr, L, H> {
    selector: S,
    rules: Rules<T, A, Tr, L>,
    holder: H,
    ctx: OperatorContext,
    hashes: Vec<u64>,
    windows: Vec<A::Window>,
    pause: Pause,
    final_watermark: FinalWatermark,
    /// Whether the function's states have yet to be copied out for a snapshot.
    function_drains: bool,
}

impl<S, T, A, Tr, L, H> GeneralWindows<S, T, A, Tr, L, H>
where
    S: KeySelector<T>,
    T: Record,
    A: WindowAssigner<T>,
    Tr: Trigger<T, A::Window>,
    L: WindowLogic<S::Key, T, A::Window>,
    H: Holder<S::Key, T, A, Tr, L>,
{
    pub(crate) fn new(selector: S, rules: Rules<T, A, Tr, L>, holder: H, ctx: &OperatorContext) -> Self {
        GeneralWindows {
            selector,
            rules,
            holder,
            ctx: ctx.clone(),
            hashes: Vec::new(),
            windows: Vec::new(),
            pause: Pause::default(),
            final_watermark: FinalWatermark::default(),
            function_drains: false,
        }
    }

    fn is_draining(&self) -> bool {
        self.holder.is_draining() || self.function_drains
    }

    /// Copies up to about `rows` rows for the current snapshot.
    fn drain(&mut self, rows: usize) {
        self.holder.drain(rows);
        if self.function_drains {
            self.function_drains = self.rules.logic.states().is_some_and(|states| !states.drain(rows));
        }
    }

    #[inline]
    fn assign(&mut self, record: &T, timestamp_ms: i64) -> Result<()> {
        let time_ms = self.rules.time_of(timestamp_ms);
        self.rules.assigner.assign(record, time_ms, &mut self.windows)
    }

    /// Adds a record to `self.windows`.
    fn add(&mut self, index: usize, record: T, timestamp_ms: i64, out: &mut Collector<L::Out>) -> Result<()> {
        let GeneralWindows { selector, rules, holder, hashes, windows, .. } = self;
        let time_ms = rules.time_of(timestamp_ms);
        let last = windows.pop();
        let mut in_time = false;
        for window in windows.drain(..) {
            let record = record.clone();
            let adding = Adding { selector, hashes, index, record, timestamp_ms, window };
            in_time |= holder.add(rules, adding, out)?.is_none();
        }
        let refused = match last {
            Some(window) => {
                let adding = Adding { selector, hashes, index, record, timestamp_ms, window };
                holder.add(rules, adding, out)?
            }
            None => Some(record),
        };
        match refused {
            Some(record) if !in_time && rules.is_over(time_ms) => {
                rules.late.refuse(record, timestamp_ms, out)
            }
            _ => {}
        }
        Ok(())
    }

    /// Fires everything due in one time domain. Timers fire before windows due at the same time.
    fn advance(&mut self, domain: TimeDomain, until_ms: i64, out: &mut Collector<L::Out>) -> Result<Flow> {
        let GeneralWindows { rules, holder, .. } = self;
        let pace = &mut Pace::default();
        self.pause = Pause::Not;
        loop {
            holder.bring(rules, domain, until_ms)?;
            let due_ms = holder.next_due_ms().filter(|due_ms| domain == rules.domain && *due_ms <= until_ms);
            if due_ms.is_none() && rules.timers.next_ms(domain) > until_ms {
                break;
            }
            if pace.must_pause(1, out) {
                self.pause = Pause::after(Flow::Again, out);
                return Ok(Flow::Again);
            }
            let timer = rules.timers.pop_due(domain, due_ms.unwrap_or(until_ms));
            match (timer, due_ms) {
                (Some(timer), _) => holder.on_timer(rules, timer, out)?,
                (None, Some(due_ms)) => holder.on_due(rules, due_ms, pace, out)?,
                // The timer ahead of the evicted ones had been deleted.
                (None, None) if holder.bring(rules, domain, until_ms)? => {}
                (None, None) => break,
            }
        }
        if domain == rules.domain {
            holder.caught_up(rules);
            rules.expire::<S::Key>()?;
        }
        Ok(Flow::Done)
    }

    /// Fires everything due in processing time. A timer fires once its millisecond has passed, so that no
    /// record of that millisecond follows it.
    fn advance_processing(&mut self, until_ms: i64, out: &mut Collector<L::Out>) -> Result<Flow> {
        self.rules.passed_ms = self.rules.passed_ms.max(until_ms);
        self.advance(TimeDomain::Processing, self.rules.passed_ms, out)
    }

    fn next_processing_ms(&self) -> i64 {
        let due_ms = self.holder.next_due_ms().filter(|_| self.rules.domain == TimeDomain::Processing);
        let timer_ms = self.rules.timers.next_ms(TimeDomain::Processing);
        let timer_ms = timer_ms.min(self.holder.next_timer_ms(TimeDomain::Processing));
        timer_ms.min(due_ms.unwrap_or(i64::MAX)).saturating_add(1)
    }
}

impl<S, T, A, Tr, L, H> Operator for GeneralWindows<S, T, A, Tr, L, H>
where
    S: KeySelector<T>,
    T: Record,
    A: WindowAssigner<T>,
    Tr: Trigger<T, A::Window>,
    L: WindowLogic<S::Key, T, A::Window>,
    H: Holder<S::Key, T, A, Tr, L>,
{
    type In = T;
    type Out = L::Out;

    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        self.rules.logic.open(ctx, A::MERGES)?;
        let saved = SavedClocks::load(ctx)?;
        let least = saved.least();
        self.rules.watermark_ms = least.watermark_ms;
        if self.rules.domain == TimeDomain::Processing {
            self.rules.passed_ms = least.clock_ms;
        }
        self.holder.open(&mut self.rules, ctx, &saved)
    }

    fn snapshot(&mut self, _barrier: &Barrier) -> Result<()> {
        self.drain(usize::MAX);
        // During a firing, the saved clock must stay before the unfinished work.
        let undone_ms = self.holder.next_due_ms().map_or(i64::MAX, |due_ms| due_ms - 1);
        let clock_ms = self.rules.clock_ms().min(undone_ms);
        let watermark_ms = self.rules.watermark_ms;
        save(&self.ctx, Progress { watermark_ms, clock_ms, fired_end: i64::MIN })?;
        self.holder.freeze()?;
        if self.ctx.state.is_some()
            && let Some(states) = self.rules.logic.states()
        {
            states.freeze();
            self.function_drains = true;
        }
        Ok(())
    }

    fn process(&mut self, batch: Batch<T>, out: &mut Collector<L::Out>) -> Result<()> {
        self.rules.now_ms = self.ctx.task.now_ms();
        self.final_watermark.stop_holding();
        hash_keys(&self.selector, &batch.records, &mut self.hashes);
        let (is_assigned, mut assigned) = (self.holder.fetches_by_window(), Vec::new());
        if is_assigned {
            for (index, (record, timestamp_ms)) in batch.iter().enumerate() {
                self.assign(record, timestamp_ms)?;
                assigned.extend(self.windows.drain(..).map(|window| (index, window)));
            }
        }
        self.holder.begin(&mut self.rules, &self.selector, &self.hashes, &batch.records, &assigned)?;
        let (mut assigned, mut added) = (assigned.into_iter().peekable(), 0);
        for (index, (record, timestamp_ms)) in batch.into_iter().enumerate() {
            if is_assigned {
                while let Some((_, window)) = assigned.next_if(|(of, _)| *of == index) {
                    self.windows.push(window);
                }
            } else {
                self.assign(&record, timestamp_ms)?;
            }
            added += self.windows.len();
            self.add(index, record, timestamp_ms, out)?;
        }
        self.holder.end(&mut self.rules, added)
    }

    fn signal(&mut self, signal: Signal, out: &mut Collector<L::Out>) -> Result<Flow> {
        self.rules.now_ms = self.ctx.task.now_ms();
        let flow = match signal {
            Signal::Watermark(watermark_ms) => {
                self.rules.watermark_ms = self.rules.watermark_ms.max(watermark_ms);
                self.advance(TimeDomain::Event, self.rules.watermark_ms, out)?
            }
            // Fire pending processing-time work now: the clock will never reach it.
            Signal::EndOfInput => {
                self.drain(usize::MAX);
                self.rules.timers.end_processing();
                self.advance_processing(MAX_WATERMARK, out)?
            }
            _ => Flow::Done,
        };
        if flow == Flow::Again {
            return Ok(flow);
        }
        self.final_watermark.forward(signal, self.next_processing_ms() < i64::MAX, out)
    }

    fn poll(&mut self, now_ms: i64, _cx: &mut Context<'_>, out: &mut Collector<L::Out>) -> Result<Flow> {
        if self.is_draining() {
            self.drain(LOOKED_AT_ONCE);
        }
        if self.final_watermark.release(out)? == Flow::Again {
            return Ok(Flow::Again);
        } else if now_ms < self.next_processing_ms() {
            return Ok(Flow::Done);
        }
        self.rules.now_ms = now_ms;
        let flow = self.advance_processing(now_ms - 1, out)?;
        if flow == Flow::Done && self.next_processing_ms() == i64::MAX {
            self.final_watermark.stop_holding();
        }
        Ok(flow)
    }

    fn next_deadline_ms(&self) -> i64 {
        match self.is_draining() {
            true => i64::MIN,
            false => self.final_watermark.deadline_ms(self.pause.deadline_ms(self.next_processing_ms())),
        }
    }

    fn close(&mut self) -> Result<()> {
        self.rules.logic.close()
    }
}
