//! Finds the blocks of a hot key that the inequalities of a join allow, so that a change does not meet all its rows.
//!
//! A block is a page of a list, or a span of a log. An index is no state: one scan builds it, and blocks that were
//! written are read again before its next use. Entries of rows that are gone only cost a read.

use std::collections::BTreeSet;
use std::sync::Arc;

use hashbrown::HashMap;

use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::memory::Lease;
use flott_schema::Result;

use super::bounds::{Bounds, Entry};
use super::changes::Change;
use super::pairs::Condition;
use super::partners::Partners;
use super::side::{Place, Side};
use crate::batch::join::ordered::{Limits, bounds_of, limits_of};
use crate::lists::entries;

/// A log up to this size is compared with each change, and a larger one is indexed in spans of half as much.
pub const SMALL_LOG_BYTES: usize = if cfg!(test) { 16 } else { 1024 };
/// Building an index costs about as much as comparing so many changes with all rows.
const SCANS_MAX: usize = if cfg!(test) { 4 } else { 16 };
/// A step finds about so many pairs of a change and a block.
const VISITS_MAX: usize = if cfg!(test) { 8 } else { 1 << 18 };
/// Indexes may take so much, whatever the pool allows.
const BYTES_MIN: usize = if cfg!(test) { 16 << 10 } else { 1 << 20 };
/// What an index takes when it is empty, for each row, and for each block.
const LIST_BYTES: usize = 256;
const ROW_BYTES: usize = 40;
const BLOCK_BYTES: usize = 16;

#[derive(PartialEq, Eq, Hash)]
enum List {
    Log(Vec<u8>),
    Pages(i64),
}

#[derive(Default)]
struct Index {
    /// How often the rows were compared with a change, before they were indexed.
    scans: usize,
    is_used: bool,
    bounds: Bounds,
    /// The numbers of pages, or the starts of spans. It is empty until the index is built.
    blocks: BTreeSet<u32>,
    /// The pages that have new rows, or where the new rows of a log start.
    written: BTreeSet<u32>,
    log_end: u32,
    /// Those that were read for it, some of them repeatedly.
    rows: usize,
}

impl Index {
    fn bytes(&self) -> usize {
        LIST_BYTES + self.bounds.bytes() + BLOCK_BYTES * self.blocks.len()
    }

    fn place(&self, list: Place, block: u32) -> Place {
        match list {
            Place::Page(cursor) => Place::Page(cursor.at(block)),
            Place::Flat(slot) | Place::Short(slot) | Place::Span(slot, _) => {
                Place::Span(slot, [block, *self.blocks.range(block + 1..).next().unwrap_or(&self.log_end)])
            }
        }
    }
}

/// The blocks for the first changes of a key, each with those that it must meet, and the changes that remain.
pub struct Visits {
    pub blocks: Vec<(Place, Vec<Change>)>,
    pub rest: Vec<Change>,
}

/// The indexes of one stored side.
pub struct Search {
    ctx: OperatorContext,
    side: usize,
    condition: Arc<dyn Condition>,
    decoded: Partners,
    indexes: HashMap<List, Index>,
    bytes: usize,
    /// The bytes that were left when unused indexes were last dropped.
    swept_bytes: usize,
    /// Set once memory has run out. A block then has one entry, which still serves rows that came in order.
    is_coarse: bool,
    lease: Option<Lease>,
}

impl Search {
    pub fn new(ctx: &OperatorContext, side: usize, condition: Arc<dyn Condition>, decoded: Partners) -> Self {
        let (ctx, indexes) = (ctx.clone(), HashMap::new());
        Search {
            ctx,
            side,
            condition,
            decoded,
            indexes,
            bytes: 0,
            swept_bytes: 0,
            is_coarse: false,
            lease: None,
        }
    }

    /// Call it after each batch, since the side's list of writes has no other bound.
    pub fn note_writes(&mut self, stored: &mut Side) {
        for page in stored.lists.pages.take_written() {
            if let Some(index) = self.indexes.get_mut(&List::Pages(page.list())) {
                index.written.extend((!index.blocks.is_empty()).then_some(page.number()));
            }
        }
    }

    /// `list` is a key's log or its first page. Returns `None` if the changes are to meet all its rows.
    /// The `limits` of the changes' batch are computed at their first use.
    pub fn visits(
        &mut self,
        stored: &mut Side,
        (key, list): (&[u8], Place),
        changes: &[Change],
        (batch, limits): (&ChangeBatch, &mut Vec<Limits>),
    ) -> Result<Option<Visits>> {
        let (name, rows) = match list {
            Place::Page(cursor) => (List::Pages(cursor.list()), cursor.rows()),
            _ => (List::Log(key.into()), usize::MAX),
        };
        self.note_writes(stored);
        let known = self.indexes.remove(&name).inspect(|index| self.bytes -= index.bytes());
        let mut index = known.unwrap_or_default();
        if index.rows / 2 > rows {
            index = Index { scans: SCANS_MAX, ..Index::default() };
        }
        // Decoding the rows costs as much as two comparisons.
        (index.scans, index.is_used) = (SCANS_MAX.min(index.scans + changes.len() + 2), true);
        let mut visits = None;
        if index.scans == SCANS_MAX {
            self.update(&mut index, stored, (key, list))?;
            if limits.is_empty() {
                *limits =
                    limits_of(&self.condition.operands_for(self.side, 1 - self.side, batch), batch.len());
            }
            visits = Some(find(&index, list, changes, limits));
        }
        self.bytes += index.bytes();
        self.indexes.insert(name, index);
        self.trim();
        Ok(visits)
    }

