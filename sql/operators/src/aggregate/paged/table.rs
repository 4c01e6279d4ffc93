//! The pages of all large states of an operator.
//!
//! The format is frozen. A page's key is its state's id and its number. Pages have no time to live, since a group keeps
//! all its values while it lives. Each key group lists its states instead, each as its id and its group's key. That row
//! has the key group as its id, and the number 0. A cell has its offset as its number, and the number before the first
//! cell marks a state that has cells.

use std::cell::RefCell;
use std::rc::Rc;

use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::array::{Handle, Paged, SPARE, lost_page};
use crate::aggregate::bytes::{BytesMut, CELLS, STATE_BYTES_MAX};
use crate::row::token::{put_bytes, put_int, take_bytes, take_int};
use crate::state::{Budget, KeyList, Maxima, RecordTable};
use crate::view::KeyGroup;

const NAME: &str = "paged-states";
/// With checkpoints, a larger state moves into pages. It stays there until it is empty.
const UNPAGED_BYTES_MAX: usize = if cfg!(test) { 256 } else { 1 << 20 };
/// The pages that are touched before the table may evict again.
const PINNED_BYTES_MAX: usize = if cfg!(test) { 4 << 10 } else { 2 << 20 };
/// Pages may exceed the budget by this. The buffers that spilling needs take about as much.
const ALLOWANCE: usize = if cfg!(test) { 0 } else { 16 << 20 };
const HAS_CELLS: usize = CELLS - 1;
/// A state gets cells from `budget / 512` values on, when it fills about a sixteenth of the budget. Smaller states have
/// none, since cells take more memory, and deleting them visits the whole table.
const BUDGET_BYTES_A_CELL: usize = 512;
const RECENT: usize = if cfg!(test) { 4 } else { 512 };
/// An id, a page and its slot. No page has a negative id.
type Recent = (i64, usize, u32);
const NO_PAGE: Recent = (-1, 0, 0);

#[derive(Clone)]
pub struct Pages(Rc<RefCell<Table>>);

struct Table {
    ctx: OperatorContext,
    /// Until the table is opened.
    budget: Option<Budget>,
    rows: RecordTable,
    /// Spares most accesses the hash table.
    recent: Box<[Recent; RECENT]>,
    pinned_bytes: usize,
    unpaged_bytes_max: Option<usize>,
    sequence: [i64; 1],
    saved: Maxima,
    key: Vec<u8>,
}

fn put_key(id: i64, page: usize, to: &mut Vec<u8>) {
    to.clear();
    put_int(id, to);
    put_int(page as i64, to);
}

/// The id and the key of each state in the list of a key group.
fn listed(mut list: &[u8]) -> impl Iterator<Item = (i64, &[u8])> {
    std::iter::from_fn(move || (!list.is_empty()).then(|| (take_int(&mut list), take_bytes(&mut list))))
}

fn put_listed((id, key): (i64, &[u8]), list: &mut Vec<u8>) {
    put_int(id, list);
    put_bytes(key, list);
}

impl Table {
    fn open(&mut self) -> Result<()> {
        let Some(budget) = self.budget.take() else { return Ok(()) };
        self.rows = RecordTable::open(&self.ctx, NAME, &budget)?.with_allowance(ALLOWANCE);
        self.saved = Maxima::open(&self.ctx, format!("{NAME}.last"), &mut self.sequence)?;
        Ok(())
    }

    /// Without checkpoints pages only serve to spill, and one vector is faster.
    fn unpaged_bytes_max(&mut self) -> usize {
        *self.unpaged_bytes_max.get_or_insert_with(|| match self.ctx.task.snapshots.last_commit_waits() {
            true => UNPAGED_BYTES_MAX,
            false => (self.ctx.lease().share() / 4).min(STATE_BYTES_MAX / 4),
        })
    }

    fn release(&mut self) -> Result<()> {
        if std::mem::take(&mut self.pinned_bytes) > 0 {
            self.recent.fill(NO_PAGE);
        }
        self.rows.begin()
    }

    /// The slot of a page that may still have to be fetched.
    #[inline(never)]
    fn touch(&mut self, id: i64, page: usize, bytes: usize) -> Result<u32> {
        if self.pinned_bytes >= PINNED_BYTES_MAX {
            self.release()?;
        }
        self.pinned_bytes += bytes;
        put_key(id, page, &mut self.key);
        Ok(self.rows.touch(id as u16, &self.key))
    }

