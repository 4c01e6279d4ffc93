//! Joins. As in Flink, the two sides must not share a column name.

use flott_schema::{Error, Result};

use super::expr::{Expr, Form};
use super::operations::Table;
use super::step::Text;

impl Table {
    fn joined(
        &self,
        operation: &str,
        kind: &str,
        right: Text,
        names: &[String],
        on: Option<Expr>,
    ) -> Result<Table> {
        if let Some(name) = self.names().iter().find(|name| names.contains(name)) {
            return Err(Error::user(format!("{operation}: both sides have a column '{name}'"))
                .with_remedy("rename one"));
        }
        let text = Text::new("SELECT * FROM ").step(&self.step).sql(&format!(" {kind} JOIN ")).text(right);
        self.derive(operation, text.clause(" ON ", on.map(Expr::text)))
    }

    fn with_table(&self, operation: &str, kind: &str, right: &Table, on: Option<Expr>) -> Result<Table> {
        self.joined(operation, kind, Text::default().step(&right.step), &right.names(), on)
    }

    /// The pairs of rows for which `on` holds. If it bounds the event time of each side by the other's, this is an
    /// interval join, whose state expires.
    pub fn join(&self, right: &Table, on: Expr) -> Result<Table> {
        self.with_table("join", "INNER", right, Some(on))
    }

    pub fn left_outer_join(&self, right: &Table, on: Expr) -> Result<Table> {
        self.with_table("left_outer_join", "LEFT", right, Some(on))
    }

    pub fn right_outer_join(&self, right: &Table, on: Expr) -> Result<Table> {
        self.with_table("right_outer_join", "RIGHT", right, Some(on))
    }

    pub fn full_outer_join(&self, right: &Table, on: Expr) -> Result<Table> {
        self.with_table("full_outer_join", "FULL", right, Some(on))
    }

    /// All pairs of rows.
    pub fn cross_join(&self, right: &Table) -> Result<Table> {
        self.with_table("cross_join", "CROSS", right, None)
    }

    fn as_of(&self, operation: &str, kind: &str, right: &Table, time: Expr, on: Expr) -> Result<Table> {
        let versions = Text::default().step(&right.step).sql(" FOR SYSTEM_TIME AS OF ").text(time.text());
        self.joined(operation, kind, versions, &right.names(), Some(on))
    }

    /// Joins each row with `right` as it was at the row's `time`: SQL's `FOR SYSTEM_TIME AS OF`. An event time needs a
    /// versioned table. With a processing time, `right` is looked up.
    pub fn join_temporal(&self, right: &Table, time: Expr, on: Expr) -> Result<Table> {
        self.as_of("join_temporal", "INNER", right, time, on)
    }

    pub fn left_outer_join_temporal(&self, right: &Table, time: Expr, on: Expr) -> Result<Table> {
        self.as_of("left_outer_join_temporal", "LEFT", right, time, on)
    }

    fn lateral(&self, operation: &str, rows: Expr, names: Vec<String>, is_outer: bool) -> Result<Table> {
        let rows = match rows.form {
            Form::Unnest => rows.text(),
            Form::Call(_) => Text::new("LATERAL TABLE(").text(rows.text()).sql(")"),
            _ => {
                return Err(Error::user(format!(
                    "{operation}: expected call(..) of a table function, or unnest(..)"
                )));
            }
        };
        let rows = if names.is_empty() { rows } else { rows.sql(" AS `$rows` (").names(&names).sql(")") };
        self.joined(
            operation,
            if is_outer { "LEFT" } else { "CROSS" },
            rows,
            &names,
            is_outer.then(|| true.into()),
        )
    }

    /// Joins each row with the rows that a table function or [`unnest`](super::unnest) gives for it, and names their columns.
    pub fn join_lateral(
        &self,
        rows: Expr,
        names: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<Table> {
        self.lateral("join_lateral", rows, names.into_iter().map(Into::into).collect(), false)
    }

    /// Also keeps the rows for which it gives none.
    pub fn left_outer_join_lateral(
        &self,
        rows: Expr,
        names: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<Table> {
        self.lateral("left_outer_join_lateral", rows, names.into_iter().map(Into::into).collect(), true)
    }
}
