//! The sink's options.

use std::time::Duration;

use flott_connector_base::options::{Node, Options};
use flott_connector_base::retry::Retry;
use flott_connector_base::write::Buffering;
use flott_connector_base::write::collisions::Collisions;
use flott_connectors::OnBadRecord;
use flott_schema::Result;
use flott_types::connector::TableInfo;

use crate::table::Table;

/// What `sink.delivery-guarantee` asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Guarantee {
    AtLeastOnce,
    ExactlyOnceIfPossible,
    ExactlyOnce,
}

#[derive(Clone)]
pub struct TableWrite {
    pub(super) table: Table,
    pub(super) key: Vec<usize>,
    pub(super) guarantee: Guarantee,
    pub(super) on_bad_row: OnBadRecord,
    pub(super) buffering: Buffering,
    pub(super) collisions: Collisions,
    pub(super) node: Node,
}

impl TableWrite {
    pub fn new(mut table: Table, info: &TableInfo, options: &Options<'_>) -> Result<Self> {
        use Guarantee::*;
        let guarantees =
            [("exactly-once", ExactlyOnce), ("at-least-once", AtLeastOnce), ("none", AtLeastOnce)];
        let guarantee =
            options.choice("sink.delivery-guarantee", &guarantees)?.unwrap_or(ExactlyOnceIfPossible);
        // In Flink, zero turns a trigger off.
        let max_rows =
            options.number("sink.buffer-flush.max-rows", 0, i32::MAX as usize)?.filter(|rows| *rows > 0);
        let usual = Buffering::default();
        let interval = options.duration("sink.buffer-flush.interval")?.unwrap_or(usual.interval);
        let buffering = Buffering { max_rows: max_rows.unwrap_or(usual.max_rows), interval, ..usual };
        if let Some(retries) = options.number("sink.max-retries", 0, u32::MAX)? {
            // Scripts ask for few retries, and expect Flink's pauses of seconds.
            let (first_delay, max_delay) = (Duration::from_secs(1), Duration::from_secs(8));
            table.retry = Retry { max_retries: Some(retries), first_delay, max_delay, ..table.retry };
        }
        let (node, on_bad_row) = (Node::new(info, options, "sink")?, options.on_bad_row("sink")?);
        // A commit of appends is never repeated, so the letter of a row that it refuses would be lost in a failure.
        if guarantee != AtLeastOnce
            && info.primary_key.is_empty()
            && on_bad_row == OnBadRecord::DeadLetter(flott_dataflow::dead_letters::TABLE_PATH.into())
        {
            return Err(options.invalid("sink.dead-letter.path", "a file"));
        }
        let (key, collisions) = (info.primary_key.clone(), Collisions::new(options)?);
        Ok(TableWrite { table, key, guarantee, on_bad_row, buffering, collisions, node })
    }
}
