//! Set operations whose inputs depend on the outer row in different ways, as `orders` by its id and `tickets` by its address.
//!
//! As one relation, each input would be paired with all outer values. So each input of a `UNION` becomes a subquery of its
//! own, and an `INTERSECT` or `EXCEPT` a join.

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::aggregate::Function;

use super::branches::any_of;
use super::exists::{are_equalities, for_existence};
use super::outer::{NULL_SAFE, Outer, computed, equal, shifted};
use crate::exprs::{ExprExt, columns, is_exact, is_plain_key, predicate};
use crate::logical::{Aggregate, Dependent, Op, Rel, Test};
use crate::rules::properties::below_calcs;

/// Each stores the outer rows.
const INPUTS_MAX: usize = 8;

/// Relations that together have the rows of `rel`. With `ignores_copies`, they may repeat some.
fn inputs_of(rel: &Rel, ignores_copies: bool) -> Vec<Rel> {
    let (below, filter, project) = below_calcs(rel);
    let inputs = match &below.op {
        _ if !filter.iter().chain(&project).all(Expr::is_deterministic) => Vec::new(),
        Op::Union => below.inputs.iter().flat_map(|input| inputs_of(input, ignores_copies)).collect(),
        Op::Group { keys, calls }
            if ignores_copies && calls.is_empty() && !keys.is_empty() && is_plain_group(below, keys) =>
        {
            inputs_of(&below.inputs[0].clone().project(keys.clone()), true)
        }
        _ => Vec::new(),
    };
    match inputs.len() {
        0 | 1 => vec![rel.clone()],
        _ => inputs.into_iter().map(|input| input.filter(filter.clone()).project(project.clone())).collect(),
    }
}

fn is_plain_group(rel: &Rel, keys: &[Expr]) -> bool {
    keys.iter().all(is_plain_key) && rel.ttl_ms == [None; 2] && rel.window_in(keys).is_none()
}

/// The two inputs of a grouping that counts the rows of the first, and those of both, as that of an `INTERSECT` does.
fn counted_inputs(rel: &Rel) -> Option<[Rel; 2]> {
    let Op::Group { keys, calls } = &rel.op else { return None };
    let (union, [sum, count]) = (&rel.inputs[0], &calls[..]) else { return None };
    let (Op::Union, [left, right]) = (&union.op, &union.inputs[..]) else { return None };
    let marker = sum.argument.as_ref()?;
    let is_call = |call: &Aggregate, function| {
        call.function == function
            && call.argument.as_ref() == Some(marker)
            && !call.is_distinct
            && call.filter.is_none()
    };
    let is_marked = |input: &Rel, number| marker.inline(&below_calcs(input).2).as_i64() == Some(number);
    let is_counted = is_call(sum, Function::Sum) && is_call(count, Function::Count);
    (is_counted && is_marked(left, 1) && is_marked(right, 0) && !keys.is_empty() && is_plain_group(rel, keys))
        .then(|| [left, right].map(|input| input.clone().project(keys.clone())))
}

