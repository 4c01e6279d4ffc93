//! `order_by`, `offset` and `fetch`. In SQL an inner query has no order, so a table carries its own along.

use std::rc::Rc;

use flott_schema::{Error, Result};

use super::expr::{Expr, col};
use super::operations::Table;
use super::step::{Step, Text};

#[derive(Clone)]
pub(super) struct Order {
    /// Before the limit. After a projection they end with the keys, which the table does not show.
    rows: Rc<Step>,
    keys: Vec<Expr>,
    offset: u64,
    limit: Option<u64>,
}

impl Order {
    fn text(&self, items: Text) -> Text {
        let text = Text::new("SELECT ").text(items).sql(" FROM ").step(&self.rows);
        let number = |rows: u64| Text::new(&rows.min(i64::MAX as u64).to_string());
        text.clause(" ORDER BY ", self.keys.iter().cloned().map(Expr::key))
            .clause(" LIMIT ", self.limit.map(number))
            .clause(" OFFSET ", (self.offset > 0).then(|| number(self.offset)))
    }

    fn table(self, of: &Table, operation: &str, names: &[String]) -> Result<Table> {
        let table = of.derive(operation, self.text(Text::default().names(names)))?;
        Ok(Table { order: Some(self), ..table })
    }

    /// The result of `select` in this order. `None` if it has none, as after an aggregate, or if it is wrong.
    pub fn kept(
        &self,
        of: &Table,
        operation: &str,
        items: &[Expr],
        select: &dyn Fn(Vec<Expr>, &Rc<Step>) -> Result<Table>,
    ) -> Option<Table> {
        let rows = match self.limit.is_some() || self.offset > 0 {
            _ if self.keys.is_empty() => return None,
            // An endless Top-N is a changing set.
            true if !self.rows.outline.is_bounded() => return None,
            true => of.derive(operation, self.text(Text::new("*"))).ok()?.step,
            false => self.rows.clone(),
        };
        let (mut all, mut keys) = (items.to_vec(), Vec::new());
        for (at, key) in self.keys.iter().enumerate() {
            let name = format!("$key{at}");
            all.push(key.clone().alias(&name));
            keys.push_mut(col(&name)).direction = key.direction;
        }
        let rows = select(all, &rows).ok()?;
        let names = &rows.names()[..items.len()];
        Order { rows: rows.step, keys, offset: 0, limit: None }.table(of, operation, names).ok()
    }
}

impl Table {
    /// Sorts the rows. The order lasts through operations on single rows. An endless table can be sorted by its event
    /// time, or else needs a [`fetch`](Self::fetch).
    pub fn order_by(&self, keys: impl IntoIterator<Item = Expr>) -> Result<Table> {
        let keys: Vec<Expr> = keys.into_iter().collect();
        if keys.is_empty() {
            return Err(Error::user("order_by: there is no key").with_remedy("give at least one"));
        }
        Order { keys, ..self.unordered() }.table(self, "order_by", &self.names())
    }

    fn unordered(&self) -> Order {
        Order { rows: self.step.clone(), keys: Vec::new(), offset: 0, limit: None }
    }

    /// Skips the first rows.
    pub fn offset(&self, rows: u64) -> Result<Table> {
        let order = self.order.clone().unwrap_or_else(|| self.unordered());
        let (offset, limit) =
            (order.offset.saturating_add(rows), order.limit.map(|all| all.saturating_sub(rows)));
        Order { offset, limit, ..order }.table(self, "offset", &self.names())
    }

    /// Keeps the first rows.
    pub fn fetch(&self, rows: u64) -> Result<Table> {
        let order = self.order.clone().unwrap_or_else(|| self.unordered());
        Order { limit: Some(order.limit.unwrap_or(rows).min(rows)), ..order }.table(
            self,
            "fetch",
            &self.names(),
        )
    }

    /// The same as [`fetch`](Self::fetch).
    pub fn limit(&self, rows: u64) -> Result<Table> {
        self.fetch(rows)
    }
}
