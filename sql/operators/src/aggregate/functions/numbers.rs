//! Counts, sums and extremes, one state at a time.

use std::cmp::Ordering;

use flott_schema::Result;
use flott_types::Type;

use super::bag::{self, Bag};
use super::words::{add_i64, i64_at, i128_at, set_i128};
use crate::aggregate::bytes::{Bytes, BytesMut};
use crate::aggregate::function::{Definition, Empty, Growth, Kept, Retraction};
use crate::aggregate::pageable::Pageable;
use crate::aggregate::{Aggregate, Call, Function, overflow, put_number};
use crate::row::token::{NULL, put_int, take_bytes, take_int, take_wide};
use crate::row::{Values, float_of};

pub const COUNT: Definition = Definition {
    empty: Empty::Zero,
    distinct: Some(|_| Ok(Box::new(DistinctCount { is_nullable: false }))),
    ..Definition::new("Count", &["COUNT"], |_| Some(Type::BigInt), |_| Ok(Box::new(Count)))
};
pub const SUM: Definition = Definition {
    distinct: Some(|call| Ok(Box::new(DistinctSum(Sum::new(call))))),
    ..Definition::new("Sum", &["SUM"], |ty| widened(ty, 0), |call| Ok(Box::new(Sum::new(call))))
};
pub const AVG: Definition = Definition { id: "Avg", names: &["AVG"], result: |ty| widened(ty, 6), ..SUM };
pub const MIN: Definition = Definition {
    growth: Growth::WithRetractions,
    retraction: Retraction::Replay(Kept::Distinct),
    ..Definition::new(
        "Min",
        &["MIN"],
        |ty| (!ty.is_nested()).then(|| ty.clone()),
        |call| Ok(Box::new(Extreme::new(call))),
    )
};
pub const MAX: Definition = Definition { id: "Max", names: &["MAX"], ..MIN };
pub const FUNCTIONS: &[Definition] =
    &[Definition { id: "Sum0", names: &["$SUM0"], empty: Empty::Zero, ..SUM }];

/// The type of a sum or a mean.
fn widened(argument: &Type, scale_min: u8) -> Option<Type> {
    match argument {
        Type::Decimal(_, scale) => Some(Type::Decimal(38, scale_min.max(*scale))),
        ty => ty.is_numeric().then(|| ty.clone()),
    }
}

pub struct Count;

impl Count {
    fn change(state: &mut Vec<u8>, by: i64) -> Result<()> {
        state.resize(8, 0);
        if add_i64(state, 0, by) <= 0 {
            state.clear();
        }
        Ok(())
    }
}

impl Aggregate for Count {
    fn add(&self, state: &mut Vec<u8>, _value: &[u8]) -> Result<()> {
        Self::change(state, 1)
    }

    fn retract(&self, state: &mut Vec<u8>, _value: &[u8]) -> Result<()> {
        Self::change(state, -1)
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        Self::change(state, i64_at(later, 0))
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        put_int(if state.is_empty() { 0 } else { i64_at(state, 0) }, to);
        Ok(())
    }
}

/// A count and a number of 128 bits.
const SUM_BYTES: usize = 24;

/// `SUM`, `$SUM0` or `AVG`.
pub struct Sum {
    call: Call,
    is_float: bool,
}

impl Sum {
    pub fn new(call: &Call) -> Self {
        Sum { call: call.clone(), is_float: matches!(call.argument_type, Type::Float | Type::Double) }
    }

    #[inline]
    fn change(&self, cell: &mut [u8], mut value: &[u8], sign: i64) -> Result<()> {
        let number = match self.call.argument_type {
            Type::Decimal(..) => take_wide(&mut value) * i128::from(sign),
            _ if self.is_float => Values::of_float(float_of(take_int(&mut value)) * sign as f64).into(),
            _ => i128::from(take_int(&mut value)) * i128::from(sign),
        };
        self.fold(cell, sign, number)
    }

    #[inline]
    fn fold(&self, cell: &mut [u8], count: i64, number: i128) -> Result<()> {
        let old = i128_at(cell, 8);
        let sum = match add_i64(cell, 0, count) == count {
            true => number,
            false if self.is_float => Values::of_float(float_of(old as i64) + float_of(number as i64)).into(),
            false => old.checked_add(number).ok_or_else(|| overflow(&self.call))?,
        };
        set_i128(cell, 8, sum);
        Ok(())
    }
}

