//! Finds the joins whose reader keeps only the first partners of each row: a top-N, or a grouping with `MIN` and `MAX`.
//!
//! Leaving out the other pairs changes neither results nor the layout of state. So stored plans do not say this, and it is
//! decided for each start.

use std::ops::Range;
use std::sync::Arc;

use flott_expr::Expr;
use flott_table::aggregate::{Call, Function};
use flott_table::join::{Best, Ties};
use flott_table::over::{Analytic, Extent, Frame, Over};
use flott_table::row::SortKey;

use super::contenders::top_of;
use super::node::{Node, Step};
use super::operator::Operator;
use super::plan::Plan;
use super::stateless::Evaluator;
use super::steps::Batch;
use crate::exprs::{
    ExprExt, columns, intern, is_exact, is_safe, only_overflows, rises_with, widens, without_casts,
};
use crate::logical::limit_in;

/// A larger limit seldom drops a pair.
const LIMIT_MAX: usize = 100;
/// Each order has its own index.
const ORDERS_MAX: usize = 4;

/// The side of a join whose best rows are sought. Expressions are over the columns of both sides.
struct Partners {
    side: usize,
    columns: Range<usize>,
    /// Those of its columns that may differ among the partners of a row.
    varying: Vec<usize>,
    /// What its orders sort by, over its own columns.
    values: Vec<Expr>,
}

impl Partners {
    fn varies(&self, expr: &Expr) -> bool {
        columns([expr]).iter().any(|at| self.varying.contains(at))
    }

    /// A key that sorts the partners of a row as `key` sorts this value. With `may_part`, it may part some that tie.
    fn key(&mut self, value: &Expr, key: SortKey, may_part: bool) -> Option<SortKey> {
        let value = without_casts(value, widens);
        if columns([value]).iter().all(|at| self.columns.contains(at)) && is_safe(value) {
            let column = intern(&mut self.values, value.remap(|at| at - self.columns.start));
            return Some(SortKey { column, ..key });
        }
        let (_, [.., one, other]) = value.as_call().filter(|_| may_part && is_exact(&value.ty))? else {
            return None;
        };
        let (own, fixed) = if self.varies(other) { (other, one) } else { (one, other) };
        let rises = rises_with(value, self.varies(other)).filter(|_| !self.varies(fixed))?;
        self.key(own, SortKey { descending: key.descending == rises, ..key }, true)
    }

    fn order(&mut self, keys: &[SortKey], ties: Ties, input: &[Expr]) -> Option<Vec<SortKey>> {
        let keys = Vec::from_iter(keys.iter().filter(|key| self.varies(&input[key.column])));
        keys.iter()
            .zip(1..)
            .map(|(key, number)| {
                self.key(&input[key.column], **key, number == keys.len() && ties != Ties::All)
            })
            .collect()
    }

    fn of_rank(&mut self, keys: &[SortKey], (limit, ties): (usize, Ties), input: &[Expr]) -> Option<Best> {
        let orders = vec![self.order(keys, ties, input).filter(|_| (1..=LIMIT_MAX).contains(&limit))?];
        Some(Best { side: self.side, values: None, orders, limit, ties })
    }

    /// The order in which the first partner of a row decides an aggregate.
    fn of_call(&mut self, call: &Call, input: &[Expr]) -> Option<Vec<SortKey>> {
        let mut value = input[call.argument?].clone();
        if let Some(filter) = call.filter.map(|at| &input[at]).filter(|filter| self.varies(filter)) {
            value = Expr::call("CASE", vec![filter.clone(), value.clone(), Expr::null(value.ty)]).ok()?;
        }
        match call.function {
            Function::Min | Function::Max if !value.ty.is_nested() => self.order(
                &[SortKey { column: 0, descending: call.function == Function::Max, nulls_first: false }],
                Ties::AnyButZeros,
                &[value],
            ),
            function => (call.is_distinct && function.is_basic() && !self.varies(&value)).then(Vec::new),
        }
    }

    fn of_group(&mut self, calls: &[Call], input: &[Expr]) -> Option<Best> {
        let mut orders = Vec::new();
        for call in calls {
            orders.extend(
                Some(self.of_call(call, input)?).filter(|order| !order.is_empty() && !orders.contains(order)),
            );
        }
        orders.resize(orders.len().max(1), Vec::new());
        (orders.len() <= ORDERS_MAX).then_some(Best {
            side: self.side,
            values: None,
            orders,
            limit: 1,
            ties: Ties::AnyButZeros,
        })
    }

