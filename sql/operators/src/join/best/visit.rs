//! The search of a batch among the kept rows: first in memory, then in the blocks on disk that may have better partners.

use std::rc::Rc;

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;

use super::index::BestIndex;
use super::search::{BestSearch, Seeker};
use super::spec::{Best, Ties};
use super::spilled::{Rank, Spilled};
use crate::join::pairs::{Condition, Stored, gather};
use crate::row::BATCH_ROWS;

/// The search of a run or a block.
struct Step {
    rows: ChangeBatch,
    index: Rc<BestIndex>,
    search: BestSearch,
}

/// The rows that have yet to search the blocks of a key, from a position on.
struct Rest {
    key: u32,
    at: usize,
    seekers: Vec<Seeker>,
}

/// What a row has found in one order.
#[derive(Clone, Default)]
struct Threshold {
    /// It has enough partners up to this rank.
    rank: Option<Rank>,
    /// The number of better partners, and the worst of those.
    better: (usize, Rank),
}

impl Threshold {
    /// For the ranks of further partners, ascending.
    fn lower(&mut self, ranks: &[&[u8]], limit: usize) {
        let is_better = |rank: &&[u8]| self.rank.as_ref().is_none_or(|own| *rank < &own[..]);
        let ranks = &ranks[..ranks.partition_point(is_better)];
        if ranks.len() >= limit {
            self.better = Default::default();
        }
        let (count, worst) = &mut self.better;
        for rank in ranks.iter().take(limit - *count) {
            *count += 1;
            if *rank > &worst[..] {
                *worst = Rank::from(*rank);
            }
        }
        if *count == limit {
            self.rank = Some(std::mem::take(&mut self.better).1);
        }
    }
}

#[derive(Default)]
pub struct Visit {
    /// The next is the last, of both.
    steps: Vec<Step>,
    rests: Vec<Rest>,
    /// The pairs of the current step, if blocks follow.
    found: Vec<[u32; 2]>,
    /// For each row of the batch and each order.
    thresholds: Vec<Threshold>,
}

impl Visit {
    /// The run that is added last is searched first.
    pub(super) fn add_run(
        &mut self,
        (rows, index): (&ChangeBatch, &Rc<BestIndex>),
        seekers: impl IntoIterator<Item = Seeker>,
    ) {
        let search = BestSearch::new(index, seekers);
        if !search.is_done() {
            self.steps.push(Step { rows: rows.clone(), index: index.clone(), search });
        }
    }

    /// A block has one group.
    pub(super) fn add_blocks(&mut self, key: u32, seekers: Vec<Seeker>) {
        self.rests.push(Rest { key, at: 0, seekers });
    }

    pub(super) fn step(
        &mut self,
        (best, condition): (&Best, &dyn Condition),
        spilled: &mut Spilled,
        (batch, now_ms): (&ChangeBatch, i64),
    ) -> Result<Option<(Stored, Vec<[u32; 2]>)>> {
        if !self.rests.is_empty() {
            self.thresholds.resize(batch.len() * best.orders.len(), Threshold::default());
        }
        while self.steps.is_empty()
            && let Some(rest) = self.rests.pop()
        {
            self.open_block((best, condition), spilled, rest)?;
        }
        let Some(Step { rows, index, search }) = self.steps.last_mut() else { return Ok(None) };
        let stored = Stored { columns: rows.columns().to_vec(), matches: Vec::new() };
        let reads = |column| condition.reads(column);
        let pairs = search.step(index, BATCH_ROWS, |pairs| {
            condition.test(&gather(1 - best.side, batch, &stored, pairs, reads)?, now_ms)
        })?;
        if !self.rests.is_empty() {
            self.found.extend(&pairs);
        }
        if let Some(done) = self.steps.pop_if(|step| step.search.is_done()) {
            self.tighten(best, &done.rows)?;
        }
        Ok(Some((stored, pairs)))
    }

    /// Starts the search of the next block that any row needs.
    fn open_block(
        &mut self,
        on: (&Best, &dyn Condition),
        spilled: &mut Spilled,
        mut rest: Rest,
    ) -> Result<()> {
        let (best, orders) = (on.0, on.0.orders.len());
        let may_improve = |seeker: &Seeker, ranks: &[Rank]| {
            let own = &self.thresholds[seeker.row as usize * orders..];
            ranks.iter().zip(own).any(|(rank, threshold)| {
                threshold.rank.as_ref().is_none_or(|own| rank < own || best.ties == Ties::All && rank == own)
            })
        };
        let mut wanting = Vec::new();
        for block in &spilled.blocks(rest.key)[rest.at..] {
            rest.at += 1;
            rest.seekers.retain(|seeker| may_improve(seeker, &block.best_onward));
            wanting.extend(
                rest.seekers.iter().filter(|own| block.fits(own.limits) && may_improve(own, &block.best)),
            );
            if rest.seekers.is_empty() || !wanting.is_empty() {
                break;
            }
        }
        if !wanting.is_empty() {
            let rows = spilled.read(rest.key, rest.at - 1)?;
            let index = BestIndex::of_partners(on, &rows, std::iter::once(0..rows.len() as u32))?;
            self.add_run((&rows, &Rc::new(index)), wanting);
            self.rests.push(rest);
        }
        Ok(())
    }

    /// Lowers the thresholds by the partners that were found among these rows.
    fn tighten(&mut self, best: &Best, rows: &ChangeBatch) -> Result<()> {
        let mut found = std::mem::take(&mut self.found);
        if found.is_empty() {
            return Ok(());
        }
        // Several orders may find a pair twice.
        found.sort_unstable();
        found.dedup();
        let partners = rows.take(found.iter().map(|[_, partner]| *partner).collect())?;
        for (order, ranks) in best.ranks(&partners)?.iter().enumerate() {
            let (mut next, mut own) = (0.., Vec::new());
            for pairs in found.chunk_by(|one, other| one[0] == other[0]) {
                own.clear();
                own.extend(next.by_ref().take(pairs.len()).map(|at| ranks.of(at)));
                own.sort_unstable();
                self.thresholds[pairs[0][0] as usize * best.orders.len() + order].lower(&own, best.limit);
            }
        }
        Ok(())
    }
}
