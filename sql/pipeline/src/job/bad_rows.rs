//! Lets the log pass a row that the transform or the target refuses.
//!
//! That row may be gone by now, or older than its column, so its table is read again. If it is still there, the snapshot
//! fails at it. Until then a target that is swept gets no changes. Any other still needs the deletes.

use arrow_array::new_null_array;
use flott_connector_base::write::is_delete;
use flott_dataflow::columnar::{ChangeBatch, Kinds, RowKind};
use flott_schema::{ErrorKind, Result};

use super::applier::Failure;
use super::supervisor::Session;
use super::tables::{BadRows, Link, lost_deletes};
use crate::plan::conversion::{Filtered, retained};

impl Link {
    /// Adds for each row whether it is an update that the filter refuses or the transform fails at.
    fn find_leaving(&self, rows: &ChangeBatch, to: &mut Vec<bool>) {
        let updates = Kinds::Same(RowKind::UpdateAfter);
        let converted =
            rows.clone().with_kinds(updates).and_then(|all| self.conversion.apply(&all, Filtered::Deleted));
        let is_update = |row: usize| rows.kinds().get(row) == RowKind::UpdateAfter;
        match (converted, rows.len() / 2) {
            (Ok(all), _) => {
                to.extend((0..rows.len()).map(|row| is_update(row) && is_delete(all.kinds().get(row))))
            }
            (Err(_), 0) => to.extend((0..rows.len()).map(is_update)),
            (Err(_), half) => {
                self.find_leaving(&rows.slice(0, half), to);
                self.find_leaving(&rows.slice(half, rows.len() - half), to);
            }
        }
    }

    /// The keys of the rows that are deleted, or may have left the filter.
    fn deletes(&self, rows: ChangeBatch) -> Result<ChangeBatch> {
        let (kinds, mut are_leaving) = (rows.kinds().clone(), Vec::new());
        if self.conversion.has_filter {
            self.find_leaving(&rows, &mut are_leaving);
        }
        let rows =
            retained(rows, |row| kinds.get(row) == RowKind::Delete || are_leaving.get(row) == Some(&true))?;
        let columns = rows.columns().iter().enumerate().map(|(at, column)| {
            let is_key = self.conversion.source_key.contains(&at);
            if is_key { column.clone() } else { new_null_array(column.data_type(), rows.len()) }
        });
        ChangeBatch::new(rows.len(), columns.collect())?.with_kinds(Kinds::Same(RowKind::Delete))
    }

    fn has_keyless_delete(&self, rows: &ChangeBatch) -> bool {
        let mut nulls =
            self.conversion.source_key.iter().filter_map(|at| rows.columns()[*at].logical_nulls());
        self.conversion.is_unique()
            && nulls.any(|nulls| {
                (0..rows.len()).any(|row| nulls.is_null(row) && is_delete(rows.kinds().get(row)))
            })
    }
}

impl Session<'_> {
    /// The capture starts anew, unless the failure is for good.
    pub(super) fn pass_bad_row(&mut self, Failure(links, error): Failure) -> Result<()> {
        let mut failed = links.iter().map(|at| &self.tables.links[*at]);
        // A stream's deletes may need their whole rows.
        let has_tried_all = match self.tables.is_stream {
            true => failed.any(Link::is_waiting),
            false => failed.all(|link| link.bad_rows == Some(BadRows::Anywhere)),
        };
        if error.kind() != ErrorKind::BadInput || has_tried_all {
            return Err(error);
        }
        self.applier.roll_back();
        self.say(format!("{error}; the job reads the table again, in case that row has changed since"));
        let position = self.log.as_ref().and_then(|log| log.position());
        for at in links {
            self.tables.reread(at, true);
            if !self.tables.is_stream {
                let is_skipped = self.tables.skips(&self.tables.links[at]);
                let link = &mut self.tables.links[at];
                let first = position.filter(|_| link.bad_rows.is_none());
                link.bad_rows = Some(first.map_or(BadRows::Anywhere, BadRows::UpTo));
                link.state.key_doubt.may_lack_rows |= !is_skipped;
            }
        }
        self.restart_log()
    }

    /// It says nothing if a sweep will remove those rows.
    pub(super) fn warn_of_lost_deletes(&mut self, at: usize, cause: &str) {
        let Link { state, target, .. } = &self.tables.links[at];
        if self.tables.are_shared || self.tables.targets[*target].state.keeps_rows {
            self.say(lost_deletes(state, cause));
        }
    }

    /// Hands changes to the applier. The log had this `position` before them.
    pub(super) fn gather(&mut self, at: usize, mut rows: ChangeBatch, position: u64) -> Result<()> {
        let link = &self.tables.links[at];
        if self.tables.skips(link) {
            return Ok(());
        }
        if link.bad_rows.is_some_and(|bad| !matches!(bad, BadRows::UpTo(end) if end < position)) {
            rows = link.deletes(rows)?;
        }
        if link.is_waiting() && link.has_keyless_delete(&rows) {
            self.warn_of_lost_deletes(at, "the log has deletes without a key, which had other columns then");
        }
        self.applier.gather(&self.tables, at, rows);
        Ok(())
    }
}
