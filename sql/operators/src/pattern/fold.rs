//! The aggregates that need no columns: `COUNT`, `SUM`, `AVG`, `MIN` and `MAX` of a typed argument.

use std::ops::Range;

use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_schema::Result;

use super::log::{Cell, View};
use super::spec::Folded;
use super::typed::{Layout, Value};
use crate::aggregate::{Function, overflow, put_number};
use crate::row::token::{NULL, put_int};
use crate::row::{Encoder, Output, Values, float_of};

/// A block has two to the power of this many rows, or smaller blocks.
const BLOCK_BITS: u32 = 4;

impl Folded {
    /// The order of its rows decides the rounding.
    fn sums_floats(&self) -> bool {
        matches!(self.call.function, Function::Sum | Function::Avg)
            && Layout::of(&self.call.argument_type) == Layout::Float
    }

    #[inline]
    pub(super) fn merge(&self, cell: Cell, later: Cell) -> Result<Cell> {
        let number = match self.call.function {
            _ if later.0 == 0 => cell.1,
            _ if cell.0 == 0 => later.1,
            Function::Min => cell.1.min(later.1),
            Function::Max => cell.1.max(later.1),
            _ if self.sums_floats() => {
                Values::of_float(float_of(cell.1 as i64) + float_of(later.1 as i64)).into()
            }
            _ => cell.1.checked_add(later.1).ok_or_else(|| overflow(&self.call))?,
        };
        Ok(Cell(cell.0 + later.0, number))
    }

    #[inline]
    fn cell_of(&self, value: Value) -> Cell {
        match value {
            Value::Null => Cell(0, 0),
            Value::Exact(number) if self.call.function != Function::Count => Cell(1, number),
            Value::Float(number) if self.call.function != Function::Count => {
                Cell(1, Values::of_float(number).into())
            }
            _ => Cell(1, 0),
        }
    }

    /// The fold of one row.
    #[inline]
    pub(super) fn of_row(&self, view: &View, position: u64) -> Result<Cell> {
        let view = View { position, ..*view };
        match self.typed.as_ref().and_then(|typed| typed.value(&view)) {
            Some(value) => Ok(self.cell_of(value)),
            None => self.of_row_by_kernels(&view),
        }
    }

    #[cold]
    fn of_row_by_kernels(&self, view: &View) -> Result<Cell> {
        let (mut row, mut value) = (Output::new(&view.spec.stored), Vec::new());
        row.push(RowKind::Insert, &[view.log.row(view.position)]);
        // A typed argument does not read the clock.
        let arguments = self.arguments.run(&ChangeBatch::new(1, row.finish()?)?, 0)?;
        Encoder::of_values(arguments.columns()).put(0, &mut value);
        Ok(self.cell_of(Layout::of(&self.call.argument_type).read(&value)))
    }

    /// Appends the encoded result.
    pub(super) fn put(&self, Cell(count, number): Cell, to: &mut Vec<u8>) -> Result<()> {
        match count {
            _ if self.call.function == Function::Count => put_int(count, to),
            0 => to.push(NULL),
            _ => put_number(&self.call, count, number, to).ok_or_else(|| overflow(&self.call))?,
        }
        Ok(())
    }
}

impl<'a> View<'a> {
    /// The fold of a typed aggregate over its rows.
    #[inline]
    pub(super) fn fold(&self, at: usize) -> Result<Cell> {
        let folded = &self.spec.aggregates[at];
        let Some(cell) = folded.cell else {
            return self
                .ranges(folded.variables)
                .try_fold(Cell::default(), |cell, range| self.extend(at, cell, range, u64::MAX));
        };
        let cell = self.trail.cells.get(cell).copied().unwrap_or_default();
        match folded.variables & self.tried_as {
            0 => Ok(cell),
            _ => folded.merge(cell, folded.of_row(self, self.position)?),
        }
    }

    /// Adds some rows, in blocks smaller than `below`. Many long matches that overlap so cost no more than short ones.
    fn extend(&self, at: usize, mut cell: Cell, mut range: Range<u64>, below: u64) -> Result<Cell> {
        let folded = &self.spec.aggregates[at];
        while !range.is_empty() {
            let bits = range.start.trailing_zeros().min((range.end - range.start).min(below - 1).ilog2());
            let size = if folded.sums_floats() { 1 } else { 1 << (bits - bits % BLOCK_BITS) };
            let block = range.start..range.start + size;
            range.start = block.end;
            let part = if size == 1 { folded.of_row(self, block.start)? } else { self.block(at, block)? };
            cell = folded.merge(cell, part)?;
        }
        Ok(cell)
    }

    fn block(&self, at: usize, block: Range<u64>) -> Result<Cell> {
        if let Some(cell) = self.log.blocks.borrow().get(&(at, block.clone())) {
            return Ok(*cell);
        }
        let cell = self.extend(at, Cell::default(), block.clone(), block.end - block.start)?;
        self.log.blocks.borrow_mut().insert((at, block), cell);
        Ok(cell)
    }

    /// The result of a typed aggregate; `None` if it fails.
    pub(super) fn running(&self, at: usize, layout: Layout) -> Option<Value<'a>> {
        let (cell, mut buffer) = (self.fold(at).ok()?, self.buffer.borrow_mut());
        buffer.clear();
        self.spec.aggregates[at].put(cell, &mut buffer).ok()?;
        match layout.read(&buffer) {
            Value::Null => Some(Value::Null),
            Value::Exact(number) => Some(Value::Exact(number)),
            Value::Float(number) => Some(Value::Float(number)),
            Value::Bytes(_) => None,
        }
    }
}
