//! Interval arithmetic: what a condition can give for many partial matches, from the ranges of their terms.
//!
//! Bounds may be too wide, but never too narrow.

use std::cmp::Ordering::{Equal, Greater, Less};

use flott_cep::engine::{Node, Term};

use super::log::View;
use super::typed::{Arithmetic, TRUE, Typed, Value};
use crate::row::float_of;

const FALSE: Value = Value::Exact(0);

#[derive(Clone, Copy)]
pub(super) struct Bounds<'a> {
    /// The least and the greatest value, if there is any. NaN is never beside another.
    ends: Option<[Value<'a>; 2]>,
    has_null: bool,
}

fn value_of(term: &Term) -> Value<'_> {
    match term {
        Term::Null => Value::Null,
        Term::Exact(number) => Value::Exact(*number),
        Term::Float(ordered) => Value::Float(float_of(*ordered)),
        Term::Bytes(bytes) => Value::Bytes(bytes),
    }
}

fn zero_like<'a>(value: Value) -> Value<'a> {
    if matches!(value, Value::Float(_)) { Value::Float(0.0) } else { Value::Exact(0) }
}

fn spans_zero([low, high]: [Value; 2]) -> bool {
    low <= zero_like(low) && zero_like(high) <= high
}

/// The least and the greatest of some numbers. Between infinite ones there may be a NaN.
fn hull<'a>(numbers: &[Value<'a>]) -> Option<[Value<'a>; 2]> {
    numbers.iter().try_fold([numbers[0]; 2], |[low, high], &number| {
        let is_finite = !matches!(number, Value::Float(float) if !float.is_finite());
        is_finite
            .then_some([if number < low { number } else { low }, if number > high { number } else { high }])
    })
}

impl<'a> Bounds<'a> {
    const NULL: Self = Bounds { ends: None, has_null: true };

    fn of(value: Value<'a>) -> Self {
        if value == Value::Null { Self::NULL } else { Bounds { ends: Some([value; 2]), has_null: false } }
    }

    /// A boolean that can be these.
    fn truths(can_be: impl Fn(bool) -> bool, has_null: bool) -> Self {
        let (can_be_false, can_be_true) = (can_be(false), can_be(true));
        Bounds {
            ends: (can_be_false || can_be_true).then(|| [(!can_be_false).into(), can_be_true.into()]),
            has_null,
        }
    }

    fn can_be(&self, truth: bool) -> bool {
        self.ends.is_some_and(|[low, high]| if truth { high == TRUE } else { low == FALSE })
    }

    /// Whether a boolean is this one, if it always is or never.
    pub fn is(&self, truth: bool) -> Option<bool> {
        let can_differ = self.has_null || self.can_be(!truth);
        (self.can_be(truth) != can_differ).then_some(!can_differ)
    }
}

impl Typed {
    /// `view` has what the partial matches share. `None` if nothing is known, or if it may fail.
    pub(super) fn bounds<'a>(&'a self, view: &View<'a>, node: &Node<'a>) -> Option<Bounds<'a>> {
        let of = |operand: &'a Typed| operand.bounds(view, node);
        Some(match self {
            Typed::Constant(..) | Typed::Column(..) | Typed::Tried(..) | Typed::Aggregate(..) => {
                Bounds::of(self.value(view)?)
            }
            Typed::Term(term) => {
                let (ends, has_null) = node.range(*term);
                Bounds { ends: ends.map(|ends| ends.map(value_of)), has_null }
            }
            Typed::Compare(both, wanted, is_negated) => {
                let (left, right) = (of(&both[0])?, of(&both[1])?);
                let (Some([low, high]), Some([other_low, other_high])) = (left.ends, right.ends) else {
                    return Some(Bounds::NULL);
                };
                let can_have = |order| match order {
                    Less => low < other_high,
                    Equal => low <= other_high && other_low <= high,
                    Greater => high > other_low,
                };
                let can_be = |truth: bool| match low.partial_cmp(&other_low) {
                    // NaN passes only `<>`.
                    None => truth == (*is_negated && *wanted == Equal),
                    Some(_) => [Less, Equal, Greater]
                        .into_iter()
                        .any(|order| ((order == *wanted) != *is_negated) == truth && can_have(order)),
                };
                Bounds::truths(can_be, left.has_null || right.has_null)
            }
            Typed::Connect(operands, decisive) => {
                let (mut can_decide, mut can_pass, mut has_null) = (false, true, false);
                for operand in operands {
                    let operand = of(operand)?;
                    if operand.is(*decisive) == Some(true) {
                        return Some(operand);
                    }
                    can_decide |= operand.can_be(*decisive);
                    can_pass &= operand.can_be(!decisive);
                    has_null |= operand.has_null;
                }
                Bounds::truths(|truth| if truth == *decisive { can_decide } else { can_pass }, has_null)
            }
            Typed::Not(operand) => {
                of(operand).map(|it| Bounds::truths(|truth| it.can_be(!truth), it.has_null))?
            }
            Typed::Is(operand, None) => of(operand).map(|it| {
                Bounds::truths(|truth| if truth { it.has_null } else { it.ends.is_some() }, false)
            })?,
            Typed::Is(operand, Some(wanted)) => {
                let known = of(operand)?.is(*wanted);
                Bounds::truths(|truth| known != Some(!truth), false)
            }
            Typed::Case(operands) => {
                for [condition, result] in operands.as_chunks().0 {
                    if of(condition)?.is(true)? {
                        return of(result);
                    }
                }
                of(operands.last()?)?
            }
            Typed::Coalesce(operands) => {
                let mut all = operands.iter().map(of);
                let Some(first) = all.find(|it| it.is_none_or(|it| it.ends.is_some())) else {
                    return Some(Bounds::NULL);
                };
                first.filter(|first| !first.has_null)?
            }
            Typed::Compute { operation, operands, .. } => {
                let (left, right) = (of(&operands[0].0)?, of(&operands[1].0)?);
                let (Some(one), Some(other)) = (left.ends, right.ends) else { return Some(Bounds::NULL) };
                Bounds {
                    ends: Some(self.ends_of(*operation, one, other)?),
                    has_null: left.has_null || right.has_null,
                }
            }
            Typed::Absolute(operand, _) | Typed::Double(operand, _) => {
                let Bounds { ends: Some(ends @ [low, high]), has_null } = of(operand)? else {
                    return Some(Bounds::NULL);
                };
                let turning = if spans_zero(ends) { zero_like(low) } else { low };
                Bounds {
                    ends: Some(hull(&[self.of_one(low)?, self.of_one(turning)?, self.of_one(high)?])?),
                    has_null,
                }
            }
        })
    }

    /// An operation is monotonic in each operand, so its extremes are at the corners. An overflow shows there too.
    fn ends_of<'a>(
        &self,
        operation: Arithmetic,
        one: [Value; 2],
        other: [Value; 2],
    ) -> Option<[Value<'a>; 2]> {
        match operation {
            Arithmetic::Remainder if one[0] != one[1] || other[0] != other[1] => None,
            Arithmetic::Quotient | Arithmetic::RoundedQuotient if spans_zero(other) => None,
            _ => {
                let corner = |left: usize, right: usize| self.of_two(one[left], other[right]);
                hull(&[corner(0, 0)?, corner(0, 1)?, corner(1, 0)?, corner(1, 1)?])
            }
        }
    }
}
