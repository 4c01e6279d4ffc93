//! Emits each row once: when it arrives, when the watermark reaches it, or at the end.
//!
//! Rows come in steps. A step is evaluated key by key, and emitted in its own order.

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::{OperatorContext, count};
use flott_dataflow::element::MAX_WATERMARK;
use flott_schema::Result;

use super::buffer::{ByKey, ByTime, Rows, Step};
use super::entry::{Entries, write_part};
use super::keyed::{Header, Keyed, Timers};
use super::others::is_indexed;
use super::partition::Partition;
use super::spec::{Analytic, Frame, Offset, Over, Pace};
use super::store::Store;
use crate::row::{BATCH_ROWS, Output, times};
use crate::state::{Budget, Clock, KeyList, Keys, RecordTable, RowsByKey, Ttl};
use crate::stateful::Stateful;

/// The ends of a queue, about a page each, are copied for each step that has their key.
const PAGE_BYTES: usize = if cfg!(test) { 24 } else { 512 };
const STEP_ROWS: usize = if cfg!(test) { 16 } else { BATCH_ROWS };
/// If a result may be as large as its frame.
const GROWING_STEP_ROWS: usize = STEP_ROWS / 16;
const NO_ROW: u32 = u32::MAX;

enum Order {
    Arrival(Rows),
    Time(Box<ByTime>),
    Key(Box<ByKey>),
}

pub struct Streaming {
    ctx: OperatorContext,
    spec: Over,
    order: Order,
    clock: Clock,
    step_rows: usize,
    keys: Evaluator,
    /// An empty table. Versions that would misread indexed distinct values refuse a snapshot that has it.
    marker: Option<RecordTable>,
}

struct Evaluator {
    pace: Pace,
    keyed: Keyed,
    partition: Partition,
    /// For the keys that a step has left with waiting rows.
    unfinished: Timers,
    output: Output,
    now_ms: i64,
}

impl Streaming {
    pub fn open(ctx: &OperatorContext, spec: &Over, ttl: Ttl) -> Result<Self> {
        let (budget, mut functions) = (Budget::default(), spec.frames.iter().flat_map(|one| &one.functions));
        let grows = functions.any(|one| matches!(one, Analytic::Aggregate(call) if call.function.grows()));
        let sliding = spec.frames.iter().filter(|one| one.extent.start.is_some());
        let indexes = sliding
            .flat_map(|one| &one.functions)
            .any(|one| matches!(one, Analytic::Aggregate(call) if is_indexed(call)));
        Ok(Streaming {
            ctx: ctx.clone(),
            spec: spec.clone(),
            order: match spec.pace {
                Pace::Arrival => Order::Arrival(Rows::default()),
                Pace::EventTime => Order::Time(Box::new(ByTime::open(ctx, spec.order.len() > 1)?)),
                _ => Order::Key(Box::new(ByKey::open(ctx)?)),
            },
            clock: Clock::open(ctx)?,
            step_rows: if grows { GROWING_STEP_ROWS } else { STEP_ROWS },
            keys: Evaluator {
                pace: spec.pace,
                keyed: Keyed::open(ctx, spec, ttl, &budget)?,
                partition: Partition::new(spec, Store::open(ctx, &budget, PAGE_BYTES)?)?,
                unfinished: Timers::open(ctx, "unfinished")?,
                output: Output::new(&spec.output),
                now_ms: 0,
            },
            marker: indexes.then(|| RecordTable::open(ctx, "distinct-values", &budget)).transpose()?,
        })
    }

    fn read_clock(&mut self) -> i64 {
        self.keys.now_ms = self.keys.now_ms.max(self.ctx.task.now_ms());
        self.keys.now_ms
    }

