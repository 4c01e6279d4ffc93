//! The columns and the key that a table has after its transform.

use std::collections::BTreeSet;

use flott_cdc::follow::SourceTable;
use flott_connector_base::mirror::Field;
use flott_expr::{Expr, ExprKind, bind};
use flott_schema::stable_hash::stable_hash;
use flott_schema::{Error, Result};
use flott_syntax::parse_expr;
use flott_types::{Type, ZoneId};

use super::names::{Names, as_name, is_long_number, position};
use crate::definition::{Item, Text, Transform};

/// Joins the key of merged tables, whose own keys may repeat each other.
const SHARD: &str = "_shard";

#[derive(Clone, Debug)]
pub struct Shape {
    pub columns: Vec<(Field, Expr)>,
    pub filter: Option<Expr>,
    pub key: Vec<String>,
    /// The source's columns that make the key.
    pub source_key: Vec<usize>,
    /// Those that are read at all.
    pub read: BTreeSet<usize>,
    /// Whether no expression looks at a value.
    pub is_plain: bool,
    /// Changes with all that decides its rows besides the table. Checkpoints hold it.
    pub rule: u64,
}

impl Shape {
    /// `is_shard` if a route merges the table with others.
    pub fn new(
        table: &SourceTable,
        transform: Option<&Transform>,
        is_shard: bool,
        zone: ZoneId,
    ) -> Result<Shape> {
        let (projection, filter) = (
            transform.and_then(|one| one.projection.as_ref()),
            transform.and_then(|one| one.filter.as_ref()),
        );
        let key = transform.and_then(|one| one.key.as_ref());
        let texts =
            [projection.map(|(text, _)| text), filter, key].map(|text| text.map(|text| text.value.trim()));
        let is_plain = projection.is_none() && filter.is_none();
        let mut shape = Shape {
            columns: Vec::new(),
            filter: None,
            key: Vec::new(),
            source_key: Vec::new(),
            read: BTreeSet::new(),
            is_plain,
            rule: stable_hash(&(texts, is_shard, (!is_plain).then(|| zone.to_string()))),
        };
        match projection {
            Some((text, items)) => items
                .iter()
                .try_for_each(|item| shape.project(table, item))
                .map_err(|error| text.locate(error))?,
            None => shape.project(table, &Item::All)?,
        }
        if let Some(text) = filter {
            let condition = shape.bind(table, &text.value).map_err(|error| text.locate(error))?;
            if condition.ty != Type::Boolean {
                return Err(text.locate(Error::configuration(format!(
                    "the filter is {}, and no condition",
                    condition.ty
                ))));
            }
            shape.filter = Some(condition);
        }
        // Earlier builds compared such values as text, so their tables are read again.
        if !is_plain && shape.read.iter().any(|at| is_long_number(&table.columns[*at].field)) {
            shape.rule = stable_hash(&(shape.rule, "numerals"));
        }
        match (key, projection) {
            (Some(text), _) => shape.choose_key(table, text).map_err(|error| text.locate(error))?,
            (None, Some((text, _))) => shape.keep_key(table).map_err(|error| text.locate(error))?,
            (None, None) => shape.keep_key(table)?,
        }
        if is_shard && key.is_none() && !shape.key.is_empty() {
            shape.put(Field::new(SHARD, Type::String, ""), Expr::string(&table.name.to_string()));
            shape.key.push(SHARD.into());
        }
        Ok(shape)
    }

    fn bind(&mut self, table: &SourceTable, text: &str) -> Result<Expr> {
        let bound = parse_expr(text).and_then(|expr| {
            let takes_text = as_name(&expr).is_some();
            bind(&expr, &mut Names { table, computed: &self.columns, read: &mut self.read, takes_text })
        });
        bound.map_err(|error| error.at(format!("in `{}`", text.trim())))
    }

    /// A column takes the place of an earlier one with its name.
    fn put(&mut self, field: Field, expr: Expr) {
        match self.columns.iter_mut().find(|(own, _)| own.name == field.name) {
            Some(earlier) => *earlier = (field, expr),
            None => self.columns.push((field, expr)),
        }
    }

    fn project(&mut self, table: &SourceTable, item: &Item) -> Result<()> {
        let Item::One(text, name) = item else {
            let computed = std::mem::take(&mut self.columns);
            let is_new =
                |at: &usize| computed.iter().all(|(own, _)| own.name != table.columns[*at].field.name);
            let column = |at: usize| {
                (table.columns[at].field.clone(), Expr::column(at, table.columns[at].field.ty.clone()))
            };
            self.columns =
                [computed.clone(), (0..table.columns.len()).filter(is_new).map(column).collect()].concat();
            self.read.extend(0..table.columns.len());
            return Ok(());
        };
        let expr = self.bind(table, text)?;
        let (own, expr) = match (&expr.kind, &expr.ty) {
            (ExprKind::Column(at), _) => (table.columns[*at].field.clone(), expr),
            (_, ty) if ty.is_nested() => {
                return Err(Error::unsupported(format!("`{text}` is {ty}")).with_remedy("cast it to STRING"));
            }
            (_, Type::Null | Type::Time(_) | Type::IntervalDayTime | Type::IntervalYearMonth) => {
                (Field::new("", Type::String, ""), expr.cast(&Type::String)?)
            }
            (_, ty) => (Field::new(if text.starts_with("__") { text } else { "" }, ty.clone(), ""), expr),
        };
        match name.clone().unwrap_or(own.name.clone()) {
            name if name.is_empty() => {
                return Err(
                    Error::configuration(format!("`{text}` has no name")).with_remedy("add AS and one")
                );
            }
            name => self.put(Field { name, ..own }, expr),
        }
        Ok(())
    }

    fn keep_key(&mut self, table: &SourceTable) -> Result<()> {
        for at in &table.key {
            let Some((field, _)) = self.columns.iter().find(|(_, expr)| expr.kind == ExprKind::Column(*at))
            else {
                let name = &table.columns[*at].field.name;
                return Err(Error::configuration(format!(
                    "the projection lacks '{name}', of the key of '{}'",
                    table.name
                ))
                .with_remedy("add it unchanged, or name other 'primary-keys'"));
            };
            self.key.push(field.name.clone());
        }
        self.source_key.clone_from(&table.key);
        Ok(())
    }

    fn choose_key(&mut self, table: &SourceTable, list: &Text) -> Result<()> {
        for name in Transform::names(list) {
            let at = position(self.columns.iter().map(|(field, _)| &*field.name), &name);
            let Some((field, expr)) = at.map(|at| &self.columns[at]) else {
                return Err(Error::configuration(format!(
                    "'{}' has no column '{name}' after its projection",
                    table.name
                )));
            };
            match expr.kind {
                ExprKind::Column(at) => self.source_key.push(at),
                ExprKind::Literal(_) => {}
                _ => {
                    return Err(Error::unsupported(format!("the key's column '{name}' is computed"))
                        .with_remedy("take the columns that it is made of"));
                }
            }
            self.key.push(field.name.clone());
        }
        if self.source_key.is_empty() {
            return Err(Error::configuration(format!("the key has no column of '{}'", table.name)));
        }
        if !table.has_old_rows && !self.source_key.iter().all(|at| table.key.contains(at)) {
            return Err(Error::configuration(format!(
                "the log of '{}' lacks the old values of this key",
                table.name
            ))
            .with_remedy("give the table REPLICA IDENTITY FULL"));
        }
        Ok(())
    }
}
