//! `MATCH_RECOGNIZE`.

mod navigation;
mod sequence;

use std::rc::Rc;

use flott_expr::Expr;
use flott_schema::{Error, Result};
use flott_syntax::ast::{self, FunctionArg, FunctionArgExpr, Spanned, TableFactor};
use flott_syntax::{Span, pattern};
use flott_types::Type;

use super::binder::Binder;
use super::calls::last_name;
use super::errors::{error, miscalled, not_supported, unsupported_pattern};
use super::event_time::with_event_time;
use super::names::Names;
use super::scope::{Clause, boolean, order};
use crate::exprs::{ExprExt, intern};
use crate::logical::{Match, Order, Rel, Role, has_parameter};
use navigation::Navigation;

impl Binder<'_> {
    /// The rows of a `TableFactor::MatchRecognize`, before its alias.
    pub(super) fn match_recognize(&mut self, factor: &TableFactor) -> Result<Rel> {
        let TableFactor::MatchRecognize {
            table,
            partition_by,
            order_by,
            measures,
            rows_per_match,
            after_match_skip,
            pattern,
            symbols,
            ..
        } = factor
        else {
            return Err(Error::internal("this is no MATCH_RECOGNIZE"));
        };
        let span = order_by.first().map_or_else(|| table.span(), |key| key.expr.span());
        if let Some(ast::RowsPerMatch::AllRows(_)) = rows_per_match {
            return Err(unsupported_pattern(span, "ALL ROWS PER MATCH"));
        }
        let (input, names) = self.match_input(table)?;
        self.count(1, span)?;
        let mut clause = Clause::new(self, &names);
        let mut partition = Vec::new();
        for key in partition_by {
            match clause.scalar(key)? {
                column if column.as_column().is_some() => _ = intern(&mut partition, column),
                _ => {
                    return Err(miscalled(key.span(), "PARTITION BY takes columns here")
                        .with_remedy("compute the key in an inner SELECT"));
                }
            }
        }
        let order: Vec<Order> =
            order_by.iter().map(|key| order(clause.scalar(&key.expr)?, key)).collect::<Result<_>>()?;
        let (input, mut found) = ordered(self.settled(input)?, order, span)?;
        let parsed = sequence::parse(self, pattern, after_match_skip.as_ref(), symbols, span)?;
        if parsed.sequence.within_ms.is_some() && found.time.is_none() && !found.is_processing_time {
            return Err(error(span, "WITHIN needs a time; start ORDER BY with a TIMESTAMP, ascending"));
        }
        let mut scope =
            Navigation::new(self, &names, &parsed, found.time.as_ref().map(|time| time.ty.clone()));
        let mut results = Vec::new();
        for (variable, definition) in &parsed.definitions {
            results.push(scope.bind(definition, Some(*variable)).and_then(|test| boolean(test, definition)));
        }
        results.extend(measures.iter().map(|measure| scope.bind(&measure.expr, None)));
        let (reads, keys) = (scope.reads, partition.len());
        let mut conditions = self.all_or_first(results)?;
        let bound = conditions.split_off(parsed.definitions.len());
        let mut columns: Vec<String> =
            partition.iter().filter_map(|key| Some(input.fields[key.as_column()?].name.clone())).collect();
        for ast::Measure { alias, .. } in measures {
            if columns.contains(&alias.value) {
                return Err(error(
                    alias.span,
                    format!("the column '{}' appears twice; give the measure another name", alias.value),
                ));
            }
            columns.push(alias.value.clone());
        }
        if columns.is_empty() {
            return Err(error(span, "MATCH_RECOGNIZE gives no columns; add MEASURES"));
        }
        let found = Match {
            partition,
            time: found.time.take(),
            is_processing_time: found.is_processing_time,
            order: found.order,
            sequence: parsed.sequence,
            reads,
            conditions,
            measures: bound.clone(),
        };
        if found.exprs().into_iter().any(has_parameter) {
            return Err(unsupported_pattern(span, "a column of the outer query in MATCH_RECOGNIZE"));
        }
        let rel = input.recognize(Rc::new(found)).at(span);
        // Only in a projection is it a time attribute.
        let column = |at: usize| match at.checked_sub(keys).map(|at| &bound[at]) {
            Some(clock) if matches!(clock.as_call(), Some(("PROCTIME", _))) => clock.clone(),
            _ => rel.column(at),
        };
        let project = (0..rel.width()).map(column).collect();
        Ok(rel.project(project).named(columns))
    }

    fn match_input(&mut self, table: &TableFactor) -> Result<(Rel, Names)> {
        if let TableFactor::Table { name, args: Some(call), .. } = table
            && last_name(name) == pattern::INPUT
            && let [FunctionArg::Unnamed(FunctionArgExpr::Expr(ast::Expr::Subquery(query)))] = &call.args[..]
        {
            let rel = self.query(query)?;
            let names = Names::of("", &rel);
            return Ok((rel, names));
        }
        self.factor(table)
    }
}

/// An `ORDER BY`, split into the time and the rest.
struct Ordered {
    time: Option<Expr>,
    is_processing_time: bool,
    order: Vec<Order>,
}

fn ordered(mut input: Rel, mut order: Vec<Order>, span: Span) -> Result<(Rel, Ordered)> {
    let Some(first) = order.first().cloned() else {
        return Err(error(span, "MATCH_RECOGNIZE needs an ORDER BY, which starts with the time of the rows"));
    };
    input = with_event_time(input.clone(), &first.expr, span).unwrap_or(input);
    if input.updates {
        return Err(not_supported(span, "MATCH_RECOGNIZE over an updating table is not supported")
            .with_remedy(
                "match its inserts, or SET \
                       'execution.runtime-mode' = 'batch'",
            ));
    }
    let (role, ty) = (input.role_of(&first.expr), first.expr.ty.clone());
    let is_processing_time = role == Role::ProcessingTime && !first.descending;
    let time = match ty {
        _ if first.descending || is_processing_time || !input.is_batch && !role.is_row_time() => None,
        Type::Timestamp(_) => Some(first.expr.cast(&Type::Timestamp(3))?),
        Type::TimestampLtz(_) => Some(first.expr.cast(&Type::TimestampLtz(3))?),
        _ => None,
    };
    if is_processing_time || time.is_some() && matches!(ty, Type::Timestamp(..=3) | Type::TimestampLtz(..=3))
    {
        order.remove(0);
    } else if !input.is_batch {
        let message = "the ORDER BY of MATCH_RECOGNIZE must start with a time attribute, ascending; use a column with a \
                       WATERMARK or PROCTIME(), or SET 'execution.runtime-mode' = 'batch'";
        return Err(error(span, message));
    }
    Ok((input, Ordered { time, is_processing_time, order }))
}
