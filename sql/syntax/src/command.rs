//! The statements of a script.

use std::collections::BTreeMap;

use flott_types::catalog::Argument;
use sqlparser::ast::{Ident, ObjectName, Query};
use sqlparser::tokenizer::Location;

use crate::{Insert, Listing, NameFilter, NewObject, ObjectKind, Span, TableDefinition};

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Command {
    pub action: Action,
    /// Its first word.
    pub span: Span,
    /// As written, without leading comments and the last semicolon.
    pub text: String,
}

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Action {
    Query(Box<Query>),
    /// Without a key and value, lists the settings.
    Set(Option<(String, String)>),
    /// Without a key, resets all.
    Reset(Option<String>),
    Show(Listing, Option<NameFilter>),
    ShowCreate(ObjectKind, ObjectName),
    UseCatalog(ObjectName),
    UseDatabase(ObjectName),
    Help,
    Quit,
    /// One `INSERT`, one `CREATE TABLE ... AS`, or a statement set of them.
    Writes(Vec<Write>),
    /// Flink's options are accepted; there is one form of plan.
    Explain(Box<Action>),
    /// `EXPLAIN RESTORE FROM` the snapshot at this path.
    ExplainRestore(String, Box<Action>),
    /// Also `ALTER VIEW ... AS` and `ALTER FUNCTION`.
    Create(Box<Creation>),
    Drop {
        kind: ObjectKind,
        name: ObjectName,
        lifetime: Lifetime,
        if_exists: bool,
    },
    Rename {
        kind: ObjectKind,
        name: ObjectName,
        to: ObjectName,
        if_exists: bool,
    },
    AlterTable {
        name: ObjectName,
        change: TableChange,
        if_exists: bool,
    },
    Catalog(Ident, Management),
    Database(ObjectName, Management),
    /// The databases of a catalog, or the functions of a database.
    ShowIn(Listing, ObjectName, Option<NameFilter>),
    Partitions {
        name: ObjectName,
        what: Partitioning,
        if_exists: bool,
    },
    /// A procedure of a catalog.
    Call(ObjectName, Vec<Argument>),
    /// `ANALYZE TABLE`
    Analyze(ObjectName),
    DescribeFunction(ObjectName),
    /// `DESCRIBE 'path'`, with the options of its hint.
    DescribeFiles(String, BTreeMap<String, String>),
    ShowJobs,
    StopJob {
        id: String,
        with_savepoint: bool,
        with_drain: bool,
    },
    AddJar(String),
    RemoveJar(String),
    ShowJars,
    LoadModule(Ident),
    UnloadModule(Ident),
    UseModules(Vec<Ident>),
    ShowModules {
        is_full: bool,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub enum Write {
    Insert(Insert),
    Overwrite(Insert),
    /// Its object is a [`NewObject::TableAs`].
    Create(Box<Creation>),
}

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Creation {
    pub object: NewObject,
    pub notes: Notes,
    pub lifetime: Lifetime,
    pub existing: Existing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    Permanent,
    Temporary,
    /// A temporary function that belongs to no database.
    System,
}

/// What a new object does to one of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    Refuse,
    /// `IF NOT EXISTS`
    Keep,
    /// `OR REPLACE`
    Replace,
    /// `REPLACE` and `ALTER`, which need the old object.
    Alter {
        if_exists: bool,
    },
}

/// What no plan depends on, but is needed to write a definition again.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Notes {
    pub comment: Option<String>,
    pub column_comments: BTreeMap<String, String>,
    /// The expressions of computed columns as written. A printed syntax tree may not parse to the same tree.
    pub expressions: BTreeMap<String, String>,
    pub watermark: String,
    /// The name of the primary key.
    pub constraint: Option<String>,
    /// The names without types in `CREATE TABLE t (b, a) AS`.
    pub order: Vec<Ident>,
    /// A view's query as written.
    pub query: String,
    /// A function's language in upper case, if it names one.
    pub language: Option<String>,
    /// The paths after `USING JAR`.
    pub jars: Vec<String>,
    /// Whether a table asks for buckets.
    pub is_distributed: bool,
    pub(crate) query_start: Option<Location>,
}

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum TableChange {
    Set(BTreeMap<String, String>),
    Reset(Vec<String>),
    Add(Box<Elements>),
    Modify(Box<Elements>),
    DropColumns(Vec<Ident>),
    /// With the name that `DROP CONSTRAINT` gives.
    DropKey(Option<Ident>),
    DropWatermark,
    /// Any change of its buckets.
    Distribution,
    RenameColumn(Ident, Ident),
}

/// Columns, a key and a watermark.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Elements {
    pub table: TableDefinition,
    pub notes: Notes,
    /// One for each column.
    pub places: Vec<Option<Place>>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Place {
    First,
    After(Ident),
}

/// Columns with their values as text. `None` is null.
pub type PartitionSpec = Vec<(Ident, Option<String>)>;

/// A statement about the partitions of a table.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Partitioning {
    /// Those that have these values.
    Show(PartitionSpec),
    /// Each with its options.
    Add {
        partitions: Vec<(PartitionSpec, BTreeMap<String, String>)>,
        if_not_exists: bool,
    },
    Drop {
        partitions: Vec<PartitionSpec>,
        if_exists: bool,
    },
}

/// A statement about a catalog or a database.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Management {
    Create { comment: Option<String>, options: BTreeMap<String, String>, if_not_exists: bool },
    Drop { if_exists: bool, cascades: bool },
    Set(BTreeMap<String, String>),
    Reset(Vec<String>),
    Comment(String),
    Describe { is_extended: bool },
    ShowCreate,
}

impl Creation {
    pub fn name(&self) -> &ObjectName {
        match &self.object {
            NewObject::Table(table) | NewObject::TableLike(table, _) | NewObject::TableAs(table, _) => {
                &table.name
            }
            NewObject::View(view) => &view.name,
            NewObject::Function { name, .. } => name,
        }
    }

    pub fn kind(&self) -> ObjectKind {
        match self.object {
            NewObject::View(_) => ObjectKind::View,
            NewObject::Function { .. } => ObjectKind::Function,
            _ => ObjectKind::Table,
        }
    }
}

impl Action {
    /// Whether this is a query, `SET`, `RESET`, `USE`, `HELP`, `QUIT` or a simple `SHOW`.
    pub fn is_plain(&self) -> bool {
        use Action::*;
        matches!(
            self,
            Query(_)
                | Set(_)
                | Reset(_)
                | Show(..)
                | ShowCreate(..)
                | UseCatalog(_)
                | UseDatabase(_)
                | Help
                | Quit
        )
    }
}
