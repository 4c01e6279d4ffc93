//! Finds the rows of a hot key that the inequalities or the `OR` of a join allow, so that a change does not meet them all.
//!
//! An index names a row by its hash and its *block*: a page of a list, or a span of a log. It is no state. One scan
//! builds it, and blocks that were written are read again before its next use. Entries of rows that are gone only
//! cost a read. A semi join's left rows leave the index at their first match. Entries for which the lease has no room
//! go to a temporary file.

mod index;

use std::collections::BTreeSet;
use std::hash::BuildHasher;
use std::sync::Arc;

use hashbrown::{DefaultHashBuilder, HashMap, HashSet};

use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::memory::Lease;
use flott_schema::Result;

use self::index::{Entries, Index, ROW_BYTES, add_spans, find};
pub use self::index::{RowLimits, SMALL_LOG_BYTES, Visits, Wanted};
use super::bounds::{Disk, Entry, Target};
use super::branches::Points;
use super::changes::{Change, Run};
use super::pairs::Condition;
use super::partners::{COUNT_BYTES, Partners, has_match};
use super::side::{Place, Side};
use crate::batch::join::ordered::{bounds_of, limits_of};
use crate::lists::Cursor;

/// Building an index costs about as much as comparing so many changes with all rows.
const SCANS_MAX: usize = if cfg!(test) { 4 } else { 16 };
/// A stored row that is to get so many meets all, which costs less for each.
const FOUND_MAX: usize = 1024;
/// Indexes may take so much, whatever the pool allows.
const BYTES_MIN: usize = if cfg!(test) { 16 << 10 } else { 1 << 20 };
/// An index of so many rows is kept past the lease. With its entries on disk, it takes about two bytes for each row.
const LARGE_ROWS: usize = if cfg!(test) { 256 } else { 4096 };
#[derive(PartialEq, Eq, Hash)]
enum List {
    Log(Vec<u8>),
    Pages(i64),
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
    /// The bytes that were left when entries last went to disk.
    spilled_bytes: usize,
    disk: Disk,
    hasher: DefaultHashBuilder,
    lease: Option<Lease>,
}

impl Search {
    pub fn new(ctx: &OperatorContext, side: usize, condition: Arc<dyn Condition>, decoded: Partners) -> Self {
        Search {
            ctx: ctx.clone(),
            side,
            condition,
            decoded,
            indexes: HashMap::new(),
            bytes: 0,
            swept_bytes: 0,
            spilled_bytes: 0,
            disk: Disk::under(ctx.task.settings.scratch.clone()),
            hasher: DefaultHashBuilder::default(),
            lease: None,
        }
    }

    pub fn has_branches(&self) -> bool {
        self.condition.branch_count() > 0
    }

    /// Call it after each batch, since the side's list of writes has no other bound.
    pub fn note_writes(&mut self, stored: &mut Side) {
        for page in stored.lists.pages.take_written() {
            let name = List::Pages(page.list());
            let Some(index) = self.indexes.get_mut(&name).filter(|index| !index.blocks.is_empty()) else {
                continue;
            };
            index.written.insert(page.number());
            // A scan would now cost little more.
            if index.written.len() > 2 * index.blocks.len() {
                self.bytes -= index.bytes();
                self.indexes.remove(&name);
            }
        }
    }