    #[inline(always)]
    fn slot(&mut self, handle: Handle, page: usize) -> Result<u32> {
        let place = ((handle.id as usize).wrapping_mul(0x9e37_79b9) >> 24).wrapping_add(page) % RECENT;
        let (id, number, slot) = self.recent[place];
        if (id, number) == (handle.id, page) {
            return Ok(slot);
        }
        let slot = self.touch(handle.id, page, handle.page_bytes())?;
        self.recent[place] = (handle.id, page, slot);
        self.rows.fetch().map(|()| slot)
    }

    /// A page of any state, or with a key group as the id, its list.
    fn row(&mut self, id: i64, page: usize) -> Result<u32> {
        let slot = self.touch(id, page, 0)?;
        self.rows.fetch()?;
        self.pinned_bytes += self.rows.get(slot).2.len();
        Ok(slot)
    }

    fn delete(&mut self, id: i64) -> Result<()> {
        for page in 0.. {
            let slot = self.row(id, page)?;
            if self.rows.get(slot).2.is_empty() {
                break;
            }
            *self.rows.value_mut(slot) = Vec::new();
        }
        self.delete_cells(id)
    }

    fn delete_cells(&mut self, id: i64) -> Result<()> {
        let slot = self.row(id, HAS_CELLS)?;
        if self.rows.get(slot).2.is_empty() {
            return Ok(());
        }
        let [mut first, mut end] = [Vec::new(), Vec::new()];
        put_key(id, HAS_CELLS, &mut first);
        put_key(id, 2 * CELLS, &mut end);
        self.recent.fill(NO_PAGE);
        self.rows.delete_range(id as u16, first..end)
    }

    /// Deletes the states of a key group that are not `kept`, which gets the id and the key of each.
    fn retain(&mut self, group: u16, mut kept: impl FnMut(i64, &[u8]) -> Result<bool>) -> Result<()> {
        let slot = self.row(group.into(), 0)?;
        let (old, mut new) = (self.rows.get(slot).2.to_vec(), Vec::new());
        for (id, key) in listed(&old) {
            match kept(id, key)? {
                true => put_listed((id, key), &mut new),
                false => [id, id | SPARE].into_iter().try_for_each(|id| self.delete(id))?,
            }
        }
        if new != old {
            let slot = self.row(group.into(), 0)?;
            *self.rows.value_mut(slot) = new;
        }
        Ok(())
    }
}

impl Pages {
    /// The first large state opens the table. Most batch jobs have none, and so need no database.
    pub fn new(ctx: &OperatorContext, budget: &Budget) -> Self {
        Pages(Rc::new(RefCell::new(Table {
            ctx: ctx.clone(),
            budget: Some(budget.expiring(None)),
            rows: RecordTable::default(),
            recent: Box::new([NO_PAGE; RECENT]),
            pinned_bytes: 0,
            unpaged_bytes_max: None,
            sequence: [0],
            saved: Maxima::default(),
            key: Vec::new(),
        })))
    }

    /// An operator with snapshots must open it at its start.
    pub fn open(&self) -> Result<()> {
        self.0.borrow_mut().open()
    }

    /// Lets the table account for its pages, and evict them.
    pub fn release(&self) -> Result<()> {
        self.0.borrow_mut().release()
    }

    /// Whether some pages or cells may have to be read from the backend.
    pub fn is_partial(&self) -> bool {
        self.0.borrow().rows.is_partial()
    }

    pub fn preload(&self, cells: &[(Handle, usize)]) -> Result<()> {
        let (table, mut keys) = (&mut *self.0.borrow_mut(), KeyList::default());
        for (handle, cell) in cells {
            put_key(handle.id, *cell, &mut table.key);
            keys.push(handle.group(), |bytes| bytes.extend_from_slice(&table.key));
        }
        table.rows.touch_all(&keys);
        table.rows.fetch()
    }

    /// `read` gives nothing if the page is too short.
    #[inline(always)]
    pub(super) fn read<T>(
        &self,
        handle: Handle,
        page: usize,
        read: impl FnOnce(&[u8]) -> Option<T>,
    ) -> Result<T> {
        let table = &mut *self.0.borrow_mut();
        let slot = table.slot(handle, page)?;
        read(table.rows.get(slot).2).ok_or_else(lost_page)
    }

    #[inline(always)]
    pub(super) fn write(
        &self,
        handle: Handle,
        page: usize,
        write: impl FnOnce(&mut Vec<u8>) -> Option<()>,
    ) -> Result<()> {
        let table = &mut *self.0.borrow_mut();
        let slot = table.slot(handle, page)?;
        write(table.rows.value_mut(slot)).ok_or_else(lost_page)
    }

