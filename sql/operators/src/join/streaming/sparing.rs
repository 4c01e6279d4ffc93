//! Lets a batch meet only the [best](crate::join::best) partners, or their [totals](crate::join::totals).

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_schema::Result;

use super::{Joining, Part, own_and_other};
use crate::join::best::Pruning;
use crate::join::changes::{Run, take_shared};
use crate::join::meeting::Meeting;
use crate::join::pairs::Stored;
use crate::join::side::Found;
use crate::row::BATCH_ROWS;

impl Joining {
    fn has_partners(&self, side: usize) -> bool {
        self.spec.partner_side() == Some(side)
    }

    /// Backpressure shrinks batches. A row that is alone in its batch is the best of every stored row that it meets, or reads all its
    /// partners unless they are kept.
    pub(super) fn unless_held(&mut self, side: usize, batch: ChangeBatch) -> Option<ChangeBatch> {
        if self.spec.partner_side().is_none() {
            return Some(batch);
        }
        if self.rounds[side].hold(batch, &self.ctx) {
            self.rounds[side].hasten();
        }
        None
    }

    /// Makes held rows the next input, if they are due. Partners go first, so that fewer results are revised.
    pub(super) fn begin_round(&mut self) -> Result<()> {
        let Some(first) = self.spec.partner_side().filter(|_| self.waiting.is_none()) else { return Ok(()) };
        let now_ms = self.ctx.task.now_ms();
        let is_due = |side: &usize| self.rounds[*side].due_ms().is_some_and(|due_ms| due_ms <= now_ms);
        if let Some(side) = [first, 1 - first].into_iter().find(is_due) {
            let mut held = self.rounds[side].begin(now_ms);
            let batch = if held.len() > 1 { Some(ChangeBatch::concat(&held)?) } else { held.pop() };
            self.waiting = batch.map(|batch| (side, batch));
        }
        Ok(())
    }

    /// Gives a meeting its next runs.
    pub(super) fn start(&mut self, meeting: &mut Meeting, stored: &Stored, mut runs: Vec<Run>) -> Result<()> {
        if self.spec.partner_side().is_some() {
            // A round waits for half as many rows, and more than a batch would be joined in parts.
            let pairs: usize = runs.iter().map(|run| run.candidates.len()).sum();
            let evaluated = &mut self.rounds[meeting.side].evaluated;
            *evaluated = (*evaluated + pairs).min(2 * BATCH_ROWS);
        }
        if let Some((best, condition)) = self.spec.pruning() {
            meeting.pruning =
                Pruning::of((best, &**condition), (meeting.side, &meeting.batch), stored, &mut runs)?;
        } else if self.spec.totals.is_some() {
            meeting.totaled = take_shared(&mut runs);
        }
        meeting.start(runs);
        Ok(())
    }

    /// Emits the next pairs of a part with its decoded rows, and returns whether more may be left.
    pub(super) fn step(
        &self,
        Part { meeting, stored, .. }: &mut Part,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<bool> {
        match self.spec.totals.as_ref().filter(|_| !meeting.totaled.is_empty()) {
            Some(totals) => meeting.step_totals(totals, stored, out).map(|()| true),
            None => meeting.step(&self.spec.shape, stored, self.ctx.task.now_ms(), out),
        }
    }

    /// Takes out the probed slots whose partners are kept. Returns the rows of those, each with the number of its key.
    pub(super) fn take_kept(
        &mut self,
        (side, slots): (usize, &[u32]),
        probed: &mut Vec<(u32, Found)>,
    ) -> Result<Vec<(u32, u32)>> {
        let seeks = !self.has_partners(side);
        let Some(kept) = self.kept.as_mut().filter(|_| seeks) else { return Ok(Vec::new()) };
        let (own, other) = own_and_other(&mut self.sides, side);
        let mut counts = vec![0; own.keys().slots().len()];
        slots.iter().for_each(|slot| counts[*slot as usize] += 1);
        let mut numbers = vec![None; counts.len()];
        for (slot, found) in probed.iter() {
            numbers[*slot as usize] =
                kept.probe(other, (own.keys().get(*slot).1, found), counts[*slot as usize])?;
        }
        probed.retain(|(slot, _)| numbers[*slot as usize].is_none());
        Ok((0..).zip(slots).filter_map(|(row, slot)| Some((row, numbers[*slot as usize]?))).collect())
    }

    /// Call it before a batch is stored.
    pub(super) fn keep(&mut self, (side, batch): (usize, &ChangeBatch), slots: &[u32]) -> Result<()> {
        let has_partners = self.has_partners(side);
        self.rounds[side].end(self.ctx.task.now_ms());
        let Some(kept) = &mut self.kept else { return Ok(()) };
        if has_partners {
            let keys = self.sides[side].keys();
            let numbers = Vec::from_iter(keys.slots().map(|slot| kept.number(keys.get(slot).1)));
            let (rows, numbers): (Vec<u32>, Vec<u32>) =
                (0..).zip(slots).filter_map(|(row, slot)| Some((row, numbers[*slot as usize]?))).unzip();
            if !rows.is_empty() {
                kept.add(&batch.take(rows)?, numbers)?;
            }
        }
        kept.trim()
    }
}
