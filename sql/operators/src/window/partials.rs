//! Accumulators by key, in memory.
//!
//! The states of open calls stay out of the table, so that they grow in place. A value has the number of its states instead.

use arrow_buffer::BooleanBuffer;
use bytes::Bytes;

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;

use crate::aggregate::{Accumulators, OpenCalls};
use crate::row::token::{pairs, put_int, take_int};
use crate::state::{Keys, RecordTable};

pub struct Partials {
    table: RecordTable,
    open: OpenCalls,
    groups: usize,
    open_bytes: usize,
}

impl Partials {
    pub fn new(accumulators: &Accumulators) -> Result<Self> {
        let open = OpenCalls::merging(accumulators)?;
        Ok(Partials { table: RecordTable::default(), open, groups: 0, open_bytes: 0 })
    }

    pub fn bytes(&self) -> usize {
        self.table.bytes() + self.open_bytes
    }

    /// The number of a slot's states. Numbers follow the order of the table.
    fn number(&mut self, slot: u32, accumulators: &Accumulators) -> usize {
        if self.table.get(slot).2.is_empty() {
            let value = self.table.value_mut(slot);
            value.extend_from_slice(accumulators.empty());
            put_int(self.groups as i64, value);
            self.open.resize(self.groups + 1);
            self.open_bytes += self.open.bytes(self.groups);
            self.groups += 1;
        }
        take_int(&mut accumulators.generation(self.table.get(slot).2)) as usize
    }

    pub fn add(
        &mut self,
        accumulators: &Accumulators,
        keys: &Keys,
        batch: &ChangeBatch,
        masks: &[BooleanBuffer],
    ) -> Result<()> {
        let slots = keys.slots(&mut self.table)?;
        if !self.open.is_empty() {
            let numbers = Vec::from_iter(self.table.slots().map(|slot| self.number(slot, accumulators)));
            let bytes = |open: &OpenCalls| numbers.iter().map(|number| open.bytes(*number)).sum::<usize>();
            let groups = Vec::from_iter(slots.iter().map(|slot| numbers[*slot as usize] as u32));
            let before = bytes(&self.open);
            self.open.update(&groups, batch, masks)?;
            self.open_bytes = (self.open_bytes + bytes(&self.open)).saturating_sub(before);
        }
        accumulators.add(&mut self.table, &slots, batch, masks)
    }

    /// Adds a value that [`Self::drain`] gave.
    #[inline]
    pub fn merge(&mut self, accumulators: &Accumulators, group: u16, key: &[u8], value: &[u8]) -> Result<()> {
        self.merge_within(accumulators, group, (key, value), None)
    }

    #[inline]
    fn merge_within(
        &mut self,
        accumulators: &Accumulators,
        group: u16,
        (key, value): (&[u8], &[u8]),
        within: Option<&Bytes>,
    ) -> Result<()> {
        let slot = self.table.touch(group, key);
        if !self.open.is_empty() {
            let number = self.number(slot, accumulators);
            self.open.merge(number, accumulators.open_part(value), within)?;
        }
        accumulators.merge(self.table.value_mut(slot), value)
    }

    /// Adds the keys and values of a chunk, and returns their number.
    pub fn merge_all(&mut self, accumulators: &Accumulators, group: u16, chunk: &[u8]) -> Result<usize> {
        pairs(chunk).try_fold(0, |count, (key, value)| {
            self.merge(accumulators, group, key, value).map(|()| count + 1)
        })
    }

    /// The same for a chunk that lasts, so that its large states need no copy.
    pub fn merge_block(&mut self, accumulators: &Accumulators, group: u16, block: &Bytes) -> Result<()> {
        pairs(block).try_for_each(|pair| self.merge_within(accumulators, group, pair, Some(block)))
    }

    /// Removes and visits the key group, key and value of each row. Values have what `wanted` says of the open calls.
    pub fn drain(
        &mut self,
        accumulators: &Accumulators,
        wanted: Wanted,
        mut visit: impl FnMut(u16, &[u8], &[u8]) -> Result<()>,
    ) -> Result<()> {
        if self.open.is_empty() {
            return self.table.drain(visit);
        }
        if wanted != Wanted::Results {
            self.open.merge_shared()?;
        }
        let results = if wanted == Wanted::States { Vec::new() } else { self.open.results(self.groups)? };
        let mut results = Vec::from_iter(results.iter().map(Vec::as_slice));
        let (mut whole, mut part) = (Vec::new(), Vec::new());
        self.table.drain(|group, key, value| {
            let mut number = accumulators.generation(value);
            value[..value.len() - number.len()].clone_into(&mut whole);
            let number = take_int(&mut number) as usize;
            self.open.put(number, &mut results, |_, _| wanted == Wanted::Results, &mut part);
            accumulators.set_open_part(&mut whole, &part);
            visit(group, key, &whole)
        })?;
        self.open.resize(0);
        (self.groups, self.open_bytes) = (0, 0);
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq)]
pub enum Wanted {
    States,
    Results,
    Both,
}
