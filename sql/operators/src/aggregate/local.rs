//! Aggregation before the exchange. It spreads the work of frequent keys over all tasks, and holds nothing back.
//!
//! The rows of one batch that agree in key, window slice and DISTINCT arguments become one of them. An added column
//! has their accumulators, and is NULL for rows that stand alone. Retractions are not combined, because whether one counts
//! depends on the group's rows so far. Nor are sums of floats, whose result depends on the order, or open calls.

use std::sync::Arc;

use arrow_array::{ArrayRef, BinaryArray, Int64Array};

use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::accumulators::Accumulators;
use super::function::Call;
use super::group::Group;
use crate::row::{Encoder, times};
use crate::window::{Grid, Shift, Sliced, WallClock};

/// Fewer rows cost less than their accumulators.
const COMBINED_ROWS_MIN: u32 = 4;
/// A batch must lose this part of its rows.
const SAVED_PART_MIN: usize = 4;
/// After batches that did not, up to so many pass untried.
const PAUSE_BATCHES_MAX: usize = 32;

#[derive(Clone)]
pub struct Local {
    /// The columns in which combined rows agree.
    columns: Vec<usize>,
    calls: Vec<Call>,
    /// The time column, and how it is sliced.
    slices: Option<(usize, Grid, Shift)>,
}

/// The columns that `DISTINCT` calls read.
pub(crate) fn distinct_columns(calls: &[Call]) -> impl Iterator<Item = usize> {
    calls.iter().filter(|call| call.is_distinct).flat_map(|call| call.argument.into_iter().chain(call.filter))
}

impl Local {
    fn new(keys: usize, calls: &[Call], slices: Option<(usize, Grid, Shift)>) -> Option<Self> {
        let mut columns: Vec<usize> = (0..keys).chain(distinct_columns(calls)).collect();
        columns.sort_unstable();
        columns.dedup();
        Accumulators::new(calls, false).merges_exactly().then(|| Local {
            columns,
            calls: calls.to_vec(),
            slices,
        })
    }

    pub fn of_group(spec: &Group) -> Option<Self> {
        Self::new(spec.keys, &spec.calls, None).filter(|_| !spec.retracts)
    }

    pub fn of_window(spec: &Sliced) -> Option<Self> {
        Self::new(spec.keys, &spec.calls, spec.time.map(|time| (time, spec.grid, spec.shift)))
            .filter(|_| spec.calls.iter().all(|call| !call.is_distinct))
    }
}

pub struct Combining {
    spec: Local,
    accumulators: Accumulators,
    wall: Option<WallClock>,
    /// Batches left to pass untried; all of them if there is no exchange to save.
    paused: usize,
    last_pause: usize,
}

impl Combining {
    pub fn new(ctx: &OperatorContext, spec: Local) -> Self {
        Self::among(ctx.task.parallelism, spec)
    }

    pub(super) fn among(tasks: u32, spec: Local) -> Self {
        Combining {
            accumulators: Accumulators::new(&spec.calls, false),
            wall: spec.slices.map(|(_, _, shift)| shift.wall_clock()),
            spec,
            paused: if tasks == 1 { usize::MAX } else { 0 },
            last_pause: 0,
        }
    }

    /// `None` if it saves too little. Bad times and overflows are left for the aggregate to find.
    pub(super) fn combine(&self, batch: &ChangeBatch) -> Option<ChangeBatch> {
        let mut columns = Vec::from_iter(self.spec.columns.iter().map(|at| batch.columns()[*at].clone()));
        if let (Some((time, grid, _)), Some(wall)) = (self.spec.slices, &self.wall) {
            let ends = grid.ends_after(&wall.times(times(&batch.columns()[time]).ok()?));
            columns.push(Arc::new(Int64Array::from(ends)));
        }
        let (firsts, mut slots) = Encoder::of_keys(&columns).distinct_by_contents(batch.len());
        let mut counts = vec![0; firsts.len()];
        slots.iter().for_each(|slot| counts[*slot as usize] += 1);
        // The rows that stand alone share slot 0, which is not used.
        let (mut combined, mut saved) = (Vec::new(), 0);
        for (count, first) in counts.iter_mut().zip(firsts) {
            *count = if *count < COMBINED_ROWS_MIN {
                0
            } else {
                saved += *count as usize - 1;
                combined.push(first);
                combined.len() as u32
            };
        }
        if saved * SAVED_PART_MIN < batch.len() {
            return None;
        }
        let (mut rows, mut kept) = (vec![0; batch.len() - saved + 1], 0);
        for (row, slot) in (0..).zip(&mut slots) {
            *slot = counts[*slot as usize];
            rows[kept] = row;
            kept += usize::from(*slot == 0 || combined[(*slot as usize).saturating_sub(1)] == row);
        }
        rows.truncate(kept);
        let masks = self.accumulators.partial_masks(batch);
        let mut states = vec![Vec::new(); combined.len() + 1];
        self.accumulators.add_to(&mut states, &slots, batch, &masks).ok()?;
        let state_of = |row: &u32| {
            Some(slots[*row as usize]).filter(|slot| *slot > 0).map(|slot| &states[slot as usize])
        };
        with_partials(&batch.take(rows.clone()).ok()?, rows.iter().map(state_of)).ok()
    }
}

/// Adds the accumulators that each row stands for.
pub(crate) fn with_partials<'a>(
    rows: &ChangeBatch,
    states: impl Iterator<Item = Option<&'a Vec<u8>>>,
) -> Result<ChangeBatch> {
    let partials: ArrayRef = Arc::new(BinaryArray::from_iter(states));
    ChangeBatch::new(rows.len(), [rows.columns(), &[partials]].concat())
}

/// A projection of `rows`, with their accumulators if they are combined already. Such rows are inserts, and meet no filter.
pub fn keeping_partials(rows: &ChangeBatch, projected: ChangeBatch) -> Result<ChangeBatch> {
    match rows.columns().split_last().filter(|_| Accumulators::partials(rows).is_some()) {
        Some((partials, _)) => {
            ChangeBatch::new(rows.len(), [projected.columns(), std::slice::from_ref(partials)].concat())
        }
        None => Ok(projected),
    }
}

impl ColumnarOperator for Combining {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        if self.paused > 0 || Accumulators::partials(&batch).is_some() {
            self.paused = self.paused.saturating_sub(1);
            return out.push(batch);
        }
        let combined = self.combine(&batch);
        self.last_pause =
            if combined.is_some() { 0 } else { (2 * PAUSE_BATCHES_MAX).min(2 * self.last_pause + 1) };
        self.paused = self.last_pause / 2;
        out.push(combined.unwrap_or(batch))
    }
}
