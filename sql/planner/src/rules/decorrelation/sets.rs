//! Set operations whose inputs depend on the outer row in different ways, as `orders` by its id and `tickets` by its address.
//!
//! As one relation, each input would be paired with all outer values. So each input of a `UNION` becomes a subquery of its
//! own, and an `INTERSECT` or `EXCEPT` a join.

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::aggregate::Function;

use super::branches::any_of;
use super::exists::{are_equalities, for_existence};
use super::outer::{Outer, equal, shifted};
use crate::exprs::{ExprExt, columns, is_plain_key, predicate};
use crate::logical::{Aggregate, Dependent, NULL_SAFE, Op, Rel, Test};
use crate::rules::properties::below_calcs;

/// The join of each input stores the outer rows.
const INPUTS_MAX: usize = 8;

/// Whether a grouping only tells rows apart, so that a join on its keys does the same.
fn is_plain_group(rel: &Rel, keys: &[Expr]) -> bool {
    !keys.is_empty()
        && keys.iter().all(is_plain_key)
        && rel.ttl_ms == [None; 2]
        && rel.window_in(keys).is_none()
}

/// An `INTERSECT` or `EXCEPT` without `ALL`, and what is computed from its rows.
struct SetOperation {
    inputs: [Rel; 2],
    intersects: bool,
    filter: Vec<Expr>,
    project: Vec<Expr>,
}

impl SetOperation {
    /// Recognises what the binder's `compare_counts` builds: a filter on the rows of the first input, and of both, in each group.
    fn of(rel: &Rel) -> Option<Self> {
        let (group, mut filter, project) = below_calcs(rel);
        let Op::Group { keys, calls } = &group.op else { return None };
        let (union, [sum, count]) = (&group.inputs[0], &calls[..]) else { return None };
        let (Op::Union, [left, right], Some(marker)) = (&union.op, &union.inputs[..], &sum.argument) else {
            return None;
        };
        let is_call = |call: &Aggregate, function| {
            call.function == function
                && call.argument == sum.argument
                && !call.is_distinct
                && call.filter.is_none()
        };
        let is_marked = |input: &Rel, number| marker.inline(&below_calcs(input).2).as_i64() == Some(number);
        let is_counted = is_call(sum, Function::Sum)
            && is_call(count, Function::Count)
            && is_marked(left, 1)
            && is_marked(right, 0);
        let [own, all] = [0, 1].map(|at| group.column(keys.len() + at));
        let intersects = filter.contains(&predicate("<", vec![own.clone(), all.clone()]));
        let tests = [
            predicate(">", vec![own.clone(), Expr::bigint(0)]),
            predicate(if intersects { "<" } else { "=" }, vec![own, all]),
        ];
        let has_tests = tests.iter().all(|test| filter.contains(test));
        filter.retain(|one| !tests.contains(one));
        let reads_only_keys = columns(filter.iter().chain(&project)).iter().all(|at| *at < keys.len());
        (is_counted && has_tests && reads_only_keys && is_plain_group(group, keys)).then(|| {
            let inputs = [left, right].map(|input| input.clone().project(keys.clone()));
            SetOperation { inputs, intersects, filter, project }
        })
    }
}

impl Outer<'_> {
    /// Relations that together have the rows of `rel`. With `ignores_copies`, they may repeat some.
    fn inputs_of(&self, rel: &Rel, ignores_copies: bool) -> Vec<Rel> {
        let (below, filter, project) = below_calcs(rel);
        let inputs = match &below.op {
            _ if !filter.iter().chain(&project).all(Expr::is_deterministic) => Vec::new(),
            Op::Union => {
                below.inputs.iter().flat_map(|input| self.inputs_of(input, ignores_copies)).collect()
            }
            // A `UNION` that reads no parameter is one table, and needs no outer values.
            Op::Group { keys, calls }
                if ignores_copies
                    && calls.is_empty()
                    && is_plain_group(below, keys)
                    && self.is_correlated(below) =>
            {
                self.inputs_of(&below.inputs[0].clone().project(keys.clone()), true)
            }
            _ => Vec::new(),
        };
        match inputs.len() {
            0 | 1 => vec![rel.clone()],
            _ => inputs
                .into_iter()
                .map(|input| input.filter(filter.clone()).project(project.clone()))
                .collect(),
        }
    }

    /// The inputs of a union, unless they all have only equalities with the same parameters.
    pub fn unlike_inputs(&self, rel: &Rel, ignores_copies: bool) -> Result<Option<Vec<Rel>>> {
        let inputs = self.inputs_of(rel, ignores_copies);
        if !(2..=INPUTS_MAX).contains(&inputs.len()) || !self.is_correlated(rel) {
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
        if !self.settings.splits_sets() || !self.values.iter().all(Expr::is_deterministic) {
            return Ok(None);
        }
        let rows =
            if matches!(test, Test::Exists) { &for_existence(subquery.clone(), self) } else { subquery };
        let Some(inputs) = self.unlike_inputs(rows, true)? else { return Ok(None) };
        let comparisons = if let Test::Any(all) = test { &all[..] } else { &[] };
        let has_inserts = !(left.is_batch || left.updates || rows.updates);
        // This test must give inserts, which an outer join for each input would not. So the outer values meet each input's keys.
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

    /// An `INTERSECT` or `EXCEPT` as a join, if the input that is searched reads no parameter.
    pub fn set_as_join(&self, rel: &Rel) -> Option<Rel> {
        if !self.settings.splits_sets() {
            return None;
        }
        let SetOperation { inputs: [left, right], intersects, filter, project } = SetOperation::of(rel)?;
        let (left, right) = match [&left, &right].map(|input| self.is_correlated(input)) {
            [true, false] => (left, right),
            [false, true] if intersects => (right, left),
            _ => return None,
        };
        let width = left.width();
        let pairs = left.columns().into_iter().zip(shifted(&right.columns(), width));
        let on = pairs.map(|(one, other)| equal(NULL_SAFE, one, other)).collect();
        let marked = [right.columns(), vec![Expr::boolean(true)]].concat();
        let inputs = [left.distinct(), right.project(marked).key_set()];
        let joined = Rel::regular_join(inputs, [!intersects, false], on).at(self.span);
        let lacks_partner = (!intersects).then(|| predicate("IS NULL", vec![joined.column(2 * width)]));
        // The other conditions may fail for a row that is not in the result.
        Some(joined.filter_here(Vec::from_iter(lacks_partner)).filter_here(filter).project(project))
    }
}
