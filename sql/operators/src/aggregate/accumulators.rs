//! The accumulators of a group, in one byte string. The layout is frozen.
//!
//! It starts with the row count. Each fixed accumulator has a count, and all but COUNT a 128-bit value. Extremes
//! that vary in size follow as byte strings, empty for NULL. If there are other calls, they share one more byte string
//! ([`super::stored`]). A group's generation may end it.

use std::ops::Range;

use arrow_array::cast::AsArray;
use arrow_array::{Array, BinaryArray};
use arrow_buffer::BooleanBuffer;

use flott_dataflow::columnar::{ChangeBatch, Kinds};
use flott_schema::{Error, Result};
use flott_types::Type;

use super::contract::{overflow, put_number};
use super::function::{Call, Function};
use super::stored::entries;
use crate::row::token::{NULL, put_bytes, put_int, take_bytes};
use crate::row::{Values, float_of, is_added};
use crate::state::RecordTable;

const COUNT_BYTES: usize = 8;
const CELL_BYTES: usize = 24;

#[derive(Clone, Copy, PartialEq)]
enum Cell {
    /// `COUNT(*)`.
    Rows,
    Count(usize),
    Number(usize, Fold),
    /// A sum of deltas, which need not be zero where its count is.
    Net(usize),
    /// The n-th variable part.
    Encoded(usize),
    /// In the last variable part. The caller keeps its state.
    Open,
}

#[derive(Clone, Copy, PartialEq)]
enum Fold {
    Sum,
    FloatSum,
    Min,
    Max,
}

pub struct Accumulators {
    calls: Vec<(Call, Cell)>,
    fixed_bytes: usize,
    empty: Vec<u8>,
    /// The variable part of the open calls.
    open: Option<usize>,
}

#[inline(always)]
fn word<const N: usize>(value: &[u8], at: usize) -> [u8; N] {
    value[at..at + N].try_into().expect("the slice has N bytes")
}

#[inline(always)]
fn count_at(value: &[u8], at: usize) -> i64 {
    i64::from_le_bytes(word(value, at))
}

/// Returns the previous count.
#[inline(always)]
fn add_count(value: &mut [u8], at: usize, more: i64) -> i64 {
    let count = count_at(value, at);
    value[at..at + COUNT_BYTES].copy_from_slice(&(count + more).to_le_bytes());
    count
}

/// Adds to a [`Cell::Net`]. Returns `false` on overflow.
#[inline]
fn add_net(value: &mut [u8], at: usize, count: i64, number: i128) -> bool {
    add_count(value, at, count);
    let (sum, overflows) = i128::from_le_bytes(word(value, at + COUNT_BYTES)).overflowing_add(number);
    value[at + COUNT_BYTES..at + CELL_BYTES].copy_from_slice(&sum.to_le_bytes());
    !overflows
}

impl Fold {
    /// Folds the integers of each slot. Floats are added one by one, so that batching does not change their sum.
    fn by_slot(self, values: &[i64], slots: &[u32], slot_count: usize) -> Option<Vec<i128>> {
        fn fold<T: Copy + Into<i128>>(
            mut all: Vec<T>,
            values: &[i64],
            slots: &[u32],
            add: impl Fn(T, i64) -> T,
        ) -> Vec<i128> {
            for (value, slot) in values.iter().zip(slots) {
                all[*slot as usize] = add(all[*slot as usize], *value);
            }
            all.into_iter().map(T::into).collect()
        }
        Some(match self {
            Fold::Sum => fold(vec![0; slot_count], values, slots, |sum: i128, value| sum + i128::from(value)),
            Fold::Min => fold(vec![i64::MAX; slot_count], values, slots, i64::min),
            Fold::Max => fold(vec![i64::MIN; slot_count], values, slots, i64::max),
            Fold::FloatSum => return None,
        })
    }

    /// The same for sums of decimals, unless one overflows.
    fn wide_by_slot(self, values: &[i128], slots: &[u32], slot_count: usize) -> Option<Vec<i128>> {
        let (mut sums, mut fits) = ((self == Fold::Sum).then(|| vec![0i128; slot_count])?, true);
        for (value, slot) in values.iter().zip(slots) {
            let (sum, overflows) = sums[*slot as usize].overflowing_add(*value);
            (sums[*slot as usize], fits) = (sum, fits & !overflows);
        }
        fits.then_some(sums)
    }

