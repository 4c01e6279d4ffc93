//! A table, and the operations on its columns and rows.

use std::collections::BTreeSet;
use std::fmt;
use std::rc::Rc;

use flott_schema::nearest::nearest;
use flott_schema::{Error, ErrorCode, Result};
use flott_types::Column;

use super::environment::TableEnvironment;
use super::expr::{Expr, Form, col};
use super::order::Order;
use super::step::{Step, Text};

/// The definition of a result. Operations return new tables, and compute nothing. No two columns have one name.
#[derive(Clone)]
#[must_use]
pub struct Table {
    pub(super) tables: TableEnvironment,
    pub(super) step: Rc<Step>,
    pub(super) order: Option<Order>,
    pub(super) uid: Option<String>,
}

impl fmt::Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Table").field(&self.schema()).finish()
    }
}

impl Table {
    pub(super) fn of(tables: &TableEnvironment, step: Rc<Step>) -> Self {
        Table { tables: tables.clone(), step, order: None, uid: None }
    }

    pub(super) fn derive(&self, operation: &str, text: Text) -> Result<Table> {
        Table::of(&self.tables, self.tables.step(operation, text, false)?).with_distinct_names(operation)
    }

    pub fn schema(&self) -> Vec<Column> {
        self.step.outline.columns()
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.schema().into_iter().map(|column| column.name).collect()
    }

    fn columns(&self) -> Vec<Expr> {
        self.names().iter().map(|name| col(name)).collect()
    }

    pub(super) fn repeated_name(&self) -> Option<String> {
        let mut seen = BTreeSet::new();
        self.names().into_iter().find(|name| !seen.insert(name.clone()))
    }

    pub(super) fn with_distinct_names(self, operation: &str) -> Result<Table> {
        match self.repeated_name() {
            Some(name) => Err(Error::user(format!("{operation}: two columns are called '{name}'"))
                .with_remedy("give one an alias")),
            None => Ok(self),
        }
    }

    pub(super) fn position(&self, operation: &str, name: &str) -> Result<usize> {
        position(&self.names(), name).map_err(|error| error.at(operation))
    }

    /// Computes each row from one row, so the order stays.
    fn calc(&self, operation: &str, items: Vec<Expr>, condition: Option<Expr>) -> Result<Table> {
        if items.is_empty() {
            return Err(
                Error::user(format!("{operation}: no column would remain")).with_remedy("keep at least one")
            );
        }
        let select = |items: Vec<Expr>, rows: &Rc<Step>| {
            let text = Text::new("SELECT ").list(items.into_iter().map(Expr::item)).sql(" FROM ").step(rows);
            self.derive(operation, text.clause(" WHERE ", condition.clone().map(Expr::text)))
        };
        match self.order.as_ref().and_then(|order| order.kept(self, operation, &items, &select)) {
            Some(ordered) => Ok(ordered),
            None => select(items, &self.step),
        }
    }

    /// With aggregates, the result is one row.
    pub fn select(&self, items: impl IntoIterator<Item = Expr>) -> Result<Table> {
        let expanded = |item: Expr| if item.form == Form::All { self.columns() } else { vec![item] };
        self.calc("select", items.into_iter().flat_map(expanded).collect(), None)
    }

    /// Keeps the rows for which `condition` is true.
    pub fn filter(&self, condition: Expr) -> Result<Table> {
        self.calc("filter", self.columns(), Some(condition))
    }

    /// Appends columns with new names.
    pub fn add_columns(&self, items: impl IntoIterator<Item = Expr>) -> Result<Table> {
        self.calc("add_columns", self.columns().into_iter().chain(items).collect(), None)
    }

    /// A column with the name of an existing one takes its place.
    pub fn add_or_replace_columns(&self, items: impl IntoIterator<Item = Expr>) -> Result<Table> {
        let mut all = self.columns();
        for item in items {
            match all.iter().position(|other| item.name().is_some() && other.name() == item.name()) {
                Some(at) => all[at] = item,
                None => all.push(item),
            }
        }
        self.calc("add_or_replace_columns", all, None)
    }

    /// Takes pairs of an old and a new name.
    pub fn rename_columns<'a>(&self, names: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Table> {
        let mut all = self.columns();
        for (old, new) in names {
            all[self.position("rename_columns", old)?] = col(old).alias(new);
        }
        self.calc("rename_columns", all, None)
    }

    pub fn drop_columns(&self, names: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Table> {
        let dropped = names.into_iter().map(|name| self.position("drop_columns", name.as_ref()));
        let dropped: BTreeSet<usize> = dropped.collect::<Result<_>>()?;
        let kept = self.columns().into_iter().enumerate().filter(|(at, _)| !dropped.contains(at));
        self.calc("drop_columns", kept.map(|(_, column)| column).collect(), None)
    }

    /// Renames the first columns. It is Flink's `as`.
    pub fn alias(&self, names: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Table> {
        let mut all = self.columns();
        let width = all.len();
        for (at, name) in names.into_iter().enumerate() {
            let too_many =
                || Error::user(format!("alias: there are more names than the table's {width} columns"));
            all.get_mut(at).ok_or_else(too_many)?.alias = Some(name.as_ref().into());
        }
        self.calc("alias", all, None)
    }

    pub fn distinct(&self) -> Result<Table> {
        self.derive("distinct", Text::new("SELECT DISTINCT * FROM ").step(&self.step))
    }

    fn combine(&self, operation: &str, operator: &str, other: &Table) -> Result<Table> {
        let left = Text::new("SELECT * FROM ").step(&self.step);
        self.derive(operation, left.sql(&format!(" {operator} SELECT * FROM ")).step(&other.step))
    }

    /// The distinct rows of both. In all set operations, columns match by position.
    pub fn union(&self, other: &Table) -> Result<Table> {
        self.combine("union", "UNION", other)
    }

    pub fn union_all(&self, other: &Table) -> Result<Table> {
        self.combine("union_all", "UNION ALL", other)
    }

    pub fn intersect(&self, other: &Table) -> Result<Table> {
        self.combine("intersect", "INTERSECT", other)
    }

    pub fn intersect_all(&self, other: &Table) -> Result<Table> {
        self.combine("intersect_all", "INTERSECT ALL", other)
    }

    /// SQL's `EXCEPT`.
    pub fn minus(&self, other: &Table) -> Result<Table> {
        self.combine("minus", "EXCEPT", other)
    }

    pub fn minus_all(&self, other: &Table) -> Result<Table> {
        self.combine("minus_all", "EXCEPT ALL", other)
    }
}

pub(super) fn position(names: &[String], name: &str) -> Result<usize> {
    names.iter().position(|other| other == name).ok_or_else(|| {
        let near = nearest(name, names.iter().map(String::as_str));
        let error = ErrorCode::UnknownColumn.error(format!("unknown column '{name}'")).about(name);
        error.suggesting(near, format!("there are: {}", names.join(", ")))
    })
}
