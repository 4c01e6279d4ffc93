//! Subqueries in expressions, as left joins with relations that have at most one row per key.

use flott_expr::{Expr, bind};
use flott_schema::Result;
use flott_syntax::ast::{self, Spanned};
use flott_types::Type;

use super::binder::error;
use super::scope::{AGGREGATE, Clause, Deferred, OUTER};
use super::select::Selected;
use crate::exprs::{ExprExt, columns};
use crate::logical::{Op, Rel};

/// Removes the equalities between inner and outer values, and returns both lists.
pub fn decorrelate(conditions: &mut Vec<Expr>) -> (Vec<Expr>, Vec<Expr>) {
    let is_inner = |expr: &Expr| columns([expr]).iter().all(|at| *at < OUTER);
    let is_outer =
        |expr: &Expr| !is_inner(expr) && columns([expr]).iter().all(|at| (OUTER..AGGREGATE).contains(at));
    let mut found = (Vec::new(), Vec::new());
    conditions.retain(|condition| match condition.as_call() {
        Some(("=", [inner, outer] | [outer, inner])) if is_inner(inner) && is_outer(outer) => {
            found.extend([(inner.clone(), outer.remap(|at| at - OUTER))]);
            false
        }
        _ => true,
    });
    found
}

pub fn attach(rel: Rel, other: Rel, keys: Vec<Expr>) -> Result<Rel> {
    let equal = |(key, column): (Expr, Expr)| Expr::call("=", vec![key, column.remap(|at| at + rel.width())]);
    let on = keys.into_iter().zip(other.columns()).map(equal).collect::<Result<_>>()?;
    Ok(Rel::join([rel, other], [true, false], on))
}

fn has_one_row(rel: &Rel) -> bool {
    match &rel.op {
        Op::Values(rows) => rows.len() == 1,
        Op::Calc { .. } => has_one_row(&rel.inputs[0]),
        Op::Group { keys, .. } => keys.is_empty(),
        Op::Rank { partition, limit, .. } => partition.is_empty() && *limit == Some(1),
        _ => false,
    }
}

impl Selected {
    fn correlated(&self) -> Vec<Expr> {
        self.rel.columns()[self.width..][..self.correlation.len()].to_vec()
    }
}

impl Clause<'_, '_> {
    fn subquery(&mut self, query: &ast::Query, is_value: bool) -> Result<Selected> {
        let selected = self.binder.query_in(query, Some(self.names))?;
        // It may be joined up to three times.
        self.binder.count(selected.rel.nodes(), query.span())?;
        match is_value && selected.width != 1 {
            true => Err(error(
                query.span(),
                format!("this subquery must select one column, not {}", selected.width),
            )),
            false => Ok(selected),
        }
    }

    /// Whether the subquery has a row that passes `filter`, and in which the two values of `equal` agree.
    fn has_row(
        &mut self,
        selected: &Selected,
        filter: Vec<Expr>,
        equal: Option<(Expr, Expr)>,
    ) -> Result<Expr> {
        let mut keys = (selected.correlation.clone(), selected.correlated());
        keys.extend(equal);
        keys.1.push(Expr::boolean(true));
        let rel = selected.rel.clone().filter(filter).project(keys.1).distinct();
        Expr::call("IS NOT NULL", vec![self.defer(Deferred::Subquery { rel, keys: keys.0 }, Type::Boolean)])
    }

    pub fn exists(&mut self, query: &ast::Query) -> Result<Expr> {
        let selected = self.subquery(query, false)?;
        if selected.of_no_rows.is_some() {
            Ok(Expr::boolean(true))
        } else {
            self.has_row(&selected, Vec::new(), None)
        }
    }

    /// `IN`. Without `tells_unknown`, the result is false where SQL says unknown.
    pub fn is_in(&mut self, syntax: &ast::Expr, query: &ast::Query, tells_unknown: bool) -> Result<Expr> {
        let (value, selected) = (bind(syntax, self)?, self.subquery(query, true)?);
        if selected.of_no_rows.is_some() {
            return Expr::call("=", vec![value, self.value_of(selected)?]);
        }
        let column = selected.rel.column(0);
        let ty = flott_expr::common_type(&value.ty, &column.ty);
        let ty = ty.ok_or_else(|| {
            error(
                syntax.span(),
                format!("cannot compare {} with the subquery's {}; cast one of them", value.ty, column.ty),
            )
        })?;
        let found =
            self.has_row(&selected, Vec::new(), Some((value.clone().cast(&ty)?, column.clone().cast(&ty)?)))?;
        if !tells_unknown {
            return Ok(found);
        }
        let has_null = self.has_row(&selected, vec![Expr::call("IS NULL", vec![column])?], None)?;
        let is_null = Expr::call(
            "AND",
            vec![Expr::call("IS NULL", vec![value])?, self.has_row(&selected, Vec::new(), None)?],
        )?;
        let is_unknown = Expr::call("OR", vec![has_null, is_null])?;
        Expr::call(
            "CASE",
            vec![found, Expr::boolean(true), is_unknown, Expr::null(Type::Boolean), Expr::boolean(false)],
        )
    }

    pub fn scalar_subquery(&mut self, query: &ast::Query) -> Result<Expr> {
        let selected = self.subquery(query, true)?;
        if selected.of_no_rows.is_none() && !has_one_row(&selected.rel) {
            return Err(error(
                query.span(),
                "a subquery that is used as a value must have at most one row; aggregate it, for example with MAX, or add LIMIT 1",
            ));
        }
        self.value_of(selected)
    }

    fn value_of(&mut self, selected: Selected) -> Result<Expr> {
        let column = selected.rel.column(0);
        let (ty, keys) = (column.ty.clone(), selected.correlation.clone());
        let rel = selected.rel.clone().project([selected.correlated(), vec![column]].concat());
        let value = self.defer(Deferred::Subquery { rel, keys }, ty.clone());
        // A count over no rows is 0, but has no group to join with.
        match selected.of_no_rows.clone().filter(|empty| *empty != Expr::null(ty)) {
            Some(empty) => Expr::call("CASE", vec![self.has_row(&selected, Vec::new(), None)?, value, empty]),
            None => Ok(value),
        }
    }
}
