//! `PERCENTILE`, which is exact.
//!
//! The state is the percentages, then sorted runs. An entry of a run is a value and the sum of the counts up to it; a
//! retraction counts negatively. A run ends with its length. Each run is more than twice as long as the next, so a value is
//! merged a logarithmic number of times, and a rank is found by binary searches.

use std::ops::Range;

use smallvec::SmallVec;

use flott_schema::{Error, Result};
use flott_types::Type;

use super::lists::fields;
use super::words::{i64_at, set_i64, set_size, size_at};
use crate::aggregate::arguments::{Packed, Written, field};
use crate::aggregate::function::{Definition, Growth};
use crate::aggregate::{Aggregate, Call};
use crate::row::token::{NULL, put_int, take_int, take_null};
use crate::row::{Values, float_of};

pub const FUNCTIONS: &[Definition] = &[Definition {
    usage: "(number, percentage or ARRAY of percentages), and optionally a whole frequency",
    pack,
    growth: Growth::Always,
    ..Definition::new(
        "Percentile",
        &["PERCENTILE"],
        |row| field(row, 2),
        |call| Ok(Box::new(Percentile::new(call))),
    )
}];

/// A ROW of a DOUBLE, its frequency, and a percentage or an array of them.
fn pack(written: &[Written], _ignores_nulls: bool) -> Option<Packed> {
    let [value, percentages, frequency @ ..] = written else { return None };
    let percentages = match &percentages.ty {
        Type::Array(item) if item.is_numeric() => Type::Array(Type::Double.into()),
        ty if ty.is_numeric() => Type::Double,
        _ => return None,
    };
    let frequency = match frequency {
        [] => Packed::BigInt(1),
        [frequency] if frequency.ty.is_integer() => Packed::Cast(2, Type::BigInt),
        _ => return None,
    };
    let fields = vec![Packed::Cast(0, Type::Double), frequency, Packed::Cast(1, percentages)];
    value.ty.is_numeric().then_some(Packed::Scalar("ROW", fields))
}

const ENTRY: usize = 16;
/// Up to this length, the last run takes a value in place.
const INSERTED_MAX: usize = 32;
/// No count or sum of counts overflows below it.
const ROWS_MAX: i64 = 1 << 53;
// The header: the sum of all counts, then the length of the percentages, which follow.
const ROWS: usize = 0;
const PERCENTAGES: usize = 8;
const HEADER: usize = 12;

#[derive(Clone, Copy)]
struct Run<'a>(&'a [[u8; ENTRY]]);

impl Run<'_> {
    #[inline]
    fn value(self, at: usize) -> i64 {
        i64_at(&self.0[at], 0)
    }

    /// The sum of the counts of the first entries.
    #[inline]
    fn rows(self, entries: usize) -> i64 {
        entries.checked_sub(1).map_or(0, |last| i64_at(&self.0[last], 8))
    }

    #[inline]
    fn count(self, at: usize) -> i64 {
        self.rows(at + 1) - self.rows(at)
    }

    /// The entries below a value, and those up to it. `within` has every entry that is in doubt.
    #[inline]
    fn around(self, value: i64, within: Range<usize>) -> Range<usize> {
        let below = within.start + self.0[within].partition_point(|entry| i64_at(entry, 0) < value);
        below..below + usize::from(below < self.0.len() && self.value(below) == value)
    }
}

/// The last run first.
fn runs(state: &[u8]) -> impl Iterator<Item = Run<'_>> {
    let mut rest = &state[HEADER + size_at(state, PERCENTAGES)..];
    std::iter::from_fn(move || {
        let end = rest.len().checked_sub(4)?;
        let (earlier, run) = rest[..end].split_at(end - ENTRY * size_at(rest, end));
        rest = earlier;
        Some(Run(run.as_chunks().0))
    })
}

fn end_run(state: &mut Vec<u8>, entries: usize) {
    state.extend((entries > 0).then_some((entries as u32).to_le_bytes()).into_iter().flatten());
}

#[inline]
fn entry(value: i64, rows: i64) -> [u8; ENTRY] {
    let mut entry = [0; ENTRY];
    set_i64(&mut entry, 0, value);
    set_i64(&mut entry, 8, rows);
    entry
}

/// Merges the last runs until their lengths halve. Values whose counts cancel are dropped.
fn settle(state: &mut Vec<u8>) {
    loop {
        let (Some(new), Some(old)) = (runs(state).next(), runs(state).nth(1)) else { return };
        if old.0.len() > 2 * new.0.len() {
            return;
        }
        let (mut merged, mut rows, mut at) = (Vec::with_capacity(old.0.len() + new.0.len()), 0, [0, 0]);
        let next = |run: Run, at: usize| if at < run.0.len() { run.value(at) } else { i64::MAX };
        while at[0] < old.0.len() || at[1] < new.0.len() {
            let values = [next(old, at[0]), next(new, at[1])];
            let value = values[0].min(values[1]);
            at = [0, 1].map(|side| at[side] + usize::from(values[side] == value));
            let sum = old.rows(at[0]) + new.rows(at[1]);
            if std::mem::replace(&mut rows, sum) != sum {
                merged.push(entry(value, sum));
            }
        }
        state.truncate(state.len() - 8 - ENTRY * (old.0.len() + new.0.len()));
        state.extend_from_slice(merged.as_flattened());
        end_run(state, merged.len());
    }
}

