//! Distinct counts and sums over windows that overlap, at one lookup for each row.
//!
//! A value remembers the runs of windows in which it counts. A row that covers further windows adds one to the count at the
//! first of them, and subtracts one after the last. A window's count is the sum of the deltas up to its end.
//! `SUM` and `AVG` of exact numbers add and subtract the value too.

use std::ops::Range;

use arrow_buffer::BooleanBuffer;

use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::grid::Grid;
use super::sliced::{Sliced, log};
use crate::aggregate::{Accumulators, Function};
use crate::row::token::{pairs, put_int, take_int};
use crate::row::{Encoder, Values};
use crate::state::{Budget, Deadlines, KeyList, Keys, RecordTable, TimeLog};

/// The end of its first window and that of the window after its last, as little-endian integers.
type Run = [u8; 16];

fn ends(run: &Run) -> Range<i64> {
    let both = u128::from_le_bytes(*run);
    both as i64..(both >> 64) as i64
}

/// Adds windows to sorted runs, and calls `gained` for those that were in none.
#[inline]
fn cover(
    stored: &mut Vec<u8>,
    wanted: Range<i64>,
    mut gained: impl FnMut(Range<i64>) -> Result<()>,
) -> Result<()> {
    let runs: &[Run] = stored.as_chunks().0;
    let first = runs.partition_point(|run| ends(run).end < wanted.start);
    let (mut whole, mut next, mut last) = (wanted.clone(), wanted.start, first);
    for run in runs[first..].iter().map(ends).take_while(|run| run.start <= wanted.end) {
        if next < run.start {
            gained(next..run.start)?;
        }
        (whole, next, last) = (whole.start.min(run.start)..whole.end.max(run.end), run.end, last + 1);
    }
    if next < wanted.end {
        gained(next..wanted.end)?;
    }
    let run = [whole.start, whole.end].map(i64::to_le_bytes);
    stored.splice(first * size_of::<Run>()..last * size_of::<Run>(), run.as_flattened().iter().copied());
    Ok(())
}

pub struct DistinctValues {
    grid: Grid,
    keys: usize,
    /// The position and the column of each DISTINCT call, and whether it sums the values.
    calls: Vec<(usize, usize, bool)>,
    /// The runs, by key, call and value.
    seen: RecordTable,
    expiry: Deadlines,
    /// Accumulators without rows, by window end and key. They are in memory until [`Self::spill`].
    fresh: RecordTable,
    deltas: TimeLog,
    sums: RecordTable,
}

impl DistinctValues {
    pub fn open(ctx: &OperatorContext, spec: &Sliced) -> Result<Self> {
        let distinct = spec.calls.iter().enumerate().filter(|(_, call)| call.is_distinct);
        Ok(DistinctValues {
            grid: spec.grid,
            keys: spec.keys,
            calls: distinct
                .filter_map(|(at, call)| Some((at, call.argument?, call.function != Function::Count)))
                .collect(),
            seen: RecordTable::open(ctx, "distinct-runs", &Budget::default())?,
            expiry: Deadlines::bundling(ctx, "distinct-runs")?,
            fresh: RecordTable::default(),
            deltas: TimeLog::bundling(ctx, "distinct-deltas")?,
            sums: RecordTable::default(),
        })
    }

    /// The memory that [`Self::spill`] frees.
    pub fn bytes(&self) -> usize {
        self.fresh.bytes()
    }

    /// Counts the rows of the DISTINCT calls, and clears their masks. `slices` has the first window end of each row.
    pub fn add(
        &mut self,
        ctx: &OperatorContext,
        accumulators: &Accumulators,
        (batch, slices): (&ChangeBatch, &[i64]),
        masks: &mut [BooleanBuffer],
    ) -> Result<()> {
        let (keys, grid, mut key) = (Keys::of(batch, self.keys, ctx)?, self.grid, Vec::new());
        self.fresh.begin()?;
        for &(call, column, sums) in &self.calls {
            let mask = std::mem::replace(&mut masks[call], BooleanBuffer::new_unset(batch.len()));
            let (values, mut list) = (Encoder::of_keys([&batch.columns()[column]]), KeyList::default());
            for row in mask.set_indices() {
                list.push(keys.group(row), |to| {
                    keys.encoder.put(row, to);
                    put_int(call as i64, to);
                    values.put(row, to);
                });
            }
            self.seen.begin()?;
            let slots = self.seen.touch_all(&list);
            self.seen.fetch()?;
            let numbers = sums.then(|| Values::of(&batch.columns()[column], false));
            for (row, slot) in mask.set_indices().zip(slots) {
                let wanted = slices[row]..grid.last_end(slices[row] - 1) + grid.step;
                match self.seen.get(slot).2.last_chunk().map(ends) {
                    Some(last) if last.start <= wanted.start && wanted.end <= last.end => continue,
                    Some(_) => {}
                    None => self.expiry.set(&self.seen, slot, wanted.end - grid.step - 1)?,
                }
                let number = match &numbers {
                    Some(Values::Integers(numbers)) => numbers[row].into(),
                    Some(Values::Decimals(numbers)) => numbers[row],
                    _ => 0,
                };
                cover(self.seen.value_mut(slot), wanted, |gained| {
                    for (end, sign) in [(gained.start, 1), (gained.end, -1)] {
                        key.clear();
                        put_int(end, &mut key);
                        keys.encoder.put(row, &mut key);
                        let slot = self.fresh.touch(keys.group(row), &key);
                        accumulators.add_delta(self.fresh.value_mut(slot), call, sign, number)?;
                    }
                    Ok(())
                })?;
            }
        }
        Ok(())
    }

