//! Writes batches through the file sink, with a bucket per partition.

use std::path::Path;

use arrow_array::ArrayRef;
use flott_connector_base::options::Options;
use flott_connectors::files::Compression;
use flott_dataflow::api::ChangeStream;
use flott_dataflow::batch::Batch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::sink::{Async, GlobalCommitter, OnThreads, Sink};
use flott_formats::columnar::parquet_encoder;
use flott_schema::{Error, Result};
use flott_types::connector::{Changelog, Write};

use crate::commit::{Prepared, Publishing, Renaming};
use crate::encode::Encoding;
use crate::partitions::Partitions;
use crate::table::Table;
use crate::target::Target;
use crate::warehouse::{FileFormat, HIVE_NULL};
use crate::whole;
use crate::writer::{Input, TellSignals, Writer};
use crate::writing::{Layout, Overwrite, Writing};

const RENAME_THREADS: usize = 4;

impl Writing {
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
        let layout = Layout {
            encoding,
            prefix: None,
            suffix: suffix.into(),
            compression,
            changelog: Changelog::Append,
        };
        let mut writing = Writing::new(&table.info, options, target, layout)?;
        writing.merger.hive_zone = zone;
        Ok(writing)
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
            return Err(Error::user("files of changes cannot be overwritten")
                .with_remedy("use a format of rows, such as 'json'"));
        }
        if self.has_prefix {
            return Err(Error::user("INSERT OVERWRITE names its files itself")
                .with_remedy("remove 'sink.file-prefix'"));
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
