//! One `SELECT`.

use std::collections::BTreeSet;
use std::mem::take;

use flott_expr::{Expr, ExprKind, bind};
use flott_schema::{ErrorCode, Result};
use flott_syntax::Span;
use flott_syntax::ast::{self, SelectItem, Spanned};
use flott_types::Type;

use super::binder::Binder;
use super::calls::{as_path, last_name, qualifiers};
use super::errors::{error, not_supported, unknown, unsupported};
use super::former::Correlation;
use super::grouping::Checks;
use super::names::Names;
use super::scope::{Clause, order};
use super::stage::{Stage, refuse_row_numbers};
use crate::exprs::{intern, unique_name};
use crate::former::Feature;
use crate::logical::{Order, Rel};

const COLUMNS_MAX: usize = 10_000;

/// The name, value and position of a selected column.
pub type Item = (String, Expr, Span);

pub struct Selected {
    /// The selected columns, then what `former` and `ORDER BY` need.
    pub rel: Rel,
    pub width: usize,
    pub order: Vec<Order>,
    pub former: Correlation,
}

fn refuse_extensions(select: &ast::Select, span: Span) -> Result<()> {
    let clauses = [
        (matches!(select.distinct, Some(ast::Distinct::On(_))), "DISTINCT ON"),
        (select.top.is_some(), "TOP"),
        (select.exclude.is_some(), "EXCLUDE"),
        (select.into.is_some(), "SELECT INTO"),
        (!select.lateral_views.is_empty(), "LATERAL VIEW"),
        (select.prewhere.is_some(), "PREWHERE"),
        (!select.connect_by.is_empty(), "CONNECT BY"),
        (
            select.cluster_by.len() + select.distribute_by.len() + select.sort_by.len() > 0,
            "CLUSTER, DISTRIBUTE or SORT BY",
        ),
        (select.projection.is_empty() || select.value_table_mode.is_some(), "this form of SELECT"),
    ];
    clauses.iter().find(|(is_there, _)| *is_there).map_or(Ok(()), |(_, name)| Err(unsupported(span, name)))
}

impl Clause<'_, '_> {
    /// The fields of the row that a name stands for.
    fn fields_of(&self, name: &ast::ObjectName) -> Option<Vec<(String, Expr)>> {
        let path: Vec<ast::Ident> =
            name.0.iter().map(|part| part.as_ident().cloned()).collect::<Option<_>>()?;
        let row = self.names.resolve(&path).ok().filter(|row| !row.ty.is_variant() && !row.ty.is_bitmap())?;
        let Type::Row(fields) = &row.ty else { return None };
        let field =
            |at: usize| Expr { ty: fields[at].ty.clone(), kind: ExprKind::Field(Box::new(row.clone()), at) };
        Some((0..fields.len()).map(|at| (fields[at].name.clone(), field(at))).collect())
    }

    fn items(&mut self, items: &[SelectItem]) -> Result<Vec<Item>> {
        let (mut bound, all): (Vec<Item>, _) = (Vec::new(), self.names);
        for item in items {
            let table = match item {
                SelectItem::UnnamedExpr(expr) => {
                    let name = as_path(expr)
                        .and_then(<[_]>::last)
                        .map_or_else(|| format!("EXPR${}", bound.len()), |name| name.value.clone());
                    bound.push((name, bind(expr, self)?, expr.span()));
                    continue;
                }
                SelectItem::ExprWithAlias { expr, alias } => {
                    bound.push((alias.value.clone(), bind(expr, self)?, expr.span()));
                    continue;
                }
                SelectItem::Wildcard(options) if options.to_string().is_empty() && !all.is_empty() => None,
                SelectItem::QualifiedWildcard(
                    ast::SelectItemQualifiedWildcardKind::ObjectName(name),
                    options,
                ) if options.to_string().is_empty() => {
                    let table = last_name(name);
                    if !self.names.has_table(table)
                        && let Some(fields) = self.fields_of(name)
                    {
                        for (name, expr) in fields {
                            let unique = unique_name(&name, |name| bound.iter().any(|other| other.0 == name));
                            bound.push((unique, expr, item.span()));
                        }
                        continue;
                    }
                    if self.names.has_table(table) && !self.names.is_in(&qualifiers(name), table) {
                        return Err(error(item.span(), format!("unknown table '{name}'"))
                            .with_code(ErrorCode::UnknownAlias)
                            .about(name)
                            .with_remedy(format!("write {table}.*")));
                    }
                    Some(table)
                }
                other => return Err(unsupported(other.span(), format!("{other} in this place"))),
            };
            if let Some(table) = table.filter(|table| !self.names.has_table(table)) {
                return Err(unknown(item.span(), "table", table, all.iter().map(|name| &*name.table)));
            }
            let mut taken = BTreeSet::from_iter(bound.iter().map(|other| other.0.clone()));
            for name in all.iter().filter(|name| table.map_or(!name.is_merged, |table| name.table == table)) {
                let unique = unique_name(&name.column, |name| taken.contains(name));
                taken.insert(unique.clone());
                bound.push((unique, name.expr.clone(), item.span()));
            }
            if bound.len() > COLUMNS_MAX {
                return Err(error(
                    item.span(),
                    format!("a SELECT has more than {COLUMNS_MAX} columns; name those that you need"),
                ));
            }
        }
        Ok(bound)
    }
}

