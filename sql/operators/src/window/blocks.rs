//! Merges a long hopping window from a few blocks of slices, and not from each slice.
//!
//! A block holds the merged states of eight slices, or of eight smaller blocks. A day that slides by the minute then takes
//! about 25 merges for each key, and not 1,440. Blocks are a cache in memory, and no part of a snapshot.
//! `PERCENTILE` searches the large states of blocks where they are.

use std::ops::Range;

use bytes::Bytes;

use flott_dataflow::context::OperatorContext;
use flott_dataflow::memory::Lease;
use flott_schema::Result;

use super::grid::Grid;
use super::partials::{Partials, Wanted};
use crate::aggregate::Accumulators;
use crate::row::token::put_bytes;
use crate::state::TimeLog;

const PARTS: i64 = if cfg!(test) { 2 } else { 8 };
/// A key group gets blocks once a window has merged so many states for each result.
const STATES_MIN: usize = if cfg!(test) { 2 } else { 16 };
/// Blocks may take this part of the operator's budget, and beyond it what the pool has left.
const SHARE: usize = 8;

/// The times of its slices, and their states by key.
type Block = (Range<i64>, Bytes);

#[derive(Clone)]
enum Cache {
    /// No blocks are made for windows that end before this time.
    Without(i64),
    /// Those of the last window.
    With(Vec<Block>),
}

pub struct Blocks {
    grid: Grid,
    /// The time that the largest blocks span.
    width_max: i64,
    caches: Vec<Cache>,
    /// For making blocks. Opening a user's aggregate may start a process.
    spare: Vec<Partials>,
    bytes: usize,
    own_bytes: usize,
    ctx: OperatorContext,
    lease: Option<Lease>,
}

/// The slices of a key group.
pub struct Slices<'a> {
    pub log: &'a mut TimeLog,
    pub accumulators: &'a Accumulators,
    pub group: u16,
}

/// Covers some times with the widest aligned blocks, in order. What is left at both ends is narrower than any.
fn cover(
    times: Range<i64>,
    width: i64,
    step: i64,
    visit: &mut dyn FnMut(Range<i64>, bool) -> Result<()>,
) -> Result<()> {
    let whole = times.start + (-times.start).rem_euclid(width)..times.end - times.end.rem_euclid(width);
    if width == step {
        return if times.is_empty() { Ok(()) } else { visit(times, false) };
    }
    if whole.is_empty() {
        return cover(times, width / PARTS, step, visit);
    }
    cover(times.start..whole.start, width / PARTS, step, visit)?;
    whole.clone().step_by(width as usize).try_for_each(|start| visit(start..start + width, true))?;
    cover(whole.end..times.end, width / PARTS, step, visit)
}

impl Slices<'_> {
    /// Merges the slices of some times, and returns the blocks that this took. Those in `old` are not made again.
    fn merge(
        &mut self,
        times: Range<i64>,
        (width, step): (i64, i64),
        old: &mut Vec<Block>,
        spare: &mut Vec<Partials>,
        merged: &mut Partials,
    ) -> Result<Vec<Block>> {
        let (mut used, accumulators, group) = (Vec::with_capacity(old.len()), self.accumulators, self.group);
        cover(times, width, step, &mut |times, is_block| {
            if !is_block {
                let merge = |chunk: &[u8]| merged.merge_all(accumulators, group, chunk).map(|_| true);
                return self.log.read(group, times.start..=times.end - 1, None, merge);
            }
            let states = match old.iter().position(|block| block.0 == times) {
                Some(at) => old.swap_remove(at).1,
                None => {
                    let (mut parts, mut states) =
                        (spare.pop().map_or_else(|| Partials::new(accumulators), Ok)?, Vec::new());
                    self.merge(
                        times.clone(),
                        ((times.end - times.start) / PARTS, step),
                        old,
                        spare,
                        &mut parts,
                    )?;
                    parts.drain(accumulators, Wanted::States, |_, key, value| {
                        [key, value].into_iter().for_each(|part| put_bytes(part, &mut states));
                        Ok(())
                    })?;
                    spare.push(parts);
                    Bytes::from(states.into_boxed_slice())
                }
            };
            merged.merge_block(accumulators, group, &states)?;
            used.push((times, states));
            Ok(())
        })?;
        Ok(used)
    }
}

fn bytes_of(blocks: &[Block]) -> usize {
    size_of_val(blocks) + blocks.iter().map(|block| block.1.len()).sum::<usize>()
}

impl Blocks {
    /// `None` if windows are too short to gain.
    pub fn new(ctx: &OperatorContext, grid: Grid) -> Option<Self> {
        let slices = Some(grid.size / grid.step).filter(|slices| *slices >= 2 * PARTS && !grid.cumulates)?;
        Some(Blocks {
            grid,
            width_max: grid.step * PARTS.pow((slices / 2).ilog(PARTS)),
            caches: vec![Cache::Without(i64::MIN); ctx.task.key_groups().end as usize],
            spare: Vec::new(),
            bytes: 0,
            own_bytes: ctx.state.as_ref().map_or(usize::MAX, |state| state.budget_bytes() / SHARE),
            ctx: ctx.clone(),
            lease: None,
        })
    }

    pub fn are_used_by(&self, group: u16) -> bool {
        matches!(self.caches[usize::from(group)], Cache::With(_))
    }

    /// Drops the blocks of a slice that has got more rows.
    #[inline]
    pub fn changed(&mut self, group: u16, slice: i64) {
        if let Cache::With(blocks) = &mut self.caches[usize::from(group)]
            && blocks.last().is_some_and(|last| slice < last.0.end)
        {
            self.bytes -= bytes_of(&Vec::from_iter(blocks.extract_if(.., |block| block.0.contains(&slice))));
        }
    }

