//! The aggregates of an operator whose statement was edited, in the order in which its state holds them.
//!
//! State is never rearranged. A removed aggregate keeps its slot and gets no more rows, an added one gets a new slot, and
//! a projection gives the results in the order of the statement.

use flott_expr::Expr;
use flott_table::aggregate::{Call, Function};
use flott_types::Type;
use serde::{Deserialize, Serialize};

use super::operator::Operator;

/// Stored plans hold these names.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Slot {
    /// The position of a call in the statement.
    Live(usize),
    /// Its argument only tells which removed calls share one. It shares its distinct values with the slot `beside`.
    Removed { call: Call, beside: Option<usize> },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Slots {
    pub all: Vec<Slot>,
    /// How many there were before the first edit.
    pub first: usize,
}

/// `COUNT(*)` is the row count that every group has.
pub fn counts_rows(call: &Call) -> bool {
    call.function == Function::Count && call.argument.is_none() && call.filter.is_none()
}

impl Operator {
    /// Its aggregate calls, if it has any or could, and the types that it emits.
    pub fn calls_mut(&mut self) -> Option<(&mut Vec<Call>, &mut Vec<Type>)> {
        match self {
            Operator::Group { spec, .. } => Some((&mut spec.calls, &mut spec.output)),
            Operator::Sliced(spec) | Operator::CountingDistinct(spec) => {
                Some((&mut spec.calls, &mut spec.output))
            }
            Operator::Sessions(spec) => spec.calls.as_mut().map(|calls| (calls, &mut spec.output)),
            _ => None,
        }
    }
}

impl Slots {
    /// The call of each slot, and the types of the NULL columns that removed ones read after an input of this width.
    pub fn calls(&self, live: &[Call], width: usize) -> (Vec<Call>, Vec<Type>) {
        let (mut padding, mut padded) = (vec![Type::Boolean], Vec::new());
        let call = |slot: &Slot| match slot {
            Slot::Live(at) => live[*at].clone(),
            Slot::Removed { call, .. } if counts_rows(call) => call.clone(),
            Slot::Removed { call, beside } => {
                let argument = match beside.map(|slot| &self.all[slot]) {
                    Some(Slot::Live(at)) => live[*at].argument,
                    _ => call.argument.map(|column| {
                        let at = crate::exprs::intern(&mut padded, column);
                        padding.resize(padding.len().max(at + 2), call.argument_type.clone());
                        width + 1 + at
                    }),
                };
                Call { argument, filter: Some(width), ..call.clone() }
            }
        };
        let calls = self.all.iter().map(call).collect();
        let is_read =
            self.all.iter().any(|slot| matches!(slot, Slot::Removed { call, .. } if !counts_rows(call)));
        (calls, if is_read { padding } else { Vec::new() })
    }

    /// The operator that has all slots, the projection before it if it needs one, and the projection after it.
    pub fn apply(
        &self,
        operator: &Operator,
        keys: usize,
        input: &[Type],
    ) -> (Operator, Option<Vec<Expr>>, Vec<Expr>) {
        let mut operator = operator.clone();
        let Some((calls, output)) = operator.calls_mut() else { unreachable!("only aggregates get slots") };
        let ((all, padding), live) = (self.calls(calls, input.len()), calls.len());
        let ty = |(slot, call): (&Slot, &Call)| match slot {
            Slot::Live(at) => output[keys + at].clone(),
            Slot::Removed { .. } => call.result_type(),
        };
        let results = Vec::from_iter(self.all.iter().zip(&all).map(ty));
        output.splice(keys..keys + live, results);
        let slot = |at| self.all.iter().position(|slot| *slot == Slot::Live(at));
        let shown = (0..keys)
            .chain((0..live).filter_map(slot).map(|slot| keys + slot))
            .chain(keys + all.len()..output.len());
        let after = shown.map(|at| Expr::column(at, output[at].clone())).collect();
        *calls = all;
        let own = input.iter().enumerate().map(|(at, ty)| Expr::column(at, ty.clone()));
        let before = (!padding.is_empty()).then(|| own.chain(padding.into_iter().map(Expr::null)).collect());
        (operator, before, after)
    }
}
