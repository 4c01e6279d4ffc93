//! `EXISTS` with one inequality over streams of inserts, whose result must not update. It may stand beside a `<>` or an `OR` of keys.

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::changelog::Recode;

use super::branches::{BRANCHES_MAX, COPIED_NODES_MAX};
use super::outer::{Comparison, Lifted, Outer, equal, shifted};
use crate::exprs::{disjuncts, is_exact, is_plain_key, is_safe, predicate};
use crate::logical::{Rel, has_parameter, parameter};
use crate::rules::properties::{is_by_window, may_differ};

impl Outer<'_> {
    /// A part that has a row for the same outer values, and does not pair them with all rows of their key.
    pub(super) fn of_inserts(&self, part: &Lifted) -> Result<Option<Lifted>> {
        let Some(comparison) = self.only_comparison(&part.conditions) else {
            let has_inserts = !(part.rel.is_batch || part.rel.updates) && part.conditions.iter().all(is_safe);
            let witnesses = has_inserts.then(|| self.two_witnesses(part)).flatten();
            return Ok(witnesses.map(|two| self.passing_values(part, (two.rel, two.conditions))));
        };
        let Comparison { keys, name, inner, outer, .. } = &comparison;
        let values = Vec::from_iter(keys.iter().map(|key| &key.inner).chain([inner]).cloned());
        let is_nested = self.is_nested(part);
        let is_allowed = self.settings.simplifies_conditions()
            && self.settings.state_ttl.is_zero()
            && !(part.rel.is_batch || part.rel.updates || is_nested)
            && values.iter().all(|value| is_safe(value) && is_exact(&value.ty))
            && is_safe(outer)
            && !is_by_window(&part.rel, &values);
        match *name {
            _ if !is_allowed => Ok(None),
            "<>" => Ok(Some(first_two(part, &comparison, values))),
            _ => Ok(self.extremes(part, true)?.map(|extremes| self.passing_values(part, extremes))),
        }
    }

    /// The outer values that have a partner in some branch of `(b.card = a.card OR b.device = a.device) AND b.ts < a.ts`.
    pub(super) fn passing_any_branch(&self, part: &Lifted) -> Result<Option<Lifted>> {
        let Some(branches) = self.keyed_branches(part) else { return Ok(None) };
        let domain = self.domain(&self.parameters(&part.conditions));
        let of_domain = |(at, value): (usize, &Expr)| {
            let own = self.substituted(&parameter(self.scope, at, value.ty.clone()), &domain.conditions);
            if has_parameter(&own) { Expr::null(own.ty) } else { own }
        };
        let values = Vec::from_iter(self.values.iter().enumerate().map(of_domain));
        let outer = Outer { values: &values, rows: &domain.rel, ..*self };
        let passing = branches.into_iter().map(|branch| outer.semi(domain.rel.clone(), branch, true));
        Ok(Some(Lifted { rel: Rel::union(passing.collect::<Result<_>>()?), ..domain }))
    }

    /// The part for each branch of its `OR`, if each has keys and at most one comparison, and some have that.
    fn keyed_branches(&self, part: &Lifted) -> Option<Vec<Lifted>> {
        let can_copy = |rel: &Rel| rel.nodes() <= COPIED_NODES_MAX && !rel.has_expr(&has_parameter);
        let is_allowed = self.settings.skips_equal_rows()
            && !(part.rel.is_batch || part.rel.updates || may_differ(&part.rel, &part.conditions))
            && [self.rows, &part.rel].into_iter().all(can_copy)
            && self.values.iter().all(|value| is_plain_key(value) && !has_parameter(value))
            && part.conditions.iter().all(is_safe);
        is_allowed.then_some(())?;
        let mut others = Lifted { columns: part.rel.columns(), ..part.clone() };
        let at = part.conditions.iter().position(|one| (2..=BRANCHES_MAX).contains(&disjuncts(one).len()))?;
        let any = disjuncts(&others.conditions.remove(at));
        let branches = Vec::from_iter(any.chunks(1).map(|one| self.restricted(others.clone(), one)));
        let compares = |branch: &Lifted| self.only_comparison(&branch.conditions).is_some();
        let is_decided = |branch: &Lifted| {
            let keys = Vec::from_iter(branch.conditions.iter().filter_map(|one| self.key(one)));
            !keys.is_empty()
                && keys.iter().all(|key| is_plain_key(&key.inner))
                && (keys.len() == branch.conditions.len() || compares(branch))
        };
        (branches.iter().all(is_decided) && branches.iter().any(compares)).then_some(branches)
    }

    /// The extreme of inserts moves one way. So an outer value that has ever passed it still does, and retractions mean nothing.
    fn passing_values(&self, part: &Lifted, (extremes, on): (Rel, Vec<Expr>)) -> Lifted {
        let domain = self.domain(&self.parameters(&part.conditions));
        let width = domain.rel.width();
        let on = shifted(&on, width).iter().map(|one| self.substituted(one, &domain.conditions)).collect();
        let passing =
            Rel { ttl_ms: [Some(0); 2], ..Rel::regular_join([domain.rel, extremes], [false; 2], on) };
        let rel = passing.truncate(width).recode(Recode::ToColumn(Default::default())).truncate(width);
        Lifted { rel, ..domain }
    }
}

/// Of two values, one differs from the outer value. `values` are the keys, and the compared one.
fn first_two(part: &Lifted, comparison: &Comparison, values: Vec<Expr>) -> Lifted {
    let known = predicate("IS NOT NULL", vec![comparison.inner.clone()]);
    let distinct = part.rel.clone().filter_here(vec![known]).project(values).key_set();
    let (columns, keys) = (distinct.columns(), &comparison.keys);
    let first = distinct.rank(columns[..keys.len()].to_vec(), Vec::new(), Some(2));
    // A join keeps a key set beyond a time to live that is set at a restore.
    let rel = Rel { ttl_ms: [Some(0), None], ..first }.truncate(columns.len()).key_set();
    let equalities =
        keys.iter().zip(&columns).map(|(key, column)| equal(key.name, key.outer.clone(), column.clone()));
    let conditions = equalities.chain([comparison.of(columns[keys.len()].clone())]).collect();
    Lifted { rel, columns: Vec::new(), conditions }
}