    /// Adds `count` values that fold to `number`. Returns `false` on overflow.
    #[inline(always)]
    fn add(self, value: &mut [u8], at: usize, count: i64, number: i128) -> bool {
        let old = i128::from_le_bytes(word(value, at + COUNT_BYTES));
        let (new, overflows) = match self {
            _ if add_count(value, at, count) == 0 => (number, false),
            Fold::Sum => old.overflowing_add(number),
            Fold::FloatSum => {
                (Values::of_float(float_of(old as i64) + float_of(number as i64)).into(), false)
            }
            Fold::Min => (old.min(number), false),
            Fold::Max => (old.max(number), false),
        };
        value[at + COUNT_BYTES..at + CELL_BYTES].copy_from_slice(&new.to_le_bytes());
        !overflows
    }
}

impl Accumulators {
    /// If the input `retracts`, the caller maintains MIN and MAX through [`Self::set_extreme`].
    pub fn new(calls: &[Call], retracts: bool) -> Self {
        Self::with_open(calls, retracts, |call| !call.function.is_basic())
    }

    /// For slices and sessions, where DISTINCT calls are open too.
    pub fn merging(calls: &[Call]) -> Self {
        Self::with_open(calls, false, |call| !call.function.is_basic() || call.is_distinct)
    }

    /// For slices whose DISTINCT calls get their values through [`Self::add_delta`].
    pub fn with_deltas(calls: &[Call]) -> Self {
        let mut accumulators = Self::new(calls, false);
        for (call, cell) in &mut accumulators.calls {
            if let (true, Cell::Number(at, Fold::Sum)) = (call.is_distinct, *cell) {
                *cell = Cell::Net(at);
            }
        }
        accumulators
    }

    fn with_open(calls: &[Call], retracts: bool, is_open: impl Fn(&Call) -> bool) -> Self {
        let (mut fixed_bytes, mut parts) = (COUNT_BYTES, 0);
        let mut reserve = |bytes| {
            fixed_bytes += bytes;
            fixed_bytes - bytes
        };
        let cell = |call: &Call| match (call.function, &call.argument_type) {
            _ if is_open(call) => Cell::Open,
            (Function::Count, _) if call.argument.is_none() && call.filter.is_none() => Cell::Rows,
            (Function::Count, _) => Cell::Count(reserve(COUNT_BYTES)),
            (Function::Sum | Function::Avg, Type::Float | Type::Double) => {
                Cell::Number(reserve(CELL_BYTES), Fold::FloatSum)
            }
            (Function::Sum | Function::Avg, _) => Cell::Number(reserve(CELL_BYTES), Fold::Sum),
            (_, ty) if retracts || matches!(ty, Type::String | Type::Bytes) => {
                parts += 1;
                Cell::Encoded(parts - 1)
            }
            (Function::Min, _) => Cell::Number(reserve(CELL_BYTES), Fold::Min),
            _ => Cell::Number(reserve(CELL_BYTES), Fold::Max),
        };
        let calls: Vec<_> = calls.iter().cloned().zip(calls.iter().map(cell)).collect();
        let (mut empty, open) = (vec![0; fixed_bytes], calls.iter().any(|(_, cell)| *cell == Cell::Open));
        (0..parts + usize::from(open)).for_each(|_| put_bytes(&[], &mut empty));
        Accumulators { calls, fixed_bytes, empty, open: open.then_some(parts) }
    }

    /// The calls without a cell, with their positions.
    pub fn open_calls(&self) -> impl Iterator<Item = (usize, &Call)> {
        let open = self.calls.iter().enumerate().filter(|(_, (_, cell))| *cell == Cell::Open);
        open.map(|(at, (call, _))| (at, call))
    }

