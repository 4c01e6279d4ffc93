//! Writes batches through the file sink, with a bucket per partition.

use std::path::Path;
use std::time::Duration;

use arrow_array::ArrayRef;
use flott_connector_base::options::{Node, Options};
use flott_connectors::file_sink::{Buckets, FileSink};
use flott_connectors::files::Compression;
use flott_dataflow::api::{ChangeStream, DataStream};
use flott_dataflow::batch::{Batch, Record};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::sink::{Async, GlobalCommitter, OnThreads, Sink};
use flott_formats::columnar::parquet_encoder;
use flott_formats::columns::picked;
use flott_schema::{Error, Result};
use flott_types::connector::{Changelog, TableInfo, Write};

use crate::commit::{Prepared, Publishing, Renaming};
use crate::compaction::{Compaction, Merger};
use crate::encode::{Encoding, Part, PartEncoder};
use crate::partitions::Partitions;
use crate::policy::Policy;
use crate::target::Target;
use crate::warehouse::{FileFormat, HIVE_NULL, Table};
use crate::whole::{self, Overwrite};
use crate::writer::{Input, TellSignals, Writer};

const RENAME_THREADS: usize = 4;

/// What a table's files look like.
pub struct Layout {
    pub encoding: Encoding,
    pub suffix: String,
    pub compression: Compression,
    pub changelog: Changelog,
}

#[derive(Clone)]
pub struct Writing {
    pub node: Node,
    pub changelog: Changelog,
    pub files: FileSink<Part, PartEncoder>,
    pub target: Target,
    pub policy: Option<Policy>,
    pub compaction: Option<Compaction>,
    pub merger: Merger,
    pub suffix: String,
    pub overwrite: Option<Overwrite>,
    pub is_bounded: bool,
}

impl Writing {
    pub fn new(table: &TableInfo, options: &Options<'_>, target: Target, layout: Layout) -> Result<Self> {
        let Layout { encoding, suffix, compression, changelog } = layout;
        let encoder = PartEncoder(encoding, picked(&table.columns, &target.partitions.stored));
        let interval = |name: &str| -> Result<Duration> {
            Ok(options
                .duration(&format!("sink.rolling-policy.{name}-interval"))?
                .unwrap_or(Duration::from_secs(30 * 60)))
        };
        // Files roll on their deadlines, without periodic checks.
        interval("check")?;
        // It changes the number and size of files, but no row.
        options.flag("sink.shuffle-by-partition.enable")?;
        let file_bytes = options.bytes("sink.rolling-policy.file-size")?.unwrap_or(128 << 20);
        let is_flat = target.partitions.columns.is_empty();
        let files = FileSink::new(&target.root, encoder.clone(), &suffix)
            .buckets(if is_flat { Buckets::None } else { Buckets::by(|part: &Part| part.0.clone()) })
            .compression(compression)
            .roll_at_bytes(file_bytes)
            .roll_after(interval("rollover")?)
            .roll_after_inactivity(interval("inactivity")?);
        let node = Node::new(table, options, "sink")?;
        let merger = Merger::new(table, options, encoder, compression, &suffix)?;
        Ok(Writing {
            node: if changelog == Changelog::Append { node } else { node.keeping_order("sink")? },
            changelog,
            files,
            policy: Policy::new(table, options, &target)?,
            target,
            compaction: Compaction::new(options, file_bytes, changelog != Changelog::Append)?,
            merger,
            suffix,
            overwrite: None,
            is_bounded: false,
        })
    }

