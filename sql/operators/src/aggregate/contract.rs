//! What an aggregate function does for the operators.

use arrow_array::ArrayRef;
use arrow_buffer::{BooleanBuffer, i256};

use flott_dataflow::columnar::Kinds;
use flott_schema::{Error, Result};
use flott_types::Type;

use super::bytes::check_size;
use super::function::{Call, Function};
use super::paged::Pages;
use crate::row::token::{put_bytes, put_int, put_wide};
use crate::row::{Values, float_of, is_added};

/// The rows of a batch, for one call.
#[derive(Clone, Copy)]
pub struct Rows<'a> {
    /// `None` for `COUNT(*)`.
    pub values: Option<&'a ArrayRef>,
    /// The position of each row's state.
    pub slots: &'a [u32],
    /// The rows that count. Their values are not NULL.
    pub mask: &'a BooleanBuffer,
    pub kinds: &'a Kinds,
}

impl Rows<'_> {
    /// Visits the rows that count: the position of the state, whether the row is added, and its value.
    #[inline(always)]
    pub fn each(&self, mut visit: impl FnMut(usize, bool, &[u8]) -> Result<()>) -> Result<()> {
        let (values, mut value) = (self.values.map(|column| Values::of(column, false)), Vec::new());
        for row in self.mask.set_indices() {
            if let Some(values) = &values {
                value.clear();
                values.put(row, &mut value);
            }
            visit(self.slots[row] as usize, is_added(self.kinds.get(row)), &value)?;
        }
        Ok(())
    }
}

/// A state is bytes, which are stored as they are, and is empty for no rows. A row changes it in place, at an amortized
/// cost that does not grow with it. Values and results are encoded as in [`crate::row`], and no value is NULL.
///
/// The provided methods are compiled for each function, so their loops have no dynamic dispatch.
pub trait Aggregate {
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()>;

    /// Removes the oldest equal value. Only for a function that was opened for retractions.
    fn retract(&self, _state: &mut Vec<u8>, _value: &[u8]) -> Result<()> {
        Err(Error::internal("an aggregate of inserts gets a retraction"))
    }

    /// Adds the rows of a state that is not empty to one that is not empty.
    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()>;

    /// Appends one value, which may be NULL.
    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()>;

    /// If a result needs little of its state, a large state can be in pages of this size.
    fn page_bytes(&self) -> Option<usize> {
        None
    }

    /// If so, the same code for states that may be there.
    fn with_pages(&self, _pages: &Pages) -> Option<Box<dyn Aggregate>> {
        None
    }

    /// If it can read a result off several states, which spares merging large ones.
    fn of_several(&self) -> Option<&dyn OfSeveral> {
        None
    }

    /// Adds the rows of another state, after its own.
    fn merge(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        match state.is_empty() || later.is_empty() {
            true => state.extend_from_slice(later),
            false => self.combine(state, later)?,
        }
        check_size(state)
    }

    fn add_all(&self, state: &mut Vec<u8>, values: &[&[u8]]) -> Result<()> {
        values.iter().try_for_each(|value| self.add(state, value).and_then(|()| check_size(state)))
    }

    /// Adds or retracts each row, in order.
    fn update(&self, states: &mut [Vec<u8>], rows: &Rows) -> Result<()> {
        rows.each(|slot, is_added, value| {
            let state = &mut states[slot];
            if is_added { self.add(state, value) } else { self.retract(state, value) }?;
            check_size(state)
        })
    }

    /// Appends the result of each state as a byte string.
    fn results(&self, states: &[&[u8]], to: &mut Vec<u8>) -> Result<()> {
        let mut result = Vec::new();
        for state in states {
            result.clear();
            self.result(state, &mut result)?;
            put_bytes(&result, to);
        }
        Ok(())
    }
}

/// Gives a result without merging states. Those after the first may come in any order.
pub trait OfSeveral {
    /// Whether reading this state where it is costs less than merging it.
    fn is_worth(&self, state: &[u8]) -> Result<bool>;

    /// Appends the result that these states, none of which is empty, would have if they were merged.
    fn result_of_all(&self, states: &[&[u8]], to: &mut Vec<u8>) -> Result<()>;
}

pub fn overflow(call: &Call) -> Error {
    let ty = call.result_type();
    Error::bad_input(format!("{} overflows {ty}", call.text)).with_remedy("cast its argument to a wider type")
}

/// Returns `None` if the result does not fit its type.
pub fn put_number(call: &Call, count: i64, number: i128, to: &mut Vec<u8>) -> Option<()> {
    let number = match (call.function, &call.argument_type) {
        (Function::Avg, Type::Float | Type::Double) => {
            Values::of_float(float_of(number as i64) / count as f64).into()
        }
        (Function::Avg, Type::Decimal(_, scale)) => {
            // Rounds half away from zero.
            let scaled =
                i256::from_i128(number) * i256::from(10i64.pow(6u32.saturating_sub((*scale).into())));
            ((scaled + i256::from(count / 2 * number.signum() as i64)) / i256::from(count)).to_i128()?
        }
        (Function::Avg, _) => number / i128::from(count),
        _ => number,
    };
    match call.argument_type {
        Type::Decimal(..) => {
            put_wide((number.unsigned_abs() < const { 10u128.pow(38) }).then_some(number)?, to)
        }
        Type::TinyInt => put_int(i8::try_from(number).ok()?.into(), to),
        Type::SmallInt => put_int(i16::try_from(number).ok()?.into(), to),
        Type::Int => put_int(i32::try_from(number).ok()?.into(), to),
        _ => put_int(number.try_into().ok()?, to),
    }
    Some(())
}
