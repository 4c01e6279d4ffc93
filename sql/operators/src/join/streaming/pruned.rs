//! Lets a batch meet only the [best](crate::join::best) partners.

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;

use super::{Joining, own_and_other};
use crate::join::best::Pruning;
use crate::join::changes::Run;
use crate::join::meeting::Meeting;
use crate::join::pairs::Stored;
use crate::join::side::Found;

impl Joining {
    /// Gives a meeting its next runs.
    pub(super) fn start(&self, meeting: &mut Meeting, stored: &Stored, mut runs: Vec<Run>) -> Result<()> {
        if let Some((best, condition)) = self.spec.pruning() {
            meeting.pruning =
                Pruning::of((best, &**condition), (meeting.side, &meeting.batch), stored, &mut runs)?;
        }
        meeting.start(runs);
        Ok(())
    }

    /// Takes out the probed slots whose partners are kept. Returns the rows of those, each with the number of its key.
    pub(super) fn take_kept(
        &mut self,
        (side, slots): (usize, &[u32]),
        probed: &mut Vec<(u32, Found)>,
    ) -> Result<Vec<(u32, u32)>> {
        let seeks = self.spec.best.as_ref().is_some_and(|best| best.side != side);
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
        let Some(kept) = &mut self.kept else { return Ok(()) };
        if self.spec.best.as_ref().is_some_and(|best| best.side == side) {
            let keys = self.sides[side].keys();
            let numbers = Vec::from_iter(keys.slots().map(|slot| kept.number(keys.get(slot).1)));
            let (rows, numbers): (Vec<u32>, Vec<u32>) =
                (0..).zip(slots).filter_map(|(row, slot)| Some((row, numbers[*slot as usize]?))).unzip();
            if !rows.is_empty() {
                kept.add(&batch.take(rows)?, numbers)?;
            }
        }
        kept.trim();
        Ok(())
    }
}