    /// Marks the late rows. As in Flink, a bounded frame still takes a row if no later one of its key was emitted.
    fn late_rows(&mut self, keys: &Keys, times: &[i64]) -> Result<Vec<bool>> {
        let is_behind = |(row, time): (usize, &i64)| *time <= self.clock.of(keys.group(row));
        let mut late: Vec<bool> = times.iter().enumerate().map(is_behind).collect();
        let is_bounded = |frame: &Frame| frame.extent.start.is_some() && frame.extent.end == Offset::CURRENT;
        if late.contains(&true) && self.spec.frames.iter().all(is_bounded) {
            let slots = keys.for_rows(&self.keys.keyed.load(&keys.list())?);
            for (row, is_late) in late.iter_mut().enumerate().filter(|(_, is_late)| **is_late) {
                *is_late = times[row] <= self.keys.keyed.read(slots[row])?.0.last_ms;
            }
        }
        count(&self.ctx.metrics.late_records_dropped, late.iter().filter(|is_late| **is_late).count());
        Ok(late)
    }
}

impl Evaluator {
    fn load(&mut self, slot: u32) -> Result<Header> {
        let (header, body) = self.keyed.read(slot)?;
        self.partition.store.group = self.keyed.table.get(slot).0;
        self.partition.load(body);
        if self.keyed.has_expired(header, self.now_ms) && self.partition.waiting() == 0 {
            self.partition.clear()?;
        }
        Ok(header)
    }

    /// With `is_complete`, it has had all rows up to its latest time.
    fn save(&mut self, slot: u32, header: Header, is_complete: bool) -> Result<()> {
        let (waits, ends) = (self.partition.waiting() > 0, self.pace == Pace::AtEnd);
        if ends && is_complete && !waits {
            if !self.keyed.table.get(slot).2.is_empty() {
                self.keyed.table.value_mut(slot).clear();
            }
            return self.partition.clear();
        }
        if waits || ends {
            self.unfinished.set(
                &self.keyed.table,
                slot,
                if ends { MAX_WATERMARK } else { header.last_ms },
            )?;
        }
        self.keyed.write(slot, header, self.now_ms, |to| self.partition.save(to))
    }

    fn evaluate(
        &mut self,
        Step { items, bytes, goes_on }: Step<'_>,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<()> {
        let mut keys = KeyList::default();
        for item in items {
            keys.push(item.group, |to| to.extend_from_slice(item.split(bytes).0));
        }
        let slots = self.keyed.load(&keys)?;
        let by_key = RowsByKey::new(&slots, self.keyed.table.slots().len());
        // For each item, its position among the emitted rows.
        let (mut emitted, last) = (vec![NO_ROW; items.len()], items.len() - 1);
        self.partition.credit = items.len() + STEP_ROWS;
        for slot in self.keyed.table.slots() {
            let (mut header, rows) = (self.load(slot)?, by_key.of(slot));
            let (first, earlier) = (self.partition.ends.len(), self.partition.waiting());
            let mut is_complete = true;
            for (at, row) in rows.iter().enumerate() {
                let item = &items[*row as usize];
                is_complete = match (self.pace, rows.get(at + 1)) {
                    (Pace::Arrival, _) => true,
                    (Pace::EventTime, Some(next)) => items[*next as usize].time != item.time,
                    (Pace::EventTime, None) => !goes_on || item.time != items[last].time,
                    (_, next) => next.is_none() && !(goes_on && *row as usize == last),
                };
                header.last_ms = item.time;
                self.partition.push(item.split(bytes).1, is_complete)?;
            }
            let own = (first + earlier).min(self.partition.ends.len());
            for at in first..own {
                self.output.emit(
                    RowKind::Insert,
                    &[self.keyed.table.get(slot).1, self.partition.row(at)],
                    out,
                )?;
            }
            rows.iter()
                .zip(own..self.partition.ends.len())
                .for_each(|(row, at)| emitted[*row as usize] = at as u32);
            self.save(slot, header, is_complete)?;
        }
        for (item, at) in items.iter().zip(emitted).filter(|(_, at)| *at != NO_ROW) {
            self.output.emit(
                RowKind::Insert,
                &[item.split(bytes).0, self.partition.row(at as usize)],
                out,
            )?;
        }
        self.partition.forget_rows();
        Ok(())
    }

