//! Drops the rows of a changelog that are soon retracted, before they reach joins and ranks. It has no state.
//!
//! Only a backlog waits, which large batches indicate, and never beyond a barrier or a watermark. Several updates of one row
//! within the wait become one update.

#[cfg(test)]
mod tests;

use std::mem::{replace, take};
use std::task::Context;

use arrow_array::ArrayRef;
use hashbrown::HashMap;

use flott_dataflow::batch::DataBatch;
use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput, Kinds, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::Signal;
use flott_dataflow::stage::Flow;
use flott_schema::Result;

use crate::batch::keys::KeyColumns;
use crate::row::{BATCH_ROWS, is_added};

/// A smaller batch does not start a round.
const BACKLOG_ROWS: usize = if cfg!(test) { 2 } else { 1024 };
/// A round ends at any of these limits.
const ROUND_MS: i64 = 100;
const ROUND_ROWS: usize = 1 << 17;
const ROUND_BYTES: usize = 8 << 20;
const ROUND_BATCHES: usize = 256;
/// With checkpoints, later operators should take no longer for a round, since an aligned barrier waits for them.
const BACKPRESSURE_MS: usize = 500;
/// A round has at most so many times the rows of the one before.
const GROWTH: usize = 4;
/// A round is useful if it drops this part of its rows.
const SAVED_PART_MIN: usize = 8;
/// After so many useless rounds, batches pass untried. The pause doubles with each further one.
const USELESS_ROUNDS: u32 = 4;
const PAUSE_BATCHES: [usize; 2] = [128, 2048];
const DROPPED: u32 = u32::MAX;

pub struct Consolidating {
    ctx: OperatorContext,
    /// The columns of all unique keys.
    key: Vec<usize>,
    held: Vec<ChangeBatch>,
    rows: usize,
    bytes: usize,
    due_ms: i64,
    rows_max: usize,
    /// When the last round ended, and its rows, until a batch comes without backpressure.
    ended: Option<(i64, usize)>,
    useless_rounds: u32,
    /// Batches left to pass untried.
    paused: usize,
}

/// Pairs of an added row and its retraction, in the order of the retractions.
fn cancelling(batch: &ChangeBatch, kinds: &[RowKind]) -> (Vec<u32>, Vec<u32>) {
    let (values, mut live) = (KeyColumns::of_values(batch.columns(), batch.len()), HashMap::new());
    let (mut additions, mut retractions) = (Vec::new(), Vec::new());
    for ((hash, kind), row) in values.hashes().into_iter().zip(kinds).zip(0..) {
        if is_added(*kind) {
            live.insert(hash, row);
        } else if let Some(addition) = live.remove(&hash) {
            additions.push(addition);
            retractions.push(row);
        }
    }
    let mut equal = vec![true; additions.len()];
    values.compare(&additions, &values, &retractions, &mut equal);
    additions
        .into_iter()
        .zip(retractions)
        .zip(equal)
        .filter_map(|(pair, equal)| equal.then_some(pair))
        .unzip()
}

/// The rows that remain of a changelog, each with its new kind.
///
/// If a dropped row had replaced another under the same keys, the retraction of that one takes the place of its own. The
/// halves of an update thus stay together, and no key ever has two rows.
fn remaining(batch: &ChangeBatch, key: &[usize]) -> (Vec<u32>, Vec<RowKind>) {
    let mut kinds = Vec::from_iter((0..batch.len()).map(|row| batch.kinds().get(row)));
    let (additions, retractions) = cancelling(batch, &kinds);
    let key: Vec<ArrayRef> = key.iter().map(|at| batch.columns()[*at].clone()).collect();
    let (keys, mut keeps_key) = (KeyColumns::new(&key, batch.len()), vec![true; additions.len()]);
    let previous = Vec::from_iter(additions.iter().map(|row| row.saturating_sub(1)));
    keys.compare(&additions, &keys, &previous, &mut keeps_key);
    let mut rows = Vec::from_iter(0..batch.len() as u32);
    for (at, keeps_key) in keeps_key.into_iter().enumerate() {
        let [previous, addition, retraction] =
            [&previous, &additions, &retractions].map(|all| all[at] as usize);
        rows[addition] = DROPPED;
        if keeps_key && !is_added(kinds[previous]) && rows[previous] != DROPPED {
            rows[retraction] = replace(&mut rows[previous], DROPPED);
            continue;
        }
        rows[retraction] = DROPPED;
        if kinds[previous] == RowKind::UpdateBefore {
            kinds[previous] = RowKind::Delete;
        }
        if let Some(next @ RowKind::UpdateAfter) = kinds.get_mut(retraction + 1) {
            *next = RowKind::Insert;
        }
    }
    rows.into_iter().zip(kinds).filter(|(row, _)| *row != DROPPED).unzip()
}

