//! Gives the rows of a table to a snapshot.

use flott_dataflow::state::prefetch;
use flott_schema::Result;

use super::entry::Entry;
use super::stamps::Stamps;
use super::writer::Writer;
use super::{AHEAD, RecordTable};

impl RecordTable {
    /// Copies the dirty rows into the current snapshot.
    pub fn freeze(&mut self) -> Result<()> {
        let Some((state, table)) = self.backend.clone() else { return Ok(()) };
        self.check_spill()?;
        self.close()?;
        // The batch's slots stay valid, but compaction goes on in an idle job.
        self.read_clock();
        let (mut sink, wants_all) = (state.freeze(table), !state.wants_changes());
        let listed = self.dirty.replace(Vec::new()).filter(|_| !wants_all);
        let count = listed.as_ref().map_or(self.entries.len(), Vec::len);
        let place = |index: usize| match &listed {
            Some(listed) => listed.get(index).map_or(usize::MAX, |at| *at as usize),
            None => index,
        };
        let mut write = |writer: &mut Writer, entry: &mut Entry, stamp_ms| {
            if Stamps::has_passed(&self.stamps, stamp_ms) {
                entry.is_dirty = false;
                return;
            }
            if wants_all {
                (entry.is_dirty, entry.stored) = (true, 0);
            }
            if let Some(piece) = writer.write(entry, stamp_ms) {
                sink.rows(piece);
            }
        };
        // A pass over all skips most entries.
        let ahead = if listed.is_some() { AHEAD } else { 4 * AHEAD };
        for index in 0..count {
            self.entries.get(place(index + 2 * ahead)).into_iter().for_each(prefetch);
            self.entries.get(place(index + ahead)).inspect(|later| self.writer.prefetch(later));
            let at = place(index);
            let stamp_ms = self.stamp(at);
            write(&mut self.writer, &mut self.entries[at], stamp_ms);
        }
        self.packed.clean(wants_all, |entry, stamp_ms| write(&mut self.writer, entry, stamp_ms));
        if let Some(spill) = &mut self.spill {
            spill.clean(0, &mut |entry, stamp_ms| {
                write(&mut self.writer, entry, stamp_ms);
                Ok(())
            })?;
        }
        sink.rows(self.writer.take());
        sink.done();
        if let Some(stamps) = &self.stamps {
            self.saved[2].save(&[1, stamps.horizon_ms()])?;
        }
        self.saved[0].save(&self.writer.ceiling.0)?;
        self.saved[1].save(&[self.writer.sequence])
    }
}
