//! Changes become rows of columns here: a batch for each table, with kinds, metadata and bad rows.

use std::fmt;
use std::sync::Arc;

use flott_connector_base::columns::{BATCH_BYTES, Builder, Rows};
use flott_connectors::bad_record::{BadRecords, Place, Undecodable};
use flott_dataflow::columnar::{ChangeBatch, ROWS_MAX, RowKind};
use flott_dataflow::context::OperatorMetrics;
use flott_schema::{Error, ErrorCode, Result};
use flott_types::{Column, Type};

use crate::digest::Sum;
use crate::{Event, Table};

/// The server's table that a change belongs to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Origin {
    pub database: String,
    /// `None` where tables lie directly in a database.
    pub schema: Option<String>,
    pub table: String,
    /// Counts the changes of the table's columns that the capture has seen.
    pub version: u32,
}

impl Origin {
    pub fn new(database: &str, schema: Option<&str>, table: &str, version: u32) -> Self {
        Origin { database: database.into(), schema: schema.map(Into::into), table: table.into(), version }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "'{}.{}'", self.schema.as_ref().unwrap_or(&self.database), self.table)
    }
}

/// A change of one row. `R` is the database's own form of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowChange<R> {
    /// A row of the snapshot.
    Read(R),
    Insert(R),
    /// The declared key is the same. Upserts need no old row.
    Update(Option<R>, R),
    /// An update of the declared key, from the old row to the new.
    Move(R, R),
    Delete(R),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Metadata {
    Database,
    Schema,
    Table,
    Time,
    Kind,
}

impl Metadata {
    pub const KEYS: [(&str, Metadata); 5] = [
        ("database_name", Metadata::Database),
        ("schema_name", Metadata::Schema),
        ("table_name", Metadata::Table),
        ("op_ts", Metadata::Time),
        ("row_kind", Metadata::Kind),
    ];

    pub fn key(self) -> &'static str {
        Self::KEYS.iter().find(|(_, own)| *own == self).map_or("", |(key, _)| key)
    }

    pub fn of(column: &Column) -> Result<(Metadata, Type)> {
        let kind = Self::KEYS.iter().find(|(key, _)| *key == column.name).map(|(_, kind)| *kind);
        let wanted = match (kind, &column.ty) {
            (Some(Metadata::Time), Type::Timestamp(_) | Type::TimestampLtz(_) | Type::BigInt) => None,
            (Some(Metadata::Time), _) => Some("TIMESTAMP_LTZ(3)"),
            (_, ty) => (*ty != Type::String).then_some("STRING"),
        };
        match (kind, wanted) {
            (Some(kind), None) => Ok((kind, column.ty.clone())),
            _ => {
                Err(Error::configuration(format!("the metadata '{}' cannot be a {}", column.name, column.ty))
                    .with_code(ErrorCode::MetadataType)
                    .about(&column.name)
                    .with_remedy(format!("declare it as {}", wanted.unwrap_or_default())))
            }
        }
    }
}

/// The rows that a thread has decoded and not yet sent. Both rows of an update are always in one batch.
pub struct Batches {
    tables: Vec<(Table, Rows, BadRecords)>,
    batch_rows: usize,
    rows: usize,
    bytes: usize,
    is_full: bool,
    /// For each table, if digests are kept.
    sums: Vec<Option<Sum>>,
}

impl Batches {
    pub(crate) fn new(tables: &[Table], batch_rows: usize, metrics: &Arc<OperatorMetrics>) -> Self {
        let open = |table: &Table| {
            let mut rows = Rows::new(&table.columns);
            rows.metadata = table.metadata.iter().map(|(_, ty)| Builder::new(ty)).collect();
            (table.clone(), rows, BadRecords::new(table.on_bad_row.clone(), metrics.clone()))
        };
        let batch_rows = batch_rows.min(ROWS_MAX / 2);
        let tables = tables.iter().map(open).collect();
        Batches { tables, batch_rows, rows: 0, bytes: 0, is_full: false, sums: Vec::new() }
    }

    /// Keeps the digests of the tables that have one.
    #[doc(hidden)]
    #[must_use]
    pub fn with_digests(mut self) -> Self {
        self.sums = self.tables.iter().map(|one| one.0.digest_signature().map(|_| Sum::default())).collect();
        self
    }

