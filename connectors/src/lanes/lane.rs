//! A lane: every n-th number, and the progress through them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::source::{Assignment, SplitEnumerator};
use flott_schema::Result;

/// The `count` numbers `first`, `first + step`, and so on, of which the first `done` are generated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lane {
    /// The first number.
    pub first: u64,
    /// The stride: the number of lanes.
    pub step: u64,
    /// The lane's length; `u64::MAX` if unbounded.
    pub count: u64,
    /// Numbers generated so far.
    pub done: u64,
}

impl Lane {
    /// The next number to generate.
    pub fn next(&self) -> u64 {
        self.first.saturating_add(self.done.saturating_mul(self.step))
    }

    /// Numbers left to generate.
    pub fn remaining(&self) -> u64 {
        self.count - self.done
    }
}

/// Assigns one lane per reader, in request order. A rescaled job keeps its lanes, because their contents
/// depend on the lane count.
#[derive(Serialize, Deserialize)]
pub struct LaneEnumerator {
    lanes: u64,
    handed_out: u64,
    /// Total across all lanes; `None` if unbounded.
    total: Option<u64>,
    /// The readers that have their lane. `None` after a restore, where the first to ask gets the lanes that are left.
    #[serde(skip)]
    served: Option<BTreeSet<u32>>,
}

impl LaneEnumerator {
    /// For the numbers `0..total`.
    pub fn new(parallelism: u32, total: Option<u64>) -> Self {
        LaneEnumerator {
            lanes: u64::from(parallelism.max(1)),
            handed_out: 0,
            total,
            served: Some(BTreeSet::new()),
        }
    }
}

impl SplitEnumerator for LaneEnumerator {
    type Split = Lane;

    fn next_split(&mut self, subtask: u32) -> Result<Assignment<Lane>> {
        if self.handed_out == self.lanes || self.served.as_mut().is_some_and(|served| !served.insert(subtask))
        {
            return Ok(Assignment::NoMore);
        }
        let first = self.handed_out;
        self.handed_out += 1;
        let count = self.total.map_or(u64::MAX, |total| total.saturating_sub(first).div_ceil(self.lanes));
        Ok(Assignment::Split(Lane { first, step: self.lanes, count, done: 0 }))
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        encode_value(self, &mut bytes)?;
        Ok(bytes)
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        *self = decode_value(state)?;
        Ok(())
    }
}
