//! Puts rows in order, and runs the matcher when their time or a deadline comes.

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::MAX_WATERMARK;
use flott_dataflow::memory::Lease;
use flott_schema::Result;

use super::keys::{KeyState, KeyStates};
use super::matching::Matcher;
use super::sorter::{Sorter, Waiting};
use super::spec::{Recognize, Timing};
use crate::row::token::{NULL, items, put_bytes, put_int};
use crate::row::{Encoder, times};
use crate::state::{Clock, KeyList, Keys, Listing, Maxima, Routing, RowsByKey, TimeLog, Ttl};
use crate::stateful::{Spec, Stateful};

/// A timer that only frees state is late by up to this, so that many keys share a chunk of timers.
const CLEANUP_STEP_MS: i64 = 1024;
/// Below this, spilling would write chunks of a few rows.
const SPILLED_BYTES_MIN: usize = if cfg!(test) { 256 } else { 1 << 20 };
/// A barrier or a cancellation waits for several steps, so one ends once it has tested so many partial matches.
const STEP_TESTS: usize = if cfg!(test) { 40 } else { 1 << 16 };

struct Recognizing {
    ctx: OperatorContext,
    matcher: Matcher,
    sorter: Sorter,
    due: Vec<(u16, Waiting)>,
    states: KeyStates,
    /// The keys whose partial matches may time out.
    timers: TimeLog,
    clock: Clock,
    lease: Lease,
    /// No timer is earlier.
    next_timer: i64,
    /// The time of the matches that wait until the input ends: that of the latest row, or the first that is not late.
    end_time: i64,
    saved_end_time: Maxima,
    /// The keys that are still to be visited at the end of the input.
    unfinished: Option<Listing>,
}

impl Spec for Recognize {
    fn open(&self, ctx: &OperatorContext, _ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let mut timers = TimeLog::bundling(ctx, "matches.timers")?;
        // The states of a page of keys are in memory together.
        timers.page_bytes = 32 << 10;
        let clock = Clock::open(ctx)?;
        let mut end_time = clock.not_late(i64::MIN);
        let saved_end_time = Maxima::open(ctx, "matches.end".into(), std::slice::from_mut(&mut end_time))?;
        Ok(Box::new(Recognizing {
            ctx: ctx.clone(),
            matcher: Matcher::new(self)?,
            sorter: Sorter::open(ctx)?,
            due: Vec::new(),
            states: KeyStates::open(ctx, self.back())?,
            timers,
            clock,
            lease: ctx.lease(),
            next_timer: i64::MIN,
            end_time,
            saved_end_time,
            unfinished: None,
        }))
    }
}

impl Recognizing {
    fn is_by_clock(&self) -> bool {
        self.matcher.spec.timing == Timing::Processing
    }

    /// A step of the work up to a time: first all rows, then the deadlines, and then the end of the input.
    fn work(&mut self, until: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        self.matcher.set_clock(self.ctx.task.now_ms());
        let mut due = std::mem::take(&mut self.due);
        self.sorter.take(if self.is_by_clock() { i64::MAX } else { until }, &mut due)?;
        if let Some(latest) = due.iter().map(|(_, row)| row.time).max() {
            (self.end_time, self.unfinished) = (self.end_time.max(latest), None);
            let is_left = self.offer(&due, out)?;
            for ((group, row), _) in
                due.drain(..is_left.len()).zip(is_left).rev().filter(|(_, is_left)| *is_left)
            {
                self.sorter.put_back(group, row);
            }
        } else if !(self.expire(until, out)? || until == MAX_WATERMARK && self.finish(out)?) {
            self.due = due;
            return Ok(false);
        }
        due.clear();
        self.due = due;
        self.matcher.flush(out)?;
        if self.states.bytes() > 0 && self.is_over_budget() {
            self.states.evict()?;
        }
        Ok(true)
    }

    fn is_over_budget(&self) -> bool {
        let bytes = self.sorter.bytes() + self.states.bytes();
        bytes > self.lease.hold(bytes).max(SPILLED_BYTES_MIN)
    }

