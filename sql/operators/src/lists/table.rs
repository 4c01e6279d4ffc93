//! A record table whose values are lists.

use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::format::is_long;
use super::identity::Identity;
use super::pages::Pages;
use crate::state::{Budget, Keys, RecordTable};

pub struct Lists {
    pub keys: RecordTable,
    pub pages: Pages,
}

/// The list of one key, to be changed.
pub struct List<'a> {
    pub value: &'a mut Vec<u8>,
    pub pages: &'a mut Pages,
    group: u16,
}

impl Lists {
    /// Without an identity, rows cannot be retracted.
    pub fn open(
        ctx: &OperatorContext,
        name: &str,
        budget: &Budget,
        ttl_ms: Option<i64>,
        identity: Option<Identity>,
    ) -> Result<Self> {
        let keys = RecordTable::open(ctx, name, &budget.expiring(ttl_ms))?;
        Ok(Lists { keys, pages: Pages::open(ctx, name, budget, ttl_ms, identity)? })
    }

    /// Starts a batch with these keys, and returns the slot of each row.
    pub fn load(&mut self, keys: &Keys) -> Result<Vec<u32>> {
        let slots = keys.slots(&mut self.keys)?;
        self.fetch().map(|()| slots)
    }

    /// Completes the lists of all slots of `keys`, and removes their expired rows.
    pub fn fetch(&mut self) -> Result<()> {
        self.keys.fetch()?;
        self.pages.begin()?;
        for slot in self.keys.slots() {
            let (group, _, list) = self.keys.get(slot);
            if let Some(new) = self.pages.refresh(group, list)? {
                *self.keys.value_mut(slot) = new;
            }
        }
        Ok(())
    }

    #[inline]
    pub fn list(&mut self, slot: u32) -> List<'_> {
        let group = self.keys.get(slot).0;
        List { value: self.keys.value_mut(slot), pages: &mut self.pages, group }
    }

    /// The newest row of a key.
    #[inline]
    pub fn last(&mut self, slot: u32) -> Result<Option<&[u8]>> {
        self.pages.last(self.keys.get(slot).2)
    }

    /// Removes rows from the front of each list of this batch, while they pass a test.
    pub fn drop_first(&mut self, test: fn(&[u8]) -> bool) -> Result<()> {
        for slot in self.keys.slots() {
            while self.pages.first(self.keys.get(slot).2)?.is_some_and(test) {
                self.pages.take_first(self.keys.value_mut(slot), |entry| test(entry.item))?;
            }
        }
        Ok(())
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.keys.freeze()?;
        self.pages.freeze()
    }
}

impl<'a> List<'a> {
    #[inline]
    pub fn push(self, item: &[u8]) -> Result<()> {
        self.pages.push(self.value, self.group, item)
    }

    /// See [`Pages::take`].
    #[inline]
    pub fn take(self, retraction: &[u8]) -> Result<Option<&'a [u8]>> {
        self.pages.take(self.value, retraction)
    }

    /// See [`Pages::replace`].
    #[inline]
    pub fn replace(self, old: &[u8], new: &[u8]) -> Result<()> {
        self.pages.replace(self.value, self.group, old, new)
    }

    /// Removes and visits the rows of a short list, or those of the first page. Returns whether any are left.
    pub fn drain_page(self, mut visit: impl FnMut(&[u8])) -> Result<bool> {
        let was_long = is_long(self.value);
        self.pages.take_first(self.value, |entry| {
            visit(entry.item);
            true
        })?;
        Ok(was_long && !self.value.is_empty())
    }
}
