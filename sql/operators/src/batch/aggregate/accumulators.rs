//! The accumulators of one aggregate for all groups. The basic functions have loops of their own.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Int64Type};
use arrow_array::{Array, ArrayRef, BinaryViewArray, Decimal128Array, Int64Array};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use arrow_schema::DataType;
use smallvec::SmallVec;

use flott_schema::Result;
use flott_types::Type;

use super::states::{Paging, States};
use crate::aggregate::{Call, Function, overflow, put_number};
use crate::row::token::{take_int, take_wide};
use crate::row::{Values, arrow_error, float_of, narrow};

/// Which rows of a batch count, and for which group.
#[derive(Clone)]
pub struct Rows<'a> {
    pub len: usize,
    /// `None` if there is only one group.
    pub ids: Option<&'a [u32]>,
    /// `None` if all rows count.
    pub mask: Option<BooleanBuffer>,
}

impl Rows<'_> {
    pub fn narrow(&mut self, mask: &BooleanBuffer) {
        self.mask = Some(self.mask.as_ref().map_or_else(|| mask.clone(), |own| own & mask));
    }

    #[inline(always)]
    fn fold<C: Copy, V: Copy>(&self, cells: &mut [C], values: &[V], mut add: impl FnMut(&mut C, V)) {
        match (self.ids, &self.mask) {
            (Some(ids), None) => {
                ids.iter().zip(values).for_each(|(id, value)| add(&mut cells[*id as usize], *value))
            }
            (Some(ids), Some(mask)) => {
                mask.set_indices().for_each(|row| add(&mut cells[ids[row] as usize], values[row]))
            }
            (None, mask) => {
                // A copy stays in registers.
                let mut cell = cells[0];
                match mask {
                    None => values.iter().for_each(|value| add(&mut cell, *value)),
                    Some(mask) => mask.set_indices().for_each(|row| add(&mut cell, values[row])),
                }
                cells[0] = cell;
            }
        }
    }

    /// Each row that counts, with its group.
    pub fn each(&self, mut visit: impl FnMut(usize, usize)) {
        let visit = |row: usize| visit(row, self.ids.map_or(0, |ids| ids[row] as usize));
        match &self.mask {
            None => (0..self.len).for_each(visit),
            Some(mask) => mask.set_indices().for_each(visit),
        }
    }
}

pub trait Accumulator {
    fn resize(&mut self, groups: usize);

    /// The rows have passed the filter, and their argument is not NULL.
    fn add(&mut self, rows: &Rows, argument: Option<&ArrayRef>) -> Result<()>;

    /// What some groups have accumulated, in at most [`STATE_COLUMNS`] columns.
    fn states(&self, groups: Range<usize>) -> Vec<ArrayRef>;

    fn merge(&mut self, rows: &Rows, states: &[ArrayRef]) -> Result<()>;

    fn results(&self, groups: Range<usize>) -> Result<ArrayRef>;

    /// Without spare capacity.
    fn bytes(&self) -> usize;

    /// The size of a group's state, if states grow.
    fn heap_bytes(&self, _group: usize) -> usize {
        0
    }
}

pub const STATE_COLUMNS: usize = 2;

pub fn accumulator(call: &Call, pages: &Option<Paging>) -> Box<dyn Accumulator> {
    let numbers = |fold| Box::new(Numbers { call: call.clone(), fold, cells: Vec::new() });
    match (call.function, &call.argument_type) {
        (Function::Count, _) => Box::new(Counts::default()),
        (Function::Sum | Function::Avg, Type::Float | Type::Double) => numbers(Fold::FloatSum),
        (Function::Sum | Function::Avg, _) => numbers(Fold::Sum),
        (Function::Min | Function::Max, Type::String | Type::Bytes) => {
            Box::new(Texts { call: call.clone(), best: Vec::new(), long_bytes: 0 })
        }
        (Function::Min, _) => numbers(Fold::Min),
        (Function::Max, _) => numbers(Fold::Max),
        _ => Box::new(States::new(call, pages.clone())),
    }
}

#[derive(Default)]
pub struct Counts {
    counts: Vec<i64>,
    /// Whether the argument tells additions from retractions. Those of absent rows are ignored.
    is_live: bool,
}

