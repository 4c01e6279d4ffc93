//! `ORDER BY` in one task, with the backend as the external sorter.

use std::ops::ControlFlow;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::state::OrderedRows;
use flott_schema::Result;
use flott_types::Type;
use serde::{Deserialize, Serialize};

use crate::row::token::{put_int, take_int};
use crate::row::{BATCH_ROWS, Encoder, Output, SortKey};
use crate::state::{Clock, Emit, Keys, Maxima, Ttl, open_ordered};
use crate::stateful::{Spec, Stateful};

/// Sorts insert-only rows: at the end, or by the watermark if the order starts with event time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sort {
    pub order: Vec<SortKey>,
    pub emit: Emit,
    pub output: Vec<Type>,
}

struct Sorting {
    spec: Sort,
    group: Option<u16>,
    /// From order and arrival number to deadline and row.
    rows: OrderedRows,
    /// The last emitted key. Scans start here, after the tombstones.
    emitted: Vec<u8>,
    arrived: [i64; 1],
    saved: Maxima,
    clock: Clock,
    output: Output,
}

impl Spec for Sort {
    fn open(&self, ctx: &OperatorContext, _ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let mut arrived = [0];
        Ok(Box::new(Sorting {
            spec: self.clone(),
            group: Keys::global_group(ctx),
            rows: open_ordered(ctx, "rows")?,
            emitted: Vec::new(),
            saved: Maxima::open(ctx, "rows.sequence".into(), &mut arrived)?,
            arrived,
            clock: Clock::open(ctx)?,
            output: Output::new(&self.output),
        }))
    }
}

impl Stateful for Sorting {
    fn process(&mut self, _input: usize, batch: ChangeBatch, _out: &mut ColumnarOutput<'_>) -> Result<()> {
        let (batch, deadlines) = self.spec.emit.admit(batch, 0, &self.clock)?;
        let order = Encoder::of_keys(self.spec.order.iter().map(|key| &batch.columns()[key.column]));
        let values = Encoder::of_values(&batch.columns()[..self.spec.output.len()]);
        let (group, mut key, mut value) = (self.group.unwrap_or_default(), Vec::new(), Vec::new());
        for (row, deadline) in deadlines.into_iter().flatten().enumerate() {
            self.arrived[0] += 1;
            key.clear();
            order.put_ordered(&self.spec.order, row, &mut key);
            put_int(self.arrived[0], &mut key);
            key.extend_from_slice(&group.to_be_bytes());
            value.clear();
            put_int(deadline, &mut value);
            values.put(row, &mut value);
            self.rows.set(group, &key, Some(value.clone()))?;
        }
        Ok(())
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let Some(group) = self.group else { return Ok(false) };
        let mut keys = Vec::new();
        self.rows.scan(group, &[], &self.emitted, |key, mut value| {
            if keys.len() == BATCH_ROWS || take_int(&mut value) > watermark {
                return Ok(ControlFlow::Break(()));
            }
            keys.push(key.to_vec());
            self.output.emit(RowKind::Insert, &[value], out).map(ControlFlow::Continue)
        })?;
        keys.iter().try_for_each(|key| self.rows.set(group, key, None))?;
        self.clock.advance(watermark);
        self.output.flush(out)?;
        Ok(keys.pop().map(|last| self.emitted = last).is_some())
    }

    fn freeze(&mut self) -> Result<()> {
        self.rows.freeze();
        self.saved.save(&self.arrived)?;
        self.clock.freeze()
    }
}