    pub fn open_part<'a>(&self, value: &'a [u8]) -> &'a [u8] {
        self.open.filter(|_| !value.is_empty()).map_or(&[], |part| self.part(value, part).1)
    }

    pub fn set_open_part(&self, value: &mut Vec<u8>, encoded: &[u8]) {
        let Some(part) = self.open else { return };
        match self.part(value, part).0 {
            extent if extent.end == value.len() => {
                value.truncate(extent.start);
                put_bytes(encoded, value);
            }
            _ => self.set_part(value, part, encoded),
        }
    }

    /// Writes a value of `old`, whose calls are the first of these, with empty cells for the others.
    pub(super) fn extend(&self, old: &Accumulators, value: &[u8], to: &mut Vec<u8>) {
        to.clone_from(&self.empty);
        to[..old.fixed_bytes].copy_from_slice(&value[..old.fixed_bytes]);
        for (_, cell) in &old.calls {
            if let Cell::Encoded(part) = *cell {
                self.set_part(to, part, old.part(value, part).1);
            }
        }
        self.set_open_part(to, old.open_part(value));
        to.extend_from_slice(old.generation(value));
    }

    /// The accumulators of no rows.
    pub fn empty(&self) -> &[u8] {
        &self.empty
    }

    /// Whether one of the results is the row count.
    pub fn shows_rows(&self) -> bool {
        self.calls.iter().any(|(_, cell)| *cell == Cell::Rows)
    }

    /// Whether [`Self::merge`] covers all calls, and the order of rows makes no difference to a result.
    pub fn merges_exactly(&self) -> bool {
        !self.calls.iter().any(|(_, cell)| matches!(cell, Cell::Number(_, Fold::FloatSum) | Cell::Open))
    }

    /// The accumulators of rows that were combined before the exchange, or in a join. No column of SQL has this type.
    pub(super) fn partials(batch: &ChangeBatch) -> Option<&BinaryArray> {
        batch.columns().last()?.as_binary_opt()
    }

    /// The number of rows that a batch stands for.
    pub fn rows_in(batch: &ChangeBatch) -> usize {
        let rows = |partial: Option<&[u8]>| partial.map_or(1, Self::rows) as usize;
        Self::partials(batch).map_or(batch.len(), |partials| partials.iter().map(rows).sum())
    }

    pub fn rows(value: &[u8]) -> i64 {
        if value.is_empty() { 0 } else { count_at(value, 0) }
    }

    /// For each call, the rows that pass its filter and have an argument. Combined ones count only for DISTINCT.
    pub fn masks(&self, batch: &ChangeBatch) -> Vec<BooleanBuffer> {
        let (all, columns) = (BooleanBuffer::new_set(batch.len()), batch.columns());
        let alone =
            Self::partials(batch).map(|partials| !partials.nulls().map_or(&all, |nulls| nulls.inner()));
        let mask = |(call, _): &(Call, Cell)| {
            let mask = call.mask(columns, batch.len());
            alone.as_ref().filter(|_| !call.is_distinct).map_or_else(|| mask.clone(), |alone| &mask & alone)
        };
        self.calls.iter().map(mask).collect()
    }

    /// The same for rows that are being combined. A DISTINCT call gets its value from the row that stands for them.
    pub fn partial_masks(&self, batch: &ChangeBatch) -> Vec<BooleanBuffer> {
        let mask = |(call, _): &(Call, Cell)| match call.is_distinct {
            true => BooleanBuffer::new_unset(batch.len()),
            false => call.mask(batch.columns(), batch.len()),
        };
        self.calls.iter().map(mask).collect()
    }

    /// Adds or retracts each row in its slot, with one loop per aggregate.
    pub fn add(
        &self,
        table: &mut RecordTable,
        slots: &[u32],
        batch: &ChangeBatch,
        masks: &[BooleanBuffer],
    ) -> Result<()> {
        // Taking the values out saves two indirections per row.
        let mut states: Vec<Vec<u8>> =
            table.slots().map(|slot| std::mem::take(table.value_mut(slot))).collect();
        self.add_to(&mut states, slots, batch, masks)?;
        table.slots().zip(states).for_each(|(slot, state)| *table.value_mut(slot) = state);
        Ok(())
    }

    pub fn add_to(
        &self,
        states: &mut [Vec<u8>],
        slots: &[u32],
        batch: &ChangeBatch,
        masks: &[BooleanBuffer],
    ) -> Result<()> {
        states.iter_mut().filter(|state| state.is_empty()).for_each(|state| state.clone_from(&self.empty));
        let sign = |row: usize| if is_added(batch.kinds().get(row)) { 1 } else { -1 };
        let only_adds = matches!(batch.kinds(), Kinds::Same(kind) if is_added(*kind));
        // With several rows per slot, plain numbers are folded first.
        let combines = only_adds && Self::partials(batch).is_none() && 2 * states.len() <= slots.len();
        let mut rows_of = vec![0; states.len()];
        match only_adds {
            true => slots.iter().for_each(|slot| rows_of[*slot as usize] += 1),
            false => slots.iter().enumerate().for_each(|(row, slot)| rows_of[*slot as usize] += sign(row)),
        }
        for (partial, slot) in Self::partials(batch).into_iter().flatten().zip(slots) {
            if let Some(partial) = partial {
                rows_of[*slot as usize] -= 1;
                self.merge(&mut states[*slot as usize], partial)?;
            }
        }
        states.iter_mut().zip(&rows_of).for_each(|(state, rows)| _ = add_count(state, 0, *rows));
        for ((call, cell), mask) in self.calls.iter().zip(masks) {
            let mut rows = mask.set_indices().map(|row| (row, slots[row] as usize));
            let argument = call.argument.filter(|_| call.function != Function::Count && *cell != Cell::Open);
            let fits = match (*cell, argument.map(|at| Values::of(&batch.columns()[at], false))) {
                (Cell::Count(at), _) => {
                    rows.for_each(|(row, slot)| _ = add_count(&mut states[slot], at, sign(row)));
                    true
                }
                (Cell::Number(at, fold), Some(values))
                    if combines
                        && !mask.has_false()
                        && let Some(numbers) = match &values {
                            Values::Integers(values) => fold.by_slot(values, slots, states.len()),
                            Values::Decimals(values) => fold.wide_by_slot(values, slots, states.len()),
                            _ => None,
                        } =>
                {
                    let mut parts = states.iter_mut().zip(&rows_of).zip(numbers);
                    parts.all(|((state, rows), number)| *rows == 0 || fold.add(state, at, *rows, number))
                }
                (Cell::Number(at, fold), Some(Values::Integers(values))) => rows.all(|(row, slot)| {
                    let number = match (sign(row), fold) {
                        (1, _) => values[row].into(),
                        (_, Fold::FloatSum) => Values::of_float(-float_of(values[row])).into(),
                        _ => -i128::from(values[row]),
                    };
                    fold.add(&mut states[slot], at, sign(row), number)
                }),
                (Cell::Number(at, fold), Some(Values::Decimals(values))) => rows.all(|(row, slot)| {
                    fold.add(&mut states[slot], at, sign(row), values[row] * i128::from(sign(row)))
                }),
                (Cell::Encoded(part), Some(Values::Bytes(values))) => {
                    let mut offered = vec![u128::MAX; states.len()];
                    for (row, slot) in rows {
                        let view = values.views()[row];
                        if std::mem::replace(&mut offered[slot], view) != view {
                            self.offer(&mut states[slot], part, call, values.value(row));
                        }
                    }
                    true
                }
                _ => true,
            };
            fits.then_some(()).ok_or_else(|| overflow(call))?;
        }
        Ok(())
    }

    /// The extent and contents of a variable part.
    fn part<'a>(&self, value: &'a [u8], part: usize) -> (Range<usize>, &'a [u8]) {
        let mut rest = &value[self.fixed_bytes..];
        (0..part).for_each(|_| _ = take_bytes(&mut rest));
        let (start, encoded) = (value.len() - rest.len(), take_bytes(&mut rest));
        (start..value.len() - rest.len(), encoded)
    }

    fn set_part(&self, value: &mut Vec<u8>, part: usize, encoded: &[u8]) {
        let (extent, end) = (self.part(value, part).0, value.len());
        put_bytes(encoded, value);
        value[extent.end..].rotate_left(end - extent.end);
        value.drain(extent);
    }

    fn offer(&self, value: &mut Vec<u8>, part: usize, call: &Call, bytes: &[u8]) {
        let mut old = self.part(value, part).1;
        let better = if call.function == Function::Min {
            std::cmp::Ordering::Less
        } else {
            std::cmp::Ordering::Greater
        };
        if old.is_empty() || bytes.cmp(take_bytes(&mut old)) == better {
            let mut encoded = Vec::with_capacity(bytes.len() + 1);
            put_bytes(bytes, &mut encoded);
            self.set_part(value, part, &encoded);
        }
    }

    /// What tells a group from earlier ones of its key; empty if it has none.
    pub fn generation<'a>(&self, value: &'a [u8]) -> &'a [u8] {
        // In `empty`, each variable part is one byte.
        let mut rest = value.get(self.fixed_bytes..).unwrap_or_default();
        (self.fixed_bytes..self.empty.len().min(value.len())).for_each(|_| _ = take_bytes(&mut rest));
        rest
    }

    /// Adds a value to a DISTINCT call, or with the sign -1 takes it away, without adding a row. A count ignores the `number`.
    pub(crate) fn add_delta(&self, value: &mut Vec<u8>, call: usize, sign: i64, number: i128) -> Result<()> {
        if value.is_empty() {
            value.extend_from_slice(&self.empty);
        }
        match self.calls[call] {
            (_, Cell::Count(at)) => _ = add_count(value, at, sign),
            (ref call, Cell::Net(at)) if !add_net(value, at, sign, i128::from(sign) * number) => {
                return Err(overflow(call));
            }
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn clear_deltas(&self, value: &mut [u8]) {
        for (call, cell) in &self.calls {
            match *cell {
                Cell::Count(at) if call.is_distinct => value[at..at + COUNT_BYTES].fill(0),
                Cell::Net(at) => value[at..at + CELL_BYTES].fill(0),
                _ => {}
            }
        }
    }

    /// Sets the encoded result of a MIN or MAX over retracting input.
    pub fn set_extreme(&self, value: &mut Vec<u8>, call: usize, encoded: &[u8]) {
        if let Cell::Encoded(part) = self.calls[call].1 {
            self.set_part(value, part, encoded);
        }
    }

    /// Adds the rows of `other`, except for open calls. Not valid for the extremes or DISTINCT values of a `GROUP BY`.
    pub fn merge(&self, value: &mut Vec<u8>, other: &[u8]) -> Result<()> {
        if value.is_empty() {
            value.extend_from_slice(other);
            return Ok(());
        }
        add_count(value, 0, Self::rows(other));
        for (call, cell) in &self.calls {
            match *cell {
                Cell::Rows | Cell::Open => {}
                Cell::Count(at) => _ = add_count(value, at, count_at(other, at)),
                Cell::Number(at, fold) => {
                    let (count, number) =
                        (count_at(other, at), i128::from_le_bytes(word(other, at + COUNT_BYTES)));
                    if count != 0 && !fold.add(value, at, count, number) {
                        return Err(overflow(call));
                    }
                }
                Cell::Net(at) => {
                    let number = i128::from_le_bytes(word(other, at + COUNT_BYTES));
                    add_net(value, at, count_at(other, at), number)
                        .then_some(())
                        .ok_or_else(|| overflow(call))?;
                }
                Cell::Encoded(part) => match self.part(other, part).1 {
                    [] => {}
                    mut encoded => self.offer(value, part, call, take_bytes(&mut encoded)),
                },
            }
        }
        Ok(())
    }

    /// Appends the results as an encoded row.
    pub fn results(&self, value: &[u8], to: &mut Vec<u8>) -> Result<()> {
        let mut open = entries(self.open_part(value))?;
        for (call, cell) in &self.calls {
            match *cell {
                Cell::Open => match open.next() {
                    Some((result @ [_, ..], _)) => to.extend_from_slice(result),
                    _ => return Err(Error::internal(format!("{} has no result yet", call.text))),
                },
                Cell::Rows => put_int(Self::rows(value), to),
                Cell::Count(at) => put_int(count_at(value, at), to),
                Cell::Number(at, _) | Cell::Net(at) => match count_at(value, at) {
                    ..=0 => to.push(NULL),
                    count => put_number(call, count, i128::from_le_bytes(word(value, at + COUNT_BYTES)), to)
                        .ok_or_else(|| overflow(call))?,
                },
                Cell::Encoded(part) => match self.part(value, part).1 {
                    [] => to.push(NULL),
                    encoded => to.extend_from_slice(encoded),
                },
            }
        }
        Ok(())
    }
}