    fn of_over(&mut self, over: &Over, limit: usize, input: &[Expr]) -> Option<Best> {
        let [Frame { extent: Extent::RUNNING, functions }] = &over.frames[..] else { return None };
        let [Analytic::Rank { is_dense }] = functions[..] else { return None };
        let best = self.of_rank(&over.order, (limit, Ties::All), input)?;
        ((limit == 1 || !is_dense) && !best.orders[0].is_empty()).then_some(best)
    }

    /// What a reader needs of them, if it gets these columns. `filter` is that of its own reader.
    fn of_reader(&mut self, (reader, filter): (&Node, &[Expr]), input: &[Expr]) -> Option<Best> {
        let (keys, best) = match &reader.step {
            step if let Some((keys, order, false, limit)) = top_of(step) => {
                (keys, self.of_rank(order, (limit, Ties::Any), input))
            }
            // The reader picks the last of equal rows, as after `ORDER BY` an event time.
            step if let Some((keys, order, true, limit)) = top_of(step) => (
                keys,
                self.of_rank(order, (limit, Ties::All), input).filter(|best| !best.orders[0].is_empty()),
            ),
            Step::Stateful { spec: Operator::Group { spec, .. }, .. } => {
                (spec.keys, self.of_group(&spec.calls, input))
            }
            Step::Batch(Batch::Aggregate(group)) => (group.keys, self.of_group(&group.calls, input)),
            // An edit may change the filter after a stream's state, but not its limit.
            Step::Stateful { spec: Operator::Over(over), .. } => {
                (over.spec.keys, self.of_over(&over.spec, over.spec.limit?, input))
            }
            Step::Batch(Batch::Over(over)) => {
                let limits =
                    filter.iter().take_while(|one| is_safe(one)).filter_map(|one| limit_in(one, over.width));
                (over.keys, self.of_over(over, limits.min()?, input))
            }
            _ => return None,
        };
        best.filter(|_| !input[..keys].iter().any(|key| self.varies(key)))
    }
}

impl Plan {
    /// Whether a join may leave out the pairs that its reader does not need.
    pub(super) fn may_spare_pairs(&self, at: usize, condition: &Option<Expr>) -> bool {
        // A filter that an edit has added drops pairs after the join.
        !self.guards.contains_key(&at)
            && condition.is_some()
            && self.may_skip_tests(condition)
            && !self.settings.has_former_pairs
    }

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
        self.may_spare_pairs(at, condition).then_some(())?;
        let all = types.concat();
        let output = output.cloned().unwrap_or_else(|| Vec::from_iter(0..all.len()));
        let (reader, input) =
            self.past_calcs(at, output.into_iter().map(|at| Expr::column(at, all[at].clone())).collect())?;
        let filter = match self.only_reader(reader).map(|next| &self.nodes[next].0.step) {
            Some(Step::Calc { filter, .. }) => &filter[..],
            _ => &[],
        };
        let of_side = |side: usize| {
            let start = side * types[0].len();
            let columns = start..start + types[side].len();
            // Equal floats may differ in the sign of a zero.
            let varying = columns.clone().filter(|at| *at >= start + keys || !is_exact(&all[*at])).collect();
            let mut partners = Partners { side, columns, varying, values: Vec::new() };
            let best = partners.of_reader((&self.nodes[reader].0, filter), &input)?;
            Some(Best {
                values: Some(Arc::new(Evaluator::new(&[], partners.values, &[], &self.settings).ok()?)),
                ..best
            })
        };
        [1, 0].into_iter().filter(|side| !outer[*side]).find_map(of_side)
    }

    /// The only reader of a node beyond projections and unions, and its input in terms of the node's `columns`.
    fn past_calcs(&self, mut at: usize, mut columns: Vec<Expr>) -> Option<(usize, Vec<Expr>)> {
        // A pair that is left out causes no overflow, and so no dead letter.
        let overflows = |expr: &Expr| {
            only_overflows(expr)
                || rises_with(expr, true).is_some() && expr.children().iter().all(only_overflows)
        };
        let may_skip = |expr: &Expr| {
            is_safe(expr) || expr.is_deterministic() && overflows(expr) && self.letter_scan().is_none()
        };
        loop {
            at = self.only_reader(at)?;
            match &self.nodes[at].0.step {
                Step::Union => {}
                Step::Calc { filter, project } if filter.is_empty() => {
                    let inlined = |expr: &Expr| {
                        (may_skip(expr) && expr.can_inline(&columns)).then(|| expr.inline(&columns))
                    };
                    columns = project.iter().map(inlined).collect::<Option<_>>()?;
                }
                _ => return Some((at, columns)),
            }
        }
    }
}
