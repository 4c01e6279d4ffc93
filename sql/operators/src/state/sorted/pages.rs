//! The pages below the roots, by id. An id is never used again, so an expired bag's pages meet no later bag.

use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use crate::row::token::put_int;
use crate::state::{Budget, Maxima, RecordTable};

/// Pages that are touched before the table may evict again.
const PINNED_MAX: usize = 16;

pub struct Pages {
    table: RecordTable,
    /// The key group of the bag being changed.
    pub group: u16,
    last_id: [i64; 1],
    saved: Maxima,
    key: Vec<u8>,
}

impl Pages {
    pub fn open(ctx: &OperatorContext, name: &str, budget: &Budget) -> Result<Self> {
        let mut last_id = [0];
        Ok(Pages {
            table: RecordTable::open(ctx, name, budget)?,
            group: 0,
            saved: Maxima::open(ctx, format!("{name}.last"), &mut last_id)?,
            last_id,
            key: Vec::new(),
        })
    }

    pub fn new_id(&mut self) -> i64 {
        self.last_id[0] += 1;
        self.last_id[0]
    }

    /// Lets the table account for its pages, and evict them.
    pub fn release(&mut self) -> Result<()> {
        self.table.begin()
    }

    fn slot(&mut self, id: i64) -> Result<u32> {
        if self.table.slots().len() >= PINNED_MAX {
            self.release()?;
        }
        // Tasks count on their own, so after a rescale only the key group tells their pages apart.
        self.key.clear();
        [id, self.group.into()].into_iter().for_each(|number| put_int(number, &mut self.key));
        let slot = self.table.touch(self.group, &self.key);
        // A page in use is empty only while it is being rewritten.
        if self.table.get(slot).2.is_empty() {
            self.table.fetch()?;
        }
        Ok(slot)
    }

    /// Empty if it has expired.
    pub fn read(&mut self, id: i64) -> Result<&[u8]> {
        self.slot(id).map(|slot| self.table.get(slot).2)
    }

    pub fn write(&mut self, id: i64) -> Result<&mut Vec<u8>> {
        self.slot(id).map(|slot| self.table.value_mut(slot))
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.table.freeze()?;
        self.saved.save(&self.last_id)
    }
}

/// The key that [`Pages`] gives a page.
pub fn key_of(id: i64, group: u16) -> Vec<u8> {
    let mut key = Vec::new();
    [id, group.into()].into_iter().for_each(|number| put_int(number, &mut key));
    key
}
