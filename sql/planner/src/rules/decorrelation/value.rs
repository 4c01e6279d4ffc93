//! Subqueries whose columns are read: values, and `LATERAL` tables.

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::aggregate::Function;
use flott_types::Type;

use super::lift::or_of_no_rows;
use super::outer::{Lifted, Outer, computed, shifted};
use super::running::Probes;
use crate::exprs::{ExprExt, all_of};
use crate::logical::{Aggregate, Op, Rel, Unnest, has_parameter};
use crate::rules::properties::below_calcs;

/// Whether it is the row of an aggregate without keys, which is always there.
pub fn has_one_row(rel: &Rel) -> bool {
    match &rel.op {
        Op::Calc { filter, .. } => filter.is_empty() && has_one_row(&rel.inputs[0]),
        Op::Group { keys, .. } => keys.is_empty(),
        _ => false,
    }
}

fn is_one_row_of_values(rel: &Rel) -> bool {
    match &rel.op {
        Op::Calc { filter, .. } => filter.is_empty() && is_one_row_of_values(&rel.inputs[0]),
        Op::Values(rows) => rows.len() == 1,
        _ => false,
    }
}

impl Outer<'_> {
    /// `left` with more columns, and the value of the subquery over those.
    pub fn value(&self, left: Rel, subquery: Rel) -> Result<(Rel, Expr)> {
        let column = subquery.column(0);
        if subquery.has_one_row_at_most() {
            return self.compared(left, subquery, column);
        }
        let mut calls = vec![Aggregate::plain(Function::Count, None)];
        calls.extend((!column.ty.is_nested()).then(|| Aggregate::plain(Function::Min, Some(column.clone()))));
        let counted = subquery.clone().group(Vec::new(), calls.clone());
        if calls.len() == 2 && !self.is_correlated(&counted) {
            let value = Expr::call("$SINGLE", counted.columns())?;
            return self.compared(left, counted, value);
        }
        // The check comes after the join: several rows for a key that no outer row has are no error.
        let (mut joined, mut arguments) = self.attached(left, self.groups(&counted, &[], &calls)?)?;
        if calls.len() == 1 {
            let value;
            (joined, value) =
                self.compared(joined, subquery.rank(Vec::new(), Vec::new(), Some(1)), column)?;
            arguments.push(value);
        }
        Ok((joined, Expr::call("$SINGLE", arguments)?))
    }

    /// `left` with more columns, and over those a value of the subquery's row. That is NULL without a row; there are
    /// not several.
    pub fn compared(&self, left: Rel, subquery: Rel, value: Expr) -> Result<(Rel, Expr)> {
        let subquery = subquery.project(vec![value]);
        let (below, filter, project) = below_calcs(&subquery);
        let calls = match &below.op {
            Op::Group { keys, calls } if keys.is_empty() && self.is_correlated(&subquery) => calls,
            _ => {
                let (joined, mut columns) = self.attached(left, self.lift(&subquery)?)?;
                return Ok((joined, columns.remove(0)));
            }
        };
        // What follows the aggregate is computed after the join, so that it also sees the outer rows without a group.
        let (joined, results) = match self.aggregated_in_pieces(&left, below, calls)? {
            Some(both) => both,
            None => self.aggregated(left, below, calls)?,
        };
        let value = match all_of(&filter) {
            Some(filter) => Expr::call("CASE", vec![filter, project[0].clone(), Expr::null(Type::Null)])?,
            None => project[0].clone(),
        };
        let value = value.replace(&mut |part| match part.as_column() {
            Some(at) => Some(results[at].clone()),
            None => self.value_of(part),
        });
        Ok((joined, value))
    }

    /// `left` with more columns, and over those the results of a `group` without keys.
    pub(super) fn aggregated(&self, left: Rel, group: &Rel, calls: &[Aggregate]) -> Result<(Rel, Vec<Expr>)> {
        let (joined, results) = match self.running_within(&left, group, calls)? {
            Some(both) => both,
            None => self.attached(left, self.groups(group, &[], calls)?)?,
        };
        Ok((joined, or_of_no_rows(results, calls)?))
    }

    /// `left` with the results of a running aggregate, without a join. Also returns their columns.
    fn running_within(
        &self,
        left: &Rel,
        group: &Rel,
        calls: &[Aggregate],
    ) -> Result<Option<(Rel, Vec<Expr>)>> {
        if !self.settings.uses_batch_operators() || left.has_expr(&has_parameter) {
            return Ok(None);
        }
        let (outer, part) = (Outer { rows: left, ..*self }, self.lift(&group.inputs[0])?);
        Ok(outer.running(group, &part, calls, Probes::Rows { is_outer: true }).map(|found| {
            let rel = found.rel.project(found.columns);
            let results = rel.columns().split_off(left.width());
            (rel, results)
        }))
    }

    /// Joins a subquery that has at most one row for each of `left`. Also returns its columns.
    fn attached(&self, left: Rel, part: Lifted) -> Result<(Rel, Vec<Expr>)> {
        let part = self.plain(part)?;
        let (on, columns) = (self.beside(&left, &part.conditions), self.beside(&left, &part.columns));
        // On a stream, the outer rows must not wait for the first result of an aggregate.
        let is_always_there = left.is_batch && on.is_empty() && has_one_row(&part.rel);
        Ok((Rel::join([left, part.rel], [!is_always_there, false], on), columns))
    }

    /// A subquery that reads no table, computed within each row of `left`. Also returns its columns.
    fn within(&self, left: &Rel, subquery: &Rel) -> Option<(Rel, Vec<Expr>)> {
        let (mut rel, mut columns) = match &subquery.op {
            Op::Values(rows) if rows.len() == 1 => (left.clone(), Vec::new()),
            Op::Calc { .. } | Op::Unnest(_) => self.within(left, &subquery.inputs[0])?,
            _ => return None,
        };
        let moved = |exprs: &[Expr], columns: &[Expr]| -> Vec<Expr> {
            let mut of =
                |part: &Expr| part.as_column().map(|at| columns[at].clone()).or_else(|| self.value_of(part));
            exprs.iter().map(|expr| expr.replace(&mut of)).collect()
        };
        match &subquery.op {
            Op::Values(rows) => columns = moved(&rows[0], &[]),
            Op::Calc { filter, project } => {
                rel = rel.filter(moved(filter, &columns));
                columns = moved(project, &columns);
            }
            Op::Unnest(unnest) => {
                columns.extend(
                    shifted(&subquery.columns()[columns.len()..], rel.width())
                        .iter()
                        .map(|one| one.remap(|at| at - subquery.inputs[0].width())),
                );
                let value = moved(std::slice::from_ref(&unnest.value), &columns).remove(0);
                rel = rel.unnest(Unnest { value, on: moved(&unnest.on, &columns), ..*unnest });
            }
            _ => return None,
        }
        Some((computed(rel, &mut columns), columns))
    }

    pub fn lateral(&self, left: Rel, subquery: Rel, is_outer: bool, on: &[Expr]) -> Result<Rel> {
        // One that has exactly one row never pads.
        let may_pad = is_outer && !(on.is_empty() && is_one_row_of_values(&subquery));
        if let Some((rel, columns)) = self.within(&left, &subquery).filter(|_| !may_pad) {
            return Ok(rel.project([left.columns(), columns].concat()).filter(on.to_vec()));
        }
        let part = self.lift(&subquery)?;
        let part = if is_outer { self.plain(part)? } else { part };
        let columns = [left.columns(), self.beside(&left, &part.columns)].concat();
        let mut conditions = self.beside(&left, &part.conditions);
        conditions.extend(on.iter().map(|one| one.inline(&columns)));
        Ok(Rel::join([left, part.rel], [is_outer, false], conditions).at(self.span).project(columns))
    }
}
