//! The sink's options.

use std::time::Duration;

use flott_connector_base::options::{Node, Options};
use flott_connector_base::retry::Retry;
use flott_connector_base::write::Buffering;
use flott_connector_base::write::collisions::Collisions;
use flott_connectors::OnBadRecord;
use flott_schema::{Error, Result};
use flott_types::Column;
use flott_types::connector::TableInfo;

use super::block::{BYTES_MAX, ROWS_MAX};
use super::commit::Committing;
use crate::table::Address;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Guarantee {
    AtLeastOnce,
    ExactlyOnceIfPossible,
    ExactlyOnce,
}

/// What becomes of an update.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Strategy {
    Update,
    Insert,
    Discard,
    Collapse,
}

#[derive(Clone)]
pub struct TableWrite {
    pub(super) address: Address,
    pub(super) columns: Vec<Column>,
    /// Empty if rows are not replaced.
    pub(super) key: Vec<usize>,
    pub(super) guarantee: Guarantee,
    pub(super) strategy: Strategy,
    pub(super) ignores_deletes: bool,
    pub(super) ignores_unknown_columns: bool,
    pub(super) has_zeroes: bool,
    pub(super) buffering: Buffering,
    pub(super) held_bytes_max: usize,
    pub(super) committing: Committing,
    pub(super) retry: Retry,
    pub(super) on_bad_row: OnBadRecord,
    pub(super) collisions: Collisions,
    pub(super) node: Node,
}

impl TableWrite {
    pub fn new(table: &TableInfo, options: &Options<'_>) -> Result<Self> {
        use Guarantee::*;
        use Strategy::*;
        if options.flag("shardWrite")? {
            return Err(Error::configuration("Flott does not pick shards itself")
                .with_remedy("remove 'shardWrite', and name the Distributed table"));
        }
        let guarantees =
            [("exactly-once", ExactlyOnce), ("at-least-once", AtLeastOnce), ("none", AtLeastOnce)];
        let usual = if options.flag("exactlyOnce")? { ExactlyOnce } else { ExactlyOnceIfPossible };
        let strategies =
            [("update", Update), ("insert", Insert), ("discard", Discard), ("collapse", Collapse)];
        let strategy = options.choice("sink.update-strategy", &strategies)?.unwrap_or(Update);
        let ignores_deletes = options.flag("sink.ignore-delete")?;
        if ignores_deletes && strategy == Collapse {
            return Err(options.invalid("sink.ignore-delete", "'false' for 'collapse'"));
        }
        // In Flink, zero turns a trigger off.
        let rows = options.number("sink.batch-size", 0, i32::MAX as usize)?.filter(|rows| *rows > 0);
        let bytes = |key| {
            Ok::<_, Error>(
                options.bytes(key)?.filter(|bytes| *bytes > 0).map_or(usize::MAX, |bytes| bytes as usize),
            )
        };
        Ok(TableWrite {
            address: Address::new(options)?,
            columns: table.columns.clone(),
            key: if strategy == Collapse { Vec::new() } else { table.primary_key.clone() },
            guarantee: options.choice("sink.delivery-guarantee", &guarantees)?.unwrap_or(usual),
            strategy,
            ignores_deletes,
            ignores_unknown_columns: options.flag("sink.ignore-unknown-flink-columns")?,
            has_zeroes: options.flag("sink.null-as-default")?,
            buffering: Buffering {
                max_rows: rows.unwrap_or(ROWS_MAX).min(ROWS_MAX),
                max_bytes: bytes("sink.buffer-flush.max-bytes")?.min(BYTES_MAX),
                interval: options.duration("sink.flush-interval")?.unwrap_or_default(),
            },
            held_bytes_max: bytes("sink.max-held-bytes")?,
            committing: Committing::default(),
            retry: retry(options)?,
            on_bad_row: options.on_bad_row("sink")?,
            collisions: Collisions::new(options)?,
            node: Node::new(table, options, "sink")?,
        })
    }
}

fn retry(options: &Options<'_>) -> Result<Retry> {
    let Some(retries) = options.number("sink.max-retries", -1, i64::from(u32::MAX))? else {
        return Ok(Retry::default());
    };
    // Scripts ask for few retries, and expect pauses of seconds.
    let (first_delay, max_delay) = (Duration::from_secs(1), Duration::from_secs(8));
    Ok(Retry {
        max_retries: Some(retries.try_into().unwrap_or(u32::MAX)),
        first_delay,
        max_delay,
        ..Retry::default()
    })
}