    /// Returns for each row whether it is left for the next step. That list is empty if none is.
    fn offer(&mut self, due: &[(u16, Waiting)], out: &mut ColumnarOutput<'_>) -> Result<Vec<bool>> {
        let (mut keys, mut tests) = (KeyList::default(), 0);
        due.iter()
            .for_each(|(group, row)| _ = keys.push(*group, |to| to.extend_from_slice(row.key_and_row().0)));
        let (slots, count) = self.states.begin(&keys)?;
        self.states.offer();
        let (rows, mut active) = (RowsByKey::new(&slots, count as usize), Vec::new());
        // For programs, all keys advance together, one row each.
        let is_typed = self.matcher.spec.conditions.iter().all(|(_, formula)| formula.typed.is_some());
        let together = if is_typed { 1 } else { count };
        for first in (0..count).step_by(together as usize) {
            for slot in first..first + together {
                active.push((slot, self.states.take(slot)?));
            }
            let mut round = 0;
            while !active.is_empty() {
                let row_of = |slot: u32| &due[rows.of(slot)[round] as usize].1;
                for (slot, state) in &mut active {
                    let (key, row) = row_of(*slot).key_and_row();
                    self.matcher.advance(key, state, row_of(*slot).time, out)?;
                    state.log.push(row);
                    self.matcher.wake(key, state, out);
                }
                if !is_typed {
                    self.matcher.prepare(&mut active)?;
                }
                for (slot, state) in &mut active {
                    tests += state.run.tested();
                    self.matcher.step(row_of(*slot).key_and_row().0, state, row_of(*slot).time, out)?;
                }
                round += 1;
                for (slot, state) in active.extract_if(.., |(slot, _)| rows.of(*slot).len() == round) {
                    self.put(slot, state)?;
                }
                // The rows that are left are handled again, which the tests must outweigh.
                if tests >= STEP_TESTS.max(due.len()) {
                    let mut is_left = Vec::from_iter(slots.iter().map(|slot| *slot >= first + together));
                    for (slot, state) in active {
                        rows.of(slot)[round..].iter().for_each(|row| is_left[*row as usize] = true);
                        self.put(slot, state)?;
                    }
                    return Ok(is_left);
                }
            }
        }
        Ok(Vec::new())
    }

    /// Handles some due timers. Returns `false` if there are none.
    fn expire(&mut self, until: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if until < self.next_timer {
            return Ok(false);
        }
        let Some(group) = self.timers.due_group(until) else {
            self.next_timer =
                self.clock.groups().filter_map(|group| self.timers.first(group)).min().unwrap_or(i64::MAX);
            return Ok(false);
        };
        let mut keys = KeyList::default();
        items(&self.timers.take(group, until)?)
            .for_each(|key| _ = keys.push(group, |to| to.extend_from_slice(key)));
        for slot in 0..self.states.begin(&keys)?.1 {
            let mut state = self.states.take(slot)?;
            state.timer.take_if(|timer| *timer <= until);
            self.matcher.advance(self.states.key(slot).1, &mut state, until, out)?;
            self.put(slot, state)?;
        }
        Ok(true)
    }

    /// Emits the matches of some keys that wait for partial matches without a deadline. Returns `false` if no key is left.
    fn finish(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if self.matcher.automaton.has_deadlines() {
            return Ok(false);
        }
        let listing = match &mut self.unfinished {
            Some(listing) => listing,
            none => none.insert(self.states.list(self.ctx.task.key_groups())?),
        };
        let Some(keys) = self.states.next_page(listing)? else { return Ok(false) };
        for slot in 0..self.states.begin(&keys)?.1 {
            if let Some(mut state) = self.states.take_if_waiting(slot)? {
                self.matcher.finish(self.states.key(slot).1, &mut state, self.end_time, out)?;
                self.put(slot, state)?;
            }
        }
        Ok(true)
    }

