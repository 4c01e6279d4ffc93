//! The databases of one operator in a task: usually one, or one per task whose key groups it took over.
//!
//! Their key groups are disjoint, so each row is in one database. Each is a separate keyed state in
//! snapshots.

use std::ops::ControlFlow;
use std::sync::Arc;

use flott_dataflow::snapshot::{ScanPlace, ScanRange, ScannedRow, WantedKey};
use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::RestoreFrom;
use flott_schema::{Error, Result};

use super::deferral::Usage;
use super::restore::Begun;
use super::store::{RocksStore, is_of};
use crate::checks::Unchecked;
use crate::layer::Layer;
use crate::pipeline::{Pipeline, Store};
use crate::rows::Run;
use crate::scan::scan;

/// The databases in key group order; together they cover all of the task's key groups.
pub(crate) struct Members {
    stores: Vec<RocksStore>,
}

/// Deferred work for a newly opened database.
pub(crate) struct Rest {
    unchecked: Vec<Unchecked>,
    has_others: bool,
}

impl Members {
    /// Takes an operator's databases; there must be at least one.
    pub(crate) fn new(begun: Vec<Begun>) -> (Self, Vec<Rest>) {
        let (mut stores, mut rest) = (Vec::new(), Vec::new());
        for Begun { place, database, reusable, originals, unchecked, has_others } in begun {
            stores.push(RocksStore::new(place, database, reusable, originals, !unchecked.is_empty()));
            rest.push(Rest { unchecked, has_others });
        }
        (Members { stores }, rest)
    }

    /// Verifies the restored files, then deletes rows of foreign key groups, on the service's threads.
    /// Corruption makes the state unusable.
    pub(crate) fn check(
        self: &Arc<Self>,
        from: &RestoreFrom,
        rest: Vec<Rest>,
        pipeline: &Arc<Pipeline>,
    ) -> Result<()> {
        for (number, Rest { unchecked, has_others }) in rest.into_iter().enumerate() {
            if unchecked.is_empty() && !has_others {
                continue;
            }
            self.stores[number].checks().begin(from.clone(), unchecked);
            let (members, pipeline) = (self.clone(), pipeline.clone());
            let pool = self.stores[number].place().service.transfer.clone();
            pool.submit(move || {
                let store = &members.stores[number];
                if let Err(error) = store.checks().run() {
                    return pipeline.refuse(&error);
                }
                if has_others && let Err(error) = store.database.keep(store.place().key_groups) {
                    // The rows only waste space.
                    tracing::warn!("rows of other key groups are not deleted: {error}");
                }
            })?;
        }
        Ok(())
    }