    /// Merges all slices but the first of the window with this end.
    pub fn merge(&mut self, mut slices: Slices<'_>, end: i64, merged: &mut Partials) -> Result<()> {
        let (Grid { size, step, .. }, cache) = (self.grid, &mut self.caches[usize::from(slices.group)]);
        let Cache::With(blocks) = cache else { return Ok(()) };
        // A block spans multiples of the step, which the ends of slices need not be.
        let after = end - end.rem_euclid(step) + step;
        self.bytes -= bytes_of(blocks);
        *blocks = slices.merge(
            after - size + step..after,
            (self.width_max, step),
            blocks,
            &mut self.spare,
            merged,
        )?;
        let bytes = self.bytes + bytes_of(blocks);
        let has_ended = slices.log.first(slices.group).is_none_or(|first| first > end);
        if !has_ended && self.may_hold(bytes) {
            self.bytes = bytes;
        } else {
            self.caches[usize::from(slices.group)] = Cache::Without(if has_ended { end } else { end + size });
            self.may_hold(self.bytes);
        }
        Ok(())
    }

    /// Reports the bytes to the pool.
    fn may_hold(&mut self, bytes: usize) -> bool {
        if bytes <= self.own_bytes {
            self.lease = None;
            return true;
        }
        bytes <= self.lease.get_or_insert_with(|| self.ctx.lease()).hold(bytes)
    }

    /// Notes how many states a window took for its results.
    pub fn judge(&mut self, group: u16, end: i64, states: usize, results: usize) {
        let cache = &mut self.caches[usize::from(group)];
        if matches!(cache, Cache::Without(until) if *until < end) && states >= STATES_MIN * results.max(1) {
            *cache = Cache::With(Vec::new());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use flott_dataflow::element::Signal;
    use flott_types::Type;

    use super::super::{Shift, Sliced};
    use super::*;
    use crate::aggregate::{Call, Function};
    use crate::state::Ttl;
    use crate::testing::{BACKENDS, Driven, Random};

    #[test]
    fn a_window_is_covered_by_few_blocks() {
        for start in -2000..2000 {
            let (mut next, mut pieces) = (start * 7, 0);
            let mut visit = |times: Range<i64>, _| {
                assert_eq!(std::mem::replace(&mut next, times.end), times.start);
                pieces += 1;
                Ok(())
            };
            cover(start * 7..(start + 1440) * 7, 7 * 512, 7, &mut visit).unwrap();
            assert!(next == (start + 1440) * 7 && pieces <= 20, "{pieces} from {start}");
        }
    }

    /// The first value shows whether slices are merged in order.
    #[test]
    fn results_survive_late_rows_pauses_restores_and_a_small_budget() {
        for seed in 0..24 {
            let mut random = Random(seed);
            let step = 1 + random.below(5) as i64;
            let grid = Grid { size: step * (4 + random.below(40) as i64), step, offset: 3, cumulates: false };
            let call = |function| Call {
                function,
                argument: Some(1),
                argument_type: Type::BigInt,
                is_distinct: false,
                filter: None,
                text: String::new(),
            };
            let (calls, output) = (
                vec![call(Function::Sum), call(Function::named("FIRST_VALUE").unwrap())],
                vec![Type::BigInt; 6],
            );
            let spec = Sliced { keys: 1, calls, grid, time: Some(2), shift: Shift::NONE, output };
            let mut driven = Driven::new(spec, BACKENDS[seed as usize % 3], Ttl::default());
            let (mut windows, mut found, mut watermark) = (BTreeMap::<_, Vec<_>>::new(), Vec::new(), -200);
            driven.signal(Signal::Watermark(watermark));
            for _ in 0..80 {
                let mut lines = Vec::new();
                for _ in 0..1 + random.below(12) {
                    let late = if random.below(6) == 0 { random.below(200) as i64 } else { 0 };
                    let (key, value, time) =
                        (random.below(4), random.below(999), watermark + random.below(20) as i64 - late);
                    lines.push(format!("+I {key} {value} {time}"));
                    let all = (grid.end_after(time)..=grid.last_end(time)).step_by(step as usize);
                    all.filter(|end| end - 1 > watermark).for_each(|end| {
                        windows.entry((key, end)).or_default().push((grid.end_after(time), value))
                    });
                }
                found.extend(driven.push(0, &lines));
                watermark += 1 + random.below(9) as i64 + if random.below(40) == 0 { 300 } else { 0 };
                found.extend(driven.signal(Signal::Watermark(watermark)));
                match random.below(25) {
                    0 => driven.restore(),
                    1 => _ = driven.snapshot(),
                    _ => {}
                }
            }
            found.extend(driven.signal(Signal::Watermark(100_000)));
            let line = |((key, end), rows): (&(usize, i64), &Vec<(i64, usize)>)| {
                let (sum, first) = (
                    rows.iter().map(|row| row.1).sum::<usize>(),
                    rows.iter().min_by_key(|row| row.0).unwrap().1,
                );
                format!("+I {key} {sum} {first} {} {end} {}", grid.start_of(*end), end - 1)
            };
            let mut wanted = Vec::from_iter(windows.iter().map(line));
            wanted.sort();
            found.sort();
            assert_eq!(found, wanted, "seed {seed}");
            assert_eq!(driven.stored_bytes(), 0, "seed {seed}");
        }
    }
}
