//! A batch of changes to a table.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, UInt32Array, make_array};
use arrow_schema::{ArrowError, DataType};

use flott_schema::{Error, Result};

use crate::batch::Timestamps;

/// Maximum rows per batch.
pub const ROWS_MAX: usize = 1 << 20;
/// A string view takes 16 bytes and inlines up to 12.
const VIEW_BYTES: usize = 16;
const INLINE_BYTES: u32 = 12;

/// What a row does to its table. The discriminants match Flink's and are frozen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RowKind {
    /// Adds the row.
    Insert = 0,
    /// Retracts the old value of an updated row.
    UpdateBefore = 1,
    /// The new value of an updated row.
    UpdateAfter = 2,
    /// Removes the row.
    Delete = 3,
}

/// The kinds of the rows of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kinds {
    /// Shared by all rows.
    Same(RowKind),
    /// One for each row.
    Each(Arc<[RowKind]>),
}

impl Kinds {
    /// The kind of a row.
    #[inline]
    pub fn get(&self, row: usize) -> RowKind {
        match self {
            Kinds::Same(kind) => *kind,
            Kinds::Each(kinds) => kinds[row],
        }
    }
}

/// Rows in Arrow columns, each with its kind and timestamp. Columns are addressed by position.
#[derive(Clone, Debug, PartialEq)]
pub struct ChangeBatch {
    rows: usize,
    columns: Vec<ArrayRef>,
    kinds: Kinds,
    timestamps: Timestamps,
}

impl ChangeBatch {
    /// Inserted rows without timestamps. Every column has `rows` values; there may be no column.
    pub fn new(rows: usize, columns: Vec<ArrayRef>) -> Result<Self> {
        if rows > ROWS_MAX {
            return Err(Error::user(format!("a batch has {rows} rows, but the limit is {ROWS_MAX}"))
                .with_remedy("split it"));
        }
        let batch = ChangeBatch {
            rows,
            columns,
            kinds: Kinds::Same(RowKind::Insert),
            timestamps: Timestamps::default(),
        };
        batch.columns.iter().try_for_each(|column| batch.check_len(column.len(), "values in a column"))?;
        Ok(batch)
    }

    /// The same rows with these kinds.
    pub fn with_kinds(self, kinds: Kinds) -> Result<Self> {
        if let Kinds::Each(each) = &kinds {
            self.check_len(each.len(), "kinds")?;
        }
        Ok(ChangeBatch { kinds, ..self })
    }

    /// The same rows with these timestamps.
    pub fn with_timestamps(self, timestamps: Timestamps) -> Result<Self> {
        if let Timestamps::Each(each) = &timestamps {
            self.check_len(each.len(), "timestamps")?;
        }
        Ok(ChangeBatch { timestamps, ..self })
    }

    fn check_len(&self, len: usize, what: &str) -> Result<()> {
        match len == self.rows {
            true => Ok(()),
            false => Err(Error::user(format!("a batch of {} rows has {len} {what}", self.rows))
                .with_remedy("give one for each row")),
        }
    }

    /// Number of rows.
    pub fn len(&self) -> usize {
        self.rows
    }

    /// Whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// The columns.
    pub fn columns(&self) -> &[ArrayRef] {
        &self.columns
    }

    /// The kinds of the rows.
    pub fn kinds(&self) -> &Kinds {
        &self.kinds
    }

    /// The timestamps of the rows.
    pub fn timestamps(&self) -> &Timestamps {
        &self.timestamps
    }

    /// `len` rows from `offset` on, sharing column memory with this batch.
    ///
    /// # Panics
    /// If the range extends past the last row.
    pub fn slice(&self, offset: usize, len: usize) -> Self {
        assert!(offset + len <= self.rows, "{len} rows from {offset} on, of {}", self.rows);
        self.of_rows(
            offset..offset + len,
            self.columns.iter().map(|column| column.slice(offset, len)).collect(),
        )
    }

    /// The rows at these indexes, in this order.
    pub fn take(&self, rows: Vec<u32>) -> Result<Self> {
        if rows.len() > ROWS_MAX || rows.iter().max().is_some_and(|last| *last as usize >= self.rows) {
            return Err(Error::user(format!(
                "take at most {ROWS_MAX} rows of a batch, with numbers below its {}",
                self.rows
            )));
        }
        let rows = UInt32Array::from(rows);
        let columns = arrow_select::take::take_arrays(&self.columns, &rows, None).map_err(arrow_error)?;
        Ok(self.of_rows(rows.values().iter().map(|row| *row as usize), columns))
    }

