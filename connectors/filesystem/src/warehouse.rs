//! Tables whose partitions are kept in a metastore, read and written by the file source and sink.

use std::sync::Arc;
use std::time::Duration;

use flott_connector_base::columns::Rows;
use flott_connector_base::options::OptionSpec;
use flott_connectors::files::Compression;
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;
use flott_types::{Column, ZoneId};

pub use crate::policy::PartitionTime;
pub use crate::table::Table;

/// Stands for null in the names of Hive's partitions.
pub const HIVE_NULL: &str = "__HIVE_DEFAULT_PARTITION__";

/// What [`Table::write`] reads from its options.
pub const WRITE_OPTIONS: &[OptionSpec] = &[
    OptionSpec::new("sink.parallelism", "Tasks that write. Files of changes take only 1."),
    OptionSpec::new("sink.file-suffix", "Ends the names of new files, such as `.txt`."),
    OptionSpec::new("sink.rolling-policy.file-size", "A file ends at this size.").default("128 mb"),
    OptionSpec::new("sink.rolling-policy.rollover-interval", "A file ends at this age.").default("30 min"),
    OptionSpec::new("sink.rolling-policy.inactivity-interval", "A file ends after this time without rows.")
        .default("30 min"),
    OptionSpec::ignored("sink.rolling-policy.check-interval"),
    OptionSpec::ignored("sink.shuffle-by-partition.enable"),
    OptionSpec::new(
        "sink.partition-commit.policy.kind",
        "`success-file`. For Hive: `metastore`, or `metastore,success-file`.",
    ),
    OptionSpec::new("sink.partition-commit.trigger", "`process-time` or `partition-time`.")
        .default("process-time"),
    OptionSpec::new("sink.partition-commit.delay", "Time from a partition's time to its commit.")
        .default("0 s"),
    OptionSpec::new("sink.partition-commit.watermark-time-zone", "The zone of partition times.")
        .default("UTC"),
    OptionSpec::new("sink.partition-commit.success-file.name", "The success file.").default("_SUCCESS"),
    OptionSpec::new("partition.time-extractor.kind", "Only `default`."),
    OptionSpec::new(
        "partition.time-extractor.timestamp-pattern",
        "A partition's time, as in `$dt $hr:00:00`.",
    ),
    OptionSpec::new("partition.time-extractor.timestamp-formatter", "Its form, as in `yyyyMMdd`."),
    OptionSpec::new("auto-compaction", "Whether small files are merged before they appear.").default("false"),
    OptionSpec::new("compaction.file-size", "The size of merged files. By default that of rolled files."),
    OptionSpec::new(
        "compaction.parallelism",
        "Merges at once, at most 16. They run on threads of the task that commits.",
    )
    .default("4"),
    OptionSpec::new("compaction.small-files.avg-size", "A job that ends merges files that average less.")
        .default("16 mb"),
    OptionSpec::new(
        "compaction.max-delay",
        "How long small files wait for those of later checkpoints. Flott's own.",
    )
    .default("0 s"),
    OptionSpec::new("parquet.compression", "The codec of Parquet files.").default("snappy"),
    OptionSpec::new("parquet.block.size", "The size of a row group.").default("64 mb"),
];

/// A partition's value for each column of `partitioned_by`, unescaped. `None` is null.
pub type Values = [Option<String>];

/// The metastore's side of one table. Calls that ask a server may block; they never run on a slot or in the planner.
pub trait Warehouse: Send + Sync {
    /// The partitions that `is_wanted` accepts, in the order to read them. An unpartitioned table has one, without values.
    fn partitions(&self, is_wanted: &dyn Fn(&Values) -> bool) -> Result<Vec<Partition>>;

    /// The format with this description. Asks no server.
    fn format(&self, description: &str) -> Result<FileFormat>;

    /// The folder of a partition that is about to get files, or `None` if the metastore lacks it. Must refuse one with
    /// another format than the table's.
    fn locate(&self, values: &Values) -> Result<Option<String>>;

    /// Adds a partition whose files are visible, unless it exists. May be repeated. Errors of the kind `Io` are retried.
    /// Like `locate`, it is also called for an unpartitioned table.
    fn commit(&self, values: &Values, location: &str) -> Result<()>;

    /// Whether the metastore has a partition.
    fn has(&self, values: &Values) -> Result<bool> {
        Ok(self.locate(values)?.is_some())
    }

    /// The table's folder, where scans complete the commit of a killed job. Asks no server.
    fn location(&self) -> Option<String> {
        None
    }
}

/// A folder of files in one format. A missing folder is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Partition {
    pub values: Vec<Option<String>>,
    /// A path or URI.
    pub location: String,
    /// For [`Warehouse::format`]. Snapshots store it, so later versions must understand it.
    pub format: String,
}

impl Partition {
    pub fn new(values: Vec<Option<String>>, location: String, format: String) -> Self {
        Partition { values, location, format }
    }
}

/// Columns of Parquet and ORC match by name, ignoring case. ORC's `_col0`, `_col1` match by position.
#[derive(Clone)]
#[non_exhaustive]
pub enum FileFormat {
    /// Files are written with this compression, and read with the one in their names.
    Text(Arc<dyn TextFormat>, Compression),
    /// Timestamps are INT96, converted from this zone to UTC. A file that names its writer's zone is read in that.
    Parquet(ZoneId),
    /// Cannot be written.
    Orc,
}

/// A format with a row per line. `columns` are the table's without those of partitions; unread ones have the type `NULL`.
pub trait TextFormat: Send + Sync {
    fn decoder(&self, columns: &[Column]) -> Box<dyn TextDecoder>;

    /// Appends a line for each row, after any header if `first_of_file`. The batch may be empty.
    fn encode(
        &self,
        columns: &[Column],
        batch: &ChangeBatch,
        first_of_file: bool,
        out: &mut Vec<u8>,
    ) -> Result<()>;

    /// The lines to skip at the start of each file.
    fn header_lines(&self) -> usize {
        0
    }
}

pub trait TextDecoder {
    /// Fills `rows.row.children` and closes the row. `line` has no line end. An error makes it a bad record.
    fn decode(&mut self, line: &[u8], rows: &mut Rows) -> Result<(), String>;
}

/// How a scan goes on after the rows that exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Follow {
    No,
    /// Reads each partition when it appears, and what is added to the latest ones. For an unpartitioned table, the same as `Files`.
    Partitions(Duration),
    /// Reads every file that appears in any partition, also one that replaces another.
    Files(Duration),
}