/// The column that an `ORDER BY` key names by position or by its name in the result.
pub fn output_column<'a>(
    key: &ast::Expr,
    names: impl ExactSizeIterator<Item = &'a String>,
) -> Result<Option<usize>> {
    match key {
        ast::Expr::Value(ast::ValueWithSpan { value: ast::Value::Number(number, _), span }) => match number
            .parse::<usize>(
        ) {
            Ok(number) if (1..=names.len()).contains(&number) => Ok(Some(number - 1)),
            _ => Err(error(*span, format!("there is no column {number}; count from 1 to {}", names.len()))),
        },
        ast::Expr::Identifier(wanted) => {
            match names.enumerate().filter(|(_, name)| **name == wanted.value).collect::<Vec<_>>()[..] {
                [_, _, ..] => Err(error(wanted.span, format!("column '{}' is ambiguous", wanted.value))
                    .with_code(ErrorCode::AmbiguousColumn)
                    .about(&wanted.value)
                    .with_remedy("order by its position")),
                ref found => Ok(found.first().map(|(at, _)| *at)),
            }
        }
        _ => Ok(None),
    }
}

impl Binder<'_> {
    pub(super) fn select(
        &mut self,
        select: &ast::Select,
        order_by: &[ast::OrderByExpr],
        outer: Option<&Names>,
    ) -> Result<Selected> {
        let span = select.select_token.0.span;
        self.count(1, span)?;
        refuse_extensions(select, span)?;
        let group_by = match &select.group_by {
            ast::GroupByExpr::Expressions(keys, modifiers) if modifiers.is_empty() => keys,
            other => return Err(unsupported(span, other)),
        };
        let (rel, names, ttl_ms) = self.hinted_from(select)?;
        let mut stage = Stage::new(&rel, span);
        stage.keeps_ranks = !self.planner.settings.has(Feature::DependentJoins) || !self.enclosing.is_empty();
        stage.replaces_counts = self.planner.settings.spares_more_pairs();
        stage.pins_values = self.planner.settings.pins_conditions();
        let mut clause = Clause { outer, windows: select.named_window.clone(), ..Clause::new(self, &names) };

        let mut conditions = clause.conditions(select.selection.as_ref())?;
        refuse_row_numbers(&clause.deferred)?;
        let mut former = Correlation::take(&mut conditions);
        let rel = stage.apply(rel, take(&mut clause.deferred), &conditions)?;
        // In later clauses, an item of the `SELECT` may show the count too.
        stage.replaces_counts = false;
        stage.restart();

        let (mut rel, mut grouping) = clause.group_by(rel, group_by)?;
        let having = clause.conditions(select.having.as_ref())?;
        refuse_row_numbers(&clause.deferred)?;
        let before_items = clause.deferred.len();
        let mut items = clause.items(&select.projection)?;
        clause.aliases = items.iter().map(|(name, expr, _)| (name.clone(), expr.clone())).collect();
        let qualify = clause.conditions(select.qualify.as_ref())?;
        let width = items.len();
        former.select(&mut items, span);
        let (is_distinct, mut sort) = (select.distinct == Some(ast::Distinct::Distinct), Vec::new());
        for key in order_by {
            let names = items[..width].iter().map(|item| &item.0);
            let expr = match output_column(&key.expr, names.clone())? {
                Some(at) => {
                    clause.binder.note_sort_key(&key.expr, at, names);
                    items[at].1.clone()
                }
                None => bind(&key.expr, &mut clause)?,
            };
            let at = items.iter().position(|item| item.1 == expr).unwrap_or(items.len());
            sort.push(order(Expr::column(at, expr.ty.clone()), key)?);
            if at == items.len() && is_distinct {
                return Err(error(
                    key.expr.span(),
                    "with DISTINCT, ORDER BY may only use selected columns; select this one",
                ));
            }
            items.extend((at == items.len()).then(|| (String::new(), expr, key.expr.span())));
        }

        let is_grouped = !group_by.is_empty() || !clause.aggregates.is_empty() || select.having.is_some();
        if outer.is_some() {
            let has_conditions = !having.is_empty() || !qualify.is_empty();
            former.check(&clause, is_grouped.then_some(&grouping.keys), has_conditions, &items[0])?;
        }
        let Clause { mut aggregates, mut deferred, in_aggregates, needs_end, .. } = clause;
        let hinted = |rel: Rel| Rel { ttl_ms: [ttl_ms, None], span, ..rel };
        if is_grouped {
            refuse_row_numbers(&in_aggregates)?;
            rel = stage.apply(rel, in_aggregates, &[])?;
            for expr in aggregates.iter_mut().flat_map(|call| call.exprs_mut()) {
                *expr = stage.rewrite(expr, span)?;
            }
            stage.restart();
            former.inner.iter().for_each(|key| _ = intern(&mut grouping.keys, key.clone()));
            let waits = rel.updates && self.planner.settings.awaits_invalid_values();
            let checks = if waits { Checks::of(&mut aggregates) } else { Checks::default() };
            rel = hinted(grouping.group(rel, aggregates, self, span)?);
            rel = checks.apply(rel, grouping.keys.len())?;
            stage.keys = Some(grouping.keys);
        }
        rel = stage.apply(rel, deferred.drain(..before_items).collect(), &having)?;
        if let Some((span, what)) = needs_end.filter(|_| !rel.is_bounded && !self.only_describes) {
            let remedy = "end the frame at the current row, or use a window table function";
            return Err(not_supported(span, format!("{what} is not supported on an endless stream"))
                .with_remedy(remedy));
        }
        rel = stage.apply(rel, deferred, &qualify)?;
        let project =
            items.iter().map(|(_, expr, span)| stage.rewrite(expr, *span)).collect::<Result<_>>()?;
        rel = rel.project(project).named(items.into_iter().map(|item| item.0));
        Ok(Selected {
            rel: if is_distinct { hinted(rel.distinct()) } else { rel },
            width,
            order: sort,
            former,
        })
    }
}