    /// `list` is a key's log or its first page. Returns `None` if the changes are to meet all its rows.
    /// The `limits` of the changes' batch are computed at their first use.
    pub fn visits(
        &mut self,
        stored: &mut Side,
        (key, list): (&[u8], Place),
        (changes, mut wanted): (&[Change], Wanted),
        (batch, limits): (&ChangeBatch, &mut RowLimits),
    ) -> Result<Option<Visits>> {
        let mut returned = Vec::new();
        if let (Wanted::Unmatched(enough, taken), Some(first)) = (&wanted, list.page()) {
            returned = self.unmatched(stored, first, taken)?;
            wanted = if *enough < changes.len().min(FOUND_MAX) {
                Wanted::FewOfStored(*enough)
            } else {
                Wanted::All
            };
            if returned.is_empty() {
                return Ok(Some(Visits::default()));
            }
        }
        let (name, rows) = match list {
            Place::Page(cursor) => (List::Pages(cursor.list()), cursor.rows()),
            _ => (List::Log(key.into()), usize::MAX),
        };
        self.note_writes(stored);
        let known = self.indexes.remove(&name).inspect(|index| self.bytes -= index.bytes());
        let mut index = known.unwrap_or_default();
        if index.rows / 2 > rows {
            index = Index { scans: SCANS_MAX, anchors: index.anchors, ..Index::default() };
        }
        // Decoding the rows costs as much as two comparisons.
        (index.scans, index.is_used) = (SCANS_MAX.min(index.scans + changes.len() + 2), true);
        let mut visits = None;
        if index.scans == SCANS_MAX {
            index.bounds.add(returned);
            self.update(&mut index, stored, (key, list))?;
            if limits.all.is_empty() {
                *limits = self.limits(batch);
            }
            let anchors = index.anchors | limits.anchors(changes);
            let is_fit = anchors.inside == index.anchors.inside || index.earns_suffixes(changes, limits)?;
            if is_fit && anchors != index.anchors {
                index = Index { scans: SCANS_MAX, anchors, is_used: true, ..Index::default() };
                self.update(&mut index, stored, (key, list))?;
            }
            let shared =
                if wanted == Wanted::Best { index.shared_blocks(list, changes, limits)? } else { None };
            if let Some(shared) = shared {
                visits = Some(Visits { shared, ..Visits::default() });
            } else if is_fit || index.ordered.is_some() {
                visits = Some(find(&mut index, list, (changes, wanted), (limits, is_fit))?);
            }
        }
        self.bytes += index.bytes();
        self.indexes.insert(name, index);
        self.trim()?;
        Ok(visits)
    }

    fn limits(&self, batch: &ChangeBatch) -> RowLimits {
        let side = 1 - self.side;
        RowLimits {
            all: limits_of(&self.condition.operands_for(self.side, side, batch), batch.len()),
            points: self.has_branches().then(|| Points::new(&*self.condition, side, batch, &self.hasher)),
        }
    }

    /// The entries of a list that still name a row without a match.
    fn unmatched(&self, stored: &mut Side, list: Cursor, entries: &[Entry]) -> Result<Vec<Entry>> {
        let mut open = HashSet::new();
        for block in BTreeSet::from_iter(entries.iter().map(|(_, [block, _])| *block)) {
            stored.read(Place::Page(list.at(block)), |_, row| {
                if !has_match(row) {
                    open.insert([block, hash_of(&self.hasher, &row[COUNT_BYTES..])]);
                }
            })?;
        }
        Ok(entries.iter().filter(|(_, target)| open.contains(target)).copied().collect())
    }

    fn allowance(&mut self, bytes: usize) -> usize {
        match bytes <= BYTES_MIN && self.lease.is_none() {
            true => BYTES_MIN,
            false => self.lease.get_or_insert_with(|| self.ctx.lease()).hold(bytes).max(BYTES_MIN),
        }
    }

    /// Drops the indexes that were not used while the others doubled. If the rest is too large, its entries go to disk.
    fn trim(&mut self) -> Result<()> {
        if self.bytes > BYTES_MIN.max(2 * self.swept_bytes) {
            self.keep(|index| std::mem::take(&mut index.is_used));
            self.swept_bytes = self.bytes;
        }
        let allowance = self.allowance(self.bytes);
        if self.bytes > allowance.max(self.spilled_bytes + (self.spilled_bytes / 4).max(BYTES_MIN / 2)) {
            self.indexes.values_mut().try_for_each(|index| index.spill(Default::default(), &self.disk))?;
            self.keep(|_| true);
            if self.bytes > allowance - allowance / 4 {
                self.keep(|index| index.rows >= LARGE_ROWS);
            }
            self.spilled_bytes = self.bytes;
            self.allowance(self.bytes);
        }
        Ok(())
    }

    fn keep(&mut self, mut is_kept: impl FnMut(&mut Index) -> bool) {
        self.indexes.retain(|_, index| is_kept(index));
        self.bytes = self.indexes.values().map(Index::bytes).sum();
    }