fn change(state: &mut Vec<u8>, value: i64, count: i64) {
    let Some(last) = runs(state).next().filter(|last| last.0.len() < INSERTED_MAX) else {
        settle(state);
        state.extend_from_slice(&entry(value, count));
        return end_run(state, 1);
    };
    let (mut len, place) = (last.0.len(), last.around(value, 0..last.0.len()));
    let (start, before) = (state.len() - 4 - ENTRY * len, last.rows(place.start));
    if place.is_empty() {
        let (at, end) = (start + ENTRY * place.start, state.len());
        state.extend_from_slice(&[0; ENTRY]);
        state.copy_within(at..end, at + ENTRY);
        state[at..at + ENTRY].copy_from_slice(&entry(value, before));
        len += 1;
        set_size(state, start + ENTRY * len, len);
    }
    for entry in &mut state[start..].as_chunks_mut::<ENTRY>().0[place.start..len] {
        let rows = i64_at(entry, 8);
        set_i64(entry, 8, rows + count);
    }
}

/// The value with this rank, from 1.
fn select(runs: &[Run], rank: i64) -> i64 {
    let mut ranges: SmallVec<[Range<usize>; 24]> = runs.iter().map(|run| 0..run.0.len()).collect();
    let mut found = 0;
    loop {
        let widest = ranges.iter().zip(runs).max_by_key(|(range, _)| range.len());
        let Some((range, run)) = widest.filter(|(range, _)| !range.is_empty()) else { return found };
        let pivot = run.value(range.start + range.len() / 2);
        let places: SmallVec<[Range<usize>; 24]> =
            ranges.iter().zip(runs).map(|(range, run)| run.around(pivot, range.clone())).collect();
        let is_enough = places.iter().zip(runs).map(|(place, run)| run.rows(place.end)).sum::<i64>() >= rank;
        for (range, place) in ranges.iter_mut().zip(places) {
            *range = if is_enough { range.start..place.start } else { place.end..range.end };
        }
        found = if is_enough { pivot } else { found };
    }
}

pub struct Percentile {
    is_array: bool,
}

impl Percentile {
    pub fn new(call: &Call) -> Self {
        Percentile { is_array: matches!(call.result_type(), Type::Array(_)) }
    }

    /// The value, its frequency and the percentages, unless the row does not count.
    #[inline]
    fn read(value: &[u8]) -> Option<(i64, i64, &[u8])> {
        let mut rest = fields(value);
        let mut next = || (!take_null(&mut rest)).then(|| take_int(&mut rest));
        let (value, frequency) = (next()?, next().filter(|frequency| *frequency > 0)?);
        Some((value, frequency, rest))
    }

    fn count(state: &mut [u8], more: i64) -> Result<()> {
        let rows =
            i64_at(state, ROWS).checked_add(more).filter(|rows| *rows <= ROWS_MAX).ok_or_else(|| {
                Error::bad_input("the frequencies of PERCENTILE add up to more than 2^53; scale them down")
            })?;
        set_i64(state, ROWS, rows);
        Ok(())
    }
}

impl Aggregate for Percentile {
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        let Some((value, frequency, percentages)) = Self::read(value) else { return Ok(()) };
        if state.is_empty() {
            state.resize(HEADER, 0);
            set_size(state, PERCENTAGES, percentages.len());
            state.extend_from_slice(percentages);
        }
        Self::count(state, frequency)?;
        change(state, value, frequency);
        Ok(())
    }

    fn retract(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        let Some((value, frequency, _)) = Self::read(value).filter(|_| !state.is_empty()) else {
            return Ok(());
        };
        // Ranks rely on no value counting below zero.
        let count_in = |run: Run| run.around(value, 0..run.0.len()).map(|at| run.count(at)).sum::<i64>();
        match runs(state).map(count_in).sum::<i64>().min(frequency) {
            0 => {}
            count if count == i64_at(state, ROWS) => state.clear(),
            count => {
                Self::count(state, -count)?;
                change(state, value, -count);
            }
        }
        Ok(())
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        Self::count(state, i64_at(later, ROWS))?;
        for run in Vec::from_iter(runs(later)).into_iter().rev() {
            state.extend_from_slice(run.0.as_flattened());
            end_run(state, run.0.len());
            settle(state);
        }
        Ok(())
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        let mut percentages = if state.is_empty() { &[NULL] } else { &state[HEADER..] };
        let count = match take_null(&mut percentages) {
            false if self.is_array => take_int(&mut percentages),
            is_null => i64::from(!is_null),
        };
        if count == 0 {
            to.push(NULL);
            return Ok(());
        }
        if self.is_array {
            put_int(count, to);
        }
        let runs: SmallVec<[Run; 24]> = runs(state).collect();
        for _ in 0..count {
            let percentage = (!take_null(&mut percentages)).then(|| float_of(take_int(&mut percentages)));
            let Some(percentage) = percentage.filter(|percentage| (0.0..=1.0).contains(percentage)) else {
                return Err(Error::bad_input("a percentage of PERCENTILE is not between 0 and 1"));
            };
            let position = percentage * (i64_at(state, ROWS) - 1) as f64 + 1.0;
            let (lower, higher) = (position.floor(), position.ceil());
            let low = select(&runs, lower as i64);
            let high = if lower == higher { low } else { select(&runs, higher as i64) };
            let between = (higher - position) * float_of(low) + (position - lower) * float_of(high);
            put_int(if low == high { low } else { Values::of_float(between) }, to);
        }
        Ok(())
    }
}
