//! Tells an updating `OVER` when the window of a key has closed.

use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use crate::state::{Clock, Deadlines, Emit, RecordTable, Routing};
use crate::window::Delay;

pub struct Closing {
    emit: Emit,
    clock: Clock,
    timers: Deadlines,
    /// Of each row of the round.
    deadlines: Vec<i64>,
}

impl Closing {
    pub fn open(ctx: &OperatorContext, (column, delay): (usize, Delay)) -> Result<Self> {
        let (emit, timers) = (
            Emit::AtWatermark { column, delay, routing: Routing::ALL_KEYS },
            Deadlines::bundling(ctx, "windows")?,
        );
        Ok(Closing { emit, clock: Clock::open(ctx)?, timers, deadlines: Vec::new() })
    }

    /// Drops late rows. The others follow the `first` rows of the round.
    pub fn admit(&mut self, batch: ChangeBatch, keys: usize, first: usize) -> Result<ChangeBatch> {
        let (batch, deadlines) = self.emit.admit(batch, keys, &self.clock)?;
        self.deadlines.truncate(first);
        self.deadlines.extend(deadlines.into_iter().flatten());
        Ok(batch)
    }

    /// `row` is one of the key's in the round.
    pub fn add_key(&mut self, table: &RecordTable, slot: u32, row: u32) -> Result<()> {
        self.timers.set(table, slot, self.deadlines[row as usize])
    }

    /// Makes some keys that have closed the table's batch. Returns `false` if there are none.
    pub fn load_due(&mut self, table: &mut RecordTable, watermark: i64) -> Result<bool> {
        self.clock.advance(watermark);
        self.timers.load_due(table, watermark)
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.timers.freeze()?;
        self.clock.freeze()
    }
}
