//! The operations on a list, short or long, whose value the caller holds.
//!
//! Rows expire from the front, whenever their list is used. Pages live twice as long as keys. So a list whose key is
//! alive has all its pages, and those of an abandoned list go by themselves.

use flott_dataflow::context::OperatorContext;
use flott_schema::{Error, Result};

use super::chain::{Store, entries_of, warm};
use super::format::{
    Cursor, Entry, Head, LINKS, NEXT, NO_PAGE, UNSTAMPED, entries, entries_from, is_long, put_entry, word,
};
use super::identity::Identity;
use crate::state::{Budget, Maxima, RecordTable};

/// A retraction reads and writes a whole page. Without retractions, pages are four times as large.
const PAGE_BYTES: usize = if cfg!(test) { 48 } else { 768 };
/// A list stays short up to the size of a page, and up to this many rows. It becomes short again at half as many.
const SHORT_ROWS: usize = if cfg!(test) { 4 } else { 8 };

pub struct Pages {
    ctx: OperatorContext,
    store: Store,
    /// `None` if no row is ever retracted.
    identity: Option<Identity>,
    fingerprint: u32,
    ttl_ms: Option<i64>,
    /// When the time to live was set. Older rows count as written then.
    since_ms: i64,
    /// Whether pages may be missing, because there is or was a time to live.
    has_expired: bool,
    now_ms: i64,
    /// The number of lists that have become long.
    sequence: i64,
    saved: Maxima,
    buffer: Vec<u8>,
    /// The pages that have got a row, once someone has asked for them.
    written: Option<Vec<Cursor>>,
}

impl Pages {
    pub fn open(
        ctx: &OperatorContext,
        name: &str,
        budget: &Budget,
        ttl_ms: Option<i64>,
        identity: Option<Identity>,
    ) -> Result<Self> {
        let (name, now_ms, mut numbers) = (format!("{name}.pages"), ctx.task.now_ms(), [0, UNSTAMPED, 0]);
        let table = RecordTable::open(ctx, &name, &budget.expiring(ttl_ms.map(|ms| ms.saturating_mul(2))))?;
        let saved = Maxima::open(ctx, format!("{name}.numbers"), &mut numbers)?;
        let [sequence, since_ms, has_expired] = numbers;
        Ok(Pages {
            ctx: ctx.clone(),
            store: Store::new(table, if identity.is_some() { PAGE_BYTES } else { 4 * PAGE_BYTES }),
            fingerprint: identity.as_ref().map_or(0, Identity::fingerprint),
            identity,
            ttl_ms,
            since_ms: ttl_ms.map_or(UNSTAMPED, |_| if since_ms == UNSTAMPED { now_ms } else { since_ms }),
            has_expired: has_expired > 0 || ttl_ms.is_some(),
            now_ms,
            sequence,
            saved,
            buffer: Vec::new(),
            written: None,
        })
    }

    /// Starts a batch.
    pub fn begin(&mut self) -> Result<()> {
        self.now_ms = self.ctx.task.now_ms();
        self.store.table.begin()
    }

    /// The time that a new row gets.
    #[inline]
    pub fn stamp(&self) -> i64 {
        if self.ttl_ms.is_some() { self.now_ms } else { UNSTAMPED }
    }

    /// Tells whether a row with a time has expired.
    #[inline]
    pub fn expiry(&self) -> impl Fn(i64) -> bool + use<> {
        let (since_ms, limit) = (self.since_ms, self.ttl_ms.map(|ms| self.now_ms.saturating_sub(ms)));
        move |stamp| limit.is_some_and(|limit| stamp.max(since_ms) <= limit)
    }

    #[inline]
    fn is_oversized(&self, short: &[u8]) -> bool {
        short.len() > self.store.page_bytes && entries(short).nth(SHORT_ROWS).is_some()
    }

    /// Must precede the first use of a list in a batch. Returns its new value, if rows have expired or its layout is
    /// not the one in use.
    #[inline]
    pub fn refresh(&mut self, group: u16, list: &[u8]) -> Result<Option<Vec<u8>>> {
        let is_current = match Head::of(list) {
            Some(head) => head.fingerprint == self.fingerprint && !self.has_expired,
            None if self.ttl_ms.is_none() => !self.is_oversized(list),
            None => {
                !self.is_oversized(list) && !entries(list).next().is_some_and(|one| self.expiry()(one.stamp))
            }
        };
        if is_current { Ok(None) } else { self.renew(group, list) }
    }