impl Outer<'_> {
    /// The inputs of a union, unless they all have only equalities with the same parameters.
    fn unlike_inputs(&self, rel: &Rel, ignores_copies: bool) -> Result<Option<Vec<Rel>>> {
        if !self.settings.splits_sets() || !self.is_correlated(rel) {
            return Ok(None);
        }
        let inputs = inputs_of(rel, ignores_copies);
        if !(2..=INPUTS_MAX).contains(&inputs.len()) {
            return Ok(None);
        }
        let parts = inputs.iter().map(|input| self.lift(input)).collect::<Result<Vec<_>>>()?;
        let first = self.parameters(&parts[0].conditions);
        let are_alike = parts.iter().map(|part| &part.conditions).all(|conditions| {
            self.parameters(conditions) == first && !conditions.iter().any(|one| self.is_residual(one))
        });
        Ok((!are_alike).then_some(inputs))
    }

    /// The dependent join of a test, from that test of each input of a union.
    pub fn test_of_union(&self, kind: &Dependent, left: &Rel, subquery: &Rel) -> Result<Option<Rel>> {
        let (Dependent::Filter(test, _) | Dependent::Mark(test) | Dependent::Found(test)) = kind else {
            return Ok(None);
        };
        let rows =
            if matches!(test, Test::Exists) { &for_existence(subquery.clone(), self) } else { subquery };
        let is_repeatable = self.values.iter().all(Expr::is_deterministic);
        let Some(inputs) = self.unlike_inputs(rows, true)?.filter(|_| is_repeatable) else { return Ok(None) };
        let comparisons = if let Test::Any(all) = test { &all[..] } else { &[] };
        let has_inserts = !(left.is_batch || left.updates || rows.updates);
        // An `OR` needs outer joins, but this test of inserts must give inserts. So the outer values meet each input's keys.
        if matches!(kind, Dependent::Filter(_, true)) && has_inserts && are_equalities(comparisons) {
            let keys =
                |input: Rel| input.filter(comparisons.to_vec()).project(vec![Expr::boolean(true)]).key_set();
            let keys = Rel::union(inputs.into_iter().map(keys).collect());
            return self.filter(left.clone(), keys, &Test::Exists, true).map(Some);
        }
        if let Dependent::Filter(_, false) = kind {
            let lacking = |left, input| self.filter(left, input, test, false);
            return inputs.into_iter().try_fold(left.clone(), lacking).map(Some);
        }
        let (mut joined, mut answers) = (left.clone(), Vec::new());
        for input in inputs {
            let answer;
            (joined, answer) = match kind {
                Dependent::Mark(_) => self.mark(joined, input, test)?,
                _ => self.is_true(joined, input, test)?,
            };
            answers.push(answer);
        }
        Ok(Some(match kind {
            Dependent::Filter(..) => joined.filter(vec![any_of(answers)]).truncate(left.width()),
            _ => joined.project([left.columns(), vec![any_of(answers)]].concat()),
        }))
    }

    /// As [`aggregated`](Self::aggregated), from the results for each input of a union.
    pub fn aggregates_of_union(
        &self,
        left: &Rel,
        group: &Rel,
        calls: &[Aggregate],
    ) -> Result<Option<(Rel, Vec<Expr>)>> {
        let Some(of_calls) = calls.iter().map(Aggregate::parts).collect::<Option<Vec<_>>>() else {
            return Ok(None);
        };
        let parts = of_calls.concat();
        // `GREATEST` need not choose the zero or the NaN that `MAX` does.
        let is_plain = parts.iter().all(|part| part.function == Function::Sum || is_exact(&part.ty));
        if !is_plain || group.ttl_ms != [None; 2] || !self.values.iter().all(Expr::is_deterministic) {
            return Ok(None);
        }
        let ignores_copies = calls.iter().all(Aggregate::ignores_copies);
        let Some(inputs) = self.unlike_inputs(&group.inputs[0], ignores_copies)? else { return Ok(None) };
        let (mut joined, mut totals) = (left.clone(), Vec::new());
        for input in inputs {
            let own = input.group(Vec::new(), parts.clone()).at(group.span);
            let mut results;
            (joined, results) = self.aggregated(joined, &own, &parts)?;
            for ((result, total), part) in results.iter_mut().zip(totals).zip(&parts) {
                let Some(both) = part.of_both(total, result.clone()) else { return Ok(None) };
                *result = both;
            }
            joined = computed(joined, &mut results);
            totals = results;
        }
        let mut rest = &totals[..];
        let combined = |(call, parts): (&Aggregate, Vec<Aggregate>)| {
            let own;
            (own, rest) = rest.split_at(parts.len());
            call.combined(own)
        };
        Ok(Some((joined, calls.iter().zip(of_calls).map(combined).collect::<Result<_>>()?)))
    }

    /// An `INTERSECT` or `EXCEPT` as a join, if the input that is searched reads no parameter.
    pub fn set_as_join(&self, rel: &Rel) -> Option<Rel> {
        let (group, mut filter, project) = below_calcs(rel);
        let [mut left, mut right] = self.settings.splits_sets().then(|| counted_inputs(group))??;
        let width = left.width();
        let mut takes = |name, other: Expr| {
            let condition = predicate(name, vec![group.column(width), other]);
            filter.iter().position(|one| *one == condition).map(|at| filter.remove(at)).is_some()
        };
        takes(">", Expr::bigint(0)).then_some(())?;
        let intersects = takes("<", group.column(width + 1));
        (intersects || takes("=", group.column(width + 1))).then_some(())?;
        if intersects && self.is_correlated(&right) {
            (left, right) = (right, left);
        }
        let reads_counts = columns(filter.iter().chain(&project)).last().is_some_and(|last| *last >= width);
        (!reads_counts && self.is_correlated(&left) && !self.is_correlated(&right)).then_some(())?;
        let pairs = left.columns().into_iter().zip(shifted(&right.columns(), width));
        let on = pairs.map(|(one, other)| equal(NULL_SAFE, one, other)).collect();
        let marked = [right.columns(), vec![Expr::boolean(true)]].concat();
        let inputs = [left.distinct(), right.project(marked).key_set()];
        let joined = Rel::regular_join(inputs, [!intersects, false], on).at(group.span);
        let lacks_partner = (!intersects).then(|| predicate("IS NULL", vec![joined.column(2 * width)]));
        // The other conditions may fail for a row that is not in the result.
        Some(joined.filter_here(Vec::from_iter(lacks_partner)).filter_here(filter).project(project))
    }
}
