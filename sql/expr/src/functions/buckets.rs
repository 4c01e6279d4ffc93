//! Divides integers, dates or timestamps into buckets of one width, by the integers that represent them. It never fails.
//!
//! The arguments are the value, a number that is added to it first, and the width.

use super::{Function, function};
use crate::kernel::{Call, Output};

const SIGNATURE: &str = "ANY, BIGINT, BIGINT -> BIGINT";

pub(super) const FUNCTIONS: &[Function] = &[
    function("$BUCKET", SIGNATURE, |call| divide(call, i128::checked_div_euclid)),
    function("$PLACE_IN_BUCKET", SIGNATURE, |call| divide(call, i128::checked_rem_euclid)),
];

/// No value is in a bucket beyond the range of `BIGINT`, so that is NULL.
fn divide(call: &Call, by: fn(i128, i128) -> Option<i128>) -> Output {
    let [value, shift, width] = [0, 1, 2].map(|at| call.number::<i64>(at));
    call.numbers(|row| {
        let result = by(i128::from(value(row)) + i128::from(shift(row)), width(row).into());
        Ok(result.and_then(|result| i64::try_from(result).ok()))
    })
}
