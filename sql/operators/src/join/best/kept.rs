//! Keeps the stored partners of hot keys decoded and indexed, so that a new row finds its best ones without reading all.
//!
//! This is no state. A key is read once it has been probed often, and later rows are added as they are stored. Rows are indexed
//! in runs, which are merged by size. If the lease has no room, those of large keys go to disk, and the others are dropped.

use std::rc::Rc;
use std::sync::Arc;

use hashbrown::HashMap;

use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::memory::Lease;
use flott_schema::Result;

use super::index::BestIndex;
use super::search::Seeker;
use super::spec::Best;
use super::spilled::Spilled;
use super::visit::Visit;
use crate::batch::join::ordered::limits_of;
use crate::batch::merged::merged;
use crate::batch::spill::{Scratch, bytes_of, compact};
use crate::join::pairs::{Condition, Stored};
use crate::join::partners::Partners;
use crate::join::side::{Found, Side};

/// A smaller key is quicker to read for each batch.
const ROWS_MIN: usize = if cfg!(test) { 4 } else { 256 };
/// Keeping a key costs about as much as comparing so many rows with all of it.
const PROBES_MIN: usize = if cfg!(test) { 2 } else { 8 };
/// A key of so many rows is kept on disk if need be.
const LARGE_ROWS: usize = if cfg!(test) { 16 } else { 2048 };
/// Rows may take so much, whatever the pool allows.
const BYTES_MIN: usize = if cfg!(test) { 8 << 10 } else { 1 << 20 };
/// What a key takes besides its bytes, and a row besides its columns and its leaves.
const KEY_BYTES: usize = 96;
const ROW_BYTES: usize = 40;
const LEAF_BYTES: usize = 16;

enum Key {
    /// By so many rows.
    Probed(usize),
    /// Under this number.
    Kept(u32),
}

/// Rows, with the number of the key of each.
struct Piece(ChangeBatch, Vec<u32>);

struct Indexed {
    rows: Piece,
    /// The key of each group, ascending.
    keys: Vec<u32>,
    index: Rc<BestIndex>,
}

pub struct Kept {
    ctx: OperatorContext,
    best: Best,
    condition: Arc<dyn Condition>,
    decoder: Partners,
    keys: HashMap<Vec<u8>, Key>,
    next_number: u32,
    /// Each is more than twice as long as the next.
    runs: Vec<Indexed>,
    unindexed: Vec<Piece>,
    spilled: Spilled,
    /// Those in memory.
    rows: usize,
    bytes: usize,
    /// After rows were dropped, as many must probe before a key that is not large is kept again.
    debt: usize,
    lease: Option<Lease>,
}

impl Kept {
    /// `decoder` is for the side of the partners, whose rows must not expire.
    pub fn new(
        ctx: &OperatorContext,
        (best, condition): (&Best, &Arc<dyn Condition>),
        decoder: Partners,
    ) -> Self {
        let (keys, next_number, runs, unindexed, rows, bytes, debt, lease) = Default::default();
        let (ctx, best, condition) = (ctx.clone(), best.clone(), condition.clone());
        let spilled = Spilled::new(&Scratch::new(&ctx));
        Kept {
            ctx,
            best,
            condition,
            decoder,
            keys,
            next_number,
            runs,
            unindexed,
            spilled,
            rows,
            bytes,
            debt,
            lease,
        }
    }

    /// The number of a key, if all its rows are kept. It lasts until the next [`Self::trim`].
    pub fn number(&self, key: &[u8]) -> Option<u32> {
        if let Key::Kept(number) = self.keys.get(key)? { Some(*number) } else { None }
    }

    /// The same for a key that so many rows probe. Its stored rows are read if that pays.
    pub fn probe(
        &mut self,
        stored: &mut Side,
        (key, found): (&[u8], &Found),
        probes: usize,
    ) -> Result<Option<u32>> {
        if stored.rows(found) < ROWS_MIN || self.number(key).is_some() {
            return Ok(self.number(key));
        }
        let is_large = stored.rows(found) >= LARGE_ROWS;
        if self.debt > 0 && !is_large {
            self.debt = self.debt.saturating_sub(probes);
            return Ok(None);
        }
        let known = self.keys.entry_ref(key).or_insert_with(|| {
            self.bytes += KEY_BYTES + key.len();
            Key::Probed(0)
        });
        if let Key::Probed(earlier) = known {
            *earlier += probes;
            if *earlier < PROBES_MIN {
                return Ok(None);
            }
        }
        let number = self.next_number;
        self.next_number += 1;
        for mut next in found.at_hand.into_iter().chain([found.pages]) {
            while let Some(place) = next {
                next = self.decoder.fill(stored, key, place)?;
                let count = self.decoder.rows() as usize;
                let rows = ChangeBatch::new(count, self.decoder.finish()?.columns)?;
                if is_large && !self.fits() {
                    let index = BestIndex::of_partners(
                        (&self.best, &*self.condition),
                        &rows,
                        std::iter::once(0..count as u32),
                    )?;
                    self.spilled.add(&self.best, number, (&rows, &index), 0)?;
                    continue;
                }
                self.add(&rows, vec![number; count])?;
                if !is_large && !self.fits() {
                    // No row finds those of this number. They count until they are dropped.
                    self.debt = self.rows;
                    return Ok(None);
                }
            }
        }
        self.keys.insert(key.into(), Key::Kept(number));
        Ok(Some(number))
    }

