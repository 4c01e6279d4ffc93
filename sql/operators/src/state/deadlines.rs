//! Timers on the keys of a table.

use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::MAX_WATERMARK;
use flott_schema::Result;
use serde::{Deserialize, Serialize};

use super::clock::Clock;
use super::keys::Routing;
use super::record_table::{KeyList, RecordTable};
use super::time_log::TimeLog;
use super::ttl::Ttl;
use crate::row::times;
use crate::row::token::{items, put_bytes};
use crate::window::Delay;

/// When a keyed operator emits the result of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Emit {
    /// After every batch that changes it.
    Changes { with_before: bool },
    /// Once, when the watermark reaches a key column plus a delay. Later rows are dropped.
    AtWatermark {
        column: usize,
        delay: Delay,
        /// Without the keys of a window, the windows of a key share a key group. Its timers fire in order of time.
        #[serde(default, skip_serializing_if = "Routing::has_all_keys")]
        routing: Routing,
    },
    /// Once, at the end of the input.
    AtEnd,
}

impl Emit {
    pub fn routing(self) -> Routing {
        match self {
            Emit::AtWatermark { routing, .. } => routing,
            _ => Routing::ALL_KEYS,
        }
    }

    /// State that is emitted once does not expire before.
    pub(crate) fn ttl_ms(self, ttl: Ttl) -> Option<i64> {
        ttl.of(0).filter(|_| matches!(self, Emit::Changes { .. }))
    }

    /// Drops late rows, and returns the deadline of each other row if results are emitted once.
    pub(crate) fn admit(
        self,
        batch: ChangeBatch,
        keys: usize,
        clock: &Clock,
    ) -> Result<(ChangeBatch, Option<Vec<i64>>)> {
        match self {
            Emit::Changes { .. } => Ok((batch, None)),
            Emit::AtEnd => {
                let deadlines = vec![MAX_WATERMARK; batch.len()];
                Ok((batch, Some(deadlines)))
            }
            Emit::AtWatermark { column, delay, .. } => {
                let (all, deadline) = (times(&batch.columns()[column])?, delay.deadlines());
                let batch = clock.drop_late(batch, (keys, self.routing()), &all, &deadline)?;
                let deadlines = times(&batch.columns()[column])?.iter().map(|time| deadline(*time)).collect();
                Ok((batch, Some(deadlines)))
            }
        }
    }
}

/// Timers cannot be deleted and may repeat, so the handler checks the key's state.
pub struct Deadlines(TimeLog);

impl Deadlines {
    /// For timers that share few times.
    pub fn open(ctx: &OperatorContext, table: &str) -> Result<Self> {
        Self::open_as(ctx, table, false)
    }

    /// See [`TimeLog::bundling`].
    pub fn bundling(ctx: &OperatorContext, table: &str) -> Result<Self> {
        Self::open_as(ctx, table, true)
    }

    /// For the keys of an operator that may emit them at a watermark.
    pub fn of_results(ctx: &OperatorContext, table: &str, emit: Emit) -> Result<Self> {
        Self::open_as(ctx, table, matches!(emit, Emit::AtWatermark { .. }))
    }

    fn open_as(ctx: &OperatorContext, table: &str, bundles: bool) -> Result<Self> {
        let mut log = TimeLog::open_as(ctx, &format!("{table}.timers"), bundles)?;
        // The values of a page of keys are in memory together.
        log.page_bytes = 32 << 10;
        Ok(Deadlines(log))
    }

    pub fn set(&mut self, table: &RecordTable, slot: u32, time: i64) -> Result<()> {
        let (group, key, _) = table.get(slot);
        self.0.push(group, time, |chunk| put_bytes(key, chunk))
    }

    /// Sets a timer for each key of a batch that has no value yet. `slots` and `deadlines` are per row.
    pub fn set_for_new(
        &mut self,
        table: &RecordTable,
        slots: &[u32],
        deadlines: Option<&[i64]>,
    ) -> Result<()> {
        let mut next = 0;
        for (slot, deadline) in slots.iter().zip(deadlines.unwrap_or_default()) {
            // Slots are numbered in order of first appearance.
            if *slot == next {
                next += 1;
                if table.get(*slot).2.is_empty() {
                    self.set(table, *slot, *deadline)?;
                }
            }
        }
        Ok(())
    }

    /// The time of the earliest timer of some key groups.
    pub fn first(&self, groups: std::ops::Range<u16>) -> Option<i64> {
        groups.filter_map(|group| self.0.first(group)).min()
    }

    /// Makes some keys with due timers the table's current batch. Returns `false` if none are due.
    pub fn load_due(&mut self, table: &mut RecordTable, until: i64) -> Result<bool> {
        if self.probe_due(table, until)? { table.fetch().map(|()| true) } else { Ok(false) }
    }

    /// Like [`Self::load_due`], but deletes their rows unread.
    pub fn delete_due(&mut self, table: &mut RecordTable, until: i64) -> Result<bool> {
        let is_due = self.probe_due(table, until)?;
        table.slots().take_while(|_| is_due).for_each(|slot| table.delete(slot));
        Ok(is_due)
    }

    fn probe_due(&mut self, table: &mut RecordTable, until: i64) -> Result<bool> {
        let Some(group) = self.0.due_group(until) else { return Ok(false) };
        table.begin()?;
        let keys = self.0.take(group, until)?;
        table.probe_all(Vec::from_iter(items(&keys)).into_iter().map(|key| (group, key)));
        Ok(true)
    }

    /// Removes some due timers, and returns their keys.
    pub fn take_due(&mut self, until: i64) -> Result<Option<KeyList>> {
        let Some(group) = self.0.due_group(until) else { return Ok(None) };
        let mut keys = KeyList::default();
        items(&self.0.take(group, until)?)
            .for_each(|key| _ = keys.push(group, |to| to.extend_from_slice(key)));
        Ok(Some(keys))
    }

    /// Visits the keys of a key group's timers, some at a time.
    pub fn visit(&mut self, group: u16, mut visit: impl FnMut(&KeyList) -> Result<()>) -> Result<()> {
        self.0.read(group, i64::MIN..=i64::MAX, None, |chunk| {
            let mut keys = KeyList::default();
            items(chunk).for_each(|key| _ = keys.push(group, |to| to.extend_from_slice(key)));
            visit(&keys).map(|()| true)
        })
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.0.freeze()
    }
}
