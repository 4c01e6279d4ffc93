//! What does not fit into the value of a key: pages of queues, and the counts of distinct values.

use std::collections::BTreeMap;

use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::entry::{put_part, take_part};
use super::queue::Queue;
use crate::row::token::{put_int, take_int};
use crate::state::{Budget, Maxima, RecordTable};

/// Rows that are touched before the table may evict again.
const PINNED_MAX: usize = 64;
/// For queues that keep all their entries themselves.
pub const UNPAGED: usize = usize::MAX;

pub struct Store {
    table: RecordTable,
    /// That of the key being worked on.
    pub group: u16,
    pub page_bytes: usize,
    last_id: [i64; 1],
    saved: Maxima,
    key: Vec<u8>,
}

impl Store {
    pub fn open(ctx: &OperatorContext, budget: &Budget, page_bytes: usize) -> Result<Self> {
        let mut last_id = [0];
        Ok(Store {
            table: RecordTable::open(ctx, "pages", budget)?,
            group: ctx.task.key_groups().start as u16,
            page_bytes,
            saved: Maxima::open(ctx, "pages.last".into(), &mut last_id)?,
            last_id,
            key: Vec::new(),
        })
    }

    /// Whether it has never had a page.
    pub fn is_new(&self) -> bool {
        self.last_id == [0]
    }

    /// Never zero.
    pub fn new_id(&mut self) -> i64 {
        self.last_id[0] += 1;
        self.last_id[0]
    }

    fn slot(&mut self, id: i64, name: impl FnOnce(&mut Vec<u8>)) -> Result<u32> {
        if self.table.slots().len() >= PINNED_MAX {
            self.table.begin()?;
        }
        // Tasks count on their own, so after a rescale only the key group tells their ids apart.
        self.key.clear();
        [id, self.group.into()].into_iter().for_each(|number| put_int(number, &mut self.key));
        name(&mut self.key);
        let slot = self.table.touch(self.group, &self.key);
        self.table.fetch().map(|()| slot)
    }

    pub fn read(&mut self, id: i64, number: i64) -> Result<&[u8]> {
        self.slot(id, |key| put_int(number, key)).map(|slot| self.table.get(slot).2)
    }

    /// Emptying a page deletes it.
    pub fn page(&mut self, id: i64, number: i64) -> Result<&mut Vec<u8>> {
        self.slot(id, |key| put_int(number, key)).map(|slot| self.table.value_mut(slot))
    }

    /// Returns the former count.
    fn count(&mut self, id: i64, value: &[u8], new: impl FnOnce(i64) -> i64) -> Result<i64> {
        let slot = self.slot(id, |key| key.extend_from_slice(value))?;
        let old =
            Some(self.table.get(slot).2).filter(|it| !it.is_empty()).map_or(0, |mut it| take_int(&mut it));
        let new = new(old);
        if new != old {
            let stored = self.table.value_mut(slot);
            stored.clear();
            if new != 0 {
                put_int(new, stored);
            }
        }
        Ok(old)
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.table.freeze()?;
        self.saved.save(&self.last_id)
    }
}

/// The values in the frame of a `DISTINCT` aggregate.
#[derive(Default)]
pub struct Seen {
    id: i64,
    /// If values never leave: all of them, to find their rows in the store.
    listed: Queue,
    /// Instead of the store, if that is unpaged.
    counts: BTreeMap<Vec<u8>, i64>,
}

impl Seen {
    /// Adds or removes one occurrence. Returns whether it was the first or the last.
    pub fn change(&mut self, value: &[u8], by: i64, slides: bool, store: &mut Store) -> Result<bool> {
        let new = |old: i64| if slides { old + by } else { 1 };
        let old = if store.page_bytes == UNPAGED {
            let old = self.counts.get(value).copied().unwrap_or(0);
            match new(old) {
                0 => self.counts.remove(value),
                new => self.counts.insert(value.into(), new),
            };
            old
        } else {
            if self.id == 0 {
                self.id = store.new_id();
            }
            let old = store.count(self.id, value, new)?;
            if old == 0 && !slides {
                self.listed.push(store, |to| to.extend_from_slice(value))?;
            }
            old
        };
        Ok(old == 0 || new(old) == 0)
    }

    /// The caller has removed the values of a sliding frame.
    pub fn clear(&mut self, store: &mut Store) -> Result<()> {
        while let Some(value) = self.listed.front() {
            store.count(self.id, value, |_| 0)?;
            self.listed.pop_front(store)?;
        }
        self.id = 0;
        self.counts.clear();
        Ok(())
    }

    pub fn save(&self, to: &mut Vec<u8>) {
        put_int(self.id, to);
        self.listed.save(to);
        put_int(self.counts.len() as i64, to);
        for (value, count) in &self.counts {
            put_part(value, to);
            put_int(*count, to);
        }
    }

    pub fn load(&mut self, from: &mut &[u8]) {
        self.id = take_int(from);
        self.listed.load(from);
        self.counts = (0..take_int(from)).map(|_| (take_part(from).into(), take_int(from))).collect();
    }
}