    pub fn spill(&mut self) -> Result<()> {
        self.fresh.drain(|group, mut key, value| {
            let end = take_int(&mut key);
            log(&mut self.deltas, group, end, key, value)
        })
    }

    fn sum_up_to(&mut self, accumulators: &Accumulators, group: u16, end: i64) -> Result<()> {
        self.deltas.read(group, i64::MIN..=end, Some(end), |chunk| {
            for (key, value) in pairs(chunk) {
                let slot = self.sums.touch(group, key);
                accumulators.merge(self.sums.value_mut(slot), value)?;
            }
            Ok(true)
        })
    }

    /// Visits the key and the results of each group of a window. The next window's results become one delta, so nothing
    /// is left after a key's last window.
    pub fn fire(
        &mut self,
        accumulators: &Accumulators,
        (group, end): (u16, i64),
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<()>,
    ) -> Result<()> {
        self.sum_up_to(accumulators, group, end)?;
        let sums = self.sums.slots().map(|slot| self.sums.get(slot));
        sums.filter(|sum| sum.2 != accumulators.empty()).try_for_each(|(_, key, value)| visit(key, value))?;
        let next = end + self.grid.step;
        self.sum_up_to(accumulators, group, next)?;
        self.sums.drain(|_, key, value| match value == accumulators.empty() {
            true => Ok(()),
            false => log(&mut self.deltas, group, next, key, value),
        })
    }

    /// Drops some runs whose windows have fired. Returns whether any timer was due.
    pub fn expire(&mut self, until: i64) -> Result<bool> {
        if !self.expiry.load_due(&mut self.seen, until)? {
            return Ok(false);
        }
        let deadline = |run: &Run| ends(run).end - self.grid.step - 1;
        for slot in self.seen.slots() {
            let runs: &[Run] = self.seen.get(slot).2.as_chunks().0;
            let over = runs.partition_point(|run| deadline(run) <= until);
            if let Some(last) = runs[over..].last() {
                self.expiry.set(&self.seen, slot, deadline(last))?;
            }
            if over > 0 {
                self.seen.value_mut(slot).drain(..over * size_of::<Run>());
            }
        }
        Ok(true)
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.spill()?;
        self.deltas.freeze()?;
        self.seen.freeze()?;
        self.expiry.freeze()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use flott_dataflow::element::Signal;
    use flott_types::Type;

    use super::super::{CountingDistinct, Shift};
    use super::*;
    use crate::aggregate::Call;
    use crate::state::Ttl;
    use crate::testing::{BACKENDS, Driven, Random};

    /// The count and the sum of the distinct values, and the rows of each key, over a key, a value and a time.
    fn spec(grid: Grid) -> CountingDistinct {
        let call = |function, is_distinct| Call {
            function,
            argument: Some(1),
            argument_type: Type::BigInt,
            is_distinct,
            filter: None,
            text: String::new(),
        };
        let calls =
            vec![call(Function::Count, true), call(Function::Sum, true), call(Function::Count, false)];
        let output = vec![Type::BigInt; 7];
        CountingDistinct(Sliced { keys: 1, calls, grid, time: Some(2), shift: Shift::NONE, output })
    }

    #[test]
    fn counts_and_sums_survive_disorder_late_rows_restores_and_spills() {
        for seed in 0..48 {
            let mut random = Random(seed);
            let step = 1 + random.below(9) as i64;
            let grid =
                Grid { size: step * (2 + random.below(6) as i64), step, offset: 3, cumulates: seed % 2 == 0 };
            let mut driven = Driven::new(spec(grid), BACKENDS[seed as usize % 3], Ttl::default());
            let (mut windows, mut found, mut watermark) = (BTreeMap::<_, Vec<_>>::new(), Vec::new(), -200);
            driven.signal(Signal::Watermark(watermark));
            for _ in 0..30 {
                let mut lines = Vec::new();
                for _ in 0..1 + random.below(12) {
                    let (key, value, time) =
                        (random.below(3), random.below(6), watermark - 30 + random.below(120) as i64);
                    lines.push(format!("+I {key} {value} {time}"));
                    let all = (grid.end_after(time)..=grid.last_end(time)).step_by(step as usize);
                    all.filter(|end| end - 1 > watermark)
                        .for_each(|end| windows.entry((key, end)).or_default().push(value));
                }
                found.extend(driven.push(0, &lines));
                watermark += 1 + random.below(40) as i64;
                found.extend(driven.signal(Signal::Watermark(watermark)));
                if random.below(5) == 0 {
                    driven.restore();
                }
            }
            found.extend(driven.signal(Signal::Watermark(10_000)));
            let line = |((key, end), values): (&(usize, i64), &Vec<usize>)| {
                let distinct = BTreeSet::from_iter(values.iter().copied());
                let (count, sum) = (distinct.len(), distinct.iter().sum::<usize>());
                format!("+I {key} {count} {sum} {} {} {end} {}", values.len(), grid.start_of(*end), end - 1)
            };
            let mut wanted = Vec::from_iter(windows.iter().map(line));
            wanted.sort();
            found.sort();
            assert_eq!(found, wanted, "seed {seed}");
            assert_eq!(driven.stored_bytes(), 0, "seed {seed}");
        }
    }
}