    #[inline(never)]
    fn renew(&mut self, group: u16, list: &[u8]) -> Result<Option<Vec<u8>>> {
        let (is_expired, mut new) = (self.expiry(), Vec::new());
        let Some(old) = Head::of(list) else {
            let start = entries(list).find(|entry| !is_expired(entry.stamp));
            new.extend_from_slice(&list[start.map_or(list.len(), |entry| entry.place.start)..]);
            return self.lengthen(&mut new, group).map(|()| Some(new));
        };
        let mut head = old;
        let mut is_usable = head.fingerprint == self.fingerprint;
        while is_usable && head.front != NO_PAGE {
            self.store.relax()?;
            is_usable = !self.store.page(head.id, head.front)?.is_empty();
            if !self.store.remove_first(&mut head, |entry| is_expired(entry.stamp))? {
                break;
            }
        }
        if is_usable {
            return (head != old).then(|| self.settle(head, &mut new).map(|()| new)).transpose();
        }
        // The query was edited, or pages have gone early because the time to live was shortened.
        let mut next = self.store.dismantle(&head)?;
        while next != NO_PAGE {
            let slot = self.store.load(head.id, next.into())?;
            let page = std::mem::take(self.store.table.value_mut(slot));
            for entry in entries_of(&head, &page).filter(|entry| !is_expired(entry.stamp)) {
                self.push_at(&mut new, group, entry.stamp, entry.item)?;
            }
            next = if page.is_empty() { NO_PAGE } else { word(&page, NEXT) };
        }
        Ok(Some(new))
    }

