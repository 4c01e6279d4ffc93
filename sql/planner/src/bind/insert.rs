//! Matches the columns of a query with those of its sink.

mod constraints;
mod outlet;
mod padded;
mod steps;

use arrow_array::ArrayRef;
use flott_expr::{Expr, ExprKind, is_assignable};
use flott_schema::{Error, ErrorCode, Result};
use flott_syntax::ast::{self, Spanned};
use flott_syntax::{ColumnKind, Insert};
use flott_types::Column;
use flott_types::connector::{Changelog, TableInfo};

use super::binder::Binder;
use super::errors::{error, unknown};
use super::names::Names;
use super::scope::Clause;
use crate::catalog::Object;
use crate::logical::Rel;
use crate::table::Sink;

impl Binder<'_> {
    /// The sink, and its rows: physical columns, then metadata.
    pub fn insert(&mut self, insert: &Insert, overwrites: bool) -> Result<(Sink, Rel)> {
        let (span, name, planner) = (insert.table.span(), &insert.table, self.planner);
        let Object::Table(table) = planner.catalog.find(name)? else {
            return Err(error(span, format!("'{name}' is a view; insert into a table")));
        };
        let (info, mut rel) = (self.info(table, &insert.options, true)?, self.result(&insert.query)?);
        let insert = &with_static_partition(insert, &info)?;
        let (declared_key, connector) = (info.primary_key.clone(), self.connector(&info, span)?);
        let fixed = overwrites.then(|| self.fixed_partition(insert, &info)).transpose()?;
        let sink = Sink::open(self.sending_letters(info, &*connector, "sink"), &*connector, fixed, span)?;
        let (info, write) = (&sink.info, &sink.write);
        let has_no_key = match write.changelog() {
            Changelog::Append => true,
            Changelog::Retract => info.primary_key.is_empty(),
            Changelog::Upsert => false,
        };
        if insert.on_conflict.is_some() && has_no_key {
            return Err(error(
                span,
                format!(
                    "ON CONFLICT needs a table that is updated by its PRIMARY KEY, unlike '{name}'; remove the clause, or write to upsert-kafka"
                ),
            ));
        }
        if rel.updates && write.changelog() == Changelog::Append {
            rel = self.settled(rel)?;
        }
        if rel.updates && write.changelog() == Changelog::Append {
            rel = rel.as_inserts().ok_or_else(|| error(
                span,
                format!(
                    "the query updates its results, but table '{name}' accepts only inserts; aggregate by a window, write a changelog (upsert-kafka, debezium-json), or SET 'execution.runtime-mode' = 'batch'"
                ),
            ))?;
        }
        let mut targets = Vec::new();
        for column in &table.columns {
            match &column.kind {
                ColumnKind::Physical { ty, not_null } => {
                    targets.push((&*column.name.value, ty, Some(*not_null)))
                }
                ColumnKind::Metadata { ty, is_virtual: false, .. } => {
                    targets.push((&*column.name.value, ty, None))
                }
                _ => {}
            }
        }
        let mut given: Vec<&str> = Vec::new();
        for column in insert.partition.iter().map(|(column, _)| column).chain(&insert.columns) {
            if targets.iter().all(|target| target.0 != column.value) {
                return Err(unknown(
                    column.span,
                    "column",
                    &column.value,
                    targets.iter().map(|target| target.0),
                ));
            }
            if given.contains(&&*column.value) {
                return Err(error(column.span, format!("column '{}' is given twice", column.value)));
            }
            given.push(&column.value);
        }
        if insert.columns.is_empty() {
            given.extend(
                targets
                    .iter()
                    .map(|target| target.0)
                    .filter(|name| insert.partition.iter().all(|(fixed, _)| fixed.value != *name)),
            );
        }
        let wanted = &given[insert.partition.len()..];
        if wanted.len() != rel.width() {
            return Err(error(
                span,
                format!(
                    "the query has {} columns, but table '{name}' takes {}: {}",
                    rel.width(),
                    wanted.len(),
                    wanted.join(", ")
                ),
            )
            .with_code(ErrorCode::SinkColumnCount)
            .about(name));
        }
        let fixed =
            insert.partition.iter().map(|(_, value)| Clause::new(self, &Names::default()).scalar(value));
        let values = [fixed.collect::<Result<_>>()?, rel.columns()].concat();
        targets.sort_by_key(|(.., not_null)| not_null.is_none());
        let project =
            targets.iter().map(|(column, ty, _)| match given.iter().position(|other| other == column) {
                None => Ok(Expr::null((*ty).clone())),
                Some(at) if at < insert.partition.len() || is_assignable(&values[at].ty, ty) => {
                    values[at].clone().cast(ty)
                }
                Some(at) => Err(error(
                    span,
                    format!(
                        "column '{column}' of table '{name}' is {ty}, but the query gives {}",
                        values[at].ty
                    ),
                )
                .with_code(ErrorCode::SinkColumnType)
                .about(column)
                .with_remedy("add a CAST")),
            });
        rel = constraints::enforce(rel.project(project.collect::<Result<_>>()?), table, planner.settings)?;
        let not_null: Vec<usize> = (0..targets.len())
            .filter(|at| targets[*at].2 == Some(true) || declared_key.contains(at))
            .collect();
        if planner.settings.drops_nulls {
            let conditions = not_null
                .iter()
                .map(|at| Expr::call("IS NOT NULL", vec![rel.column(*at)]))
                .collect::<Result<_>>()?;
            rel = rel.filter(conditions);
        } else if rel.is_bounded
            && planner.settings.awaits_invalid_values()
            && planner.settings.dead_letter_table.is_none()
        {
            rel = padded::checked(rel, &sink.info.name, not_null.iter().map(|at| (*at, targets[*at].0)))?;
        }
        Ok((Sink { not_null, on_conflict: insert.on_conflict, ..sink }, rel))
    }

    /// For each partition column, the value that `PARTITION` gives it.
    fn fixed_partition(&mut self, insert: &Insert, info: &TableInfo) -> Result<Vec<Option<ArrayRef>>> {
        let mut fixed = vec![None; info.partitioned_by.len()];
        for (name, value) in &insert.partition {
            let Some((at, column)) =
                partition_columns(info).enumerate().find(|(_, column)| column.name == name.value)
            else {
                return Err(no_partition_column(insert, info, name));
            };
            let ExprKind::Literal(literal) =
                Clause::new(self, &Names::default()).scalar(value)?.cast(&column.ty)?.kind
            else {
                let message = format!("the partition to overwrite needs a constant {} for {name}", column.ty);
                return Err(error(name.span, message));
            };
            fixed[at] = Some(literal.array().clone());
        }
        Ok(fixed)
    }
}

