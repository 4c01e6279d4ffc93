//! Finds the dependent joins, and derives the nodes above them again.

use std::cell::Cell;

use flott_schema::{Error, Result};
use flott_syntax::{Span, located};

use super::outer::{Outer, computed};
use super::{flags, pushdown};
use crate::exprs::{ExprExt, columns};
use crate::logical::{Dependent, Op, Rel, ReuseId};
use crate::settings::PlannerSettings;

/// The joins for a subquery may repeat both of its inputs, so nesting can grow a tree exponentially.
const NODES_MAX: usize = 20_000;

pub fn remove(mut rel: Rel, settings: &PlannerSettings) -> Result<Rel> {
    if settings.spares_more_pairs() && !settings.without_rewrites {
        pushdown::RULE.visit(&mut rel, settings);
    }
    Ok(without_subqueries(rel, settings)?.0)
}

fn limited(rel: Rel, span: Span) -> Result<Rel> {
    if rel.nodes() > NODES_MAX {
        let message =
            format!("as joins, these subqueries have more than {NODES_MAX} steps; nest fewer of them");
        return Err(located(span, Error::user(message)));
    }
    Ok(rel)
}

/// Also returns the rows that the subqueries at the top started from, whose columns are still the first.
fn without_subqueries(mut rel: Rel, settings: &PlannerSettings) -> Result<(Rel, Option<Rel>)> {
    if !rel.has_subquery() {
        return Ok((rel, None));
    }
    let inputs = std::mem::take(&mut rel.inputs).into_iter().map(|input| without_subqueries(input, settings));
    let (mut inputs, mut bases): (Vec<Rel>, Vec<Option<Rel>>) = inputs.collect::<Result<_>>()?;
    let base = bases.swap_remove(0);
    let Op::Apply(apply) = &rel.op else {
        let is_kept =
            |base: &Rel| matches!(&rel.op, Op::Calc { project, .. } if project.starts_with(&base.columns()));
        let base = base.filter(is_kept);
        let span = rel.span;
        return Ok((limited(rel.over_others(inputs), span)?, base));
    };
    let (mut subquery, left, mut values) = (inputs.remove(1), inputs.remove(0), apply.values.clone());
    if settings.simplifies_conditions() {
        flags::extract(&mut subquery, apply.scope, &mut values, settings.skips_equal_rows());
    }
    let mut base = base.unwrap_or_else(|| left.clone());
    // Taking the outer values from there keeps the subqueries of one `SELECT` from repeating each other.
    let is_in_base = columns(&apply.values).last().is_none_or(|last| *last < base.width());
    let (rows, needs_reuse) = (if is_in_base { &base } else { &left }, &Cell::new(false));
    let outer = Outer { scope: apply.scope, values: &values, rows, span: rel.span, settings, needs_reuse };
    let mut joined = outer.joined(&apply.kind, left.clone(), subquery.clone())?;
    if needs_reuse.get() && settings.reuses_outer_rows() {
        let (kept, mut values) = (left.width(), values.clone());
        let varying = values.iter_mut().filter(|value| !value.is_deterministic());
        let rows = computed(left.clone(), varying).reuse(ReuseId::default(), false);
        let outer = Outer { values: &values, rows: &rows, ..outer };
        joined = outer.joined(&apply.kind.after(kept, rows.width() - kept), rows.clone(), subquery)?;
        let mut shown = joined.columns();
        shown.drain(kept..rows.width());
        (joined, base) = (joined.project(shown), rows.truncate(kept));
    }
    Ok((limited(joined, rel.span)?.named(rel.fields.into_iter().map(|field| field.name)), Some(base)))
}

impl Dependent {
    /// The same for a left input that has `more` columns after its first `width`.
    fn after(&self, width: usize, more: usize) -> Dependent {
        let Dependent::Lateral { is_outer, on } = self else { return self.clone() };
        let on = on.iter().map(|one| one.remap(|at| if at < width { at } else { at + more })).collect();
        Dependent::Lateral { is_outer: *is_outer, on }
    }
}

impl Outer<'_> {
    fn joined(&self, kind: &Dependent, left: Rel, subquery: Rel) -> Result<Rel> {
        if let Some(joined) = self.test_of_union(kind, &left, &subquery)? {
            return Ok(joined);
        }
        let kept = left.columns();
        let appended = |(joined, value): (Rel, _)| joined.project([kept, vec![value]].concat());
        Ok(match kind {
            Dependent::Filter(test, wanted) => self.filter(left, subquery, test, *wanted)?,
            Dependent::Mark(test) => appended(self.mark(left, subquery, test)?),
            Dependent::Found(test) => appended(self.is_true(left, subquery, test)?),
            Dependent::Scalar => appended(self.value(left, subquery)?),
            Dependent::Lateral { is_outer, on } => self.lateral(left, subquery, *is_outer, on)?,
        })
    }
}