impl Aggregate for Sum {
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        state.resize(SUM_BYTES, 0);
        self.change(state, value, 1)
    }

    fn retract(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        if state.is_empty() || i64_at(state, 0) == 1 {
            state.clear();
            return Ok(());
        }
        self.change(state, value, -1)
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        self.fold(state, i64_at(later, 0), i128_at(later, 8))
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        let (count, number) = match state.is_empty() {
            false => (i64_at(state, 0), i128_at(state, 8)),
            true if self.call.function.definition().empty == Empty::Zero => (1, 0),
            true => {
                to.push(NULL);
                return Ok(());
            }
        };
        put_number(&self.call, count, number, to).ok_or_else(|| overflow(&self.call))
    }
}

/// The state is a counted bag, followed by the state of the sum.
pub struct DistinctSum(pub Sum);

impl DistinctSum {
    #[inline]
    fn with_parts(
        state: &mut Vec<u8>,
        change: impl FnOnce(&mut Vec<u8>, &mut [u8]) -> Result<()>,
    ) -> Result<()> {
        let mut cell = state.last_chunk().copied().unwrap_or([0; SUM_BYTES]);
        state.truncate(state.len().saturating_sub(SUM_BYTES));
        change(state, &mut cell)?;
        if !state.is_empty() {
            state.extend_from_slice(&cell);
        }
        Ok(())
    }

    fn add_counted(&self, state: &mut Vec<u8>, value: &[u8], count: i64) -> Result<()> {
        Self::with_parts(state, |bag, cell| match Bag::Counted.add(bag, value, count)? {
            true => self.0.change(cell, value, 1),
            false => Ok(()),
        })
    }
}

impl Aggregate for DistinctSum {
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        self.add_counted(state, value, 1)
    }

    fn retract(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        Self::with_parts(state, |bag, cell| match Bag::Counted.remove(bag, value)? {
            true => self.0.change(cell, value, -1),
            false => Ok(()),
        })
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        Bag::Counted
            .each(&later[..later.len() - SUM_BYTES], |value, count| self.add_counted(state, value, count))
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        self.0.result(&state[state.len().saturating_sub(SUM_BYTES)..], to)
    }
}

/// The state is a counted bag.
#[derive(Clone)]
pub struct DistinctCount {
    /// Whether no rows give NULL.
    pub is_nullable: bool,
}

impl Pageable for DistinctCount {
    fn cell_of(&self, state: &impl Bytes, value: &[u8]) -> Result<Option<usize>> {
        bag::cell_of(state, value)
    }

    fn add_to(&self, state: &mut impl BytesMut, value: &[u8]) -> Result<()> {
        Bag::Counted.add(state, value, 1).map(drop)
    }

    fn retract_from(&self, state: &mut impl BytesMut, value: &[u8]) -> Result<()> {
        Bag::Counted.remove(state, value).map(drop)
    }

    fn combine_with(&self, state: &mut impl BytesMut, later: &(impl Bytes + ?Sized)) -> Result<()> {
        Bag::Counted.add_all(state, later)
    }

    fn result_of(&self, state: &(impl Bytes + ?Sized), to: &mut Vec<u8>) -> Result<()> {
        match bag::distinct(state)? {
            0 if self.is_nullable => to.push(NULL),
            count => put_int(count as i64, to),
        }
        Ok(())
    }
}

/// `MIN` or `MAX` of inserts. The state is the value.
pub struct Extreme {
    better: Ordering,
    is_text: bool,
}

impl Extreme {
    pub fn new(call: &Call) -> Self {
        Extreme {
            better: if call.function == Function::Min { Ordering::Less } else { Ordering::Greater },
            is_text: matches!(call.argument_type, Type::String | Type::Bytes),
        }
    }

    /// Encoded numbers sort like their values.
    #[inline]
    fn ordered<'a>(&self, mut value: &'a [u8]) -> &'a [u8] {
        if self.is_text { take_bytes(&mut value) } else { value }
    }
}

impl Aggregate for Extreme {
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        if state.is_empty() || self.ordered(value).cmp(self.ordered(state)) == self.better {
            value.clone_into(state);
        }
        Ok(())
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        self.add(state, later)
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        to.extend_from_slice(if state.is_empty() { &[NULL] } else { state });
        Ok(())
    }
}
