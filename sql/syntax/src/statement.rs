//! What `CREATE`, `DROP` and `SHOW` refer to.

use sqlparser::ast::{ObjectName, Query};

use crate::{TableDefinition, ViewDefinition};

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