impl Consolidating {
    pub fn new(ctx: &OperatorContext, key: Vec<usize>) -> Self {
        Consolidating {
            ctx: ctx.clone(),
            key,
            held: Vec::new(),
            rows: 0,
            bytes: 0,
            due_ms: i64::MAX,
            rows_max: 0,
            ended: None,
            useless_rounds: 0,
            paused: 0,
        }
    }

    /// Emits the rows of a round, and returns how many it has dropped.
    fn emit(&self, held: Vec<ChangeBatch>, out: &mut ColumnarOutput<'_>) -> Result<usize> {
        let retracts = |batch: &ChangeBatch| (0..batch.len()).any(|row| !is_added(batch.kinds().get(row)));
        // Batches with dictionaries cannot be concatenated.
        let all = held.iter().any(retracts).then(|| ChangeBatch::concat(&held).ok()).flatten();
        let Some(all) = all else {
            return held.into_iter().try_for_each(|batch| out.push(batch)).map(|()| 0);
        };
        let ((rows, kinds), mut start) = (remaining(&all, &self.key), 0);
        if rows.len() == all.len() {
            return held.into_iter().try_for_each(|batch| out.push(batch)).map(|()| 0);
        }
        drop(held);
        while start < rows.len() {
            let end = rows.len().min(start + BATCH_ROWS);
            let end = end - usize::from(end < rows.len() && !is_added(kinds[end - 1]));
            out.push(
                all.take(rows[start..end].to_vec())?.with_kinds(Kinds::Each(kinds[start..end].into()))?,
            )?;
            start = end;
        }
        Ok(all.len() - rows.len())
    }

    fn end_round(&mut self, out: &mut ColumnarOutput<'_>) -> Result<()> {
        if self.held.is_empty() {
            return Ok(());
        }
        let (held, rows) = (take(&mut self.held), take(&mut self.rows));
        (self.bytes, self.due_ms) = (0, i64::MAX);
        self.ended.get_or_insert((self.ctx.task.now_ms(), 0)).1 += rows;
        let is_useful = self.emit(held, out)? * SAVED_PART_MIN >= rows;
        self.useless_rounds = if is_useful { 0 } else { self.useless_rounds.saturating_add(1) };
        if let Some(doublings) = self.useless_rounds.checked_sub(USELESS_ROUNDS) {
            self.paused = PAUSE_BATCHES[1].min(PAUSE_BATCHES[0] << doublings.min(8));
        }
        Ok(())
    }
}

impl ColumnarOperator for Consolidating {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let now_ms = self.ctx.task.now_ms();
        // A task takes no input under backpressure, so this gap is how long the round has occupied later operators.
        if let Some((ended_ms, rows)) = self.ended.take_if(|_| !out.is_congested()) {
            let gap_ms =
                if self.ctx.task.snapshots.are_taken() { (now_ms - ended_ms).max(0) as usize } else { 0 };
            self.rows_max = ROUND_ROWS.min(rows * BACKPRESSURE_MS / gap_ms.max(BACKPRESSURE_MS / GROWTH));
        }
        if self.held.is_empty() && (self.paused > 0 || batch.len() < BACKLOG_ROWS) {
            self.paused = self.paused.saturating_sub(1);
            return out.push(batch);
        }
        (self.rows, self.bytes) = (self.rows + batch.len(), self.bytes + batch.weight_bytes());
        self.due_ms = self.due_ms.min(now_ms + ROUND_MS);
        self.held.push(batch);
        let is_full =
            self.rows >= self.rows_max || self.bytes >= ROUND_BYTES || self.held.len() >= ROUND_BATCHES;
        if is_full { self.end_round(out) } else { Ok(()) }
    }

    fn poll(&mut self, now_ms: i64, _cx: &mut Context<'_>, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        if now_ms >= self.due_ms {
            self.end_round(out)?;
        }
        Ok(Flow::Done)
    }

    fn next_deadline_ms(&self) -> i64 {
        self.due_ms
    }

    fn signal(&mut self, signal: Signal, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        self.end_round(out)?;
        out.signal(signal)
    }
}
