//! The pages of long lists, linked in both directions. A page without rows is removed.

use std::ops::Range;

use flott_dataflow::state::prefetch;
use flott_schema::Result;

use super::format::{Entry, Head, LINKS, NEXT, NO_PAGE, PREVIOUS, entries_from, put_entry, set_word, word};
use super::identity::Identity;
use crate::row::token::put_int;
use crate::state::{KeyList, RecordTable};

/// Pages are evicted only between operations, after this many were touched.
const SLOTS_MAX: usize = if cfg!(test) { 16 } else { 1024 };

pub struct Store {
    pub table: RecordTable,
    /// A page takes rows until it has this size.
    pub page_bytes: usize,
    key: Vec<u8>,
}

/// Where a row is.
pub struct Found {
    pub slot: u32,
    pub place: Range<usize>,
    pub item_bytes: usize,
    pub hash: u32,
    pub page: u32,
    /// The page with the same hash before it.
    previous: u32,
}

#[inline]
pub fn entries_of<'a>(head: &Head, page: &'a [u8]) -> impl Iterator<Item = Entry<'a>> + use<'a> {
    entries_from(page, LINKS, head.fingerprint != 0)
}

#[inline]
pub fn put_key(id: i64, number: i64, to: &mut Vec<u8>) {
    put_int(id, to);
    put_int(number, to);
}

/// Prefetches a value, or the start of a large one.
#[inline]
pub fn warm(value: &[u8]) {
    value.iter().step_by(64).take(16).for_each(prefetch);
}

impl Store {
    pub fn new(table: RecordTable, page_bytes: usize) -> Self {
        Store { table, page_bytes, key: Vec::new() }
    }

    /// Lets the table evict, which ends all slots.
    #[inline]
    pub fn relax(&mut self) -> Result<()> {
        self.make_room(0)
    }

    /// Lets the table evict now rather than among the next `slots`, which would lose what was loaded ahead.
    #[inline]
    pub fn make_room(&mut self, slots: usize) -> Result<()> {
        if self.table.slots().len() + slots >= SLOTS_MAX { self.table.begin() } else { Ok(()) }
    }

    /// The slot of a page or bucket.
    #[inline]
    pub fn load(&mut self, id: i64, number: i64) -> Result<u32> {
        self.key.clear();
        put_key(id, number, &mut self.key);
        let slot = self.table.touch(id as u16, &self.key);
        if self.table.get(slot).2.is_empty() {
            self.table.fetch()?;
        }
        Ok(slot)
    }

    /// Like [`Self::load`] for each, with their cache misses and their reads overlapped.
    pub fn load_all(&mut self, wanted: impl Iterator<Item = (i64, i64)>) -> Result<Vec<u32>> {
        let mut keys = KeyList::default();
        wanted.for_each(|(id, number)| _ = keys.push(id as u16, |key| put_key(id, number, key)));
        let slots = self.table.touch_all(&keys);
        self.table.fetch()?;
        slots.iter().for_each(|slot| warm(self.table.get(*slot).2));
        Ok(slots)
    }

    /// A page; empty if it has expired.
    pub fn page(&mut self, id: i64, page: u32) -> Result<&[u8]> {
        let slot = self.load(id, page.into())?;
        Ok(self.table.get(slot).2)
    }

    fn set_link(&mut self, head: &Head, page: u32, link: usize, to: u32) -> Result<()> {
        let slot = self.load(head.id, page.into())?;
        if !self.table.get(slot).2.is_empty() {
            set_word(self.table.value_mut(slot), link, to);
        }
        Ok(())
    }

    #[inline(never)]
    fn add_page(&mut self, head: &mut Head) -> Result<u32> {
        // Numbers wrap around, and an old page may still be there.
        let slot = loop {
            head.newest = head.newest.wrapping_add(1).max(1);
            let slot = self.load(head.id, head.newest.into())?;
            if self.table.get(slot).2.is_empty() {
                break slot;
            }
        };
        let page = self.table.value_mut(slot);
        page.reserve_exact(self.page_bytes + self.page_bytes / 8);
        page.extend([head.back, NO_PAGE].into_iter().flat_map(u32::to_le_bytes));
        match std::mem::replace(&mut head.back, head.newest) {
            NO_PAGE => head.front = head.back,
            previous => self.set_link(head, previous, NEXT, head.back)?,
        }
        Ok(slot)
    }

