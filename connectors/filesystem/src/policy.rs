//! When a partition is complete.

use std::path::Path;

use flott_connector_base::options::Options;
use flott_schema::{Error, Result};
use flott_types::ZoneId;
use flott_types::connector::TableInfo;
use flott_types::text::{parse_timestamp, to_instant};

use crate::partitions::Partitions;
use crate::target::Target;
use crate::warehouse::Values;

const PATTERN: &str = "partition.time-extractor.timestamp-pattern";
const FORMATTER: &str = "partition.time-extractor.timestamp-formatter";
/// The parts of a formatter, and their places in a timestamp.
const PARTS: [(&str, usize); 6] = [("yyyy", 0), ("MM", 5), ("dd", 8), ("HH", 11), ("mm", 14), ("ss", 17)];

/// The time that a partition's values stand for.
#[derive(Clone)]
pub struct PartitionTime {
    /// The partition columns with their positions, longest first: `$hour` must be replaced before `$h`.
    names: Vec<(usize, String)>,
    pattern: String,
    formatter: Option<String>,
}

impl PartitionTime {
    /// Reads the options `partition.time-extractor.*`.
    pub fn new(options: &Options<'_>, table: &TableInfo) -> Result<Self> {
        let formatter = |text: &str| {
            let rest =
                PARTS.iter().fold(text.replace("'T'", ""), |rest, (part, _)| rest.replacen(part, "", 1));
            (!rest.contains(char::is_alphabetic)).then(|| text.replace("'T'", "T"))
        };
        options.choice("partition.time-extractor.kind", &[("default", ())])?;
        let names = table.partitioned_by.iter().map(|at| table.columns[*at].name.clone());
        let mut names: Vec<(usize, String)> = names.enumerate().collect();
        let first = names.first().map(|(_, name)| format!("${name}"));
        names.sort_by_key(|(_, name)| std::cmp::Reverse(name.len()));
        Ok(PartitionTime {
            names,
            pattern: options.text(PATTERN).map(String::from).or(first).unwrap_or_default(),
            formatter: options.parsed(FORMATTER, "made of yyyy, MM, dd, HH, mm and ss", formatter)?,
        })
    }

    /// Milliseconds since 1970 on the local clock; `None` if a value of the pattern is null.
    pub fn local_ms(&self, values: &Values) -> Result<Option<i64>> {
        self.of(values, || values.iter().flatten().cloned().collect::<Vec<_>>().join("/"))
    }

    fn of(&self, values: &Values, name: impl Fn() -> String) -> Result<Option<i64>> {
        let mut text = self.pattern.clone();
        for (at, name) in &self.names {
            match values.get(*at).and_then(Option::as_ref) {
                Some(value) => text = text.replace(&format!("${name}"), value),
                None if text.contains(&format!("${name}")) => return Ok(None),
                None => {}
            }
        }
        self.parse(&text).map(Some).ok_or_else(|| {
            Error::configuration(format!(
                "the partition '{}' has the time '{text}', which is not a timestamp",
                name()
            ))
            .with_remedy(format!("check '{PATTERN}' and '{FORMATTER}'"))
        })
    }

    fn parse(&self, text: &str) -> Option<i64> {
        let Some(formatter) = &self.formatter else { return parse_timestamp(text, 3) };
        let mut standard = *b"1970-01-01 00:00:00";
        for (part, to) in PARTS {
            if let Some(from) = formatter.find(part) {
                standard[to..to + part.len()].copy_from_slice(text.as_bytes().get(from..from + part.len())?);
            }
        }
        parse_timestamp(std::str::from_utf8(&standard).ok()?, 3).filter(|_| text.len() == formatter.len())
    }
}

#[derive(Clone)]
pub struct Policy {
    pub by_watermark: bool,
    delay_ms: i64,
    time: PartitionTime,
    zone: ZoneId,
}

impl Policy {
    /// `None` if the table commits no partitions.
    pub fn new(table: &TableInfo, options: &Options<'_>, target: &Target) -> Result<Option<Self>> {
        let key = |name: &str| format!("sink.partition-commit.{name}");
        let triggers = [("process-time", false), ("partition-time", true)];
        let zone = options.parsed(&key("watermark-time-zone"), "a zone such as 'Europe/Berlin'", |name| {
            name.parse().ok()
        })?;
        let policy = Policy {
            by_watermark: options.choice(&key("trigger"), &triggers)?.unwrap_or(false),
            delay_ms: options.millis(&key("delay"))?.unwrap_or(0),
            time: PartitionTime::new(options, table)?,
            zone: zone.unwrap_or(ZoneId::UTC),
        };
        Ok(target.commits_partitions().then_some(policy))
    }

    /// The first reading of the clock at which a new partition is complete.
    pub fn due_ms(&self, partitions: &Partitions, folder: &str, now_ms: i64) -> Result<i64> {
        if !self.by_watermark {
            return Ok(now_ms + self.delay_ms);
        }
        let local = self.time.of(&partitions.texts(Path::new(folder))?, || folder.into())?;
        // Rows without a time may come until the input ends.
        Ok(local.map_or(i64::MAX, |local| to_instant(local, 3, self.zone) + self.delay_ms + 1))
    }
}
