//! The statements of a script.

use sqlparser::ast::{ObjectName, Query};

use crate::{Insert, Span, TableDefinition, ViewDefinition};

#[derive(Clone, Debug, PartialEq)]
pub struct Statement {
    pub kind: StatementKind,
    /// Its first word.
    pub span: Span,
    /// As written, without leading comments and the last semicolon.
    pub text: String,
}

#[derive(Clone, Debug, PartialEq)]
pub enum StatementKind {
    Query(Box<Query>),
    /// One `INSERT`, or a statement set.
    Inserts(Vec<Insert>),
    /// Of a query or inserts. Flink's options are accepted; there is one form of plan.
    Explain(Box<StatementKind>),
    Create {
        object: Box<NewObject>,
        if_not_exists: bool,
    },
    Drop {
        kind: ObjectKind,
        name: ObjectName,
        if_exists: bool,
    },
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
}

#[derive(Clone, Debug, PartialEq)]
pub enum NewObject {
    Table(TableDefinition),
    TableLike(TableDefinition, Like),
    TableAs(TableDefinition, Box<Query>),
    View(ViewDefinition),
    Function { name: ObjectName, class: String },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    Table,
    View,
    Function,
}

impl ObjectKind {
    pub fn word(self) -> &'static str {
        match self {
            ObjectKind::Table => "table",
            ObjectKind::View => "view",
            ObjectKind::Function => "function",
        }
    }
}

/// What a table takes from the one in its `LIKE` clause.
#[derive(Clone, Debug, PartialEq)]
pub struct Like {
    pub source: ObjectName,
    pub constraints: Merge,
    pub partitions: Merge,
    pub generated: Merge,
    pub metadata: Merge,
    pub options: Merge,
    pub watermarks: Merge,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Merge {
    /// Conflicts are errors.
    Including,
    Excluding,
    /// The new table wins conflicts.
    Overwriting,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Listing {
    Catalogs,
    CurrentCatalog,
    Databases,
    CurrentDatabase,
    /// Of this database, or the current one.
    Tables(Option<ObjectName>),
    Views(Option<ObjectName>),
    Functions,
    UserFunctions,
    /// Also `DESCRIBE`.
    Columns(ObjectName),
}

/// `[NOT] LIKE` or `ILIKE` after `SHOW`.
#[derive(Clone, Debug, PartialEq)]
pub struct NameFilter {
    pub pattern: String,
    pub is_negated: bool,
    pub ignores_case: bool,
}
