//! Finds the dependent joins, and derives the nodes above them again.

use flott_schema::{Error, Result};
use flott_syntax::{Span, located};

use super::flags;
use super::outer::Outer;
use crate::exprs::columns;
use crate::logical::{Dependent, Op, Rel};
use crate::settings::PlannerSettings;

/// The joins for a subquery may repeat both of its inputs, so nesting can grow a tree exponentially.
const NODES_MAX: usize = 20_000;

pub fn remove(rel: Rel, settings: &PlannerSettings) -> Result<Rel> {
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
        flags::extract(&mut subquery, apply.scope, &mut values);
    }
    let base = base.unwrap_or_else(|| left.clone());
    // Taking the outer values from there keeps the subqueries of one `SELECT` from repeating each other.
    let is_in_base = columns(&apply.values).last().is_none_or(|last| *last < base.width());
    let rows = if is_in_base { &base } else { &left.clone() };
    let outer = Outer { scope: apply.scope, values: &values, rows, span: rel.span, settings };
    let kept = left.columns();
    let appended = |(joined, value): (Rel, _)| joined.project([kept, vec![value]].concat());
    let joined = match &apply.kind {
        Dependent::Filter(test, wanted) => outer.filter(left, subquery, test, *wanted)?,
        Dependent::Mark(test) => appended(outer.mark(left, subquery, test)?),
        Dependent::Found(test) => appended(outer.is_true(left, subquery, test)?),
        Dependent::Scalar => appended(outer.value(left, subquery)?),
        Dependent::Lateral { is_outer, on } => outer.lateral(left, subquery, *is_outer, on)?,
    };
    Ok((limited(joined, rel.span)?.named(rel.fields.into_iter().map(|field| field.name)), Some(base)))
}
