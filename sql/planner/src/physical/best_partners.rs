//! Finds the joins whose reader keeps only the first partners of each row: a top-N, or a grouping with `MIN` and `MAX`.
//!
//! Leaving out the other pairs changes neither results nor the layout of state. So stored plans do not say this, and it is
//! decided for each start.

use flott_expr::Expr;
use flott_table::aggregate::{Call, Function};
use flott_table::join::Best;
use flott_table::row::SortKey;

use super::node::{Node, Step};
use super::operator::Operator;
use super::plan::Plan;
use super::steps::Batch;
use crate::exprs::{ExprExt, columns, is_exact, is_safe, only_overflows, widened_column};

/// A larger limit seldom drops a pair.
const LIMIT_MAX: usize = 100;
/// Each order has its own index.
const ORDERS_MAX: usize = 4;

/// What a column is among the pairs of one row.
#[derive(Clone, Copy, PartialEq)]
enum Origin {
    Same,
    /// Ordered like this column of the partner.
    Partner(usize),
    Other,
}

fn origin(expr: &Expr, input: &[Origin]) -> Origin {
    match widened_column(expr).and_then(Expr::as_column) {
        Some(at) => input[at],
        None if columns([expr]).iter().all(|at| input[*at] == Origin::Same) => Origin::Same,
        None => Origin::Other,
    }
}

fn order_of(order: &[SortKey], origins: &[Origin]) -> Option<Vec<SortKey>> {
    let key = |key: &SortKey| match origins[key.column] {
        Origin::Partner(column) => Some(SortKey { column, ..*key }),
        _ => None,
    };
    order.iter().filter(|key| origins[key.column] != Origin::Same).map(key).collect()
}

/// The order in which the first partner of a row decides an aggregate.
fn order_for(call: &Call, origins: &[Origin]) -> Option<Vec<SortKey>> {
    let (is_same, column) = (|at: usize| origins[at] == Origin::Same, call.argument?);
    call.filter.is_none_or(is_same).then_some(())?;
    match call.function {
        Function::Min | Function::Max if !call.argument_type.is_nested() => order_of(
            &[SortKey { column, descending: call.function == Function::Max, nulls_first: false }],
            origins,
        ),
        function => (call.is_distinct && function.is_basic() && is_same(column)).then(Vec::new),
    }
}

/// What a reader needs of the partners of a side.
fn needs(reader: &Node, side: usize, origins: &[Origin]) -> Option<Best> {
    let of_rank = |order: &[SortKey], limit: usize| {
        let orders = vec![order_of(order, origins)?];
        (1..=LIMIT_MAX).contains(&limit).then_some(Best { side, orders, limit, orders_zeros: false })
    };
    let of_calls = |calls: &[Call]| {
        let mut orders = Vec::new();
        for call in calls {
            orders.extend(
                Some(order_for(call, origins)?).filter(|order| !order.is_empty() && !orders.contains(order)),
            );
        }
        orders.resize(orders.len().max(1), Vec::new());
        (orders.len() <= ORDERS_MAX).then_some(Best { side, orders, limit: 1, orders_zeros: true })
    };
    let (keys, best) = match &reader.step {
        Step::Stateful { spec: Operator::Rank(rank), .. } if !rank.later_wins => {
            (rank.keys, of_rank(&rank.order, rank.limit)?)
        }
        Step::Batch(Batch::Sort(sort)) if !sort.later_wins => (sort.keys, of_rank(&sort.order, sort.limit?)?),
        Step::Stateful { spec: Operator::Group { spec, .. }, .. } => (spec.keys, of_calls(&spec.calls)?),
        Step::Batch(Batch::Aggregate(group)) => (group.keys, of_calls(&group.calls)?),
        _ => return None,
    };
    origins[..keys].iter().all(|key| *key == Origin::Same).then_some(best)
}

impl Plan {
    pub(super) fn best_partners(&self, at: usize) -> Option<Best> {
        let (types, keys, outer, output, condition) = match &self.nodes[at].0.step {
            Step::Stateful { spec: Operator::Join { spec, condition }, .. } if spec.may_prune() => {
                (&spec.shape.types, spec.shape.keys(), spec.shape.outer, None, condition)
            }
            Step::HashJoin(join) if join.spec.kind.has_pairs() => {
                let outer = [0, 1].map(|side| join.spec.kind.alone(side).is_some());
                (&join.spec.types, join.spec.keys(), outer, Some(&join.spec.output), &join.condition)
            }
            _ => return None,
        };
        (condition.is_some() && self.may_skip_tests(condition) && !self.settings.without_rewrites)
            .then_some(())?;
        let of_side = |side: usize| {
            let origin = |column: usize| {
                let own = column.checked_sub(side * types[0].len()).filter(|own| *own < types[side].len());
                // Equal floats may differ in the sign of a zero.
                own.filter(|own| *own >= keys || !is_exact(&types[side][*own]))
                    .map_or(Origin::Same, Origin::Partner)
            };
            let all = Vec::from_iter(0..types[0].len() + types[1].len());
            self.read_of(at, side, output.unwrap_or(&all).iter().copied().map(origin).collect())
        };
        [1, 0].into_iter().filter(|side| !outer[*side]).find_map(of_side)
    }

    /// Follows the rows of a node to the reader that keeps few.
    fn read_of(&self, mut at: usize, side: usize, mut origins: Vec<Origin>) -> Option<Best> {
        let may_skip = |expr: &Expr| {
            is_safe(expr) || expr.is_deterministic() && only_overflows(expr) && self.letter_scan().is_none()
        };
        loop {
            at = self.only_reader(at)?;
            match &self.nodes[at].0.step {
                Step::Union => {}
                Step::Calc { filter, project } if filter.is_empty() && project.iter().all(may_skip) => {
                    origins = project.iter().map(|expr| origin(expr, &origins)).collect();
                }
                _ => return needs(&self.nodes[at].0, side, &origins),
            }
        }
    }
}
