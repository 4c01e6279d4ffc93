//! `EXISTS` with one inequality over streams of inserts, whose result must not update.

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::changelog::Recode;

use super::outer::{Comparison, Lifted, Outer, equal, shifted};
use crate::exprs::{is_exact, is_safe, predicate};
use crate::logical::{Rel, has_parameter};
use crate::rules::properties::is_by_window;

impl Outer<'_> {
    /// A part that has a row for the same outer values, and does not pair them with all rows of their key.
    pub(super) fn of_inserts(&self, part: &Lifted) -> Result<Option<Lifted>> {
        let Some(comparison) = self.only_comparison(&part.conditions) else { return Ok(None) };
        let Comparison { keys, name, inner, outer, .. } = &comparison;
        let values = Vec::from_iter(keys.iter().map(|key| &key.inner).chain([inner]).cloned());
        let is_nested = self.values.iter().any(has_parameter)
            || [self.rows, &part.rel].iter().any(|rel| rel.has_expr(&has_parameter));
        let is_allowed = self.settings.simplifies_conditions()
            && self.settings.state_ttl.is_zero()
            && !(part.rel.is_batch || part.rel.updates || is_nested)
            && values.iter().all(|value| is_safe(value) && is_exact(&value.ty))
            && is_safe(outer)
            && !is_by_window(&part.rel, &values);
        match *name {
            _ if !is_allowed => Ok(None),
            "<>" => Ok(Some(first_two(part, &comparison, values))),
            _ => self.passing_values(part),
        }
    }

    /// The extreme of inserts moves one way. So an outer value that has ever passed it still does, and retractions mean nothing.
    fn passing_values(&self, part: &Lifted) -> Result<Option<Lifted>> {
        let Some((extremes, on)) = self.extremes(part, true)? else { return Ok(None) };
        let domain = self.domain(&self.parameters(&part.conditions));
        let width = domain.rel.width();
        let on = shifted(&on, width).iter().map(|one| self.substituted(one, &domain.conditions)).collect();
        let passing =
            Rel { ttl_ms: [Some(0); 2], ..Rel::regular_join([domain.rel, extremes], [false; 2], on) };
        let rel = passing.truncate(width).recode(Recode::ToColumn(Default::default())).truncate(width);
        Ok(Some(Lifted { rel, ..domain }))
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
