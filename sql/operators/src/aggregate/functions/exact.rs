//! Sums and means of floats over an input that retracts. A value that has gone leaves no trace, even if it was huge,
//! infinite or NaN.

use flott_schema::Result;
use flott_types::Type;

use super::numbers::{AVG, SUM};
use crate::aggregate::function::{Definition, Empty};
use crate::aggregate::{Aggregate, Function};
use crate::exact_sum::ExactSum;
use crate::row::token::{NULL, put_int, take_int};
use crate::row::{Values, float_of};

const EXACT_SUM: Definition =
    Definition { id: "ExactSum", open: |call| Ok(Box::new(Exact(call.function))), distinct: None, ..SUM };

/// They take the place of the functions with the same names.
pub const FUNCTIONS: &[Definition] = &[
    EXACT_SUM,
    Definition { id: "ExactAvg", names: AVG.names, result: AVG.result, ..EXACT_SUM },
    Definition { id: "ExactSum0", names: &["$SUM0"], empty: Empty::Zero, ..EXACT_SUM },
];

impl Function {
    /// The form of a sum or a mean for floats that are retracted; `None` if this one serves.
    pub fn exact_for(self, argument: &Type) -> Option<Function> {
        let is_float = matches!(argument, Type::Float | Type::Double);
        FUNCTIONS.iter().find(|exact| is_float && exact.names == self.definition().names).map(Function::Other)
    }
}

/// The state is the count, then the sum.
struct Exact(Function);

fn load(mut state: &[u8]) -> (i64, ExactSum) {
    let mut sum = ExactSum::default();
    if state.is_empty() {
        return (0, sum);
    }
    let count = take_int(&mut state);
    sum.load(&mut state);
    (count, sum)
}

fn save(count: i64, sum: &ExactSum, state: &mut Vec<u8>) {
    state.clear();
    if count > 0 {
        put_int(count, state);
        sum.save(state);
    }
}

fn change(state: &mut Vec<u8>, mut value: &[u8], sign: i64) -> Result<()> {
    let (count, mut sum) = load(state);
    sum.add(float_of(take_int(&mut value)), sign);
    save(count + sign, &sum, state);
    Ok(())
}

impl Aggregate for Exact {
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        change(state, value, 1)
    }

    fn retract(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        change(state, value, -1)
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        let ((count, mut sum), (more, other)) = (load(state), load(later));
        sum.merge(&other);
        save(count + more, &sum, state);
        Ok(())
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        let ((count, sum), definition) = (load(state), self.0.definition());
        match count {
            0 if definition.empty == Empty::Null => to.push(NULL),
            _ if definition.names == AVG.names => put_int(Values::of_float(sum.value() / count as f64), to),
            _ => put_int(Values::of_float(sum.value()), to),
        }
        Ok(())
    }
}