    fn allowance(&mut self, bytes: usize) -> usize {
        match bytes <= BYTES_MIN && self.lease.is_none() {
            true => BYTES_MIN,
            false => self.lease.get_or_insert_with(|| self.ctx.lease()).hold(bytes).max(BYTES_MIN),
        }
    }

    /// Drops the indexes that were not used while the others doubled. If the rest is too large, it drops all.
    fn trim(&mut self) {
        let allowance = self.allowance(self.bytes);
        if self.bytes <= allowance.min(BYTES_MIN.max(2 * self.swept_bytes)) {
            return;
        }
        self.indexes.retain(|_, index| std::mem::take(&mut index.is_used));
        self.bytes = self.indexes.values().map(Index::bytes).sum();
        if self.bytes > allowance - allowance / 4 {
            (self.indexes, self.bytes, self.is_coarse) = (HashMap::new(), 0, true);
        }
        self.swept_bytes = self.bytes;
        self.allowance(self.bytes);
    }

    /// Reads the blocks that the index lacks.
    fn update(&mut self, index: &mut Index, stored: &mut Side, (key, list): (&[u8], Place)) -> Result<()> {
        let (mut entries, mut ends) = (Vec::new(), Vec::new());
        let mut chain = None;
        match list {
            Place::Page(first) if index.blocks.is_empty() => {
                let wanted = self.bytes + ROW_BYTES * first.rows();
                self.is_coarse |= wanted > self.allowance(wanted);
                stored.lists.pages.note_writes();
                chain = Some(first);
            }
            Place::Flat(slot) => add_spans(index, stored.flat.get(slot).2),
            _ => {}
        }
        while let Some(block) = chain.map(|page| page.number()).or_else(|| index.written.pop_first()) {
            index.blocks.insert(block);
            let next = self.decoded.add(stored, key, index.place(list, block))?;
            chain = chain.and(next.and_then(Place::page));
            ends.push((self.decoded.rows() as usize, block));
            if self.decoded.is_full() || chain.is_none() && index.written.is_empty() {
                index.rows += self.take_entries(stored, &std::mem::take(&mut ends), &mut entries)?;
            }
        }
        index.bounds.add(entries);
        Ok(())
    }

    /// Makes entries of the decoded rows, and returns how many those were. `ends` has the end of each block among them.
    fn take_entries(
        &mut self,
        stored: &mut Side,
        ends: &[(usize, u32)],
        to: &mut Vec<Entry>,
    ) -> Result<usize> {
        let (count, rows) = (self.decoded.rows() as usize, self.decoded.finish()?);
        self.decoded.store_matches(stored, &rows.matches)?;
        let (bounds, mut start) = (
            bounds_of(&self.condition.operands_for(
                self.side,
                self.side,
                &ChangeBatch::new(count, rows.columns)?,
            )),
            0,
        );
        for &(end, block) in ends {
            for [low, high] in (std::mem::replace(&mut start, end)..end).filter_map(&bounds) {
                match to.last_mut() {
                    Some((last, same)) if *same == block && (self.is_coarse || *last == [low, high]) => {
                        *last = [last[0].min(low), last[1].max(high)]
                    }
                    _ => to.push(([low, high], block)),
                }
            }
        }
        Ok(count)
    }
}

/// Divides the new end of a log into spans.
fn add_spans(index: &mut Index, log: &[u8]) {
    let (from, mut start) = (index.log_end as usize, None);
    for at in entries(&log[from..]).map(|entry| from + entry.place.start) {
        if start.is_none_or(|start| at - start >= SMALL_LOG_BYTES / 2) {
            start = Some(at);
            index.blocks.insert(at as u32);
            index.written.insert(at as u32);
        }
    }
    index.log_end = log.len() as u32;
}

/// A block gets its changes in their order, which keeps the match counts of its rows right.
fn find(index: &Index, list: Place, changes: &[Change], limits: &[Limits]) -> Visits {
    let (mut pairs, mut found, mut rest) = (Vec::new(), Vec::new(), changes.iter());
    // With more entries than this, nearly every block has one.
    let most = 2 * index.blocks.len();
    while pairs.len() < VISITS_MAX
        && let Some(change) = rest.next()
    {
        found.clear();
        if change
            .rows()
            .try_for_each(|row| index.bounds.find(limits[row as usize], &mut found, most))
            .is_break()
        {
            pairs.extend(index.blocks.iter().map(|block| (*block, *change)));
        } else {
            found.sort_unstable();
            found.dedup();
            pairs.extend(found.iter().map(|block| (*block, *change)));
        }
    }
    pairs.sort_by_key(|(block, _)| *block);
    let visit =
        |pairs: &[(u32, Change)]| (index.place(list, pairs[0].0), pairs.iter().map(|pair| pair.1).collect());
    Visits {
        blocks: pairs.chunk_by(|one, next| one.0 == next.0).map(visit).collect(),
        rest: rest.copied().collect(),
    }
}