    pub fn of_warehouse(
        table: &Table,
        options: &Options<'_>,
        location: &str,
        format: FileFormat,
    ) -> Result<Self> {
        let partitions = Partitions::with_default(&table.info, HIVE_NULL)?;
        let target = Target::new(Path::new(location), partitions, Some(table.warehouse.clone()), options)?;
        let parquet = parquet_encoder(options)?;
        let (encoding, suffix, compression, zone) = match format {
            FileFormat::Text(text, compression) => (Encoding::Text(text), "", compression, None),
            FileFormat::Parquet(zone) => (
                Encoding::Parquet(Box::new(parquet.for_hive(zone))),
                ".parquet",
                Compression::None,
                Some(zone),
            ),
            FileFormat::Orc => {
                return Err(Error::configuration("ORC cannot be written; store the table as PARQUET"));
            }
        };
        let layout = Layout { encoding, suffix: suffix.into(), compression, changelog: Changelog::Append };
        let mut writing = Writing::new(&table.info, options, target, layout)?;
        writing.merger.hive_zone = zone;
        Ok(writing)
    }

    /// With equal parallelism, each writer sees the watermarks of its own rows.
    pub fn place<T: Record>(&self, stream: DataStream<T>, uid: &str, name: &str) -> DataStream<T> {
        self.node.before_sink(stream.uid(&format!("{uid}/{name}")))
    }

    fn build_rolling(&self, input: ChangeStream, uid: &str) -> Result<()> {
        let mut input =
            self.place(input.to_records(|batch| Ok(Batch::of(vec![Input::Rows(batch)]))), uid, "rows");
        let tells_time = self.policy.as_ref().is_some_and(|policy| policy.by_watermark);
        if tells_time || self.compaction.is_some_and(|compaction| compaction.delay_ms > 0) {
            input = self.place(
                input.transform("Partition Time", move |_| Ok(TellSignals { tells_time })),
                uid,
                "time",
            );
        }
        self.node.sink(input.sink_to(self.clone(), &self.node.name), uid);
        Ok(())
    }
}

impl Write for Writing {
    fn changelog(&self) -> Changelog {
        self.changelog
    }

    fn build(&self, input: ChangeStream, uid: &str) -> Result<()> {
        if self.overwrite.is_some() { self.build_bounded(input, uid) } else { self.build_rolling(input, uid) }
    }

    fn build_bounded(&self, input: ChangeStream, uid: &str) -> Result<()> {
        let bounded = Writing { is_bounded: true, ..self.clone() };
        if self.overwrite.is_some() || self.target.warehouse.is_some() {
            whole::build(bounded, input, uid);
            return Ok(());
        }
        bounded.build_rolling(input, uid)
    }

    fn overwriting(&self, fixed: &[Option<ArrayRef>]) -> Result<Box<dyn Write>> {
        if self.changelog != Changelog::Append {
            return Err(Error::user(
                "files of changes cannot be overwritten; use a format of rows, such as 'json'",
            ));
        }
        let fixed: Option<Vec<ArrayRef>> = fixed.iter().cloned().collect();
        let fixed = fixed.filter(|values| values.len() == self.target.partitions.columns.len());
        let always = fixed.map(|values| self.target.partitions.folder(&values)).transpose()?;
        Ok(Box::new(Writing { overwrite: Some(Overwrite { always }), ..self.clone() }))
    }
}

impl Sink<Input> for Writing {
    type Committable = Prepared;
    type Writer = Writer;
    type Committer = Async<OnThreads<Renaming>>;

    fn check(&self) -> Result<()> {
        self.files.check()
    }

    fn writer(&self, ctx: &OperatorContext) -> Result<Writer> {
        Writer::new(self, ctx, Vec::new())
    }

    fn restore_writer(&self, ctx: &OperatorContext, state: Vec<Vec<u8>>) -> Result<Writer> {
        Writer::new(self, ctx, state)
    }

    fn committer(&self, _ctx: &OperatorContext) -> Result<Self::Committer> {
        Ok(Async::new(OnThreads::new(Renaming, RENAME_THREADS)))
    }

    fn global_committer(&self) -> Option<Box<dyn GlobalCommitter<Committable = Prepared>>> {
        if self.policy.is_none() && self.compaction.is_none() && self.target.warehouse.is_none() {
            return None;
        }
        let (target, merger) = (self.target.clone(), self.merger.clone().into());
        Some(Box::new(Async::new(OnThreads::new(
            Publishing { target, merger, pending: Default::default() },
            1,
        ))))
    }
}
