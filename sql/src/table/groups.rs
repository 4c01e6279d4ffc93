//! Groups, windows of time, and windows over neighbouring rows.

use std::time::Duration;

use flott_schema::{Error, Result};

use super::expr::{Expr, Form, col};
use super::literals::lit;
use super::operations::Table;
use super::step::Text;

/// What follows the alias of a window in the names of its columns.
pub(super) const BOUNDS: [&str; 3] = ["$start", "$end", "$rowtime"];

/// Windows by a time attribute.
#[derive(Clone)]
#[must_use]
pub struct Window {
    function: &'static str,
    time: String,
    lengths: Vec<Duration>,
    offset: Option<Duration>,
    partition: Vec<String>,
}

impl Window {
    fn new(function: &'static str, time: &str, lengths: &[Duration]) -> Self {
        Window { function, time: time.into(), lengths: lengths.to_vec(), offset: None, partition: Vec::new() }
    }

    /// Windows that follow each other.
    pub fn tumble(time: &str, size: Duration) -> Self {
        Window::new("TUMBLE", time, &[size])
    }

    /// Windows that begin at every multiple of `every`: SQL's `HOP`.
    pub fn slide(time: &str, size: Duration, every: Duration) -> Self {
        Window::new("HOP", time, &[every, size])
    }

    /// Windows that grow by `step` until they have `size`.
    pub fn cumulate(time: &str, size: Duration, step: Duration) -> Self {
        Window::new("CUMULATE", time, &[step, size])
    }

    /// Windows that end after a pause.
    pub fn session(time: &str, gap: Duration) -> Self {
        Window::new("SESSION", time, &[gap])
    }

    /// Moves windows that are no sessions.
    pub fn offset(self, offset: Duration) -> Self {
        Window { offset: Some(offset), ..self }
    }

    /// The columns whose values have sessions of their own. After [`Table::window`], the default is the other keys.
    pub fn partition_by(self, columns: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Window { partition: columns.into_iter().map(Into::into).collect(), ..self }
    }

    /// The rows of a table, followed by three columns with these names.
    fn assign(&self, table: &Table, operation: &str, bounds: [String; 3]) -> Result<Table> {
        let mut text = Text::new(&format!("SELECT * FROM TABLE({}(TABLE ", self.function)).step(&table.step);
        if !self.partition.is_empty() {
            text = text.sql(" PARTITION BY (").names(&self.partition).sql(")");
        }
        if let Some(name) = bounds.iter().find(|name| table.names().contains(name)) {
            return Err(Error::user(format!("{operation}: the table has a column '{name}'"))
                .with_remedy("rename or drop it"));
        }
        let lengths = self.lengths.iter().chain(&self.offset).map(|length| lit(*length).text());
        let text = text.sql(", DESCRIPTOR(").names([&self.time]).sql("), ").list(lengths);
        table.derive(operation, text.sql(")) AS t (").names(table.names().into_iter().chain(bounds)).sql(")"))
    }
}

impl Table {
    /// A key with an alias is selected by that name.
    pub fn group_by(&self, keys: impl IntoIterator<Item = Expr>) -> GroupedTable {
        GroupedTable { table: self.clone(), keys: keys.into_iter().collect(), window: None }
    }

    /// Windows to group by. `col(alias)` stands for them in `group_by`, and `col(alias).start()` and so on in `select`.
    pub fn window(&self, window: Window, alias: &str) -> WindowedTable {
        WindowedTable { table: self.clone(), window, alias: alias.into() }
    }

    /// Each row once for each of its windows, with `window_start`, `window_end` and `window_time`, as SQL's table
    /// functions give them. Joins and ranks by those columns are computed for each window.
    pub fn with_window(&self, window: Window) -> Result<Table> {
        window.assign(self, "with_window", ["window_start", "window_end", "window_time"].map(String::from))
    }
}

/// See [`Table::window`].
#[must_use]
pub struct WindowedTable {
    table: Table,
    window: Window,
    alias: String,
}

