//! Finds the best pairs between a batch of a stream and decoded rows of the other side.

use arrow_buffer::BooleanBuffer;

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;

use super::index::BestIndex;
use super::search::{BestSearch, Seeker};
use super::spec::Best;
use crate::batch::join::ordered::limits_of;
use crate::join::changes::{Run, take_shared};
use crate::join::pairs::{Condition, Stored};
use crate::row::BATCH_ROWS;

pub struct Pruning {
    index: BestIndex,
    search: BestSearch,
    /// Whether the index has the rows of the batch, so that stored rows search it.
    indexes_batch: bool,
}

impl Pruning {
    /// Takes over the candidates that many runs have in common.
    pub fn of(
        (best, condition): (&Best, &dyn Condition),
        (side, batch): (usize, &ChangeBatch),
        stored: &Stored,
        runs: &mut [Run],
    ) -> Result<Option<Self>> {
        let Some(count) = stored.columns.first().map(|column| column.len()) else { return Ok(None) };
        let groups =
            Vec::from_iter(take_shared(runs).into_iter().map(|(new, stored)| [new, stored.collect()]));
        if groups.is_empty() {
            return Ok(None);
        }
        let (stored, indexes_batch) = (ChangeBatch::new(count, stored.columns.clone())?, side == best.side);
        let (own, [seeking, partners]) =
            if indexes_batch { (1, [&stored, batch]) } else { (0, [batch, &stored]) };
        let index = BestIndex::of_partners(
            (best, condition),
            partners,
            groups.iter().map(|both| both[1 - own].iter().copied()),
        )?;
        let limits = limits_of(&condition.operands_for(best.side, 1 - best.side, seeking), seeking.len());
        let rows =
            groups.iter().zip(0..).flat_map(|(both, group)| both[own].iter().map(move |row| (*row, group)));
        let seekers =
            rows.filter_map(|(row, group)| Some(Seeker { row, group, limits: limits[row as usize]? }));
        Ok(Some(Pruning { search: BestSearch::new(&index, seekers), index, indexes_batch }))
    }

    pub fn is_done(&self) -> bool {
        self.search.is_done()
    }

    /// The next pairs, each a row of the batch and a stored one. `test` gets such pairs too.
    pub fn step(
        &mut self,
        mut test: impl FnMut(&[[u32; 2]]) -> Result<BooleanBuffer>,
    ) -> Result<Vec<[u32; 2]>> {
        if !self.indexes_batch {
            return self.search.step(&self.index, BATCH_ROWS, test);
        }
        let turned = |pairs: &[[u32; 2]]| Vec::from_iter(pairs.iter().map(|&[stored, own]| [own, stored]));
        Ok(turned(&self.search.step(&self.index, BATCH_ROWS, |pairs| test(&turned(pairs)))?))
    }
}
