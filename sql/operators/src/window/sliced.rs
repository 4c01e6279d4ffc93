//! Aggregates over aligned windows, which look up nothing in the backend but distinct values.
//!
//! Rows are pre-aggregated by slice and key in memory. These partial results go to a time log when memory is
//! full, at a barrier, or when due. A firing merges a window's slices, one key group at a time.

use std::cmp::Reverse;
use std::collections::binary_heap::{BinaryHeap, PeekMut};
use std::ops::RangeInclusive;

use hashbrown::HashMap;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::MAX_WATERMARK;
use flott_schema::Result;
use flott_types::Type;
use serde::{Deserialize, Serialize};

use super::blocks::{Blocks, Slices};
use super::distinct::DistinctValues;
use super::grid::{Grid, encode_bounds};
use super::partials::{Partials, Wanted};
use super::shift::{Shift, WallClock};
use crate::aggregate::{Accumulators, Call};
use crate::aggregate::{Extended, Extension, OpenCalls, StoredCalls};
use crate::row::token::{pairs, put_bytes, take_int};
use crate::row::{BATCH_ROWS, Output, times};
use crate::state::{Clock, Keys, Routing, TimeLog, Ttl};
use crate::stateful::{Spec, Stateful};

/// A key group's slice is compacted when it has grown by this factor, from this size on.
const GROWTH: usize = 8;
const COMPACTED_BYTES_MIN: usize = 8 << 10;
/// More partial results would mostly miss the processor's caches.
const PARTIAL_BYTES_MAX: usize = 16 << 20;
/// Slices whose growth is tracked.
const TRACKED_MAX: usize = 1 << 16;

/// Emits the keys, the results and the window columns. The input is insert-only.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sliced {
    pub keys: usize,
    pub calls: Vec<Call>,
    pub grid: Grid,
    /// `None` for processing time.
    pub time: Option<usize>,
    pub shift: Shift,
    pub output: Vec<Type>,
}

/// A [`Sliced`] whose DISTINCT calls are counts, or sums and averages of exact numbers. Their values are rows of a table, and no
/// part of a slice.
#[derive(Debug)]
pub struct CountingDistinct(pub Sliced);

struct Slicing {
    ctx: OperatorContext,
    spec: Sliced,
    accumulators: Accumulators,
    partial: Partials,
    first_partial: i64,
    slices: TimeLog,
    blocks: Option<Blocks>,
    stored_calls: StoredCalls,
    /// Bytes that each key group and slice may still get before it is compacted.
    allowance: HashMap<(u16, i64), usize>,
    must_compact: bool,
    merged: Partials,
    distinct: Option<DistinctValues>,
    wall: WallClock,
    /// In window time, like the slices.
    clock: Clock,
    /// No window is due before this time.
    next_due: i64,
    buffers: [Vec<u8>; 3],
    output: Output,
}

impl Spec for Sliced {
    fn open(&self, ctx: &OperatorContext, _ttl: Ttl) -> Result<Box<dyn Stateful>> {
        self.start(ctx, Accumulators::merging(&self.calls), None, None)
    }
}

impl Spec for Extended<Sliced> {
    fn open(&self, ctx: &OperatorContext, _ttl: Ttl) -> Result<Box<dyn Stateful>> {
        self.spec.start(ctx, Accumulators::merging(&self.spec.calls), None, Some(self.first_calls))
    }
}

impl Spec for CountingDistinct {
    fn open(&self, ctx: &OperatorContext, _ttl: Ttl) -> Result<Box<dyn Stateful>> {
        self.0.start(
            ctx,
            Accumulators::with_deltas(&self.0.calls),
            Some(DistinctValues::open(ctx, &self.0)?),
            None,
        )
    }
}

impl Sliced {
    fn start(
        &self,
        ctx: &OperatorContext,
        accumulators: Accumulators,
        distinct: Option<DistinctValues>,
        first_calls: Option<usize>,
    ) -> Result<Box<dyn Stateful>> {
        let (stored_calls, mut slices) =
            (StoredCalls::open(ctx, first_calls, self.calls.len())?, TimeLog::bundling(ctx, "slices")?);
        if let Some(fewer) = stored_calls.fewer {
            let old = Accumulators::merging(&self.calls[..fewer]);
            let extension = Extension::new(old, &accumulators, OpenCalls::merging(&accumulators)?)?;
            slices.rewrite(|chunk, to| {
                let mut new = Vec::new();
                for (key, value) in pairs(chunk) {
                    extension.apply(value, &mut new);
                    [key, &new].into_iter().for_each(|part| put_bytes(part, to));
                }
            })?;
        }
        Ok(Box::new(Slicing {
            stored_calls,
            ctx: ctx.clone(),
            spec: self.clone(),
            partial: Partials::new(&accumulators)?,
            first_partial: i64::MAX,
            slices,
            blocks: Blocks::new(ctx, self.grid),
            allowance: HashMap::new(),
            must_compact: false,
            merged: Partials::new(&accumulators)?,
            distinct,
            accumulators,
            wall: self.shift.wall_clock(),
            clock: Clock::open(ctx)?,
            next_due: i64::MIN,
            buffers: Default::default(),
            output: Output::new(&self.output),
        }))
    }
}

