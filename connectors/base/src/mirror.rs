//! The target of a pipeline: a system in which tables are created, altered, and written by their keys.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;
use flott_types::connector::TableInfo;
use flott_types::{Column, Type};
use serde::{Deserialize, Serialize};

/// Checkpoints hold it, like [`Field`].
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TableName {
    /// A schema or a database. It may be empty.
    pub schema: String,
    pub table: String,
}

impl TableName {
    pub fn new(schema: impl Into<String>, table: impl Into<String>) -> Self {
        TableName { schema: schema.into(), table: table.into() }
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.schema, if self.schema.is_empty() { "" } else { "." }, self.table)
    }
}

/// A column, with a type that holds all its values.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Field {
    pub name: String,
    pub ty: Type,
    /// As its server spells it. Empty if another server of that kind may lack the type.
    pub native: String,
}

impl Field {
    pub fn new(name: impl Into<String>, ty: Type, native: impl Into<String>) -> Self {
        Field { name: name.into(), ty, native: native.into() }
    }
}

/// A table as the target has it.
#[derive(Clone, Debug, Default)]
pub struct Described {
    pub columns: Vec<Field>,
    /// The sets of columns by which it can be written. An empty one stands for any.
    pub keys: Vec<Vec<String>>,
    pub comment: String,
    /// The [`Mirror::id_form`] of the key that it was created with, if it tells.
    pub id_form: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct NewTable {
    /// All but those of the key are nullable.
    pub columns: Vec<Field>,
    pub key: Vec<String>,
    pub comment: String,
    pub partition_keys: Vec<String>,
    pub options: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Ddl {
    Create(NewTable),
    Add(Field),
    Rename(String, String),
    /// With whether the column is part of the key.
    Retype(Field, bool),
    Drop(String),
    DropTable,
}

/// The columns of the batches that are written to a table.
#[derive(Clone, Debug, PartialEq)]
pub struct Layout {
    pub name: TableName,
    pub columns: Vec<Column>,
    pub key: Vec<usize>,
}

impl Layout {
    /// As a table of SQL with these options, and `more`.
    pub fn declared(&self, options: &BTreeMap<String, String>, more: &[(&str, &str)]) -> TableInfo {
        let more = more.iter().map(|(key, value)| (key.to_string(), value.to_string()));
        TableInfo {
            name: self.name.to_string(),
            columns: self.columns.clone(),
            primary_key: self.key.clone(),
            options: options.clone().into_iter().chain(more).collect(),
            ..TableInfo::default()
        }
    }
}

/// How a kind of target is best written.
#[derive(Clone, Copy)]
pub struct Traits {
    /// A source with the same dialect passes on its own types.
    pub dialect: &'static str,
    /// Otherwise each write is durable at once.
    pub has_transactions: bool,
    /// It gets each change as a message, and cannot be read back.
    pub is_stream: bool,
    pub ignores_case_of_columns: bool,
    pub renames_columns: bool,
    /// If not, it refuses the statement that renames a column of the key.
    pub renames_keys: bool,
    /// Whether a column of the key can get another native type, and whether others can.
    pub retypes_keys: bool,
    pub retypes_values: bool,
    /// How long changes wait for others.
    pub interval: Duration,
    /// The rows of a snapshot that are written at once.
    pub snapshot_rows: usize,
}

impl Default for Traits {
    fn default() -> Self {
        Traits {
            dialect: "",
            has_transactions: false,
            is_stream: false,
            ignores_case_of_columns: false,
            renames_columns: true,
            renames_keys: true,
            retypes_keys: true,
            retypes_values: true,
            interval: Duration::ZERO,
            snapshot_rows: 20_000,
        }
    }
}

/// One attempt of a pipeline, which has a numbered writer for the log and for each thread of the snapshot.
#[derive(Clone, Copy)]
pub struct Attempt {
    pub pipeline: u128,
    pub job: u128,
    pub writers: usize,
}

/// A target. Only `connect`, `claim`, `has_lost` and `scan` ask the server.
pub trait Mirror: Send + Sync {
    fn traits(&self) -> Traits;

    /// The name in the target, and a form in which two names that it takes for one are equal. Unless the name
    /// `is_routed`, it is the source's.
    fn name(&self, name: &TableName, is_routed: bool) -> Result<(TableName, String)>;

    /// The column that is created for `field`, and what it cannot hold. `key_parts` is 0 unless it is one of them.
    fn stored(&self, field: &Field, key_parts: usize) -> Result<(Field, Option<&'static str>)>;

    /// Whether a column keeps its values if it is widened so.
    fn retypes(&self, _from: &Type, _to: &Type) -> bool {
        true
    }

    /// Where rows are identified by a text of their key: what that text depends on. `key` has stored columns.
    fn id_form(&self, _key: &[Field]) -> Option<String> {
        None
    }

    /// Shuts out earlier attempts, and returns the last position that one has committed. `any` is a table that exists.
    /// [`commits`](Self::commits) goes on from `commits` at least.
    fn claim(&self, _attempt: Attempt, _any: &TableName, _commits: &[u64]) -> Result<u64> {
        Ok(0)
    }

    /// The table of the claim, and for each writer a count that the target stores with each commit. `None` before a claim.
    fn commits(&self) -> Option<(TableName, Vec<u64>)> {
        None
    }

    /// Whether the target has fewer commits than these, as after the restore of a backup. `any` is that of their claim.
    fn has_lost(&self, _attempt: Attempt, _any: &TableName, _commits: &[u64]) -> Result<bool> {
        Ok(false)
    }

    fn connect(&self, writer: usize) -> Result<Box<dyn MirrorClient>>;

    /// Reads all rows. The layout may have only some of the columns.
    fn scan(&self, table: &Layout, each: &mut dyn FnMut(ChangeBatch) -> Result<()>) -> Result<()>;
}

/// One connection. Calls block, with a deadline. It is dropped after an error, which rolls back.
pub trait MirrorClient {
    fn describe(&mut self, name: &TableName) -> Result<Option<Described>>;

    /// `None` if only a scan can tell.
    fn has_rows(&mut self, _name: &TableName) -> Result<Option<bool>> {
        Ok(None)
    }

    /// A right that the user lacks to create or write the table, with its remedy.
    fn obstacle(&mut self, _name: &TableName) -> Result<Option<String>> {
        Ok(None)
    }

    /// What [`alter`](Self::alter) does, for people.
    fn statement(&mut self, name: &TableName, ddl: &Ddl) -> Result<String>;

    fn alter(&mut self, name: &TableName, ddl: &Ddl) -> Result<()>;

    /// Upserts and deletes, with each key once. Rows of a snapshot are all that their transaction writes.
    fn write(&mut self, table: &Arc<Layout>, rows: &ChangeBatch, origin: Origin) -> Result<()>;

    /// Says to the readers of a stream that all rows of a table follow, and replace those before.
    fn clear(&mut self, _table: &Layout) -> Result<()> {
        Ok(())
    }

    /// `position` is that of the source's log.
    fn commit(&mut self, _position: u64) -> Result<()> {
        Ok(())
    }
}

/// Where rows come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    Log,
    Snapshot,
    /// A snapshot whose keys are probably not in the table.
    FirstSnapshot,
}

/// What a client has prepared for each table, until the table's layout is replaced.
pub struct Prepared<T>(HashMap<TableName, (Arc<Layout>, T)>);

impl<T> Default for Prepared<T> {
    fn default() -> Self {
        Prepared(HashMap::new())
    }
}

impl<T> Prepared<T> {
    pub fn get(&mut self, table: &Arc<Layout>, prepare: impl FnOnce() -> Result<T>) -> Result<&mut T> {
        let known = self.0.remove(&table.name).filter(|(known, _)| Arc::ptr_eq(known, table));
        let entry = known.map_or_else(|| prepare().map(|prepared| (table.clone(), prepared)), Ok)?;
        Ok(&mut self.0.entry(table.name.clone()).or_insert(entry).1)
    }

    pub fn forget(&mut self, name: &TableName) {
        self.0.remove(name);
    }
}
