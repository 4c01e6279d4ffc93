//! Converts columns to typed records or columnar batches.

use std::marker::PhantomData;
use std::sync::Arc;

use arrow_array::{ArrayRef, BooleanArray, NullArray, RecordBatch, RecordBatchOptions};
use arrow_schema::{ArrowError, Field, Fields, Schema};
use arrow_select::filter::filter_record_batch;
use derive_where::derive_where;

use flott_connectors::bad_record::Undecodable;
use flott_connectors::files::Rejects;
use flott_dataflow::batch::Record;
use flott_dataflow::types::{Shape, wanted};
use flott_schema::{Error, Result};

use crate::arrow_rows::ArrowRows;
use crate::values::{At, Binding, BoundField, Column, Fault, ValueError, are_numbered, find_column, shown};

/// Maximum column names listed in an error.
const NAMES_SHOWN: usize = 30;

/// How columns become records.
pub trait Records: Clone + Send + 'static {
    /// The output record type.
    type Record: Record;

    /// Selects the columns to read and maps them to fields.
    fn binding(&mut self, columns: &Fields) -> Result<Binding>;

    /// Refuses a file by all of its columns.
    fn check(&self, _columns: &Fields) -> Result<()> {
        Ok(())
    }

    /// The columns whose times need nanoseconds.
    fn in_nanos(&self, _columns: &Fields) -> Vec<usize> {
        Vec::new()
    }

    /// Rows to convert at once for a batch of `max` records.
    fn rows_at_once(&self, max: usize) -> usize;

    /// Maximum records per batch.
    fn batch_records_max(&self) -> usize;

    /// Appends the records of the rows selected by `keep`; `None` selects all.
    fn append(
        &self,
        rows: &Rows<'_>,
        keep: Option<&BooleanArray>,
        records: &mut Vec<Self::Record>,
        rejects: &mut Rejects<'_>,
    ) -> Result<()>;
}

/// Rows of a file.
pub struct Rows<'a> {
    /// The column data.
    pub batch: &'a RecordBatch,
    /// The columns to read.
    pub binding: &'a Binding,
    /// The 1-based number of the first row in the file.
    pub first: u64,
    /// All columns of the file.
    pub all: &'a Fields,
}

/// Records of the type `T`, which is a struct or a tuple.
#[derive_where(Clone, Default)]
pub struct Typed<T> {
    shape: Option<Arc<Shape>>,
    record: PhantomData<fn() -> T>,
}

impl<T: Record> Records for Typed<T> {
    type Record = T;

    fn binding(&mut self, columns: &Fields) -> Result<Binding> {
        let shape = self.shape.get_or_insert_with(|| Arc::new(Shape::of::<T>()));
        let binding = Binding::of_record(shape, columns, wanted::<T>().names());
        match &binding {
            Binding::Fields { found, .. } if found.is_empty() => Err(Error::bad_input(format!(
                "no field of {} has a column; {}",
                std::any::type_name::<T>(),
                there_are(columns)
            ))),
            _ => Ok(binding),
        }
    }

    fn rows_at_once(&self, max: usize) -> usize {
        max
    }

    fn batch_records_max(&self) -> usize {
        usize::MAX
    }

    fn append(
        &self,
        rows: &Rows<'_>,
        keep: Option<&BooleanArray>,
        records: &mut Vec<T>,
        rejects: &mut Rejects<'_>,
    ) -> Result<()> {
        let column = Column::of_batch(rows.batch, rows.binding).map_err(|error| misfit(&error, rows.all))?;
        for row in 0..rows.batch.num_rows() {
            if keep.is_some_and(|keep| !keep.value(row)) {
                continue;
            }
            match T::deserialize(At { column: &column, row }) {
                Ok(record) => records.push(record),
                Err(error) if *error.fault() == Fault::Record => {
                    let why = Undecodable(error.to_string());
                    rejects.reject(Some(rows.first + row as u64), &why, shown(&column, row).as_bytes())?;
                }
                Err(error) => return Err(misfit(&error, rows.all)),
            }
        }
        Ok(())
    }
}

/// The error for a file in which no row fits the record type.
#[cold]
fn misfit(error: &ValueError, columns: &Fields) -> Error {
    match error.fault() {
        Fault::Missing(_) => Error::bad_input(format!(
            "{error}; {}. Name the field as the file does (#[serde(rename = \"..\")]), or make it an Option if files may lack it",
            there_are(columns)
        )),
        _ => Error::bad_input(error.to_string()),
    }
}

/// The names of the first columns.
fn there_are(columns: &Fields) -> String {
    let names: Vec<String> =
        columns.iter().take(NAMES_SHOWN).map(|column| format!("'{}'", column.name())).collect();
    let more = if columns.len() > NAMES_SHOWN { " and others" } else { "" };
    format!("there are {}{more}", names.join(", "))
}

/// Keeps rows in columnar form.
#[derive(Clone, Debug, Default)]
pub struct InColumns {
    /// `None` reads all columns.
    pub names: Option<Vec<String>>,
    /// Takes the place of `names`, unless it is empty.
    table: Vec<TableColumn>,
}

