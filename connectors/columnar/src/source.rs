//! The source for columnar files.

use std::ops::RangeBounds;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use derive_where::derive_where;
use flott_connectors::OnBadRecord;
use flott_connectors::files::{
    BlockFiles, BlockFormat, BlockReader, FileEnumerator, FileSplit, FolderFilter,
};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::source::{Boundedness, Source};
use flott_schema::Result;

use crate::decoder::ColumnDecoder;
use crate::filter::{Filter, Scalar};
use crate::open::Kind;
use crate::query::Sieve;
use crate::records::{InColumns, Records, TableColumn};

/// Reads a columnar file of format `K`, or all files under a directory, into records `R`.
///
/// Directories are read recursively in path order, skipping names that start with `.` or `_`. Large files are
/// split across tasks by block (row group or stripe).
#[derive_where(Clone; K: Kind, R: Records)]
pub struct ColumnFiles<K, R> {
    files: BlockFiles<ColumnFormat<K, R>>,
}

/// Settings of a columnar format.
#[derive(Clone, Debug)]
pub struct ColumnFormat<K, R> {
    kind: K,
    records: R,
    filters: Vec<Filter>,
    sieve: Option<Arc<Sieve>>,
}

impl<K: Kind, R: Records> BlockFormat for ColumnFormat<K, R> {
    type Record = R::Record;
    type Decoder = ColumnDecoder<K, R>;

    fn decoder(&self) -> Result<ColumnDecoder<K, R>> {
        Ok(ColumnDecoder::new(
            self.kind.clone(),
            self.records.clone(),
            self.filters.clone(),
            self.sieve.clone(),
        ))
    }
}

impl<K: Kind, R: Records> ColumnFiles<K, R> {
    pub(crate) fn with_kind(path: impl Into<PathBuf>, kind: K, records: R) -> Self {
        let format = ColumnFormat { kind, records, filters: Vec::new(), sieve: None };
        ColumnFiles { files: BlockFiles::with_format(path, format) }
    }

    /// Reads only rows whose value in `column` is in `range`; null never matches. Statistics are used to skip
    /// blocks without matches. With several filters, a row must match all.
    ///
    /// ```
    /// # use flott_columnar::ParquetFiles;
    /// let days = ParquetFiles::<(u64, f64)>::new("orders").filter("day", "2024-01-01"..="2024-01-31").filter("price", 100..);
    /// ```
    pub fn filter<V: Into<Scalar> + Clone>(mut self, column: &str, range: impl RangeBounds<V>) -> Self {
        let low = range.start_bound().cloned().map(Into::into);
        let high = range.end_bound().cloned().map(Into::into);
        self.files = self.files.map_format(|mut format| {
            format.filters.push(Filter::new(column, low, high));
            format
        });
        self
    }

    /// Opens only these folders below the path.
    pub fn folders(mut self, filter: FolderFilter) -> Self {
        self.files = self.files.folders(filter);
        self
    }

    /// Approximate split size; a block is never split. Default: 32 MiB.
    pub fn split_bytes(mut self, bytes: u64) -> Self {
        self.files = self.files.split_bytes(bytes);
        self
    }

    /// How to handle rows that do not fit the record type: null without an `Option`, or numeric overflow. A
    /// corrupt file or a missing column is always an error. Default: fail.
    pub fn on_bad_record(mut self, policy: OnBadRecord) -> Self {
        self.files = self.files.on_bad_record(policy);
        self
    }

    /// Makes the source unbounded: lists the path every `interval` and reads new files. Move files into the
    /// directory once complete, or write them under a hidden name first.
    pub fn monitor_continuously(mut self, interval: Duration) -> Self {
        self.files = self.files.monitor_continuously(interval);
        self
    }
}

impl<K: Kind> ColumnFiles<K, InColumns> {
    /// Reads only these columns, in this order. Default: all.
    pub fn columns<S: Into<String>>(mut self, names: impl IntoIterator<Item = S>) -> Self {
        let names = names.into_iter().map(Into::into).collect();
        self.files = self.files.map_format(|mut format| {
            format.records = InColumns::default();
            format.records.names = Some(names);
            format
        });
        self
    }

    /// Like `columns`, but one that a file lacks has the type `Null`. A file that has none of them is refused.
    pub fn table(mut self, columns: impl IntoIterator<Item = TableColumn>) -> Self {
        let records = InColumns::of_table(columns.into_iter().collect());
        self.files = self.files.map_format(|format| ColumnFormat { records, ..format });
        self
    }

    /// For the columns of a `table`, in place of filters: may leave out rows that a query does not need, and may give
    /// strings and bytes as views.
    #[doc(hidden)]
    pub fn for_query(mut self, sieve: Arc<Sieve>) -> Self {
        self.files = self.files.map_format(|format| ColumnFormat { sieve: Some(sieve), ..format });
        self
    }
}

impl<K: Kind, R: Records> Source for ColumnFiles<K, R> {
    type Record = R::Record;
    type Split = FileSplit;
    type Enumerator = FileEnumerator;
    type Reader = BlockReader<ColumnDecoder<K, R>>;

    fn boundedness(&self) -> Boundedness {
        self.files.boundedness()
    }

    fn check(&self) -> Result<()> {
        self.files.check()
    }

    fn enumerator(&self, parallelism: u32) -> Result<FileEnumerator> {
        self.files.enumerator(parallelism)
    }

    fn reader(&self, ctx: &OperatorContext) -> Result<Self::Reader> {
        self.files.reader(ctx)
    }
}
