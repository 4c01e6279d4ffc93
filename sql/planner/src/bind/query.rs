//! `WITH`, set operations, `VALUES`, `ORDER BY` and `LIMIT`.

use flott_expr::{Expr, common_type};
use flott_schema::Result;
use flott_syntax::Span;
use flott_syntax::ast::{self, SetExpr, SetOperator, SetQuantifier, Spanned};
use flott_table::aggregate::Function;
use flott_table::unnest::Collection;
use flott_types::Type;

use super::binder::Binder;
use super::errors::{error, miscalled, mistyped, not_supported, unsupported};
use super::former::{Correlation, refusal};
use super::names::Names;
use super::scope::{Clause, order};
use super::select::{Selected, output_column};
use crate::logical::{Aggregate, Field, Op, Rel, Role, Unnest};

/// Casts the columns of several rows to common types.
fn unify(rows: &mut [Vec<Expr>], span: Span) -> Result<()> {
    if let Some(row) = rows.iter().find(|row| row.len() != rows[0].len()) {
        return Err(error(
            span,
            format!(
                "one part has {} columns and another {}; give all the same number",
                rows[0].len(),
                row.len()
            ),
        ));
    }
    for at in 0..rows[0].len() {
        let ty = rows.iter().try_fold(rows[0][at].ty.clone(), |ty, row| {
            let other = &row[at].ty;
            common_type(&ty, other).ok_or_else(|| {
                mistyped(span, format!("column {} is both {ty} and {other}", at + 1))
                    .with_remedy("cast one of them")
            })
        })?;
        rows.iter_mut().try_for_each(|row| row[at].clone().cast(&ty).map(|cast| row[at] = cast))?;
    }
    Ok(())
}