impl WindowedTable {
    /// The keys include the window's alias.
    pub fn group_by(self, keys: impl IntoIterator<Item = Expr>) -> GroupedTable {
        GroupedTable { window: Some((self.window, self.alias)), ..self.table.group_by(keys) }
    }
}

/// See [`Table::group_by`].
#[must_use]
pub struct GroupedTable {
    table: Table,
    keys: Vec<Expr>,
    window: Option<(Window, String)>,
}

impl GroupedTable {
    /// One row for each group, of keys and aggregates.
    pub fn select(&self, items: impl IntoIterator<Item = Expr>) -> Result<Table> {
        let (items, mut table) = (Vec::from_iter(items), self.table.clone());
        let aliased = Vec::from_iter(self.keys.iter().filter(|key| key.alias.is_some()).cloned());
        if !aliased.is_empty() {
            // Without its order, which groups do not keep.
            table = Table::of(&table.tables, table.step).add_or_replace_columns(aliased)?;
        }
        let mut keys =
            Vec::from_iter(self.keys.iter().map(|key| key.name().map_or_else(|| key.clone(), col)));
        if let Some((window, alias)) = &self.window {
            let at =
                keys.iter().position(|key| key.form == Form::Column(alias.clone())).ok_or_else(|| {
                    Error::user("group_by: the keys lack the window")
                        .with_remedy(format!("add col(\"{alias}\")"))
                })?;
            _ = keys.remove(at);
            let (mut window, bounds) = (window.clone(), BOUNDS.map(|suffix| format!("{alias}{suffix}")));
            if window.function == "SESSION" && window.partition.is_empty() {
                let names = keys.iter().map(|key| key.name().map(String::from)).collect::<Option<_>>();
                window.partition = names
                    .ok_or_else(|| Error::user("group_by: a computed key of sessions needs an alias"))?;
            }
            let used = 2 + usize::from(items.iter().any(|item| item.mentions(&bounds[2])));
            keys.splice(at..at, bounds[..used].iter().map(|name| col(name)));
            table = window.assign(&table, "window", bounds)?;
        }
        let text =
            Text::new("SELECT ").list(items.into_iter().map(Expr::item)).sql(" FROM ").step(&table.step);
        table.derive("select", text.clause(" GROUP BY ", keys.into_iter().map(Expr::text)))
    }
}

/// Where the frame of an [`Over`] window begins. It ends with the current row, or with its peers for a range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Preceding {
    #[default]
    UnboundedRange,
    UnboundedRows,
    Range(Duration),
    Rows(u64),
}

/// The rows around each row, for [`Expr::over`].
#[derive(Clone, Default)]
#[must_use]
pub struct Over {
    partition: Vec<Expr>,
    order: Vec<Expr>,
    preceding: Preceding,
}

impl Over {
    pub fn new() -> Self {
        Over::default()
    }

    pub fn partition_by(self, keys: impl IntoIterator<Item = Expr>) -> Self {
        Over { partition: keys.into_iter().collect(), ..self }
    }

    pub fn order_by(self, keys: impl IntoIterator<Item = Expr>) -> Self {
        Over { order: keys.into_iter().collect(), ..self }
    }

    pub fn preceding(self, preceding: Preceding) -> Self {
        Over { preceding, ..self }
    }

    pub(super) fn text(&self) -> Text {
        let text = Text::default()
            .clause("PARTITION BY ", self.partition.iter().cloned().map(Expr::text))
            .clause(" ORDER BY ", self.order.iter().cloned().map(Expr::key));
        let start = match self.preceding {
            Preceding::UnboundedRange => return text,
            Preceding::UnboundedRows => Text::new(" ROWS BETWEEN UNBOUNDED"),
            Preceding::Range(length) => Text::new(" RANGE BETWEEN ").text(lit(length).text()),
            Preceding::Rows(rows) => Text::new(&format!(" ROWS BETWEEN {rows}")),
        };
        text.text(start).sql(" PRECEDING AND CURRENT ROW")
    }
}
