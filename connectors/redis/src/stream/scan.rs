//! The settings of a scan of streams.

use std::sync::Arc;

use flott_connector_base::options::{Node, Options};
use flott_connectors::OnBadRecord;
use flott_schema::{Error, ErrorCode, Result};
use flott_types::connector::TableInfo;
use flott_types::{Column, Type, ZoneId};

use super::position::Id;
use crate::client::Server;
use crate::layout::{Holds, Layout, Use};
use crate::values::Codec;

/// Each takes a thread and a connection.
const STREAMS_MAX: usize = 256;

#[derive(Clone)]
pub struct StreamScan {
    pub server: Arc<Server>,
    pub streams: Vec<String>,
    /// Reading begins after this id, or else after the last entry.
    pub start: Option<Id>,
    /// Reading ends with this id, or with the entry that is last at the start.
    pub end: Option<Id>,
    pub columns: Vec<Column>,
    pub metadata: Vec<Column>,
    pub zone: ZoneId,
    pub codec: Codec,
    pub fetch_size: usize,
    pub fails_on_loss: bool,
    pub on_bad_row: OnBadRecord,
    pub(super) node: Node,
}

impl StreamScan {
    pub fn new(table: &TableInfo, options: &Options<'_>) -> Result<Self> {
        if options.given("stream").is_none()
            || Layout::new(table, options, Use::Read)?.command.holds != Holds::Stream
        {
            return Err(Error::configuration("only streams can be scanned")
                .with_code(ErrorCode::InvalidLookup)
                .with_remedy(
                    "set 'stream' and no other 'command', or read the keys with \
                     a lookup join (FOR SYSTEM_TIME AS OF)",
                ));
        }
        let mut streams =
            Vec::from_iter(options.required("stream")?.split(';').map(|name| name.trim().to_string()));
        streams.sort();
        streams.dedup();
        if streams.len() > STREAMS_MAX || streams.iter().any(String::is_empty) {
            return Err(options.invalid("stream", "up to 256 names, separated by ';'"));
        }
        table.metadata.iter().try_for_each(check_type)?;
        let before_time = |key: &str| -> Result<Id> {
            let ms = options.number(key, 0, u64::MAX)?.ok_or_else(|| options.missing(key))?;
            Ok(Id { ms, sequence: 0 }.previous())
        };
        let word = |key: &str, words: &[&'static str]| {
            options.choice(key, &Vec::from_iter(words.iter().map(|word| (*word, *word))))
        };
        let start = match word(
            "scan.startup.mode",
            &["earliest-offset", "latest-offset", "timestamp", "specific-offsets"],
        )? {
            Some("latest-offset") => None,
            Some("timestamp") => Some(before_time("scan.startup.timestamp-millis")?),
            Some("specific-offsets") => {
                let key = "scan.startup.specific-offsets";
                let id = options.parsed(key, "an entry's id such as '1700000000000-0'", Id::parse)?;
                Some(id.ok_or_else(|| options.missing(key))?.previous())
            }
            _ => Some(Id::default()),
        };
        let end = match word("scan.bounded.mode", &["unbounded", "latest-offset", "timestamp"])? {
            Some("latest-offset") => Some(Id { ms: u64::MAX, sequence: u64::MAX }),
            Some("timestamp") => Some(before_time("scan.bounded.timestamp-millis")?),
            _ => None,
        };
        Ok(StreamScan {
            server: Arc::new(Server::new(options)?),
            streams,
            start,
            end,
            columns: table.columns.clone(),
            metadata: table.metadata.clone(),
            zone: table.zone_id(),
            // Times of any precision can be read.
            codec: Codec::new(options, [])?,
            fetch_size: options.number("scan.fetch-size", 1, 100_000)?.unwrap_or(1),
            fails_on_loss: word("scan.on-lost-entries", &["fail", "warn"])? == Some("fail"),
            on_bad_row: options.on_bad_row("scan")?,
            node: Node::new(table, options, "scan")?,
        })
    }
}

fn check_type(column: &Column) -> Result<()> {
    let wanted = match (&*column.name, &column.ty) {
        ("timestamp", Type::Timestamp(_) | Type::TimestampLtz(_) | Type::BigInt)
        | ("id" | "stream", Type::String) => return Ok(()),
        ("timestamp", _) => "TIMESTAMP_LTZ(3), TIMESTAMP(3) or BIGINT",
        _ => "STRING",
    };
    Err(Error::configuration(format!("the metadata '{}' is no {}", column.name, column.ty))
        .with_code(ErrorCode::MetadataType)
        .about(&column.name)
        .with_remedy(format!("declare it as {wanted}")))
}
