//! Finds the partners that inequalities allow, among the many rows of a key.
//!
//! The condition may bound a row of the table from both sides: `low <= x` and `high >= y`, where `x` and `y` are of the
//! probing row. The rows of each key are sorted by `low`, and a tree of maxima skips those whose `high` is too small.
//! The condition still tests each candidate, so values need only keep their order, and may become equal.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::{Array, ArrayRef, Decimal128Array, Int64Array};

use crate::row::Values;

/// The tree has 16 children for each node.
const FANOUT_BITS: usize = 4;
/// Smaller keys are quicker to test row by row.
pub const GROUP_ROWS_MIN: u32 = if cfg!(test) { 2 } else { 32 };
/// Testing so many pairs costs less than a search inside of a text.
pub const FEW_CANDIDATES: usize = if cfg!(test) { 2 } else { 24 };
/// The `high` of a row that is no candidate. No value is as small.
const NEVER: i128 = i128::MIN;

/// The columns `low` and `high` of a table, or `x` and `y` of a batch.
pub type Operands = [Option<ArrayRef>; 2];

/// The greatest `low` and the least `high` of a row's partners; nothing if it can have none.
pub type Limits = Option<[i128; 2]>;

pub struct Ordered {
    /// For each position in the rows of the groups.
    low: Vec<i128>,
    /// The same for `high`, and then the maxima of each level.
    high: Vec<Vec<i128>>,
    /// For each position, the greatest `high` before it in its group. May be empty.
    reach: Vec<i128>,
}

fn numbers(column: &ArrayRef) -> impl Fn(usize) -> Option<i128> + use<> {
    let (values, nulls) = (Values::of(column, true), column.logical_nulls());
    move |row| {
        let number = match &values {
            _ if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) => return None,
            Values::Integers(values) => values[row].into(),
            Values::Decimals(values) => values[row],
            Values::Bytes(values) => {
                let mut head = [0; 16];
                head.iter_mut().zip(values.value(row)).for_each(|(to, byte)| *to = *byte);
                i128::from_be_bytes(head) ^ i128::MIN
            }
            Values::Items(..) | Values::Fields(_) => 0,
        };
        Some(number.max(NEVER + 1))
    }
}

/// For the smaller operand of a strict inequality, so that a search finds no equal values. Texts have no next value.
pub fn successors(column: ArrayRef) -> ArrayRef {
    let nulls = column.logical_nulls();
    match Values::of(&column, true) {
        Values::Integers(values) => {
            Arc::new(Int64Array::new(values.iter().map(|it| it.saturating_add(1)).collect(), nulls))
        }
        Values::Decimals(values) => {
            Arc::new(Decimal128Array::new(values.iter().map(|it| it.saturating_add(1)).collect(), nulls))
        }
        _ => column,
    }
}

/// An operand in the opposite order, so that a search can use two inequalities of one direction.
pub fn reversed(column: &ArrayRef) -> ArrayRef {
    Arc::new(Decimal128Array::from_iter((0..column.len()).map(numbers(column)).map(|number| Some(-number?))))
}

/// One operand for an order with a tie-breaker, if `first` leaves room. A row without a tie-breaker gets the one that finds most.
pub fn with_ties(first: ArrayRef, ties: Option<ArrayRef>, is_larger: bool) -> ArrayRef {
    let Values::Integers(values) = Values::of(&first, true) else { return first };
    let (ties, [least, most]) = (ties.as_ref().map(numbers), [i64::MIN, i64::MAX].map(i128::from));
    let both = values.iter().enumerate().map(|(row, value)| {
        let tie = ties.as_ref().and_then(|of| of(row)).unwrap_or(if is_larger { most } else { least });
        (i128::from(*value) << 64) + (tie.clamp(least, most) - least)
    });
    Arc::new(Decimal128Array::new(both.collect(), first.logical_nulls()))
}

/// Both operands of a row, unless one is NULL. `open` stands for those that are missing.
fn both(operands: &Operands, open: [i128; 2]) -> impl Fn(usize) -> Option<[i128; 2]> + use<> {
    let operands = operands.each_ref().map(|column| column.as_ref().map(numbers));
    move |row| {
        let value = |at: usize| operands[at].as_ref().map_or(Some(open[at]), |of| of(row));
        Some([value(0)?, value(1)?])
    }
}

/// The `low` and `high` of each row that can have a partner.
pub fn bounds_of(operands: &Operands) -> impl Fn(usize) -> Option<[i128; 2]> + use<> {
    both(operands, [NEVER, i128::MAX])
}

