//! The pages of all large states of an operator.
//!
//! The format is frozen. A page's key is its state's id and its number. Pages have no time to live, since a group keeps
//! all its values while it lives. Each key group lists its states instead, each as its id and its group's key. That row
//! has the key group as its id, and the number 0.

use std::cell::RefCell;
use std::rc::Rc;

use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::array::{Handle, PAGE_BYTES, Paged, SPARE, lost_page};
use crate::aggregate::bytes::BytesMut;
use crate::row::token::{put_bytes, put_int, take_bytes, take_int};
use crate::state::{Budget, Maxima, RecordTable};
use crate::view::KeyGroup;

const NAME: &str = "paged-states";
/// Pages that are touched before the table may evict again.
const PINNED_MAX: usize = if cfg!(test) { 4 } else { 1024 };
/// An id, a page and its slot. No page has a negative id.
type Recent = (i64, u32, u32);
const NO_PAGE: Recent = (-1, 0, 0);

#[derive(Clone)]
pub struct Pages(Rc<RefCell<Table>>);

struct Table {
    ctx: OperatorContext,
    /// Until the table is opened.
    budget: Option<Budget>,
    rows: RecordTable,
    /// Spares most accesses the hash table.
    recent: Box<[Recent; PINNED_MAX]>,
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
        self.rows = RecordTable::open(&self.ctx, NAME, &budget)?;
        self.saved = Maxima::open(&self.ctx, format!("{NAME}.last"), &mut self.sequence)?;
        Ok(())
    }

    fn release(&mut self) -> Result<()> {
        if !self.rows.slots().is_empty() {
            self.recent.fill(NO_PAGE);
        }
        self.rows.begin()
    }

    #[inline(always)]
    fn slot(&mut self, id: i64, page: usize) -> Result<u32> {
        let place = ((id as usize).wrapping_mul(0x9e37_79b9) >> 24).wrapping_add(page) % PINNED_MAX;
        match self.recent[place] {
            (other, number, slot) if (other, number) == (id, page as u32) => Ok(slot),
            _ => self.load(id, page).inspect(|slot| self.recent[place] = (id, page as u32, *slot)),
        }
    }

    #[inline(never)]
    fn load(&mut self, id: i64, page: usize) -> Result<u32> {
        if self.rows.slots().len() >= PINNED_MAX {
            self.release()?;
        }
        put_key(id, page, &mut self.key);
        let slot = self.rows.touch(id as u16, &self.key);
        self.rows.fetch().map(|()| slot)
    }

    fn delete(&mut self, id: i64) -> Result<()> {
        for page in 0.. {
            let slot = self.slot(id, page)?;
            if self.rows.get(slot).2.is_empty() {
                break;
            }
            *self.rows.value_mut(slot) = Vec::new();
        }
        Ok(())
    }

    /// Deletes the states of a key group that are not `kept`, which gets the id and the key of each.
    fn retain(&mut self, group: u16, mut kept: impl FnMut(i64, &[u8]) -> Result<bool>) -> Result<()> {
        let slot = self.slot(group.into(), 0)?;
        let (old, mut new) = (self.rows.get(slot).2.to_vec(), Vec::new());
        for (id, key) in listed(&old) {
            match kept(id, key)? {
                true => put_listed((id, key), &mut new),
                false => [id, id | SPARE].into_iter().try_for_each(|id| self.delete(id))?,
            }
        }
        if new != old {
            let slot = self.slot(group.into(), 0)?;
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
            recent: Box::new([NO_PAGE; PINNED_MAX]),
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

    /// `read` gives nothing if the page is too short.
    #[inline(always)]
    pub(super) fn read<T>(&self, id: i64, page: usize, read: impl FnOnce(&[u8]) -> Option<T>) -> Result<T> {
        let table = &mut *self.0.borrow_mut();
        let slot = table.slot(id, page)?;
        read(table.rows.get(slot).2).ok_or_else(lost_page)
    }

    #[inline(always)]
    pub(super) fn write(
        &self,
        id: i64,
        page: usize,
        write: impl FnOnce(&mut Vec<u8>) -> Option<()>,
    ) -> Result<()> {
        let table = &mut *self.0.borrow_mut();
        let slot = table.slot(id, page)?;
        write(table.rows.value_mut(slot)).ok_or_else(lost_page)
    }

    /// Moves a plain state into pages, and leaves its handle. `key` is only for [`Self::sweep`].
    pub fn adopt(&self, state: &mut Vec<u8>, group: u16, key: &[u8]) -> Result<Handle> {
        let mut table = self.0.borrow_mut();
        table.open()?;
        table.sequence[0] += 1;
        // Tasks count on their own, so after a rescale only the key group tells their ids apart.
        let (id, slot) = ((table.sequence[0] * 2 * SPARE) | i64::from(group), table.slot(group.into(), 0)?);
        put_listed((id, key), table.rows.value_mut(slot));
        drop(table);
        let mut paged = Paged { handle: Handle { id, size: 0 }, pages: self };
        paged.put(&std::mem::take(state))?;
        paged.handle.write(state);
        Ok(paged.handle)
    }

    /// Empties a state, with its pages if it has any.
    #[inline]
    pub fn free(&self, state: &mut Vec<u8>) -> Result<()> {
        let handle = Handle::of(state);
        state.clear();
        handle.map_or(Ok(()), |handle| {
            self.0.borrow_mut().retain(handle.group(), |id, _| Ok(id != handle.id & !SPARE))
        })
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

/// The bytes of a state in a snapshot, which may be a handle.
pub fn stored_state(group: &KeyGroup<'_>, state: Vec<u8>) -> Result<Vec<u8>> {
    let Some(Handle { id, size }) = Handle::of(&state) else { return Ok(state) };
    let (mut all, mut key) = (Vec::new(), Vec::new());
    for page in 0..size.div_ceil(PAGE_BYTES) {
        put_key(id, page, &mut key);
        all.append(&mut group.record(NAME, &key)?);
        if all.len() != size.min((page + 1) * PAGE_BYTES) {
            return Err(lost_page());
        }
    }
    Ok(all)
}
