//! The values that DISTINCT aggregates have seen. Aggregates over one column share a table.
//!
//! Without retractions a value needs one bit per aggregate, and neighbouring integers share a row: a list of
//! (offset, bits) at first, then one byte per integer. With retractions a value has one count per aggregate, followed by
//! the generation of its group. Counts of another generation are void.

use arrow_buffer::BooleanBuffer;

use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::accumulators::Accumulators;
use super::function::Call;
use crate::row::token::put_int;
use crate::row::{Encoder, Values, is_added};
use crate::state::{Budget, Deadlines, Emit, KeyList, RecordTable};

const PAGE_BITS: u32 = 13;
const PAGE: usize = 1 << PAGE_BITS;
const LIST_BYTES_MAX: usize = 3 * 256;

pub struct Distinct {
    column: usize,
    /// At most eight, by position.
    calls: Vec<usize>,
    retracts: bool,
    seen: RecordTable,
    deadlines: Deadlines,
}

/// The bits of an offset in a page.
fn bits_of(page: &mut Vec<u8>, offset: u16) -> &mut u8 {
    if page.len() == LIST_BYTES_MAX {
        for [low, high, bits] in std::mem::replace(page, vec![0; PAGE]).as_chunks().0 {
            page[usize::from(u16::from_le_bytes([*low, *high]))] = *bits;
        }
    }
    if page.len() == PAGE {
        return &mut page[usize::from(offset)];
    }
    let [low, high] = offset.to_le_bytes();
    let at = page.as_chunks::<3>().0.iter().rposition(|item| item[..2] == [low, high]).unwrap_or_else(|| {
        page.extend_from_slice(&[low, high, 0]);
        page.len() / 3 - 1
    });
    &mut page[3 * at + 2]
}

impl Distinct {
    /// The column and the calls of each table.
    pub fn plan(calls: &[Call]) -> Vec<(usize, Vec<usize>)> {
        let mut tables: Vec<(usize, Vec<usize>)> = Vec::new();
        for (at, call) in calls.iter().enumerate() {
            let Some(column) = call.argument.filter(|_| call.is_distinct) else { continue };
            match tables.iter_mut().find(|(other, calls)| *other == column && calls.len() < 8) {
                Some((_, calls)) => calls.push(at),
                None => tables.push((column, vec![at])),
            }
        }
        tables
    }

    pub fn open(
        ctx: &OperatorContext,
        (column, calls): (usize, Vec<usize>),
        retracts: bool,
        emit: Emit,
        budget: &Budget,
    ) -> Result<Self> {
        let name = format!("distinct-{}", calls[0]);
        Ok(Distinct {
            column,
            calls,
            retracts,
            seen: RecordTable::open(ctx, &name, budget)?,
            deadlines: Deadlines::of_results(ctx, &name, emit)?,
        })
    }

    /// Narrows the masks of its calls to the first additions and last retractions of a value.
    pub fn narrow(
        &mut self,
        (groups, accumulators): (&RecordTable, &Accumulators),
        group_slots: &[u32],
        batch: &ChangeBatch,
        deadlines: Option<&[i64]>,
        masks: &mut [BooleanBuffer],
    ) -> Result<()> {
        let column = &batch.columns()[self.column];
        let encoder = Encoder::of_keys([column]);
        let paged = match Values::of(column, true) {
            Values::Integers(values) if !self.retracts => Some(values),
            _ => None,
        };
        self.seen.begin()?;
        // The page that each group used last, with its position in `keys`.
        let mut last = vec![None; groups.slots().len()];
        let (mut keys, mut slots) = (KeyList::default(), Vec::with_capacity(batch.len()));
        for (row, group_slot) in group_slots.iter().enumerate() {
            let page = paged.as_ref().map(|values| values[row] >> PAGE_BITS);
            let last = &mut last[*group_slot as usize];
            slots.push(match *last {
                Some((other, slot)) if page == Some(other) => slot,
                _ => {
                    let (group, group_key, _) = groups.get(*group_slot);
                    let slot = keys.push(group, |key| {
                        key.extend_from_slice(group_key);
                        match page {
                            Some(page) => put_int(page, key),
                            None => encoder.put(row, key),
                        }
                    });
                    *last = page.map(|page| (page, slot));
                    slot
                }
            });
        }
        let found = self.seen.touch_all(&keys);
        slots.iter_mut().for_each(|slot| *slot = found[*slot as usize]);
        self.seen.fetch()?;
        self.deadlines.set_for_new(&self.seen, &slots, deadlines)?;
        let mut wanted = vec![0u8; batch.len()];
        for (bit, call) in self.calls.iter().enumerate() {
            masks[*call].set_indices().for_each(|row| wanted[row] |= 1 << bit);
        }
        for (row, wanted) in wanted.iter_mut().enumerate().filter(|(_, wanted)| **wanted != 0) {
            let offset = paged.as_ref().map_or(0, |values| (values[row] as usize % PAGE) as u16);
            if !self.retracts && self.seen.get(slots[row]).2.is_empty() {
                let [low, high] = offset.to_le_bytes();
                self.seen.set(slots[row], &[low, high, *wanted]);
                continue;
            }
            let value = self.seen.value_mut(slots[row]);
            if self.retracts {
                let generation = accumulators.generation(groups.get(group_slots[row]).2);
                *wanted =
                    count(value, self.calls.len(), generation, *wanted, is_added(batch.kinds().get(row)));
            } else {
                let bits = bits_of(value, offset);
                (*wanted, *bits) = (*wanted & !*bits, *wanted | *bits);
            }
        }
        for (bit, call) in self.calls.iter().enumerate() {
            masks[*call] = BooleanBuffer::collect_bool(wanted.len(), |row| wanted[row] >> bit & 1 != 0);
        }
        Ok(())
    }

    /// Drops some values of finished groups. Returns whether there were any.
    pub fn expire(&mut self, watermark: i64) -> Result<bool> {
        self.deadlines.delete_due(&mut self.seen, watermark)
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.seen.freeze()?;
        self.deadlines.freeze()
    }
}

/// Changes the `wanted` counts, and returns those that left or reached zero.
fn count(value: &mut Vec<u8>, calls: usize, generation: &[u8], wanted: u8, is_added: bool) -> u8 {
    if value.get(8 * calls..) != Some(generation) {
        value.clear();
        value.reserve_exact(8 * calls + generation.len());
        value.resize(8 * calls, 0);
        value.extend_from_slice(generation);
    }
    let (counts, mut crossed) = (&mut value[..8 * calls], 0);
    for (bit, bytes) in
        counts.as_chunks_mut().0.iter_mut().enumerate().filter(|(bit, _)| wanted >> bit & 1 != 0)
    {
        let old = u64::from_le_bytes(*bytes);
        *bytes = if is_added { old + 1 } else { old.saturating_sub(1) }.to_le_bytes();
        crossed |= u8::from(old == u64::from(!is_added)) << bit;
    }
    if counts.iter().all(|byte| *byte == 0) {
        value.clear();
    }
    crossed
}
