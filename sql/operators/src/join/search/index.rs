//! The index of one key's rows, and the blocks that some changes must visit by it.

use std::collections::BTreeSet;

use hashbrown::HashMap;
use smallvec::SmallVec;

use flott_schema::Result;

use crate::batch::join::ordered::{FEW_CANDIDATES, Limits};
use crate::join::bounds::{Bounds, Disk, Entry, Target, WHOLE};
use crate::join::branches::Points;
use crate::join::changes::Change;
use crate::join::side::Place;
use crate::join::texts::Anchors;
use crate::lists::entries;

/// A log up to this size is compared with each change, and a larger one is indexed in spans of a quarter as much.
pub const SMALL_LOG_BYTES: usize = if cfg!(test) { 16 } else { 1024 };
/// Indexing a byte of a text costs about as much as testing so many pairs.
const PAIRS_PER_BYTE: usize = 8;
/// So many changes tell how many pairs the others would test.
const SAMPLED_CHANGES: usize = 16;
/// Changes share their blocks if each row there is a candidate of so many.
const SHARING_MIN: usize = if cfg!(test) { 2 } else { 16 };
/// A step finds about so many pairs of a change and a target.
const VISITS_MAX: usize = if cfg!(test) { 8 } else { 1 << 18 };
/// A row that needs one match gets so many partners first, and so many times more in each further step.
const FIRST_FOUND: usize = 2;
const FOUND_GROWTH: usize = 4;
/// What an index takes when it is empty, for each row, and for each block.
const LIST_BYTES: usize = 256;
pub const ROW_BYTES: usize = 42;
const BLOCK_BYTES: usize = 24;

#[derive(Default)]
pub struct Index {
    /// How often the rows were compared with a change, before they were indexed.
    pub scans: usize,
    /// The pairs that were tested for parts inside of its texts, while it lacked their suffixes.
    pub text_pairs: usize,
    pub text_bytes: usize,
    /// Which points it has of its texts.
    pub anchors: Anchors,
    /// Those that its parts need of the other side's.
    pub sought: Anchors,
    pub is_used: bool,
    pub bounds: Bounds,
    /// If `bounds` has the points of branches: the operands of an inequality beside them.
    pub ordered: Option<Bounds>,
    /// The numbers of pages, or the starts of spans. It is empty until the index is built.
    pub blocks: BTreeSet<u32>,
    /// The pages that have new rows, or where the new rows of a log start.
    pub written: BTreeSet<u32>,
    pub log_end: u32,
    /// Those that were read for it, some of them repeatedly.
    pub rows: usize,
}

/// New ones for an index.
#[derive(Default)]
pub struct Entries {
    pub own: Vec<Entry>,
    pub ordered: Vec<Entry>,
}

impl Index {
    pub fn bytes(&self) -> usize {
        LIST_BYTES
            + self.bounds.bytes()
            + self.ordered.as_ref().map_or(0, Bounds::bytes)
            + BLOCK_BYTES * self.blocks.len()
    }

    pub fn spill(&mut self, entries: Entries, disk: &Disk) -> Result<()> {
        self.bounds.spill(entries.own, disk)?;
        self.ordered.as_mut().map_or(Ok(()), |ordered| ordered.spill(entries.ordered, disk))
    }

    /// With more entries than this, comparing all rows is cheaper.
    fn most(&self) -> usize {
        self.blocks.len().max(self.rows / 8)
    }

    /// Finds the rows that the inequality beside the branches allows. Returns `false` if there are more than `most`.
    fn find_ordered(
        &self,
        change: Change,
        limits: &RowLimits,
        found: &mut Vec<Target>,
        most: usize,
    ) -> Result<bool> {
        let own = change.rows().map(|row| limits.all[row as usize]);
        self.ordered.as_ref().map_or(Ok(false), |ordered| ordered.find_all(own, found, most))
    }

    /// Counts the pairs of changes that need its suffixes. Returns whether such pairs have cost as much as indexing those.
    pub fn earns_suffixes(&mut self, changes: &[Change], limits: &RowLimits) -> Result<bool> {
        let step = changes.len().div_ceil(SAMPLED_CHANGES).max(1);
        for part in changes.chunks(step) {
            let mut found = Vec::new();
            let is_narrowed = self.find_ordered(part[0], limits, &mut found, self.most())?;
            self.text_pairs += part.len() * if is_narrowed { found.len() } else { self.rows };
        }
        Ok(self.text_pairs >= PAIRS_PER_BYTE * self.text_bytes)
    }

