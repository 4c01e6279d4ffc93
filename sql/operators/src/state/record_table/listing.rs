//! Lists the keys of a table, page by page.

use std::ops::ControlFlow;

use flott_dataflow::snapshot::{ScanPlace, ScanRange};
use flott_schema::Result;
use flott_schema::key_group::KeyGroupRange;

use super::{KeyList, RecordTable};
use crate::state::stored::split_group;

const PAGE_KEYS: usize = if cfg!(test) { 2 } else { 1024 };
/// The values of a page are in memory together.
const PAGE_BYTES: usize = 1 << 20;

/// The keys that a table had when the listing began. A key may come twice, or have no row any more.
#[derive(Default)]
pub struct Listing {
    /// Of the rows that were in memory.
    pages: Vec<KeyList>,
    /// The keys and the bytes of values in the last page.
    filled: (usize, usize),
    /// Where the scan of the backend goes on, unless it is complete.
    scan: Option<(ScanRange, Option<ScanPlace>)>,
}

impl Listing {
    /// Adds a key whose value has so many bytes. Returns whether its page is full.
    pub fn push(&mut self, group: u16, key: &[u8], bytes: usize) -> bool {
        let mut page = self.pages.pop_if(|_| self.filled.0 > 0).unwrap_or_default();
        page.push(group, |to| to.extend_from_slice(key));
        self.pages.push(page);
        self.filled = (self.filled.0 + 1, self.filled.1 + bytes);
        if self.filled.0 >= PAGE_KEYS || self.filled.1 >= PAGE_BYTES {
            self.filled = (0, 0);
        }
        self.filled.0 == 0
    }
}

impl RecordTable {
    /// Begins a listing of a table that is no log, and ends the batch.
    pub fn list(&mut self, key_groups: KeyGroupRange) -> Result<Listing> {
        self.begin()?;
        self.drain_spill()?;
        let scan = self.is_partial().then(|| (ScanRange::all(key_groups), None));
        let mut listing = Listing { scan, ..Listing::default() };
        let entries = (0..self.entries.len()).map(|at| &self.entries[at]);
        let rows = entries.map(|entry| (entry.group, entry.key(), entry.value()));
        for (group, key, value) in rows.chain(self.packed.rows().map(|row| (row.group, row.key, row.value))) {
            if !value.is_empty() {
                listing.push(group, key, value.len());
            }
        }
        Ok(listing)
    }

    /// The next keys of a listing. Rows may change between two calls.
    pub fn next_page(&self, listing: &mut Listing) -> Result<Option<KeyList>> {
        listing.filled = (0, 0);
        if listing.pages.is_empty()
            && let Some(((state, table), (range, place))) = self.backend.as_ref().zip(listing.scan.take())
        {
            let place = state.scan(*table, &range, place.as_ref(), &mut |_, key, value| {
                let (key, group) = split_group(key)?;
                let is_full = listing.push(group, key, value.len());
                Ok(if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            })?;
            listing.scan = place.map(|place| (range, Some(place)));
        }
        Ok(listing.pages.pop())
    }
}