    fn of_rows(&self, rows: impl ExactSizeIterator<Item = usize> + Clone, columns: Vec<ArrayRef>) -> Self {
        let kinds = match &self.kinds {
            Kinds::Each(each) => Kinds::Each(rows.clone().map(|row| each[row]).collect()),
            same => same.clone(),
        };
        let timestamps = match &self.timestamps {
            Timestamps::Each(each) => Timestamps::Each(rows.clone().map(|row| each[row]).collect()),
            same => same.clone(),
        };
        ChangeBatch { rows: rows.len(), columns, kinds, timestamps }
    }

    /// Concatenates batches with the same column types. Dictionaries are not supported.
    pub fn concat(parts: &[ChangeBatch]) -> Result<Self> {
        let Some(first) = parts.first() else { return Self::new(0, Vec::new()) };
        if parts.iter().any(|part| part.columns.len() != first.columns.len()) {
            return Err(Error::user("batches of one stream differ in their number of columns"));
        }
        // Arrow panics if the keys of a merged dictionary overflow.
        if first.columns.iter().any(has_dictionary) {
            return Err(
                Error::user("batches with dictionaries cannot be concatenated").with_remedy("use views")
            );
        }
        let column = |at: usize| {
            let pieces: Vec<&dyn Array> = parts.iter().map(|part| &*part.columns[at]).collect();
            arrow_select::concat::concat(&pieces).map_err(arrow_error)
        };
        let columns = (0..first.columns.len()).map(column).collect::<Result<_>>()?;
        let rows = || parts.iter().flat_map(|part| (0..part.rows).map(move |row| (part, row)));
        let kinds = match &first.kinds {
            same @ Kinds::Same(_) if parts.iter().all(|part| part.kinds == *same) => same.clone(),
            _ => Kinds::Each(rows().map(|(part, row)| part.kinds.get(row)).collect()),
        };
        let timestamps = match &first.timestamps {
            same @ Timestamps::Same(_) if parts.iter().all(|part| part.timestamps == *same) => same.clone(),
            _ => Timestamps::Each(rows().map(|(part, row)| part.timestamps.get(row)).collect()),
        };
        Ok(ChangeBatch { kinds, timestamps, ..Self::new(parts.iter().map(Self::len).sum(), columns)? })
    }

    /// Bytes that the rows refer to. The buffers behind slices and views may be much larger.
    pub(super) fn bytes(&self) -> usize {
        let kinds = if matches!(self.kinds, Kinds::Each(_)) { 1 } else { 0 };
        let timestamps = if matches!(self.timestamps, Timestamps::Each(_)) { 8 } else { 0 };
        self.rows * (kinds + timestamps) + self.columns.iter().map(bytes_of).sum::<usize>()
    }
}

fn has_dictionary(column: &ArrayRef) -> bool {
    match column.data_type() {
        DataType::Dictionary(..) => true,
        plain if plain.is_primitive() => false,
        _ => column.to_data().child_data().iter().any(|child| has_dictionary(&make_array(child.clone()))),
    }
}

fn bytes_of(column: &ArrayRef) -> usize {
    let of_views = |views: &[u128]| {
        let outside = views.iter().map(|view| *view as u32).filter(|len| *len > INLINE_BYTES);
        views.len() * VIEW_BYTES + outside.map(|len| len as usize).sum::<usize>()
    };
    let of_items = |offsets: &[i32], items: &dyn Array| {
        let (first, end) = (offsets[0] as usize, offsets[column.len()] as usize);
        size_of_val(offsets) + bytes_of(&items.slice(first, end - first))
    };
    match column.data_type() {
        DataType::Utf8View => of_views(column.as_string_view().views()),
        DataType::BinaryView => of_views(column.as_binary_view().views()),
        DataType::Struct(_) => column.as_struct().columns().iter().map(bytes_of).sum(),
        DataType::List(_) => of_items(column.as_list().value_offsets(), column.as_list::<i32>().values()),
        DataType::Map(..) => of_items(column.as_map().value_offsets(), column.as_map().entries()),
        other => match other.primitive_width() {
            Some(width) => column.len() * width,
            None => {
                column.to_data().get_slice_memory_size().unwrap_or_else(|_| column.get_array_memory_size())
            }
        },
    }
}

pub(super) fn arrow_error(error: ArrowError) -> Error {
    Error::bad_input(format!("columnar batch: {error}"))
}