    /// Rows that were stored, with the number of the key of each.
    pub fn add(&mut self, rows: &ChangeBatch, numbers: Vec<u32>) -> Result<()> {
        let rows = compact(rows)?;
        self.rows += rows.len();
        self.bytes += bytes_of(&rows) + rows.len() * (ROW_BYTES + LEAF_BYTES * self.best.orders.len());
        self.unindexed.push(Piece(rows, numbers));
        Ok(())
    }

    /// A merge has its rows twice. The summaries of blocks, a few bytes for each row at most, are kept past the lease.
    fn fits(&mut self) -> bool {
        let (needed, summaries) = (2 * self.bytes, self.spilled.bytes(&self.best));
        if needed + summaries <= BYTES_MIN && self.lease.is_none() {
            return true;
        }
        let allowance = self.lease.get_or_insert_with(|| self.ctx.lease()).hold(needed + summaries);
        needed <= allowance.saturating_sub(summaries).max(BYTES_MIN)
    }

    /// Call it after each batch.
    pub fn trim(&mut self) -> Result<()> {
        if self.fits() {
            return Ok(());
        }
        self.unindexed.splice(..0, self.runs.drain(..).map(|run| run.rows));
        self.index()?;
        if let Some(Indexed { rows: Piece(rows, _), keys, index }) = self.runs.pop() {
            for (group, key) in (0..).zip(keys) {
                let count = index.leaves_of(group).len();
                if count >= LARGE_ROWS || self.spilled.has(key) {
                    self.spilled.add(&self.best, key, (&rows, &index), group)?;
                    self.rows -= count;
                }
            }
        }
        if self.spilled.is_fragmented() || self.next_number > u32::MAX / 2 {
            (self.spilled, self.next_number) = (Spilled::new(&Scratch::new(&self.ctx)), 0);
        }
        self.keys.retain(|_, key| matches!(key, Key::Kept(number) if self.spilled.has(*number)));
        self.keys.shrink_to_fit();
        (self.debt, self.bytes) = (std::mem::take(&mut self.rows), 0);
        self.fits();
        Ok(())
    }

    fn index(&mut self) -> Result<()> {
        let mut pieces = std::mem::take(&mut self.unindexed);
        let mut count: usize = pieces.iter().map(|piece| piece.0.len()).sum();
        if count == 0 {
            return Ok(());
        }
        while let Some(run) = self.runs.pop_if(|run| run.rows.0.len() <= 2 * count) {
            count += run.rows.0.len();
            pieces.insert(0, run.rows);
        }
        let column = |at: usize| merged(pieces.iter().map(|piece| piece.0.columns()[at].clone()).collect());
        let rows =
            ChangeBatch::new(count, (0..pieces[0].0.columns().len()).map(column).collect::<Result<_>>()?)?;
        // Small pieces take far less once they are merged.
        self.bytes =
            self.bytes + bytes_of(&rows) - pieces.iter().map(|piece| bytes_of(&piece.0)).sum::<usize>();
        let numbers = Vec::from_iter(pieces.into_iter().flat_map(|piece| piece.1));
        let (key_of, mut by_key) = (|row: &u32| numbers[*row as usize], Vec::from_iter(0..count as u32));
        by_key.sort_by_key(key_of);
        let groups = by_key.chunk_by(|one, next| key_of(one) == key_of(next));
        let keys = groups.clone().map(|rows| key_of(&rows[0])).collect();
        let index = BestIndex::of_partners(
            (&self.best, &*self.condition),
            &rows,
            groups.map(|rows| rows.iter().copied()),
        )?;
        self.runs.push(Indexed { rows: Piece(rows, numbers), keys, index: Rc::new(index) });
        Ok(())
    }

    /// Begins the search for rows of a batch, each with the number of its key.
    pub fn visit(&mut self, batch: &ChangeBatch, rows: &[(u32, u32)]) -> Result<Visit> {
        let mut visit = Visit::default();
        if rows.is_empty() {
            return Ok(visit);
        }
        self.index()?;
        let limits =
            limits_of(&self.condition.operands_for(self.best.side, 1 - self.best.side, batch), batch.len());
        let seeker =
            |row: u32, group: usize| Some(Seeker { row, group: group as u32, limits: limits[row as usize]? });
        for run in &self.runs {
            let seekers =
                rows.iter().filter_map(|(row, key)| seeker(*row, run.keys.binary_search(key).ok()?));
            visit.add_run((&run.rows.0, &run.index), seekers);
        }
        let mut spilled = Vec::from_iter(rows.iter().filter(|(_, key)| self.spilled.has(*key)));
        spilled.sort_by_key(|(_, key)| *key);
        for own in spilled.chunk_by(|one, next| one.1 == next.1) {
            visit.add_blocks(own[0].1, own.iter().filter_map(|(row, _)| seeker(*row, 0)).collect());
        }
        Ok(visit)
    }

    /// Some kept rows, with the pairs of a row of the batch and one of those. `None` if the visit is over.
    pub fn step(
        &mut self,
        visit: &mut Visit,
        batch: &ChangeBatch,
    ) -> Result<Option<(Stored, Vec<[u32; 2]>)>> {
        visit.step((&self.best, &*self.condition), &mut self.spilled, (batch, self.ctx.task.now_ms()))
    }
}
