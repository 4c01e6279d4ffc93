//! What a file's footer says of its size and values.

use std::path::Path;

use flott_connectors::files::{InputFile, without_panic};
use flott_schema::{Error, Result};

use super::Bounds;
use crate::open::{Kind, Opened};
use crate::records::{InColumns, Records, TableColumn};
use crate::values::Binding;

/// A file's rows and columns.
pub struct Survey {
    pub rows: u64,
    /// `None` for a column that the file lacks.
    pub columns: Vec<Option<ColumnSurvey>>,
}

/// A column of a file.
pub struct ColumnSurvey {
    /// For each block, in the file's type.
    pub bounds: Option<Bounds>,
    /// The distinct values in the first block.
    pub distinct: Option<u64>,
}

impl Survey {
    /// The columns of a file.
    pub fn schema(kind: impl Kind, path: &Path, length: u64) -> Result<arrow_schema::SchemaRef> {
        let file = InputFile::open(path).map_err(|error| Error::io("cannot open the file", error))?;
        without_panic(|| Ok(kind.open(file, length)?.schema().clone()))
    }

    /// `counts_distinct` may cost a small read for each column.
    pub fn of(
        kind: impl Kind,
        path: &Path,
        length: u64,
        table: &[TableColumn],
        counts_distinct: bool,
    ) -> Result<Self> {
        let file = InputFile::open(path).map_err(|error| Error::io("cannot open the file", error))?;
        without_panic(|| {
            let file = kind.open(file, length)?;
            let found = match InColumns::of_table(table.to_vec()).binding(file.schema().fields())? {
                Binding::Fields { found, .. } => found,
                _ => Vec::new(),
            };
            let column = |own: &TableColumn| {
                let at = found.iter().find(|bound| bound.name == own.name)?.column;
                let distinct = counts_distinct.then(|| file.distinct(0, at)).flatten();
                Some(ColumnSurvey { bounds: file.bounds(at), distinct })
            };
            let rows = file.blocks().iter().fold(0u64, |rows, block| rows.saturating_add(block.rows));
            Ok(Survey { rows, columns: table.iter().map(column).collect() })
        })
    }
}