pub fn limits_of(operands: &Operands, rows: usize) -> Vec<Limits> {
    (0..rows).map(both(operands, [i128::MAX, NEVER + 1])).collect()
}

fn largest(values: &[i128]) -> i128 {
    values.iter().copied().max().unwrap_or(NEVER)
}

impl Ordered {
    /// Sorts the rows of each key, if that helps.
    pub fn new(ranges: &[[u32; 2]], rows: &mut [u32], operands: impl FnOnce() -> Operands) -> Option<Self> {
        ranges.iter().find(|[start, end]| end - start >= GROUP_ROWS_MIN)?;
        let operands = operands();
        operands.iter().flatten().next()?;
        let bounds = bounds_of(&operands);
        let bounds = |row: &u32| bounds(*row as usize).unwrap_or([NEVER; 2]);
        let first = usize::from(operands[0].is_none());
        for [start, end] in ranges {
            rows[*start as usize..*end as usize].sort_by_cached_key(|row| bounds(row)[first]);
        }
        let own = Ordered::of_sorted(rows.iter().map(bounds));
        Some(if operands.iter().all(Option::is_some) { own.with_reach(ranges) } else { own })
    }

    /// Lets most searches among rows that seldom overlap skip the tree.
    pub fn with_reach(mut self, ranges: &[[u32; 2]]) -> Self {
        self.reach = vec![NEVER; self.low.len()];
        for at in ranges.iter().flat_map(|[start, end]| *start as usize + 1..*end as usize) {
            self.reach[at] = self.reach[at - 1].max(self.high[0][at - 1]);
        }
        self
    }

    /// Each range that will be searched is sorted by `low`.
    pub fn of_sorted(bounds: impl Iterator<Item = [i128; 2]>) -> Self {
        let (low, high): (Vec<_>, Vec<_>) = bounds.map(|[low, high]| (low, high)).unzip();
        let mut high = vec![high];
        while let Some(level) = high.last().filter(|level| level.len() > 1) {
            high.push(level.chunks(1 << FANOUT_BITS).map(largest).collect());
        }
        Ordered { low, high, reach: Vec::new() }
    }

    /// `None` if the row was removed.
    pub fn bounds_at(&self, position: u32) -> Option<[i128; 2]> {
        Some([self.low[position as usize], self.high[0][position as usize]])
            .filter(|[_, high]| *high != NEVER)
    }

    pub fn bytes(&self) -> usize {
        self.high.iter().chain([&self.low, &self.reach]).map(|values| size_of_val(&values[..])).sum()
    }

    /// The positions of a key's rows whose `low` fits. If none before the last reaches far enough, only that.
    pub fn narrowed(&self, [start, end]: [u32; 2], limits: Limits) -> Range<u32> {
        let fitting =
            |[most, _]: [i128; 2]| self.low[start as usize..end as usize].partition_point(|low| *low <= most);
        let end = start + limits.map_or(0, fitting) as u32;
        let is_out_of_reach = |(reach, [_, least]): (&i128, [i128; 2])| *reach < least;
        let is_single =
            end > start && self.reach.get(end as usize - 1).zip(limits).is_some_and(is_out_of_reach);
        if is_single { end - 1..end } else { start..end }
    }

    /// Takes the next position of `rest` whose `high` fits.
    pub fn next(&self, rest: &mut Range<u32>, limits: Limits) -> Option<u32> {
        let (least, mut level, mut at) = (limits?[1], 0, rest.start as usize);
        while at << (FANOUT_BITS * level) < rest.end as usize {
            if self.high[level][at] < least {
                at += 1;
                while at.trailing_zeros() as usize >= FANOUT_BITS && level + 1 < self.high.len() {
                    (level, at) = (level + 1, at >> FANOUT_BITS);
                }
            } else if level > 0 {
                (level, at) = (level - 1, at << FANOUT_BITS);
            } else {
                rest.start = at as u32 + 1;
                return Some(at as u32);
            }
        }
        rest.start = rest.end;
        None
    }

    /// For a row that needs no more partners.
    pub fn remove(&mut self, position: u32) {
        self.set_high(position, None);
    }

    /// `None` removes the row.
    pub fn set_high(&mut self, position: u32, high: Option<i128>) {
        let mut at = position as usize;
        self.high[0][at] = high.unwrap_or(NEVER);
        for level in 1..self.high.len() {
            at >>= FANOUT_BITS;
            let children = self.high[level - 1].chunks(1 << FANOUT_BITS).nth(at);
            self.high[level][at] = children.map_or(NEVER, largest);
        }
    }
}