fn partition_columns(info: &TableInfo) -> impl Iterator<Item = &Column> {
    info.partitioned_by.iter().map(|at| &info.columns[*at])
}

fn no_partition_column(insert: &Insert, info: &TableInfo, name: &ast::Ident) -> Error {
    match info.partitioned_by.is_empty() {
        true => error(name.span, format!("table '{}' has no partitions", insert.table))
            .with_label("table", Some(&info.name))
            .with_remedy("remove PARTITION"),
        false => {
            unknown(name.span, "partition column", &name.value, partition_columns(info).map(|one| &*one.name))
        }
    }
}

/// Drops the columns that `PARTITION` only names. The query gives them by position, so their order must be the table's.
fn with_static_partition(insert: &Insert, info: &TableInfo) -> Result<Insert> {
    let (mut plain, mut last) = (insert.clone(), None);
    for (name, _) in plain.partition.extract_if(.., |(_, value)| matches!(value, ast::Expr::Wildcard(_))) {
        let at = partition_columns(info).position(|column| column.name.eq_ignore_ascii_case(&name.value));
        let at = Some(at.ok_or_else(|| no_partition_column(insert, info, &name))?);
        if std::mem::replace(&mut last, at) >= at {
            let names = Vec::from_iter(partition_columns(info).map(|column| &*column.name)).join(", ");
            return Err(error(name.span, format!("PARTITION and the query need the table's order: {names}")));
        }
    }
    Ok(plain)
}