pub(super) fn log(slices: &mut TimeLog, group: u16, slice: i64, key: &[u8], value: &[u8]) -> Result<()> {
    slices.push(group, slice, |chunk| [key, value].into_iter().for_each(|part| put_bytes(part, chunk)))
}

impl Slicing {
    fn spill(&mut self) -> Result<()> {
        self.first_partial = i64::MAX;
        if self.allowance.len() > TRACKED_MAX {
            self.allowance.clear();
        }
        self.distinct.iter_mut().try_for_each(DistinctValues::spill)?;
        self.partial.drain(&self.accumulators, Wanted::States, |group, mut key, value| {
            let slice = take_int(&mut key);
            let left = self.allowance.entry((group, slice)).or_insert(GROWTH * COMPACTED_BYTES_MIN);
            *left = left.saturating_sub(key.len() + value.len());
            self.must_compact |= *left == 0;
            self.blocks.iter_mut().for_each(|blocks| blocks.changed(group, slice));
            log(&mut self.slices, group, slice, key, value)
        })
    }

    fn merge(&mut self, group: u16, slices: RangeInclusive<i64>, remove: Option<i64>) -> Result<usize> {
        let mut merged = 0;
        self.slices.read(group, slices, remove, |chunk| {
            merged += self.merged.merge_all(&self.accumulators, group, chunk)?;
            Ok(true)
        })?;
        Ok(merged)
    }

    /// Keeps a long window from growing with every spill of the same keys.
    fn compact(&mut self) -> Result<()> {
        let full: Vec<_> = self.allowance.extract_if(|_, left| *left == 0).collect();
        for ((group, slice), _) in full {
            self.merge(group, slice..=slice, Some(slice))?;
            let mut bytes = COMPACTED_BYTES_MIN;
            self.merged.drain(&self.accumulators, Wanted::States, |_, key, value| {
                bytes += key.len() + value.len();
                log(&mut self.slices, group, slice, key, value)
            })?;
            self.allowance.insert((group, slice), GROWTH * bytes);
        }
        Ok(())
    }

    /// The end of a key group's next window.
    fn next_end(&self, group: u16) -> Option<i64> {
        let (first, fired) = (self.slices.first(group)?, self.clock.of(group));
        Some(if fired < first - 1 { first } else { self.spec.grid.end_after(fired + 1) })
    }

    /// Emits some due windows, in the order of their ends.
    fn step(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let until = self.wall.watermark(watermark);
        if self.first_partial - 1 <= until {
            self.spill()?;
        }
        let next_of = |this: &Self, group| Some(Reverse((this.next_end(group)?, group)));
        let mut next = BinaryHeap::from_iter(self.clock.groups().filter_map(|group| next_of(self, group)));
        let mut rows = 0;
        while let Some(mut first) = next.peek_mut().filter(|first| first.0.0 - 1 <= until) {
            if rows >= BATCH_ROWS {
                return Ok(true);
            }
            let Reverse((end, group)) = *first;
            rows += 1 + self.emit(group, end, out)?;
            match next_of(self, group) {
                Some(later) => *first = later,
                None => _ = PeekMut::pop(first),
            }
        }
        self.clock.advance(until);
        self.output.flush(out)?;
        if let Some(distinct) = &mut self.distinct
            && distinct.expire(until)?
        {
            return Ok(true);
        }
        let first = next.peek().map_or(i64::MAX, |Reverse((end, _))| *end).min(self.first_partial);
        self.next_due = if first == i64::MAX { first } else { first - 1 };
        Ok(false)
    }