    /// The blocks with the candidates of all changes, if most of those are common to many.
    pub fn shared_blocks(
        &self,
        list: Place,
        changes: &[Change],
        limits: &RowLimits,
    ) -> Result<Option<Vec<Place>>> {
        let (own, mut found, mut pairs) = (|change: &Change| limits.all[change.row()], Vec::new(), 0);
        if changes.len() < 2 * SHARING_MIN {
            return Ok(None);
        }
        for part in changes.chunks(changes.len().div_ceil(SAMPLED_CHANGES)) {
            _ = self.bounds.find(own(&part[part.len() / 2]), &mut found, self.rows)?;
            pairs += part.len() * std::mem::take(&mut found).len();
        }
        let widest =
            changes.iter().filter_map(own).reduce(|all, one| [all[0].max(one[0]), all[1].min(one[1])]);
        if self.bounds.find(widest, &mut found, pairs / SHARING_MIN)?.is_break() {
            return Ok(None);
        }
        let blocks = BTreeSet::from_iter(found.iter().map(|[block, _]| *block));
        Ok(Some(blocks.into_iter().map(|block| self.place(list, block)).collect()))
    }

    pub fn place(&self, list: Place, block: u32) -> Place {
        match list {
            Place::Page(cursor) => Place::Page(cursor.at(block)),
            Place::Flat(slot) | Place::Short(slot) | Place::Span(slot, _) => {
                Place::Span(slot, [block, *self.blocks.range(block + 1..).next().unwrap_or(&self.log_end)])
            }
        }
    }
}

/// Which of the pairs that the inequalities allow are wanted.
#[derive(Clone, PartialEq)]
pub enum Wanted {
    All,
    /// The same, unless the changes can meet the same rows, among which a [`Pruning`](crate::join::best::Pruning) picks.
    Best,
    /// So many for each row of the changes.
    Few(usize),
    /// So many for each stored row. Its entry is then taken from the index, so that later changes do not find it.
    FewOfStored(usize),
    /// The same, if the rows of some taken entries still have no match.
    Unmatched(usize, Vec<Entry>),
}

impl Wanted {
    /// For the changes of a side of a semi join, where a left row needs one match.
    pub fn of_semi_join(side: usize) -> Self {
        if side == 0 { Wanted::Few(FIRST_FOUND) } else { Wanted::FewOfStored(1) }
    }
}

/// The blocks for the first changes of a key, and the searches that follow once those are joined.
#[derive(Default)]
pub struct Visits {
    /// Each change has the hash of the rows that it meets, and those ascend. Without hashes, it meets the whole block.
    pub blocks: Vec<(Place, Vec<Change>, Vec<u32>)>,
    pub next: Vec<(Wanted, Vec<Change>)>,
    /// Blocks that all changes meet, in place of all other visits.
    pub shared: Vec<Place>,
}

/// What the rows of a batch search for.
#[derive(Default)]
pub struct RowLimits {
    /// Those of each row's inequalities; empty until they are computed.
    pub all: Vec<Limits>,
    pub points: Option<Points>,
}

impl RowLimits {
    /// `None` if a row of the change has more limits than the index has rows.
    fn of(&mut self, change: Change, index: &Index) -> Option<SmallVec<Limits, 2>> {
        let mut all = SmallVec::new();
        for row in change.rows().map(|row| row as usize) {
            match (&mut self.points, self.all[row]) {
                (Some(points), Some(_)) if index.sought.inside && points.text_bytes(row) > index.rows => {
                    return None;
                }
                (Some(points), Some(_)) => {
                    points.visit(row, index.sought, |[low, high]| all.push(Some([high, low])))
                }
                (_, limits) => all.push(limits),
            }
        }
        Some(all)
    }

    pub fn anchors(&self, changes: &[Change]) -> Anchors {
        let rows = changes.iter().flat_map(|change| change.rows()).map(|row| row as usize);
        self.points.as_ref().map(|points| points.anchors(rows)).unwrap_or_default()
    }

    /// For a row that needs no more partners.
    pub fn close(&mut self, row: u32) {
        if let Some(limits) = self.all.get_mut(row as usize) {
            *limits = None;
        }
    }
}