    /// Looks up rows; calls `found` with the key's position and the value for each hit.
    pub(crate) fn get(
        &self,
        table: u16,
        keys: &[WantedKey<'_>],
        positions: &[usize],
        found: &mut dyn FnMut(usize, &[u8]) -> Result<()>,
    ) -> Result<()> {
        for store in &self.stores {
            let key_groups = store.place().key_groups;
            // Files may hold rows of foreign key groups, which must stay hidden.
            let is_here = |position: &&usize| is_of(key_groups, keys[**position].0);
            let some: Vec<usize>;
            let here = if positions.iter().all(|position| is_here(&position)) {
                positions
            } else {
                some = positions.iter().filter(is_here).copied().collect();
                &some
            };
            if !here.is_empty() {
                store.record(Usage::Lookups(here.len() as u64));
                store.database.get(table, keys, here, found).map_err(|error| store.explain(error))?;
            }
        }
        Ok(())
    }

    /// Visits the rows (key group, table, key, value) of one table.
    pub(crate) fn each(
        &self,
        table: u16,
        row: &mut dyn FnMut(u16, u16, &[u8], &[u8]) -> Result<()>,
    ) -> Result<()> {
        self.stores.iter().try_for_each(|store| {
            let read = store.database.each(store.place().key_groups, Some(table), row);
            read.map_err(|error| store.explain(error))
        })
    }

    /// Visits rows in order, merged with `waiting`: see [`scan`].
    pub(crate) fn scan(
        &self,
        waiting: &[Arc<Run>],
        table: u16,
        range: &ScanRange,
        after: Option<&ScanPlace>,
        row: ScannedRow<'_>,
    ) -> Result<Option<ScanPlace>> {
        for store in &self.stores {
            let own = store.place().key_groups;
            let start = range.key_groups.start.max(own.start);
            let key_groups = KeyGroupRange { start, end: range.key_groups.end.min(own.end) };
            let is_behind = after.is_some_and(|place| u32::from(place.key_group) >= key_groups.end);
            if key_groups.start >= key_groups.end || is_behind {
                continue;
            }
            let after = after.filter(|place| is_of(key_groups, place.key_group));
            let range = ScanRange { key_groups, ..range.clone() };
            store.record(Usage::Seeks((key_groups.end - key_groups.start).into()));
            let stopped =
                scan(&mut store.database.rows_of(table, &range), waiting, table, &range, after, &mut *row);
            if let Some(place) = stopped.map_err(|error| store.explain(error))? {
                return Ok(Some(place));
            }
        }
        Ok(None)
    }

    /// Visits the parts of each key, merged with `waiting`. The keys share an iterator, since opening one costs more than a seek.
    pub(crate) fn get_parts(
        &self,
        waiting: &[Arc<Run>],
        table: u16,
        keys: &[WantedKey<'_>],
        found: &mut dyn FnMut(usize, &[u8]) -> Result<()>,
    ) -> Result<()> {
        for store in &self.stores {
            let (mut stored, mut count) = (None, 0);
            for (at, (group, key)) in
                keys.iter().enumerate().filter(|(_, key)| is_of(store.place().key_groups, key.0))
            {
                let stored = stored.get_or_insert_with(|| store.database.parts_of(table));
                let part = &mut |_, _: &[u8], part: &[u8]| found(at, part).map(ControlFlow::Continue);
                stored.restart();
                scan(stored, waiting, table, &ScanRange::of_parts(*group, key), None, part)
                    .map_err(|error| store.explain(error))?;
                count += 1;
            }
            store.record(Usage::Seeks(count));
        }
        Ok(())
    }

    /// Sets a table's TTL, measured from the timestamp that ends each row.
    pub(crate) fn rows_expire(&self, table: u16, life_ms: i64) {
        self.stores.iter().for_each(|store| store.database.expiry.rows_expire(table, life_ms));
    }

    /// Sets the processing time used for expiry.
    pub(crate) fn set_time(&self, now_ms: i64) {
        self.stores.iter().for_each(|store| store.database.expiry.set_time(now_ms));
    }

    /// Called at a barrier: rows that are live now must be in the snapshot.
    pub(crate) fn hold(&self, checkpoint: u64) {
        self.stores.iter().for_each(|store| store.database.expiry.hold(checkpoint));
    }

    /// Deletes the rows of a table.
    pub(crate) fn drop_table(&self, table: u16) -> Result<()> {
        self.stores.iter().try_for_each(|store| store.database.drop_table(table, store.place().key_groups))
    }

    /// Rewrites a table's values; `value` appends the replacement for each.
    pub(crate) fn rewrite(
        &self,
        table: u16,
        value: &dyn Fn(&[u8], &mut Vec<u8>) -> Result<()>,
    ) -> Result<()> {
        self.stores
            .iter()
            .try_for_each(|store| store.database.rewrite(table, store.place().key_groups, value))
    }

    pub(crate) fn completed(&self, checkpoint: u64) {
        self.stores.iter().for_each(|store| store.completed(checkpoint));
    }

    pub(crate) fn aborted(&self, checkpoint: u64) {
        self.stores.iter().for_each(|store| store.aborted(checkpoint));
    }

    pub(crate) fn superseded(&self, checkpoint: u64) {
        self.stores.iter().for_each(|store| store.superseded(checkpoint));
    }

    pub(crate) fn close(&self) {
        self.stores.iter().for_each(RocksStore::close);
    }

    #[cfg(test)]
    pub(crate) fn first(&self) -> &RocksStore {
        &self.stores[0]
    }

    /// Waits until all files are verified.
    #[cfg(test)]
    pub(crate) fn wait_checked(&self) -> Result<()> {
        self.stores.iter().try_for_each(|store| store.checks().wait())
    }
}

impl Store for Members {
    fn part(&self, layer: &Layer, runs: &[Arc<Run>]) -> Result<()> {
        self.stores.iter().try_for_each(|store| store.part(layer, runs))
    }

    fn apply(&self, layer: &Layer) -> Result<()> {
        if let Some(pending) = &layer.snapshot {
            // One part is already counted.
            (1..self.stores.len()).for_each(|_| pending.add_part());
        }
        self.stores.iter().try_for_each(|store| store.apply(layer))
    }

    fn needs_all_layers(&self) -> bool {
        true
    }
}

impl RocksStore {
    /// Attributes a read error to the corrupt file, if there is one.
    fn explain(&self, error: Error) -> Error {
        self.checks().explain(error)
    }
}
