//! Kept rows in a temporary file. Memory has a summary of each block, so a search reads only those that may have better partners.

use hashbrown::HashMap;
use smallvec::SmallVec;

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, Result};

use super::index::BestIndex;
use super::spec::Best;
use crate::batch::spill::{Run, Scratch};
use crate::rank::Orders;

const BLOCK_ROWS: usize = if cfg!(test) { 4 } else { 256 };
/// On average.
const FILLED_ROWS_MIN: usize = if cfg!(test) { 3 } else { 32 };

/// The sort key of a row. The least is the best.
pub(super) type Rank = SmallVec<u8, 22>;

pub(super) struct Block {
    number: usize,
    /// The least `low` and the greatest `high` of its rows.
    bounds: [i128; 2],
    /// For each order, the best rank of its rows.
    pub best: Vec<Rank>,
    /// The same for the rows of this block and all later ones.
    pub best_onward: Vec<Rank>,
}

impl Block {
    pub fn fits(&self, [most, least]: [i128; 2]) -> bool {
        self.bounds[0] <= most && self.bounds[1] >= least
    }
}

#[derive(Default)]
struct Blocks {
    all: Vec<Block>,
    is_sorted: bool,
}

pub(super) struct Spilled {
    file: Run,
    /// By the numbers of keys.
    keys: HashMap<u32, Blocks>,
    count: usize,
}

impl Spilled {
    pub fn new(scratch: &Scratch) -> Self {
        Spilled { file: scratch.run(), keys: HashMap::new(), count: 0 }
    }

    pub fn has(&self, key: u32) -> bool {
        self.keys.contains_key(&key)
    }

    pub fn bytes(&self, best: &Best) -> usize {
        self.count * (size_of::<Block>() + 2 * best.orders.len() * size_of::<Rank>())
    }

    /// Whether most blocks are nearly empty, since many keys share the memory.
    pub fn is_fragmented(&self) -> bool {
        self.file.rows() < FILLED_ROWS_MIN * self.count
    }

    /// Writes a group of an index in the order of its leaves. So a block has similar ranks, or similar operands.
    pub fn add(
        &mut self,
        best: &Best,
        key: u32,
        (rows, index): (&ChangeBatch, &BestIndex),
        group: u32,
    ) -> Result<()> {
        let blocks = self.keys.entry(key).or_default();
        for (own, bounds) in index.blocks(group, BLOCK_ROWS) {
            let rows = rows.take(own)?;
            let least = |ranks: &Orders| {
                Rank::from((0..rows.len() as u32).map(|row| ranks.of(row)).min().unwrap_or_default())
            };
            let best = best.ranks(&rows)?.iter().map(least).collect();
            self.file.push(&rows)?;
            blocks.all.push(Block { number: self.count, bounds, best, best_onward: Vec::new() });
            (self.count, blocks.is_sorted) = (self.count + 1, false);
        }
        Ok(())
    }

    /// The best come first, and several orders take turns.
    pub fn blocks(&mut self, key: u32) -> &[Block] {
        let Some(Blocks { all, is_sorted }) = self.keys.get_mut(&key) else { return &[] };
        if !std::mem::replace(is_sorted, true) {
            let mut places = HashMap::with_capacity(all.len());
            for order in 0..all.first().map_or(0, |block| block.best.len()) {
                all.sort_by(|one, other| one.best[order].cmp(&other.best[order]));
                for (at, block) in all.iter().enumerate() {
                    places.entry(block.number).and_modify(|place| *place = at.min(*place)).or_insert(at);
                }
            }
            all.sort_by_cached_key(|block| places[&block.number]);
            let mut onward = all.last().map(|block| block.best.clone()).unwrap_or_default();
            for block in all.iter_mut().rev() {
                onward = onward.iter().zip(&block.best).map(|(later, own)| later.min(own).clone()).collect();
                block.best_onward.clone_from(&onward);
            }
        }
        all
    }

    /// The rows at a position of [`Self::blocks`].
    pub fn read(&self, key: u32, at: usize) -> Result<ChangeBatch> {
        let rows = self.file.get(self.keys[&key].all[at].number)?;
        rows.ok_or_else(|| Error::internal("a block of kept rows is missing"))
    }
}