    pub(super) fn replace(&self, handle: Handle, page: usize, new: Vec<u8>) -> Result<()> {
        let table = &mut *self.0.borrow_mut();
        let slot = table.touch(handle.id, page, handle.page_bytes())?;
        *table.rows.cleared(slot) = new;
        Ok(())
    }

    pub(super) fn add_cells(&self, handle: Handle, count: usize) -> Result<bool> {
        let table = &mut *self.0.borrow_mut();
        let budget_bytes = table.ctx.state.as_ref().map_or(usize::MAX, |state| state.budget_bytes());
        if count < budget_bytes.saturating_add(ALLOWANCE) / BUDGET_BYTES_A_CELL {
            return Ok(false);
        }
        let slot = table.touch(handle.id, HAS_CELLS, 0)?;
        table.rows.cleared(slot).push(1);
        Ok(true)
    }

    pub(super) fn delete_cells(&self, handle: Handle) -> Result<()> {
        self.0.borrow_mut().delete_cells(handle.id)
    }

    /// Moves a state into pages if it has a size for them, and is large enough. The place is as for [`Self::adopt`].
    #[inline]
    pub fn fit(&self, state: &mut Vec<u8>, page_bytes: Option<usize>, place: (u16, &[u8])) -> Result<()> {
        if state.len() <= UNPAGED_BYTES_MAX {
            return Ok(());
        }
        let bytes_max = self.0.borrow_mut().unpaged_bytes_max();
        match page_bytes.filter(|_| state.len() > bytes_max) {
            Some(page_bytes) => self.adopt(state, page_bytes, place).map(drop),
            None => Ok(()),
        }
    }

    /// Moves a plain state of a key group into pages, and leaves its handle. `key` is only for [`Self::sweep`].
    pub fn adopt(
        &self,
        state: &mut Vec<u8>,
        page_bytes: usize,
        (group, key): (u16, &[u8]),
    ) -> Result<Handle> {
        let mut table = self.0.borrow_mut();
        table.open()?;
        table.sequence[0] += 1;
        // Tasks count on their own, so after a rescale only the key group tells their ids apart.
        let (id, slot) = ((table.sequence[0] * 2 * SPARE) | i64::from(group), table.row(group.into(), 0)?);
        put_listed((id, key), table.rows.value_mut(slot));
        drop(table);
        let mut paged = Paged { handle: Handle { id, size: 0, page_bits: page_bytes.ilog2() }, pages: self };
        paged.put(&std::mem::take(state))?;
        paged.handle.write(state);
        Ok(paged.handle)
    }

    /// Empties a state, with its pages if it has any.
    #[inline]
    pub fn free(&self, state: &mut Vec<u8>) -> Result<()> {
        if let Some(handle) = Handle::of(state) {
            // This reads no page.
            Paged { handle, pages: self }.resize_to(0)?;
            self.0.borrow_mut().retain(handle.group(), |id, _| Ok(id != handle.id & !SPARE))?;
        }
        state.clear();
        Ok(())
    }

    /// Deletes the states whose groups have expired. `states_of` gives the handles that a key group's key has now.
    pub fn sweep(&self, mut states_of: impl FnMut(u16, &[u8]) -> Result<Vec<Vec<u8>>>) -> Result<()> {
        let mut table = self.0.borrow_mut();
        if table.sequence == [0] {
            return Ok(());
        }
        let groups = table.ctx.task.key_groups();
        (groups.start..groups.end).map(|group| group as u16).try_for_each(|group| {
            table.retain(group, |id, key| {
                Ok(states_of(group, key)?
                    .iter()
                    .filter_map(|state| Handle::of(state))
                    .any(|own| own.id & !SPARE == id))
            })
        })
    }

    pub fn freeze(&self) -> Result<()> {
        let mut table = self.0.borrow_mut();
        table.rows.freeze()?;
        if table.sequence == [0] { Ok(()) } else { table.saved.save(&table.sequence) }
    }
}

/// The bytes of a state in a snapshot, which may be a handle. They lack its cells, which no result reads.
pub fn stored_state(group: &KeyGroup<'_>, state: Vec<u8>) -> Result<Vec<u8>> {
    let Some(handle) = Handle::of(&state) else { return Ok(state) };
    let (mut all, mut key) = (Vec::new(), Vec::new());
    for (page, _, own) in handle.pieces(0, handle.size) {
        put_key(handle.id, page, &mut key);
        all.append(&mut group.record(NAME, &key)?);
        if all.len() != own.end {
            return Err(lost_page());
        }
    }
    Ok(all)
}