    /// Overlaps the cache misses and reads of some changes to come, each given by its list and its row.
    pub fn preload<'a>(&mut self, changes: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Result<()> {
        let mut wanted = Vec::new();
        for (list, item) in changes {
            match (Head::of(list), &self.identity) {
                (Some(head), Some(identity)) => wanted.push((head, identity.hash(item))),
                (Some(head), None) => wanted.push((head, 0)),
                (None, _) => warm(list),
            }
        }
        wanted.dedup_by_key(|(head, hash)| (head.id, *hash));
        match &self.identity {
            _ if wanted.is_empty() => Ok(()),
            Some(_) => self.store.preload(&wanted),
            None => {
                self.store.make_room(2 * wanted.len())?;
                self.store.load_all(wanted.iter().map(|(head, _)| (head.id, head.back.into()))).map(drop)
            }
        }
    }

    /// Whether some pages may have to be read from the backend.
    pub fn is_partial(&self) -> bool {
        self.store.table.is_partial()
    }

    /// Makes a short list long if it is too large.
    #[inline]
    fn lengthen(&mut self, list: &mut Vec<u8>, group: u16) -> Result<()> {
        if !self.is_oversized(list) {
            return Ok(());
        }
        self.sequence += 1;
        let (id, fingerprint) = (self.sequence << 16 | i64::from(group), self.fingerprint);
        let mut head = Head { id, fingerprint, buckets: (fingerprint != 0).into(), ..Head::default() };
        entries(&std::mem::take(list))
            .try_for_each(|entry| self.append(&mut head, entry.stamp, entry.item))?;
        head.write(list);
        Ok(())
    }

    /// Stores the head of a list that has lost rows, or makes the list short.
    #[inline]
    fn settle(&mut self, mut head: Head, list: &mut Vec<u8>) -> Result<()> {
        if head.rows > SHORT_ROWS as u64 / 2 && head.front != NO_PAGE {
            head.write(list);
            return Ok(());
        }
        list.clear();
        let mut keep = |entry: &Entry| {
            put_entry(entry.stamp, entry.item, list);
            true
        };
        while head.front != NO_PAGE && self.store.remove_first(&mut head, &mut keep)? {}
        Ok(())
    }

    #[inline]
    fn append(&mut self, head: &mut Head, stamp: i64, item: &[u8]) -> Result<()> {
        self.store.relax()?;
        self.store.push(head, self.identity.as_ref().map(|identity| identity.hash(item)), stamp, item)?;
        self.note(head, head.back);
        Ok(())
    }

    #[inline]
    fn note(&mut self, head: &Head, page: u32) {
        if let Some(written) = &mut self.written
            && written.last().is_none_or(|last| (last.id, last.page) != (head.id, page))
        {
            written.push(Cursor::first(head).at(page));
        }
    }

    /// From now on, the pages that get a row are kept for [`Self::take_written`]. New pages are small, since a search
    /// reads one for each row that it finds.
    pub fn prepare_for_search(&mut self) {
        self.store.page_bytes = PAGE_BYTES;
        self.written.get_or_insert_default();
    }

    pub fn take_written(&mut self) -> Vec<Cursor> {
        self.written.as_mut().map(std::mem::take).unwrap_or_default()
    }

    #[inline]
    fn push_at(&mut self, list: &mut Vec<u8>, group: u16, stamp: i64, item: &[u8]) -> Result<()> {
        let Some(mut head) = Head::of(list) else {
            put_entry(stamp, item, list);
            return self.lengthen(list, group);
        };
        self.append(&mut head, stamp, item)?;
        head.write(list);
        Ok(())
    }

    #[inline]
    pub fn push(&mut self, list: &mut Vec<u8>, group: u16, item: &[u8]) -> Result<()> {
        self.push_at(list, group, self.stamp(), item)
    }

    /// Removes the row that a retraction means, and returns it.
    #[inline]
    pub fn take(&mut self, list: &mut Vec<u8>, retraction: &[u8]) -> Result<Option<&[u8]>> {
        let identity = self.identity.as_ref().ok_or_else(no_identity)?;
        let Some(mut head) = Head::of(list) else {
            let Some(Entry { item, place, .. }) = identity.find(entries(list), retraction) else {
                return Ok(None);
            };
            item.clone_into(&mut self.buffer);
            list.drain(place);
            return Ok(Some(&self.buffer));
        };
        self.store.relax()?;
        let Some(found) = self.store.find(&head, identity, retraction)? else { return Ok(None) };
        let page = self.store.table.get(found.slot).2;
        page[found.place.end - found.item_bytes..found.place.end].clone_into(&mut self.buffer);
        self.store.remove(&mut head, found)?;
        self.settle(head, list)?;
        Ok(Some(&self.buffer))
    }

    /// Like [`Self::take`] and [`Self::push`], but the new row may get the place of the old one.
    #[inline]
    pub fn replace(&mut self, list: &mut Vec<u8>, group: u16, old: &[u8], new: &[u8]) -> Result<()> {
        if let (Some(identity), false, None) = (&self.identity, is_long(list), self.ttl_ms) {
            match identity.find(entries(list), old).map(|entry| (entry.item.len(), entry.place)) {
                Some((bytes, place)) if bytes == new.len() => {
                    list[place.end - bytes..place.end].copy_from_slice(new);
                    return Ok(());
                }
                Some((_, place)) => drop(list.drain(place)),
                None => {}
            }
        } else if let (Some(identity), Some(head), None) = (&self.identity, Head::of(list), self.ttl_ms)
            && identity.hash(old) == identity.hash(new)
        {
            self.store.relax()?;
            if let Some(found) = self.store.find(&head, identity, old)? {
                self.note(&head, found.page);
                let (page, end) = (self.store.table.value_mut(found.slot), found.place.end);
                if found.item_bytes == new.len() {
                    page[end - new.len()..end].copy_from_slice(new);
                } else {
                    self.buffer.clear();
                    put_entry(UNSTAMPED, new, &mut self.buffer);
                    self.buffer.extend_from_slice(&page[end..]);
                    page.truncate(found.place.start + size_of_val(&found.hash));
                    self.store.table.append(found.slot, &self.buffer);
                }
                return Ok(());
            }
        } else {
            self.take(list, old)?;
        }
        self.push(list, group, new)
    }

    /// Removes rows from the front while `takes` says so, from one page at most.
    pub fn take_first(&mut self, list: &mut Vec<u8>, mut takes: impl FnMut(&Entry) -> bool) -> Result<()> {
        let Some(mut head) = Head::of(list) else {
            let end =
                entries(list).take_while(|entry| takes(entry)).last().map_or(0, |entry| entry.place.end);
            list.drain(..end);
            return Ok(());
        };
        self.store.relax()?;
        self.store.remove_first(&mut head, takes)?;
        self.settle(head, list)
    }

    /// The entries of a short list, or of the first or last page of a long one.
    #[inline]
    fn end<'a>(&'a mut self, list: &'a [u8], is_last: bool) -> Result<impl Iterator<Item = Entry<'a>>> {
        let Some(head) = Head::of(list) else { return Ok(entries_from(list, 0, false)) };
        self.store.relax()?;
        let page = self.store.page(head.id, if is_last { head.back } else { head.front })?;
        Ok(entries_from(page, LINKS, head.fingerprint != 0))
    }

    #[inline]
    pub fn first<'a>(&'a mut self, list: &'a [u8]) -> Result<Option<&'a [u8]>> {
        Ok(self.end(list, false)?.next().map(|entry| entry.item))
    }

    #[inline]
    pub fn last<'a>(&'a mut self, list: &'a [u8]) -> Result<Option<&'a [u8]>> {
        Ok(self.end(list, true)?.last().map(|entry| entry.item))
    }

    /// Whether all rows equal `item`, for an identity of whole rows. Beyond the first page, hashes are compared.
    pub fn has_only(&mut self, list: &[u8], item: &[u8]) -> Result<bool> {
        let has_one_hash = Head::of(list).is_none_or(|head| head.hashes == 1);
        Ok(has_one_hash && self.end(list, false)?.all(|entry| entry.item == item))
    }

    /// Visits the rows of a page, and returns the next page.
    #[inline]
    pub fn read(&mut self, cursor: Cursor, visit: impl FnMut(Entry)) -> Result<Option<Cursor>> {
        self.store.relax()?;
        let page = self.store.page(cursor.id, cursor.page)?;
        entries_from(page, LINKS, self.fingerprint != 0).for_each(visit);
        let next = if page.is_empty() { NO_PAGE } else { word(page, NEXT) };
        Ok((next != NO_PAGE).then_some(cursor.at(next)))
    }

    /// A page that was read, to change the headers of its rows. It is empty if it has expired since.
    pub fn page_mut(&mut self, cursor: Cursor) -> Result<&mut [u8]> {
        self.store.relax()?;
        let slot = self.store.load(cursor.id, cursor.page.into())?;
        Ok(self.store.table.value_mut(slot))
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.saved.save(&[self.sequence, self.since_ms, self.has_expired.into()])?;
        self.store.table.freeze()
    }
}

fn no_identity() -> Error {
    Error::internal("a row is retracted from a list of inserts")
}