/// Divides the new end of a log into spans.
pub fn add_spans(index: &mut Index, log: &[u8]) {
    let (from, mut start) = (index.log_end as usize, None);
    for at in entries(&log[from..]).map(|entry| from + entry.place.start) {
        if start.is_none_or(|start| at - start >= SMALL_LOG_BYTES / 4) {
            start = Some(at);
            index.blocks.insert(at as u32);
            index.written.insert(at as u32);
        }
    }
    index.log_end = log.len() as u32;
}

/// Lets the inequality and the branches search in turns, each time for more rows. Returns whether one has found all candidates.
fn race(index: &Index, change: Change, limits: &mut RowLimits, found: &mut Vec<Target>) -> Result<bool> {
    let (mut enough, mut points) = (FEW_CANDIDATES, None);
    while !index.find_ordered(change, limits, found, enough.min(index.most()))? {
        if enough >= index.most() {
            return Ok(false);
        }
        let points = points.get_or_insert_with(|| limits.of(change, index));
        if points
            .as_ref()
            .map_or(Ok(false), |own| index.bounds.find_all(own.iter().copied(), found, enough))?
        {
            break;
        }
        enough *= 8;
    }
    Ok(true)
}

/// A row gets its changes in their order, which keeps its match count right. Unless `has_points`, the index lacks some that
/// the changes need.
pub fn find(
    index: &mut Index,
    list: Place,
    (changes, wanted): (&[Change], Wanted),
    (limits, has_points): (&mut RowLimits, bool),
) -> Result<Visits> {
    let (mut pairs, mut found, mut done) = (Vec::<(Target, u32)>::new(), Vec::new(), 0);
    let (mut taken, mut cut, mut counts) = (Vec::new(), Vec::new(), HashMap::<Target, usize>::new());
    let enough =
        if let Wanted::Few(enough) | Wanted::FewOfStored(enough) = wanted { enough } else { usize::MAX };
    let most = index.most();
    while pairs.len() < VISITS_MAX && done < changes.len() {
        let (change, mut has_more) = (changes[done], false);
        let is_found = match wanted {
            _ if index.ordered.is_none() => false,
            _ if !has_points => index.find_ordered(change, limits, &mut found, most)?,
            Wanted::All => race(index, change, limits, &mut found)?,
            // A row that needs one match asks both for more in each step.
            _ => index.find_ordered(change, limits, &mut found, enough.max(FEW_CANDIDATES).min(most))?,
        };
        let own = (!is_found && has_points).then(|| limits.of(change, index)).flatten();
        let is_narrowed = is_found || own.is_some();
        for limits in own.into_iter().flatten() {
            if let Wanted::FewOfStored(_) = wanted {
                index.bounds.take(limits, &mut taken, |target| {
                    found.push(target);
                    *counts.entry(target).and_modify(|count| *count += 1).or_insert(1) >= enough
                })?;
            } else {
                let end = most.min(found.len().saturating_add(enough));
                has_more |= index.bounds.find(limits, &mut found, end)?.is_break();
            }
        }
        if has_more && found.len() < most {
            cut.push(changes[done]);
        } else if has_more || !is_narrowed {
            found.clear();
            found.extend(index.blocks.iter().map(|block| [*block, WHOLE]));
        }
        pairs.extend(found.drain(..).map(|target| (target, done as u32)));
        done += 1;
    }
    let more = enough.saturating_mul(FOUND_GROWTH);
    let again = match taken.is_empty() {
        true => (Wanted::Few(more), cut),
        false => (Wanted::Unmatched(more, taken), changes[..done].into()),
    };
    let next = [again, (wanted, changes[done..].into())]
        .into_iter()
        .filter(|(_, changes)| !changes.is_empty())
        .collect();
    pairs.sort_unstable();
    pairs.dedup();
    let visit = |pairs: &[(Target, u32)]| {
        let ([block, first], _) = pairs[0];
        let (mut hashes, mut numbers): (Vec<_>, Vec<_>) =
            pairs.iter().map(|([_, hash], at)| (*hash, *at)).unzip();
        if first == WHOLE {
            hashes.clear();
            numbers.sort_unstable();
            numbers.dedup();
        }
        (index.place(list, block), numbers.iter().map(|at| changes[*at as usize]).collect(), hashes)
    };
    let blocks = pairs.chunk_by(|one, next| one.0[0] == next.0[0]).map(visit).collect();
    Ok(Visits { blocks, next, shared: Vec::new() })
}