    /// Decodes the rows of a block that have one of the hashes, and adds the runs in which their changes meet them.
    pub fn pick(
        &self,
        (stored, partners): (&mut Side, &mut Partners),
        (key, block): (&[u8], Place),
        (changes, hashes): (&[Change], &[u32]),
        runs: &mut Vec<Run>,
    ) -> Result<()> {
        let mut next = partners.rows();
        // Most rows are not wanted, and one bit tells that for most of those.
        let bits = hashes.iter().fold(0_u128, |bits, hash| bits | 1 << (hash >> 25));
        let wanted = |row: &[u8]| {
            let (hash, before) = (hash_of(&self.hasher, row), runs.len());
            if bits >> (hash >> 25) & 1 == 0 {
                return false;
            }
            let own = (hashes.partition_point(|other| *other < hash)..hashes.len())
                .take_while(|at| hashes[*at] == hash);
            runs.extend(own.map(|at| Run {
                change: changes[at],
                candidates: next..next + 1,
                is_last: false,
            }));
            next += u32::from(runs.len() > before);
            runs.len() > before
        };
        partners.add_if(stored, key, block, wanted).map(drop)
    }

    /// Reads the blocks that the index lacks.
    fn update(&mut self, index: &mut Index, stored: &mut Side, (key, list): (&[u8], Place)) -> Result<()> {
        let (mut entries, mut targets, mut chain) = (Entries::default(), Vec::new(), None);
        if index.blocks.is_empty() {
            chain = list.page();
            chain.inspect(|_| stored.lists.pages.prepare_for_search());
        }
        if let Place::Flat(slot) = list {
            add_spans(index, stored.flat.get(slot).2);
        }
        while let Some(block) = chain.map(|page| page.number()).or_else(|| index.written.pop_first()) {
            index.blocks.insert(block);
            let next = self.decoded.add_if(stored, key, index.place(list, block), |row| {
                targets.push([block, hash_of(&self.hasher, row)]);
                true
            })?;
            chain = chain.and(next.and_then(Place::page));
            if self.decoded.is_full() || chain.is_none() && index.written.is_empty() {
                index.rows += targets.len();
                self.take_entries(stored, (index, std::mem::take(&mut targets)), &mut entries)?;
            }
        }
        index.bounds.add(entries.own);
        index.ordered.iter_mut().for_each(|ordered| ordered.add(std::mem::take(&mut entries.ordered)));
        Ok(())
    }

    /// Makes entries of the decoded rows, each of which has a target.
    fn take_entries(
        &mut self,
        stored: &mut Side,
        (index, targets): (&mut Index, Vec<Target>),
        to: &mut Entries,
    ) -> Result<()> {
        let rows = self.decoded.finish()?;
        self.decoded.store_matches(stored, &rows.matches)?;
        let rows = ChangeBatch::new(targets.len(), rows.columns)?;
        if self.condition.has_operands() {
            let to = if self.has_branches() { &mut to.ordered } else { &mut to.own };
            let bounds = bounds_of(&self.condition.operands_for(self.side, self.side, &rows));
            for entry in targets.iter().enumerate().filter_map(|(row, target)| Some((bounds(row)?, *target)))
            {
                to.extend(Some(entry).filter(|entry| to.last() != Some(entry)));
            }
        }
        if self.has_branches() {
            if self.condition.has_operands() {
                index.ordered.get_or_insert_default();
            }
            let mut points = Points::new(&*self.condition, self.side, &rows, &self.hasher);
            for (row, target) in targets.into_iter().enumerate() {
                index.sought = index.sought | points.anchors([row]);
                index.text_bytes += points.text_bytes(row);
                points.visit(row, index.anchors, |range| to.own.push((range, target)));
                if row % 64 == 63 {
                    self.spill_excess(index, to)?;
                }
            }
        }
        self.spill_excess(index, to)
    }

    /// Moves an index and its new entries to disk, if the lease has no room for those.
    fn spill_excess(&mut self, index: &mut Index, entries: &mut Entries) -> Result<()> {
        let (new, known) =
            (ROW_BYTES * (entries.own.len() + entries.ordered.len()), self.bytes + index.bytes());
        if new > BYTES_MIN / 2 && known + new > self.allowance(known + new) {
            index.spill(std::mem::take(entries), &self.disk)?;
        }
        Ok(())
    }
}

#[inline]
fn hash_of(hasher: &DefaultHashBuilder, row: &[u8]) -> u32 {
    // Tests make collisions common.
    (hasher.hash_one(row) as u32 & if cfg!(test) { 0x8200_0006 } else { u32::MAX }) | 1
}
