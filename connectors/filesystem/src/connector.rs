//! `filesystem`: a file, or the files under a folder, as a source, a sink or a lookup table.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use flott_avro::{AvroCodec, AvroFileEncoder};
use flott_connectors::OnBadRecord;
use flott_connectors::files::{Compression, FolderFilter, is_data};
use flott_schema::{Error, ErrorCode, Result};
use flott_types::connector::{Changelog, Lookup, Scan, TableConnector, TableInfo, Write};

use crate::decode::{Decoding, Kind};
use crate::encode::Encoding;
use crate::partitions::Partitions;
use crate::pattern::{self, Glob};
use crate::source;
use crate::target::Target;
use flott_connector_base::options::{Node, OptionSpec, Options, check_metadata};
use flott_formats::avro::Avro;
use flott_formats::{Declared, Format, columnar};

use crate::writing::{Layout, Writing};

const FORMATS: [&str; 10] = [
    "csv",
    "json",
    "parquet",
    "orc",
    "avro",
    "raw",
    "debezium-json",
    "canal-json",
    "maxwell-json",
    "ogg-json",
];

const USUAL_PREFIX: &str = "part";

const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new(
        "path",
        "A file or folder: a local path, or `file://`, `hdfs://`, `s3://`, `gs://` or `abfss://`. Required.",
    ),
    OptionSpec::new("format", "The [format](sql-formats.md) of the files. Required."),
    OptionSpec::new("partition.default-name", "Stands for NULL in the name of a partition's folder.")
        .default(crate::partitions::DEFAULT_NAME),
    OptionSpec::new("compression", "Of text files: `none`, `gzip` or `zstd`. Flott's own."),
    OptionSpec::new("encoding", "Of text files that are read, such as `windows-1252`. Flott's own."),
    OptionSpec::new(
        "infer.sample-size",
        "For [files without a table](sql-files.md): how much is read to infer their columns. Flott's own.",
    )
    .default("1 mb"),
    OptionSpec::new(
        "infer.type.*",
        "For those: the type of a column, in place of the inferred one. Flott's own.",
    ),
    OptionSpec::new("source.monitor-interval", "The scan does not end, and looks for new files this often."),
    OptionSpec::new(
        "source.path.glob",
        "Only files that match this pattern below `path` are read, as in `**/*.csv`. Flott's own.",
    ),
    OptionSpec::new(
        "source.report-statistics",
        "With `NONE`, the planner does not estimate the table from its files.",
    )
    .default("ALL"),
    OptionSpec::new(
        "sink.file-prefix",
        "Begins the names of new files. `INSERT OVERWRITE` and files of changes refuse any other.",
    )
    .default(USUAL_PREFIX),
    OptionSpec::new("scan.dead-letter.path", "A file that gets the bad lines of text files. Flott's own."),
    OptionSpec::new("scan.parallelism", "Tasks that read. Refused for files of changes."),
    OptionSpec::new("parquet.utc-timezone", "Only `true`."),
    OptionSpec::new("parquet.write.int64.timestamp", "Only `true`."),
];

/// The connector `filesystem`.
pub struct Filesystem;

/// The connector for `flott::table::Table`.
pub fn filesystem() -> Arc<dyn TableConnector> {
    Arc::new(Filesystem)
}

#[derive(Clone)]
pub struct Reading {
    pub node: Node,
    pub table: TableInfo,
    pub path: PathBuf,
    pub partitions: Partitions,
    pub folders: FolderFilter,
    pub glob: Option<Glob>,
    pub decoding: Decoding,
    pub interval: Option<Duration>,
    pub reports_statistics: bool,
    /// Whether the query takes rows in any order.
    pub is_unordered: bool,
    /// Whether the query takes its rows for changes.
    pub is_journal: bool,
}

impl Reading {
    pub fn changes(&self) -> Changelog {
        if let Kind::Lines(format) = &self.decoding.kind { format.changelog() } else { Changelog::Append }
    }
}

impl TableConnector for Filesystem {
    fn name(&self) -> &'static str {
        "filesystem"
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        vec![OPTIONS, crate::warehouse::WRITE_OPTIONS]
    }

    fn wants_not_null(&self) -> bool {
        true
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        Ok(Box::new(parse(table)?.0))
    }

    fn write(&self, table: &TableInfo) -> Result<Box<dyn Write>> {
        check_metadata(table, &[])?;
        let (reading, writing) = parse(table)?;
        if reading.glob.is_some() {
            return Err(Error::configuration(format!(
                "a table with '{}' cannot be written",
                pattern::OPTION
            ))
            .with_code(ErrorCode::WrongDirection)
            .with_remedy("remove the option"));
        }
        if reading.decoding.encoding.is_some_and(|name| !name.eq_ignore_ascii_case("utf-8")) {
            return Err(Error::configuration("files are written in UTF-8")
                .with_remedy("remove the option 'encoding'"));
        }
        Ok(Box::new(writing.ok_or_else(|| {
            Error::configuration("the format 'orc' cannot be written")
                .with_code(ErrorCode::WrongDirection)
                .with_remedy("use 'parquet'")
        })?))
    }

    fn lookup(&self, table: &TableInfo) -> Result<Arc<dyn Lookup>> {
        let reading = parse(table)?.0;
        if reading.changes() != Changelog::Append {
            return Err(Error::configuration("files of changes cannot be a lookup table")
                .with_code(ErrorCode::InvalidLookup)
                .with_remedy("use a regular join"));
        }
        Ok(Arc::new(Reading { interval: None, ..reading }))
    }
}