    /// Stores a key, with a timer for its next deadline.
    fn put(&mut self, slot: u32, mut state: KeyState) -> Result<()> {
        let coarse = |deadline: i64| deadline | (CLEANUP_STEP_MS - 1);
        let deadline = state.run.deadline(&self.matcher.automaton);
        let wanted =
            deadline.map(|deadline| if state.run.has_waiting() { deadline } else { coarse(deadline) });
        if let Some(time) = wanted.filter(|time| state.timer.is_none_or(|timer| *time < timer)) {
            let (group, key) = self.states.key(slot);
            self.timers.push(group, time, |chunk| put_bytes(key, chunk))?;
            (state.timer, self.next_timer) = (wanted, self.next_timer.min(time));
        }
        self.states.put(slot, state)
    }
}

impl Stateful for Recognizing {
    fn process(
        &mut self,
        _input: usize,
        mut batch: ChangeBatch,
        _out: &mut ColumnarOutput<'_>,
    ) -> Result<()> {
        let (spec, now_ms) = (&self.matcher.spec, self.ctx.task.now_ms());
        let all_times = match spec.timing {
            Timing::Event(column) => {
                let all = times(&batch.columns()[column])?;
                batch =
                    self.clock.drop_late(batch, (spec.keys.len(), Routing::ALL_KEYS), &all, |time| time)?;
                times(&batch.columns()[column])?
            }
            Timing::Processing => {
                let time = self.clock.not_late(now_ms);
                self.clock.advance(time - 1);
                vec![time; batch.len()].into()
            }
            Timing::None => vec![MAX_WATERMARK; batch.len()].into(),
        };
        let (keys, columns) = (Keys::of(&batch, spec.keys.len(), &self.ctx)?, batch.columns());
        let stored = ChangeBatch::new(batch.len(), columns[spec.keys.len()..][..spec.stored.len()].to_vec())?;
        // After a failure, each row is computed again if a partial match asks for it.
        let tried = spec.tried.as_ref().and_then(|(program, _)| program.run(&stored, now_ms).ok());
        let (values, tried) =
            (Encoder::of_values(stored.columns()), tried.map(|all| Encoder::of_values(all.columns())));
        let order = Encoder::of_keys(spec.order.iter().map(|key| &columns[key.column]));
        let (mut key, mut bytes) = (Vec::new(), Vec::new());
        for (row, time) in all_times.iter().enumerate() {
            bytes.clear();
            order.put_ordered(&spec.order, row, &mut bytes);
            self.sorter.push(keys.group(row), *time, &mut bytes, keys.encoder.row(row, &mut key), |to| {
                values.put(row, to);
                match &tried {
                    Some(tried) => {
                        put_int(0, to);
                        tried.put(row, to);
                    }
                    None => to.extend(spec.tried.as_ref().map(|_| NULL)),
                }
            });
        }
        if !self.is_by_clock() && self.is_over_budget() {
            self.states.evict()?;
            if self.sorter.bytes() > SPILLED_BYTES_MIN && self.is_over_budget() {
                self.sorter.spill()?;
            }
        }
        Ok(())
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if self.is_by_clock() { self.work(self.ctx.task.now_ms(), out) } else { Ok(false) }
    }

    fn next_deadline_ms(&self) -> i64 {
        if self.is_by_clock() { self.next_timer } else { i64::MAX }
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if !self.is_by_clock() {
            if watermark < MAX_WATERMARK {
                self.end_time = self.end_time.max(watermark + 1);
            }
            // At once, so that no row slips before those already matched after a snapshot between two steps.
            self.clock.advance(watermark);
        } else if watermark < MAX_WATERMARK {
            return Ok(false);
        }
        self.work(watermark, out)
    }

    fn freeze(&mut self) -> Result<()> {
        self.sorter.freeze()?;
        self.states.freeze()?;
        self.timers.freeze()?;
        if !self.matcher.automaton.has_deadlines() {
            self.saved_end_time.save(&[self.end_time])?;
        }
        self.clock.freeze()
    }
}