impl Counts {
    pub fn live() -> Self {
        Counts { counts: Vec::new(), is_live: true }
    }
}

impl Accumulator for Counts {
    fn resize(&mut self, groups: usize) {
        self.counts.resize(groups, 0);
    }

    fn add(&mut self, rows: &Rows, argument: Option<&ArrayRef>) -> Result<()> {
        match argument.filter(|_| self.is_live) {
            Some(signs) => {
                let signs = signs.as_primitive::<Int64Type>().values();
                rows.fold(&mut self.counts, signs, |count, sign| *count = (*count + sign).max(0));
            }
            None => rows.fold(&mut self.counts, &vec![(); rows.len], |count, ()| *count += 1),
        }
        Ok(())
    }

    fn states(&self, groups: Range<usize>) -> Vec<ArrayRef> {
        vec![Arc::new(Int64Array::from(self.counts[groups].to_vec()))]
    }

    fn merge(&mut self, rows: &Rows, states: &[ArrayRef]) -> Result<()> {
        rows.fold(&mut self.counts, states[0].as_primitive::<Int64Type>().values(), |all, more| *all += more);
        Ok(())
    }

    fn results(&self, groups: Range<usize>) -> Result<ArrayRef> {
        Ok(self.states(groups).remove(0))
    }

    fn bytes(&self) -> usize {
        size_of_val(&self.counts[..])
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Fold {
    Sum,
    /// Its number holds the bits of a double.
    FloatSum,
    Min,
    Max,
}

#[derive(Clone, Copy)]
#[repr(C, packed(8))]
struct Cell {
    number: i128,
    count: i64,
}

struct Numbers {
    call: Call,
    fold: Fold,
    cells: Vec<Cell>,
}

fn add_floats(one: i128, other: i128) -> i128 {
    (f64::from_bits(one as u64) + f64::from_bits(other as u64)).to_bits().into()
}

impl Numbers {
    /// `read` gives the number and the count that a value stands for.
    #[inline(always)]
    fn fold<V: Copy>(&mut self, rows: &Rows, values: &[V], read: impl Fn(V) -> (i128, i64)) -> Result<()> {
        let mut overflows = false;
        macro_rules! fold {
            ($combine:expr) => {
                rows.fold(&mut self.cells, values, |cell, value| {
                    let (number, count) = read(value);
                    *cell = Cell { number: $combine(cell.number, number), count: cell.count + count };
                })
            };
        }
        match self.fold {
            // It would take 2^64 rows to overflow.
            Fold::Sum if size_of::<V>() <= 8 => fold!(i128::wrapping_add),
            Fold::Sum => fold!(|sum: i128, number| {
                let (sum, is_over) = sum.overflowing_add(number);
                overflows |= is_over;
                sum
            }),
            Fold::FloatSum => fold!(add_floats),
            Fold::Min => fold!(i128::min),
            Fold::Max => fold!(i128::max),
        }
        if overflows { Err(overflow(&self.call)) } else { Ok(()) }
    }
}

impl Accumulator for Numbers {
    fn resize(&mut self, groups: usize) {
        let number = match self.fold {
            Fold::Sum => 0,
            Fold::FloatSum => (-0f64).to_bits().into(),
            Fold::Min => i128::MAX,
            Fold::Max => i128::MIN,
        };
        self.cells.resize(groups, Cell { number, count: 0 });
    }

    fn add(&mut self, rows: &Rows, argument: Option<&ArrayRef>) -> Result<()> {
        match argument.map(|column| Values::of(column, false)) {
            Some(Values::Integers(values)) if self.fold == Fold::FloatSum => {
                self.fold(rows, &values, |value| (float_of(value).to_bits().into(), 1))
            }
            Some(Values::Integers(values)) => self.fold(rows, &values, |value| (value.into(), 1)),
            Some(Values::Decimals(values)) => self.fold(rows, &values, |value| (value, 1)),
            _ => unreachable!("`accumulator` chooses by the type of the argument"),
        }
    }

    fn states(&self, groups: Range<usize>) -> Vec<ArrayRef> {
        let cells = &self.cells[groups];
        vec![
            Arc::new(Decimal128Array::from_iter_values(cells.iter().map(|cell| cell.number))),
            Arc::new(Int64Array::from_iter_values(cells.iter().map(|cell| cell.count))),
        ]
    }

    fn merge(&mut self, rows: &Rows, states: &[ArrayRef]) -> Result<()> {
        let numbers = states[0].as_primitive::<Decimal128Type>().values().iter().copied();
        let counts = states[1].as_primitive::<Int64Type>().values().iter().copied();
        self.fold(rows, &numbers.zip(counts).collect::<Vec<_>>(), |state| state)
    }

    fn results(&self, groups: Range<usize>) -> Result<ArrayRef> {
        let (cells, call) = (&self.cells[groups], &self.call);
        let nulls = NullBuffer::new(BooleanBuffer::collect_bool(cells.len(), |at| cells[at].count > 0));
        let nulls = Some(nulls).filter(|nulls| nulls.null_count() > 0);
        let (mut numbers, mut token) = (vec![0; cells.len()], Vec::new());
        let ty = call.function.result(&call.argument_type).unwrap_or(Type::Null).arrow();
        for (result, cell) in numbers.iter_mut().zip(cells).filter(|(_, cell)| cell.count > 0) {
            let number = match self.fold {
                Fold::FloatSum => Values::of_float(f64::from_bits(cell.number as u64)).into(),
                _ => cell.number,
            };
            token.clear();
            put_number(call, cell.count, number, &mut token).ok_or_else(|| overflow(call))?;
            *result = match ty {
                DataType::Decimal128(..) => take_wide(&mut &token[..]),
                _ => take_int(&mut &token[..]).into(),
            };
        }
        Ok(match ty {
            ty @ DataType::Decimal128(..) => {
                Arc::new(Decimal128Array::new(numbers.into(), nulls).with_data_type(ty))
            }
            ty => narrow(numbers.iter().map(|number| *number as i64).collect(), nulls, &ty),
        })
    }

    fn bytes(&self) -> usize {
        size_of_val(&self.cells[..])
    }
}

type Text = SmallVec<u8, 16>;

/// MIN or MAX of strings.
struct Texts {
    call: Call,
    best: Vec<Option<Text>>,
    long_bytes: usize,
}

impl Texts {
    fn column(&self, groups: Range<usize>) -> BinaryViewArray {
        self.best[groups].iter().map(Option::as_deref).collect()
    }
}

impl Accumulator for Texts {
    fn resize(&mut self, groups: usize) {
        self.best.resize(groups, None);
    }

    fn add(&mut self, rows: &Rows, argument: Option<&ArrayRef>) -> Result<()> {
        let Some(Values::Bytes(values)) = argument.map(|column| Values::of(column, false)) else {
            unreachable!("`accumulator` chooses by the type of the argument")
        };
        let is_min = self.call.function == Function::Min;
        let long_bytes = |text: &Text| if text.spilled() { text.capacity() } else { 0 };
        rows.each(|row, group| {
            let (value, best) = (values.value(row), &mut self.best[group]);
            if best.as_deref().is_none_or(|best| if is_min { value < best } else { value > best }) {
                let best = best.get_or_insert_default();
                self.long_bytes -= long_bytes(best);
                best.clear();
                best.extend_from_slice_copy(value);
                self.long_bytes += long_bytes(best);
            }
        });
        Ok(())
    }

    fn states(&self, groups: Range<usize>) -> Vec<ArrayRef> {
        vec![Arc::new(self.column(groups))]
    }

    fn merge(&mut self, rows: &Rows, states: &[ArrayRef]) -> Result<()> {
        let mut rows = rows.clone();
        states[0].nulls().iter().for_each(|nulls| rows.narrow(nulls.inner()));
        self.add(&rows, states.first())
    }

    fn results(&self, groups: Range<usize>) -> Result<ArrayRef> {
        Ok(match self.call.argument_type {
            Type::String => Arc::new(self.column(groups).to_string_view().map_err(arrow_error)?),
            _ => Arc::new(self.column(groups)),
        })
    }

    fn bytes(&self) -> usize {
        size_of_val(&self.best[..]) + self.long_bytes
    }
}