/// A table has the options of both directions, whichever is used.
fn parse(table: &TableInfo) -> Result<(Reading, Option<Writing>)> {
    check_metadata(table, &source::METADATA)?;
    let options = Options::dependent(table, Filesystem.options());
    let partitions = Partitions::new(table, &options)?;
    let format = Declared::new(table, &options, "format", &FORMATS, &partitions.stored)?;
    let (kind, encoding) = match format.name {
        "orc" => (Kind::Orc, None),
        "parquet" => (Kind::Parquet, Some(Encoding::Parquet(Box::new(columnar::parquet_encoder(&options)?)))),
        "avro" => {
            use AvroCodec::*;
            let codecs = [
                ("snappy", Snappy),
                ("deflate", Deflate),
                ("zstandard", Zstandard),
                ("bzip2", Bzip2),
                ("null", Null),
            ];
            let avro = Avro::new(&format)?;
            let kind = Kind::Avro(avro.reader_schema());
            let encoder = AvroFileEncoder::new(avro.schema)
                .codec(options.choice("avro.codec", &codecs)?.unwrap_or(Snappy));
            (kind, Some(Encoding::Avro(encoder, avro.has_local)))
        }
        _ => match Format::new(&format)? {
            Format::Raw(raw) if raw.width.is_some() => {
                return Err(Error::configuration(
                    "in files, the format 'raw' takes a column of STRING or BYTES",
                ));
            }
            format => (Kind::Lines(Box::new(format.clone())), Some(Encoding::Lines(format.encoder(None)?))),
        },
    };
    let is_text = matches!(kind, Kind::Lines(_));
    let codecs = [("none", Compression::None), ("gzip", Compression::Gzip), ("zstd", Compression::Zstd)];
    let mut reading = Reading {
        node: Node::new(table, &options, "scan")?,
        table: table.clone(),
        path: options
            .parsed("path", "a path or URI", |path| (!path.is_empty()).then(|| path.into()))?
            .ok_or_else(|| options.missing("path"))?,
        decoding: Decoding {
            encoding: if is_text { options.text("encoding").map(String::from) } else { None },
            compression: if is_text { options.choice("compression", &codecs)? } else { None },
            on_bad_record: if is_text { format.on_bad_record()? } else { OnBadRecord::Fail },
            ..Decoding::new(kind)
        },
        interval: options.duration("source.monitor-interval")?,
        folders: FolderFilter::default(),
        glob: options.parsed(pattern::OPTION, pattern::WANTED, Glob::parse)?,
        reports_statistics: options
            .choice("source.report-statistics", &[("ALL", true), ("NONE", false)])?
            .unwrap_or(true),
        is_unordered: false,
        is_journal: false,
        partitions,
    };
    if reading.changes() != Changelog::Append {
        reading.node = reading.node.keeping_order("scan")?;
    }
    let target = Target::new(&reading.path, reading.partitions.clone(), None, &options)?;
    // Compaction takes the first dot of a name for its suffix.
    let is_plain = |text: &&str| is_data(text) && !text.is_empty() && !text.contains(['/', '\\', '.']);
    let wanted = "a name such as 'orders', without a dot, a slash or a leading _";
    let prefix = options.parsed("sink.file-prefix", wanted, |text| Some(text).filter(is_plain))?;
    let writing = |encoding| {
        let layout = Layout {
            encoding,
            prefix: prefix.filter(|prefix| *prefix != USUAL_PREFIX).map(String::from),
            suffix: format!(".{}", format.name.rsplit('-').next().unwrap_or(format.name)),
            compression: reading.decoding.compression.unwrap_or_default(),
            changelog: reading.changes(),
        };
        Writing::new(table, &options, target.clone(), layout)
    };
    let writing = encoding.map(writing).transpose()?;
    if writing.is_none() {
        crate::policy::Policy::new(table, &options, &target)?;
    }
    // They come with the hints of a query, after its table was inferred.
    options.text("infer.sample-size");
    options.text("infer.type.*");
    options.under("infer.type.");
    options.finish()?;
    Ok((reading, writing))
}