    /// For rows that are not sent: bad ones are dropped, and not counted.
    #[doc(hidden)]
    #[must_use]
    pub fn for_trial(mut self) -> Self {
        for (.., bad_rows) in &mut self.tables {
            *bad_rows = BadRecords::new(flott_connectors::OnBadRecord::SkipAndCount, Arc::default());
        }
        self
    }

    /// What the rows that were [taken](Self::take) since the last call add to each table's digest.
    #[doc(hidden)]
    pub fn take_digests(&mut self) -> Vec<u64> {
        self.sums.iter_mut().map(|sum| sum.as_mut().map_or(0, |sum| std::mem::take(&mut sum.value))).collect()
    }

    /// Keeps the rows that `push` adds to a table out of its digest.
    #[doc(hidden)]
    pub fn undigested(&mut self, table: usize, push: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        let first = self.tables[table].1.len();
        push(self)?;
        if let Some(Some(sum)) = self.sums.get_mut(table) {
            sum.left_out.push(first..self.tables[table].1.len());
        }
        Ok(())
    }

    /// Adds a change to the table at this position. `time_ms` is its commit; 0 in the snapshot. `bytes` is about its size.
    ///
    /// `decode` appends at most one value to each column; the others become null. If it fails with the kind `BadInput`, the
    /// row is a bad one, and the other row of an update becomes an insert or a delete.
    #[inline]
    pub fn push<R>(
        &mut self,
        table: usize,
        origin: &Origin,
        time_ms: i64,
        bytes: usize,
        change: RowChange<R>,
        mut decode: impl FnMut(R, &mut [Builder]) -> Result<()>,
    ) -> Result<()> {
        self.add(table, origin, time_ms, bytes, change, |row, rows, _| decode(row, &mut rows.row.children))
    }

    /// The same, but a bad row may be decoded again, with only the columns that `decode` is told. A pipeline deletes by key,
    /// so an old value that no longer fits its column must not lose a delete.
    #[doc(hidden)]
    #[inline]
    pub fn push_or_key<R: Copy>(
        &mut self,
        table: usize,
        origin: &Origin,
        time_ms: i64,
        bytes: usize,
        change: RowChange<R>,
        mut decode: impl FnMut(R, &mut [Builder], Option<&[usize]>) -> Result<()>,
    ) -> Result<()> {
        self.add(table, origin, time_ms, bytes, change, |row, rows, key| {
            match decode(row, &mut rows.row.children, None) {
                Err(error) if key.is_some() && error.kind() == flott_schema::ErrorKind::BadInput => {
                    rows.truncate(rows.len());
                    decode(row, &mut rows.row.children, key)
                }
                decoded => decoded,
            }
        })
    }

    /// `decode` also gets the table's key, if that would be enough of the row.
    #[inline]
    fn add<R>(
        &mut self,
        table: usize,
        origin: &Origin,
        time_ms: i64,
        bytes: usize,
        change: RowChange<R>,
        mut decode: impl FnMut(R, &mut Rows, Option<&[usize]>) -> Result<()>,
    ) -> Result<()> {
        let (table, rows, bad_rows) = &mut self.tables[table];
        let (first, skipped) = (rows.len(), table.skipped);
        let (old, new, is_update) = match change {
            RowChange::Insert(_) if skipped.inserts => return Ok(()),
            RowChange::Update(..) if skipped.updates => return Ok(()),
            RowChange::Delete(_) if skipped.deletes => return Ok(()),
            RowChange::Read(row) | RowChange::Insert(row) => (None, Some(row), false),
            RowChange::Update(old, new) => (old, Some(new), true),
            RowChange::Move(old, new) => {
                ((!skipped.deletes).then_some(old), (!skipped.inserts).then_some(new), false)
            }
            RowChange::Delete(row) => (Some(row), None, false),
        };
        let mut add = |row: Option<R>, kind: RowKind, rows: &mut Rows| -> Result<bool> {
            let Some(row) = row else { return Ok(false) };
            let is_key_enough =
                kind == RowKind::Delete && !is_update && table.is_upsert && table.follower.is_some();
            match decode(row, rows, is_key_enough.then_some(&table.primary_key)) {
                Ok(()) => {
                    rows.row.close();
                    rows.kinds.push(kind);
                    Ok(true)
                }
                Err(error) => {
                    rows.truncate(rows.len());
                    reject(error, table, origin, bad_rows).map(|()| false)
                }
            }
        };
        if is_update && (table.is_upsert || old.is_none()) {
            if !add(new, RowKind::UpdateAfter, rows)? {
                add(old, RowKind::Delete, rows)?;
            }
        } else if add(old, RowKind::Delete, rows)? & add(new, RowKind::Insert, rows)? && is_update {
            rows.kinds[first..].copy_from_slice(&[RowKind::UpdateBefore, RowKind::UpdateAfter]);
        }
        if let Some(follower) = &table.follower {
            follower.note_commit(time_ms);
        }
        if !table.metadata.is_empty() {
            add_metadata(table, rows, first, origin, time_ms);
        }
        if table.is_append_only {
            rows.kinds[first..].fill(RowKind::Insert);
        }
        self.rows += rows.len() - first;
        self.bytes += bytes;
        self.is_full |= rows.len() + 1 >= self.batch_rows || self.bytes >= BATCH_BYTES;
        Ok(())
    }

