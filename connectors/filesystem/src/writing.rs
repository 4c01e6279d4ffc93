//! The settings of a sink, which its writers and committers share.

use std::time::Duration;

use flott_connector_base::options::{Node, Options};
use flott_connectors::file_sink::{Buckets, FileCommittable, FileSink};
use flott_connectors::files::Compression;
use flott_dataflow::api::DataStream;
use flott_dataflow::batch::Record;
use flott_formats::columns::picked;
use flott_schema::{Error, Result};
use flott_types::connector::{Changelog, TableInfo};

use crate::compaction::{Compaction, Merger, Rule, Written};
use crate::encode::{Encoding, Part, PartEncoder};
use crate::policy::Policy;
use crate::target::Target;

#[derive(Clone)]
pub struct Overwrite {
    /// The folder that is replaced even by no rows.
    pub always: Option<String>,
}

/// What a table's files look like.
pub struct Layout {
    pub encoding: Encoding,
    pub prefix: Option<String>,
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
    pub has_prefix: bool,
    pub suffix: String,
    pub overwrite: Option<Overwrite>,
    pub is_bounded: bool,
}

impl Writing {
    pub fn new(table: &TableInfo, options: &Options<'_>, target: Target, layout: Layout) -> Result<Self> {
        let Layout { encoding, prefix, suffix, compression, changelog } = layout;
        if prefix.is_some() && changelog != Changelog::Append {
            return Err(Error::configuration(
                "files of changes are read in the order of their names, so they take no prefix",
            )
            .with_remedy("remove 'sink.file-prefix'"));
        }
        let plain = |text: &str| (!text.contains(['/', '\\'])).then(|| text.to_string());
        let suffix = options
            .parsed("sink.file-suffix", "the end of a file's name, such as '.txt'", plain)?
            .unwrap_or(suffix);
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
        let files = prefix.iter().fold(files, |files, prefix| files.prefix(prefix));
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
            has_prefix: prefix.is_some(),
            suffix,
            overwrite: None,
            is_bounded: false,
        })
    }

    /// With equal parallelism, each writer sees the watermarks of its own rows.
    pub fn place<T: Record>(&self, stream: DataStream<T>, uid: &str, name: &str) -> DataStream<T> {
        self.node.before_sink(stream.uid(&format!("{uid}/{name}")))
    }
}

impl Writing {
    pub fn written(&self, file: FileCommittable, bytes: u64) -> Written {
        let Some(Compaction { file_bytes, average_bytes, is_ordered, .. }) = self.compaction else {
            return Written::alone(file);
        };
        let average_bytes = if self.is_bounded { average_bytes } else { u64::MAX };
        let rule = Rule { layout: self.merger.layout, file_bytes, average_bytes, is_ordered };
        Written { file, bytes, rule, may_be_gone: false }
    }
}