    /// Emits some rows that steps have left waiting. All rows up to the watermark have been evaluated.
    fn finish(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if !self.unfinished.load_due(&mut self.keyed.table, watermark)? {
            return Ok(false);
        }
        self.partition.credit = STEP_ROWS;
        for slot in self.keyed.table.slots() {
            let (header, body) = self.keyed.read(slot)?;
            if body.is_empty() || header.last_ms > watermark {
                continue;
            }
            self.load(slot)?;
            self.partition.advance(true)?;
            for row in self.partition.rows() {
                self.output.emit(RowKind::Insert, &[self.keyed.table.get(slot).1, row], out)?;
            }
            self.partition.forget_rows();
            self.save(slot, header, true)?;
        }
        Ok(true)
    }

    fn expire(&mut self, until: i64) -> Result<bool> {
        self.keyed.expire(until, |group, body| {
            self.partition.store.group = group;
            self.partition.load(body);
            if self.partition.waiting() > 0 { Ok(false) } else { self.partition.clear().map(|()| true) }
        })
    }
}

impl Stateful for Streaming {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let (now_ms, keys) = (self.read_clock(), Keys::of(&batch, self.spec.keys, &self.ctx)?);
        let entries = Entries::new(&self.spec, &batch, true, now_ms);
        let write = |row: usize, to: &mut Vec<u8>| {
            write_part(to, |to| keys.encoder.put(row, to));
            entries.put(row, to);
        };
        let (times, late) = match self.spec.pace {
            Pace::EventTime => {
                let times = times(&batch.columns()[self.spec.order[0].column])?;
                (times.clone(), self.late_rows(&keys, &times)?)
            }
            _ => (Vec::new().into(), Vec::new()),
        };
        match &mut self.order {
            Order::Time(buffer) => {
                for row in (0..batch.len()).filter(|row| !late[*row]) {
                    buffer.push(keys.group(row), times[row], |to| write(row, to));
                }
                buffer.fit()
            }
            Order::Key(sorted) => {
                (0..batch.len()).try_for_each(|row| sorted.push(keys.group(row), |to| write(row, to)))
            }
            Order::Arrival(rows) => {
                rows.clear();
                (0..batch.len()).for_each(|row| rows.push(keys.group(row), 0, 0, |to| write(row, to)));
                for items in rows.items.chunks(self.step_rows) {
                    self.keys.evaluate(Step { items, bytes: &rows.bytes, goes_on: false }, out)?;
                }
                self.keys.output.flush(out)
            }
        }
    }

    fn resume(&mut self, _out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let now_ms = self.read_clock();
        if self.keys.keyed.is_by_watermark { Ok(false) } else { self.keys.expire(now_ms) }
    }

    fn next_deadline_ms(&self) -> i64 {
        self.keys.keyed.next_deadline_ms()
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        self.read_clock();
        self.clock.advance(watermark);
        let step = match &mut self.order {
            Order::Time(buffer) => buffer.take(watermark, self.step_rows)?,
            Order::Key(sorted) if watermark == MAX_WATERMARK => sorted.take(self.step_rows)?,
            _ => return Ok(false),
        };
        let goes_on = match step {
            Some(step) => self.keys.evaluate(step, out).map(|()| true)?,
            None => {
                self.keys.finish(watermark, out)?
                    || self.keys.keyed.is_by_watermark && self.keys.expire(watermark)?
            }
        };
        // A snapshot may come before the next step.
        self.keys.output.flush(out).map(|()| goes_on)
    }

    fn freeze(&mut self) -> Result<()> {
        match &mut self.order {
            Order::Arrival(_) => {}
            Order::Time(buffer) => buffer.freeze()?,
            Order::Key(sorted) => sorted.freeze()?,
        }
        self.keys.keyed.freeze()?;
        self.keys.partition.store.freeze()?;
        self.keys.unfinished.freeze()?;
        self.marker.iter_mut().try_for_each(RecordTable::freeze)?;
        self.clock.freeze()
    }
}