    /// Decodes a row for the table at this position, only to see whether that fails.
    pub fn try_row(&mut self, table: usize, decode: impl FnOnce(&mut [Builder]) -> Result<()>) -> Result<()> {
        let rows = &mut self.tables[table].1;
        let decoded = decode(&mut rows.row.children);
        rows.truncate(rows.len());
        decoded
    }

    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// Whether they should be sent before the next change.
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Whether they should be sent at a commit, since the next transaction may not fit.
    #[doc(hidden)]
    pub fn is_half_full(&self) -> bool {
        self.rows >= self.batch_rows / 2 || self.bytes >= BATCH_BYTES / 2
    }

    /// Takes the rows, for [`Output::send`](crate::Output::send).
    pub fn take(&mut self) -> Result<Vec<(u32, ChangeBatch)>> {
        (self.rows, self.bytes, self.is_full) = (0, 0, false);
        let mut batches = Vec::new();
        for ((declared, rows, bad_rows), table) in self.tables.iter_mut().zip(0..) {
            bad_rows.flush()?;
            if !rows.is_empty() {
                let finished = rows.finish()?.batches(ROWS_MAX)?;
                if let Some(Some(sum)) = self.sums.get_mut(table as usize) {
                    sum.add(
                        &declared.columns,
                        &Vec::from_iter(declared.digested()),
                        declared.is_upsert,
                        &finished,
                    )?;
                }
                batches.extend(finished.into_iter().map(|batch| (table, batch)));
            }
        }
        Ok(batches)
    }
}

#[cold]
fn reject(error: Error, scan: &Table, origin: &Origin, bad_rows: &mut BadRecords) -> Result<()> {
    // The row may be older than a change of its column's type. If it is still there, the snapshot names it.
    let doubt = || Event::Doubt("a value in the log does not fit its column".into());
    if error.kind() == flott_schema::ErrorKind::BadInput && scan.report(doubt) {
        return Ok(());
    }
    let table = format!("table {origin}");
    match error.kind() {
        flott_schema::ErrorKind::BadInput if bad_rows.fails() => {
            Err(Error::bad_input(format!("{table}: {}", error.message()))
                .with_remedy("declare another type, or set 'scan.skip-bad-rows' or 'scan.dead-letter.path'"))
        }
        flott_schema::ErrorKind::BadInput => {
            let place = Place { origin: &table, line: None, offset: None };
            bad_rows.reject(place, &Undecodable(error.message().into()), &[])
        }
        _ => Err(error.at(table)),
    }
}

fn add_metadata(table: &Table, rows: &mut Rows, first: usize, origin: &Origin, time_ms: i64) {
    for ((metadata, _), column) in table.metadata.iter().zip(&mut rows.metadata) {
        for kind in &rows.kinds[first..] {
            match (metadata, &origin.schema) {
                (Metadata::Database, _) => column.text(&origin.database),
                (Metadata::Schema, Some(schema)) => column.text(schema),
                (Metadata::Schema, None) => column.null(),
                (Metadata::Table, _) => column.text(&origin.table),
                (Metadata::Time, _) => {
                    column.instant_ms(time_ms, table.zone).unwrap_or_else(|| column.null())
                }
                (Metadata::Kind, _) => column.text(match kind {
                    RowKind::Insert => "+I",
                    RowKind::UpdateBefore => "-U",
                    RowKind::UpdateAfter => "+U",
                    RowKind::Delete => "-D",
                }),
            }
        }
    }
}