impl Binder<'_> {
    /// A query whose order does not matter.
    pub(super) fn query(&mut self, query: &ast::Query) -> Result<Rel> {
        self.query_in(query, None).map(|selected| selected.rel.truncate(selected.width))
    }

    /// The outermost query, in its order.
    pub fn result(&mut self, query: &ast::Query) -> Result<Rel> {
        let Selected { rel, width, order, .. } = self.query_in(query, None)?;
        let Some(first) = order.first() else { return Ok(rel.truncate(width)) };
        let rel = if rel.updates { self.settled(rel)? } else { rel };
        let ascends = !first.descending && !rel.updates;
        let rel = match rel.role_of(&first.expr) {
            Role::ProcessingTime if ascends && order.len() == 1 => rel,
            role if rel.is_bounded || ascends && role.is_row_time() => rel.sort(order),
            // An endless Top-N is a changing set, which has no order.
            _ if query.limit_clause.is_some() || query.fetch.is_some() => rel,
            _ => {
                let span = query.order_by.as_ref().map_or_else(Span::empty, Spanned::span);
                return Err(error(
                    span,
                    "ORDER BY on an endless stream would never emit a row; order by the event time ascending, or add LIMIT",
                ));
            }
        };
        Ok(rel.truncate(width))
    }

    pub(super) fn query_in(&mut self, query: &ast::Query, outer: Option<&Names>) -> Result<Selected> {
        if query.with.as_ref().is_some_and(|with| with.recursive) {
            return Err(unsupported(query.span(), "WITH RECURSIVE"));
        }
        let has_options =
            query.for_clause.is_some() || query.settings.is_some() || query.format_clause.is_some();
        if has_options || !query.locks.is_empty() || !query.pipe_operators.is_empty() {
            return Err(unsupported(query.span(), "FOR, SETTINGS, FORMAT or a pipe"));
        }
        let enclosing = self.named.len();
        for named in query.with.iter().flat_map(|with| &with.cte_tables) {
            let rel = self.query(&named.query)?;
            let rel = self.rename(rel, named.alias.columns.iter().map(|column| &column.name))?;
            self.named.push((named.alias.name.value.clone(), rel));
        }
        let order_by = match query.order_by.as_ref().map(|order| &order.kind) {
            None => &[][..],
            Some(ast::OrderByKind::Expressions(keys)) => keys,
            Some(ast::OrderByKind::All(_)) => return Err(unsupported(query.span(), "ORDER BY ALL")),
        };
        let selected = match &*query.body {
            SetExpr::Select(select) => self.select(select, order_by, outer)?,
            SetExpr::Query(inner) if order_by.is_empty() => self.query_in(inner, outer)?,
            body => {
                let rel = self.set(body)?;
                let names = || rel.fields.iter().map(|field| &field.name);
                let key = |key: &ast::OrderByExpr| match output_column(&key.expr, names())? {
                    Some(at) => {
                        self.note_sort_key(&key.expr, at, names());
                        order(rel.column(at), key)
                    }
                    None => order(Clause::new(self, &Names::of("", &rel)).scalar(&key.expr)?, key),
                };
                let order = order_by.iter().map(key).collect::<Result<_>>()?;
                Selected { width: rel.width(), rel, order, former: Correlation::default() }
            }
        };
        self.named.truncate(enclosing);
        self.limit(query, selected)
    }

    fn limit(&mut self, query: &ast::Query, selected: Selected) -> Result<Selected> {
        let mut number = |syntax: &ast::Expr| {
            let value = Clause::new(self, &Names::default()).scalar(syntax)?;
            let number = value.as_i64().filter(|number| *number >= 0 && value.ty.is_integer());
            number.ok_or_else(|| miscalled(syntax.span(), "expected a number of rows, such as 10"))
        };
        let (mut limit, offset) = match &query.limit_clause {
            None => (None, 0),
            Some(ast::LimitClause::LimitOffset { limit, offset, limit_by }) if limit_by.is_empty() => (
                limit.as_ref().map(&mut number).transpose()?,
                offset.as_ref().map_or(Ok(0), |offset| number(&offset.value))?,
            ),
            Some(other) => return Err(unsupported(other.span(), other.to_string().trim())),
        };
        match &query.fetch {
            None => {}
            Some(ast::Fetch { with_ties: false, percent: false, quantity }) if limit.is_none() => {
                limit = Some(quantity.as_ref().map_or(Ok(1), number)?)
            }
            Some(other) => return Err(unsupported(other.span(), other)),
        }
        if limit.is_none() && offset == 0 {
            return Ok(selected);
        }
        if !selected.former.is_empty() {
            return Err(refusal(query.span()));
        }
        let (width, limit) = (selected.rel.width(), limit.map(|limit| limit as usize + offset as usize));
        let mut rel = selected.rel.rank(Vec::new(), selected.order.clone(), limit).at(query.span());
        if offset > 0 {
            let condition = Expr::call(">", vec![rel.column(width), Expr::bigint(offset)])?;
            rel = rel.filter(vec![condition]);
        }
        Ok(Selected { rel, former: Correlation::default(), ..selected })
    }

    fn set(&mut self, body: &SetExpr) -> Result<Rel> {
        match body {
            SetExpr::Select(select) => Ok(self.select(select, &[], None)?.rel),
            SetExpr::Query(query) => self.query(query),
            SetExpr::Values(values) if values.rows.first().is_some_and(|row| !row.content.is_empty()) => {
                let names = Names::default();
                let mut clause = Clause::new(self, &names);
                let rows = values
                    .rows
                    .iter()
                    .map(|row| row.content.iter().map(|value| clause.scalar(value)).collect());
                let mut rows: Vec<Vec<Expr>> = rows.collect::<Result<_>>()?;
                unify(&mut rows, body.span())?;
                let fields = rows[0]
                    .iter()
                    .enumerate()
                    .map(|(at, value)| Field::plain(format!("EXPR${at}"), value.ty.clone()))
                    .collect();
                Ok(Rel::leaf(Op::Values(rows), fields, self.planner.settings.is_batch))
            }
            SetExpr::SetOperation { left, op, set_quantifier, right } => {
                let is_all = match set_quantifier {
                    SetQuantifier::All => true,
                    SetQuantifier::Distinct | SetQuantifier::None => false,
                    other => return Err(unsupported(right.span(), format!("{op} {other}"))),
                };
                let inputs = [self.set(left)?, self.set(right)?];
                let pairs = inputs[0].fields.iter().zip(&inputs[1].fields);
                self.note_positions(pairs.map(|(left, right)| (&left.name, &*right.name)));
                let names: Vec<String> = inputs[0].fields.iter().map(|field| field.name.clone()).collect();
                let mut columns = inputs.each_ref().map(Rel::columns);
                unify(&mut columns, right.span())?;
                if *op != SetOperator::Union {
                    columns.iter_mut().zip([1, 0]).for_each(|(row, is_left)| row.push(Expr::bigint(is_left)));
                }
                let both = Rel::union(
                    inputs.into_iter().zip(columns).map(|(input, row)| input.project(row)).collect(),
                )
                .named(names);
                match op {
                    SetOperator::Union => Ok(if is_all { both } else { both.distinct().at(right.span()) }),
                    _ => compare_counts(both, *op == SetOperator::Intersect, is_all, right.span()),
                }
            }
            SetExpr::Table(_) => Err(not_supported(body.span(), "TABLE is not supported")
                .about("TABLE")
                .with_remedy_after_colon("write SELECT * FROM the table")),
            other => Err(unsupported(other.span(), "this kind of query")),
        }
    }
}

/// `INTERSECT` or `EXCEPT` over the union of both sides, whose last column is 1 for the left one.
/// `rules::decorrelation` recognises this shape.
fn compare_counts(both: Rel, intersects: bool, is_all: bool, span: Span) -> Result<Rel> {
    let mut keys = both.columns();
    let (is_left, width) = (keys.pop(), keys.len());
    let call = |function| Aggregate {
        function,
        argument: is_left.clone(),
        is_distinct: false,
        filter: None,
        ty: Type::BigInt,
    };
    let counted = both.group(keys, vec![call(Function::Sum), call(Function::Count)]).at(span);
    let (left, all) = (counted.column(width), counted.column(width + 1));
    if is_all {
        let right = Expr::call("-", vec![all, left.clone()])?;
        let copies = Expr::call(if intersects { "LEAST" } else { "-" }, vec![left, right])?;
        return Ok(counted.unnest(Unnest::new(copies, Collection::Copies)).truncate(width));
    }
    let conditions = vec![
        Expr::call(">", vec![left.clone(), Expr::bigint(0)])?,
        Expr::call(if intersects { "<" } else { "=" }, vec![left, all])?,
    ];
    Ok(counted.filter(conditions).truncate(width))
}