    pub fn push(&mut self, head: &mut Head, hash: Option<u32>, stamp: i64, item: &[u8]) -> Result<()> {
        let back = (head.back != NO_PAGE).then(|| self.load(head.id, head.back.into())).transpose()?;
        let slot = match back.filter(|slot| (1..self.page_bytes).contains(&self.table.get(*slot).2.len())) {
            Some(slot) => slot,
            None => self.add_page(head)?,
        };
        let page = self.table.value_mut(slot);
        hash.inspect(|hash| page.extend_from_slice(&hash.to_le_bytes()));
        put_entry(stamp, item, page);
        head.rows += 1;
        hash.map_or(Ok(()), |hash| self.index(head, hash))
    }

    /// The row that a retraction means. Of rows that are only alike, those of one page are compared.
    #[inline]
    pub fn find(&mut self, head: &Head, identity: &Identity, retraction: &[u8]) -> Result<Option<Found>> {
        let (hash, mut previous) = (identity.hash(retraction), NO_PAGE);
        loop {
            let page = self.page_after(head, hash, previous)?;
            if page == NO_PAGE {
                return Ok(None);
            }
            let slot = self.load(head.id, page.into())?;
            let alike = entries_of(head, self.table.get(slot).2).filter(|entry| entry.hash == hash);
            if let Some(Entry { place, item, .. }) = identity.find(alike, retraction) {
                return Ok(Some(Found { slot, place, item_bytes: item.len(), hash, page, previous }));
            }
            previous = page;
        }
    }

    pub fn remove(&mut self, head: &mut Head, found: Found) -> Result<()> {
        let page = self.table.value_mut(found.slot);
        page.drain(found.place);
        head.rows -= 1;
        if !entries_of(head, page).any(|entry| entry.hash == found.hash) {
            self.unindex(head, found.hash, found.previous, found.page)?;
        }
        self.tidy(head, found.slot).map(drop)
    }

    /// Removes rows from the start of the first page while `takes` says so. Returns whether the page is gone.
    pub fn remove_first(&mut self, head: &mut Head, mut takes: impl FnMut(&Entry) -> bool) -> Result<bool> {
        let (front, slot) = (head.front, self.load(head.id, head.front.into())?);
        let (mut hashes, mut end) = (Vec::new(), LINKS);
        for entry in entries_of(head, self.table.get(slot).2).take_while(|entry| takes(entry)) {
            hashes.extend((head.fingerprint != 0).then_some(entry.hash));
            (end, head.rows) = (entry.place.end, head.rows - 1);
        }
        if end == LINKS {
            return Ok(false);
        }
        let page = self.table.value_mut(slot);
        page.drain(LINKS..end);
        hashes.sort_unstable();
        hashes.dedup();
        hashes.retain(|hash| !entries_of(head, page).any(|entry| entry.hash == *hash));
        hashes.into_iter().try_for_each(|hash| self.unindex(head, hash, NO_PAGE, front))?;
        self.tidy(head, slot)
    }

    /// Gives back the memory of a page that has lost rows. Returns whether it is gone.
    fn tidy(&mut self, head: &mut Head, slot: u32) -> Result<bool> {
        let page = self.table.value_mut(slot);
        if page.len() > LINKS {
            if page.len() < page.capacity() / 3 {
                page.shrink_to_fit();
            }
            return Ok(false);
        }
        let (previous, next) = (word(page, PREVIOUS), word(page, NEXT));
        page.clear();
        match previous {
            NO_PAGE => head.front = next,
            previous => self.set_link(head, previous, NEXT, next)?,
        }
        match next {
            NO_PAGE => head.back = previous,
            next => self.set_link(head, next, PREVIOUS, previous)?,
        }
        Ok(true)
    }

    /// Removes the index, and returns the first page of those that are left without a gap up to the last.
    pub fn dismantle(&mut self, head: &Head) -> Result<u32> {
        for bucket in 0..head.buckets {
            self.relax()?;
            let slot = self.bucket(head, bucket)?;
            self.table.value_mut(slot).clear();
        }
        let (mut first, mut previous) = (NO_PAGE, head.back);
        while previous != NO_PAGE {
            self.relax()?;
            match self.page(head.id, previous)? {
                [] => break,
                page => first = std::mem::replace(&mut previous, word(page, PREVIOUS)),
            }
        }
        Ok(first)
    }
}