/// A column of a table whose files may be older than the column.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TableColumn {
    /// Its name in the files.
    pub name: String,
    /// Whether batches have it. Default: yes.
    pub is_read: bool,
    /// Whether ORC's times and Parquet's INT96 get nanoseconds. Default: microseconds.
    pub has_nanos: bool,
    /// Whether a name in a file may differ in spaces and punctuation, not only in case. Default: yes.
    pub is_loose: bool,
}

impl TableColumn {
    /// A column that is read.
    pub fn new(name: impl Into<String>) -> Self {
        TableColumn { name: name.into(), is_read: true, has_nanos: false, is_loose: true }
    }
}

impl InColumns {
    pub(crate) fn of_table(table: Vec<TableColumn>) -> Self {
        InColumns { names: None, table }
    }

    /// The table's columns that a file has, each with its position there.
    fn present<'a>(&'a self, columns: &'a Fields) -> impl Iterator<Item = (&'a TableColumn, usize)> {
        let is_numbered = are_numbered(columns);
        self.table.iter().enumerate().filter_map(move |(at, own)| {
            // A similar name does not count if it is that of another column.
            let is_own = |column: &usize| {
                let name = columns[*column].name();
                *name == own.name || self.table.iter().all(|other| other.name != *name)
            };
            let by_position = || Some(columns.find(&format!("_col{at}")).filter(|_| is_numbered)?.0);
            let by_name = match own.is_loose {
                true => find_column(&own.name, columns),
                false => columns.find(&own.name).map(|(column, _)| column).or_else(|| {
                    columns.iter().position(|column| column.name().to_lowercase() == own.name.to_lowercase())
                }),
            };
            Some((own, by_name.or_else(by_position).filter(is_own)?))
        })
    }

    /// The columns that are read, of which the file has those in `found`.
    fn completed(&self, batch: &RecordBatch, found: &[BoundField]) -> Result<RecordBatch, ArrowError> {
        let (mut found, rows) = (found.iter().peekable(), batch.num_rows());
        let column = |own: &TableColumn| {
            let array: ArrayRef = match found.next_if(|bound| bound.name == own.name) {
                Some(bound) => batch.column(bound.column).clone(),
                None => Arc::new(NullArray::new(rows)),
            };
            (Field::new(&own.name, array.data_type().clone(), true), array)
        };
        let (fields, arrays): (Vec<_>, Vec<_>) =
            self.table.iter().filter(|own| own.is_read).map(column).unzip();
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options)
    }
}

impl Records for InColumns {
    type Record = ArrowRows;

    fn binding(&mut self, columns: &Fields) -> Result<Binding> {
        if !self.table.is_empty() {
            let read = self.present(columns).filter(|(own, _)| own.is_read);
            return Ok(Binding::of_names(read.map(|(own, column)| (own.name.clone(), column)).collect()));
        }
        let Some(names) = &self.names else { return Ok(Binding::AsIs) };
        let mut found = Vec::with_capacity(names.len());
        for name in names {
            let Some(column) = find_column(name, columns) else {
                return Err(Error::bad_input(format!("there is no column '{name}'; {}", there_are(columns))));
            };
            found.push((name.clone(), column));
        }
        Ok(Binding::of_names(found))
    }

    fn check(&self, columns: &Fields) -> Result<()> {
        if self.table.is_empty() || self.present(columns).next().is_some() {
            return Ok(());
        }
        Err(Error::bad_input(format!(
            "the file has no column of the table, such as '{}'; {}. Name the columns as the file does",
            self.table[0].name,
            there_are(columns)
        )))
    }

    fn in_nanos(&self, columns: &Fields) -> Vec<usize> {
        self.present(columns)
            .filter(|(own, _)| own.is_read && own.has_nanos)
            .map(|(_, column)| column)
            .collect()
    }

    fn rows_at_once(&self, _max: usize) -> usize {
        usize::MAX
    }

    fn batch_records_max(&self) -> usize {
        1
    }

    fn append(
        &self,
        rows: &Rows<'_>,
        keep: Option<&BooleanArray>,
        records: &mut Vec<ArrowRows>,
        _rejects: &mut Rejects<'_>,
    ) -> Result<()> {
        let failed = |error: ArrowError| Error::internal(format!("rows cannot be selected: {error}"));
        let wanted = match rows.binding {
            Binding::Fields { found, .. } if !self.table.is_empty() => {
                self.completed(rows.batch, found).map_err(failed)?
            }
            Binding::Fields { found, .. } => {
                let columns: Vec<usize> = found.iter().map(|bound| bound.column).collect();
                rows.batch.project(&columns).map_err(failed)?
            }
            _ => rows.batch.clone(),
        };
        let wanted = match keep {
            Some(keep) => filter_record_batch(&wanted, keep).map_err(failed)?,
            None => wanted,
        };
        if wanted.num_rows() > 0 {
            records.push(ArrowRows(wanted));
        }
        Ok(())
    }
}
