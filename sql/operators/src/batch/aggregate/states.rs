//! The accumulators of a function that has no loops of its own: one state for each group.

use std::cell::OnceCell;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, BinaryViewArray};
use arrow_buffer::BooleanBuffer;

use flott_dataflow::columnar::{Kinds, RowKind};
use flott_schema::Result;

use super::accumulators::{Accumulator, Rows};
use crate::aggregate::{self, Aggregate, Call, Pages};
use crate::row::Output;
use crate::row::token::items;

/// Where large states go, with a key group of this task.
pub type Paging = (Pages, u16);

pub struct States {
    /// Without DISTINCT, which has a table of its own.
    call: Call,
    /// Opened by the first use, which can fail.
    aggregate: OnceCell<Box<dyn Aggregate>>,
    /// `None` if states go to another task.
    pages: Option<Paging>,
    states: Vec<Vec<u8>>,
    /// The capacity of each state when it was last counted, and the sum of those.
    counted: Vec<u32>,
    heap_bytes: usize,
}

impl States {
    pub fn new(call: &Call, pages: Option<Paging>) -> Self {
        let (call, aggregate) = (Call { is_distinct: false, ..call.clone() }, OnceCell::new());
        States { call, aggregate, pages, states: Vec::new(), counted: Vec::new(), heap_bytes: 0 }
    }

    fn open<'a>(
        (call, pages): (&Call, &Option<Paging>),
        cell: &'a OnceCell<Box<dyn Aggregate>>,
    ) -> Result<&'a dyn Aggregate> {
        if let Some(aggregate) = cell.get() {
            return Ok(&**aggregate);
        }
        let plain = aggregate::open(call, false)?;
        let paged = pages.as_ref().and_then(|(pages, _)| plain.with_pages(pages));
        Ok(&**cell.get_or_init(|| paged.unwrap_or(plain)))
    }

    /// Moves large states into pages, and counts the memory of the others.
    fn count(&mut self, rows: &Rows) -> Result<()> {
        let (paging, mut moved) =
            (self.pages.as_ref().zip(self.aggregate.get().and_then(|code| code.page_bytes())), Ok(()));
        rows.each(|_, group| {
            let state = &mut self.states[group];
            if let Some(((pages, key_group), page_bytes)) = paging.filter(|_| moved.is_ok()) {
                moved = pages.fit(state, Some(page_bytes), (*key_group, &[]));
            }
            let bytes = state.capacity();
            self.heap_bytes =
                self.heap_bytes + bytes - std::mem::replace(&mut self.counted[group], bytes as u32) as usize;
        });
        moved.and_then(|()| self.pages.iter().try_for_each(|(pages, _)| pages.release()))
    }
}

impl Accumulator for States {
    fn resize(&mut self, groups: usize) {
        self.states.resize(groups, Vec::new());
        self.counted.resize(groups, 0);
    }

    fn add(&mut self, rows: &Rows, values: Option<&ArrayRef>) -> Result<()> {
        let only = if rows.ids.is_none() { vec![0; rows.len] } else { Vec::new() };
        let mask = &rows.mask.clone().unwrap_or_else(|| BooleanBuffer::new_set(rows.len));
        let (slots, kinds) = (rows.ids.unwrap_or(&only), &Kinds::Same(RowKind::Insert));
        let aggregate = Self::open((&self.call, &self.pages), &self.aggregate)?;
        aggregate.update(&mut self.states, &aggregate::Rows { values, slots, mask, kinds })?;
        self.count(rows)
    }

    fn states(&self, groups: Range<usize>) -> Vec<ArrayRef> {
        vec![Arc::new(BinaryViewArray::from_iter_values(&self.states[groups]))]
    }

    fn merge(&mut self, rows: &Rows, states: &[ArrayRef]) -> Result<()> {
        let (aggregate, later) =
            (Self::open((&self.call, &self.pages), &self.aggregate)?, states[0].as_binary_view());
        let mut merged = Ok(());
        rows.each(|row, group| {
            if merged.is_ok() {
                merged = aggregate.merge(&mut self.states[group], later.value(row));
            }
        });
        merged.and_then(|()| self.count(rows))
    }

    fn results(&self, groups: Range<usize>) -> Result<ArrayRef> {
        let (states, mut results) =
            (Vec::from_iter(self.states[groups].iter().map(Vec::as_slice)), Vec::new());
        Self::open((&self.call, &self.pages), &self.aggregate)?.results(&states, &mut results)?;
        let mut column = Output::new(&[self.call.result_type()]);
        items(&results).for_each(|result| column.push(RowKind::Insert, &[result]));
        Ok(column.finish()?.remove(0))
    }

    fn bytes(&self) -> usize {
        size_of_val(&self.states[..]) + size_of_val(&self.counted[..]) + self.heap_bytes
    }

    fn heap_bytes(&self, group: usize) -> usize {
        self.counted[group] as usize
    }
}