    /// Emits a key group's part of a window. Returns a measure of the work, in rows.
    fn emit(&mut self, group: u16, end: i64, out: &mut ColumnarOutput<'_>) -> Result<usize> {
        let grid = self.spec.grid;
        let (start, next_start) = (grid.start_of(end), grid.start_of(end + grid.step));
        // A cumulating window carries its result over as one slice.
        let carries = next_start == start;
        let has_blocks = self.blocks.as_ref().is_some_and(|blocks| blocks.are_used_by(group));
        let last = if has_blocks { next_start } else { end };
        let states = self.merge(group, i64::MIN..=last, Some(if carries { end } else { next_start }))?;
        if let Some(blocks) = &mut self.blocks {
            blocks.merge(
                Slices { log: &mut self.slices, accumulators: &self.accumulators, group },
                end,
                &mut self.merged,
            )?;
        }
        self.allowance.remove(&(group, end));
        if let Some(distinct) = &mut self.distinct {
            let accumulators = &self.accumulators;
            distinct.fire(accumulators, (group, end), |key, counts| {
                self.merged.merge(accumulators, group, key, counts)
            })?;
        }
        let [window, results, carried] = &mut self.buffers;
        encode_bounds(self.wall.bounds(start, end), window);
        let (wanted, mut rows) = (if carries { Wanted::Both } else { Wanted::Results }, 0);
        self.merged.drain(&self.accumulators, wanted, |_, key, value| {
            rows += 1;
            results.clear();
            self.accumulators.results(value, results)?;
            self.output.emit(RowKind::Insert, &[key, results, window], out)?;
            match &self.distinct {
                _ if !carries => Ok(()),
                // Distinct results come from their deltas again.
                Some(_) => {
                    value.clone_into(carried);
                    self.accumulators.clear_deltas(carried);
                    log(&mut self.slices, group, end, key, carried)
                }
                None => log(&mut self.slices, group, end, key, value),
            }
        })?;
        self.clock.advance_group(group, end - 1);
        self.blocks.iter_mut().for_each(|blocks| blocks.judge(group, end, states, rows));
        Ok(states + rows)
    }
}

impl Stateful for Slicing {
    fn process(
        &mut self,
        _input: usize,
        mut batch: ChangeBatch,
        _out: &mut ColumnarOutput<'_>,
    ) -> Result<()> {
        let Sliced { keys, grid, .. } = self.spec;
        let slices = match self.spec.time {
            None => {
                vec![grid.end_after(self.clock.not_late(self.wall.time(self.ctx.task.now_ms()))); batch.len()]
            }
            Some(time) => {
                let all = self.wall.times(times(&batch.columns()[time])?);
                batch = self
                    .clock
                    .drop_late(batch, (keys, Routing::ALL_KEYS), &all, |time| grid.last_end(time) - 1)?;
                let kept = if batch.len() == all.len() {
                    all
                } else {
                    self.wall.times(times(&batch.columns()[time])?)
                };
                grid.ends_after(&kept)
            }
        };
        self.first_partial = slices.iter().copied().fold(self.first_partial, i64::min);
        self.next_due = self.next_due.min(self.first_partial - 1);
        let mut masks = self.accumulators.masks(&batch);
        if let Some(distinct) = &mut self.distinct {
            distinct.add(&self.ctx, &self.accumulators, (&batch, &slices), &mut masks)?;
        }
        self.partial.add(
            &self.accumulators,
            &Keys::prefixed(Some(slices), &batch, keys, &self.ctx)?,
            &batch,
            &masks,
        )?;
        let bytes = self.partial.bytes() + self.distinct.as_ref().map_or(0, DistinctValues::bytes);
        if self
            .ctx
            .state
            .as_ref()
            .is_some_and(|state| bytes > PARTIAL_BYTES_MAX.min(state.budget_bytes() / 2))
        {
            self.spill()?;
        }
        if std::mem::take(&mut self.must_compact) { self.compact() } else { Ok(()) }
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let now_ms = self.ctx.task.now_ms();
        if self.next_deadline_ms() <= now_ms {
            self.step(now_ms - 1, out)
        } else {
            self.output.flush(out).map(|()| false)
        }
    }

    fn next_deadline_ms(&self) -> i64 {
        if self.spec.time.is_none() { self.wall.closing(self.next_due).saturating_add(1) } else { i64::MAX }
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if self.spec.time.is_some() || watermark == MAX_WATERMARK {
            self.step(watermark, out)
        } else {
            Ok(false)
        }
    }

    fn freeze(&mut self) -> Result<()> {
        self.distinct.iter_mut().try_for_each(DistinctValues::freeze)?;
        self.spill()?;
        self.slices.freeze()?;
        self.stored_calls.freeze()?;
        self.clock.freeze()
    }
}
