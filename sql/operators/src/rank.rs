//! Top-N and deduplication: the first rows of each key in some order.
//!
//! A short top of inserts is one value per key. All other rows are kept in sorted bags.

mod changelog;
mod contenders;
#[cfg(test)]
pub(crate) mod driver;
mod long;
mod short;
#[cfg(test)]
mod tests;
mod view;

use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;
use flott_types::Type;
use serde::{Deserialize, Serialize};

use crate::row::{Encoder, SortKey};
use crate::state::{Emit, Ttl};
use crate::stateful::{Spec, Stateful};
pub use contenders::Contenders;
use long::LongTops;
use short::ShortTops;

/// Emits the first `width` columns of its input, then the row number if wanted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Rank {
    pub keys: usize,
    pub width: usize,
    pub order: Vec<SortKey>,
    /// Whether the later of two equal rows ranks first.
    pub later_wins: bool,
    pub limit: usize,
    pub with_number: bool,
    /// Whether the input has retractions.
    pub retracts: bool,
    pub emit: Emit,
    pub output: Vec<Type>,
}

/// A top of up to so many inserts is rewritten whole.
const SHORT_ROWS_MAX: usize = 64;
/// A longer final top is sorted once when it is due, instead of merged with each batch.
const MERGED_ROWS_MAX: usize = 10_000;

impl Rank {
    fn beats(&self, new: &[u8], old: &[u8]) -> bool {
        if self.later_wins { new <= old } else { new < old }
    }

    fn sorts_when_due(&self) -> bool {
        self.limit > MERGED_ROWS_MAX && !self.retracts && !matches!(self.emit, Emit::Changes { .. })
    }

    /// Rows need not be stored if none is ever emitted again.
    pub fn stores_rows(&self) -> bool {
        let Emit::Changes { with_before } = self.emit else { return true };
        let is_final = self.order.is_empty() && !self.later_wins;
        self.retracts || self.limit != 1 || with_before && !is_final
    }
}

impl Spec for Rank {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let ttl_ms = self.emit.ttl_ms(ttl);
        Ok(match self.retracts || self.limit > SHORT_ROWS_MAX && !self.sorts_when_due() {
            true => Box::new(LongTops::open(ctx, self, ttl_ms)?),
            false => Box::new(ShortTops::open(ctx, self, ttl_ms)?),
        })
    }
}

/// The sort keys of a batch.
pub(crate) struct Orders {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl Orders {
    pub fn new(batch: &ChangeBatch, order: &[SortKey]) -> Self {
        Self::by(&Encoder::of_keys(order.iter().map(|key| &batch.columns()[key.column])), batch.len(), order)
    }

    /// The encoder has the columns of the order.
    pub fn by(encoder: &Encoder, rows: usize, order: &[SortKey]) -> Self {
        let mut bytes = Vec::with_capacity(rows * order.len() * 8);
        let ends = (0..rows).map(|row| {
            encoder.put_ordered(order, row, &mut bytes);
            bytes.len()
        });
        Orders { ends: [0].into_iter().chain(ends).collect(), bytes }
    }

    pub fn of(&self, row: u32) -> &[u8] {
        &self.bytes[self.ends[row as usize]..self.ends[row as usize + 1]]
    }
}
