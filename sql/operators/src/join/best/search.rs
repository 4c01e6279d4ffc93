//! Tests the candidates of many rows together, best first, until each row has enough partners.

use std::ops::Range;

use arrow_buffer::{BooleanBuffer, BooleanBufferBuilder};

use flott_schema::Result;

use super::index::{BestIndex, Frontier, Leaf};

/// A row that lacks partners tries so many times the candidates that it has tried.
const GROWTH: usize = 3;
/// Opening nodes by rank costs several times as much as a scan. A row gives that up after so many candidates, and this share of its group.
const OPENED_MIN: usize = if cfg!(test) { 3 } else { 16 };
const OPENED_SHARE: usize = 64;

/// A row that seeks partners in a group of an index.
#[derive(Clone, Copy)]
pub struct Seeker {
    pub row: u32,
    pub group: u32,
    /// The greatest `low` and the least `high` of its partners.
    pub limits: [i128; 2],
}

/// How a row gets its next candidates.
enum Walk {
    /// These leaves are sorted by rank.
    Ranked(Range<usize>),
    /// It keeps no nodes between steps, so it passes the candidates that it has seen again.
    Opening,
    /// These leaves are not. It takes all its partners whose rank is worse than this one.
    Scanning(Range<usize>, u32),
}

/// The search of a row, in one order after the other.
struct Open {
    seeker: Seeker,
    order: usize,
    walk: Walk,
    seen: usize,
    lacking: usize,
    /// That of its last partner.
    rank: u32,
}

impl Open {
    fn new(index: &BestIndex, seeker: Seeker, order: usize) -> Self {
        let walk = if index.is_ranked(order, seeker.group) {
            Walk::Ranked(index.leaves_of(seeker.group))
        } else {
            Walk::Opening
        };
        Open { seeker, order, walk, seen: 0, lacking: index.limit, rank: 0 }
    }

    /// How many candidates it tries next.
    fn wanted(&self, index: &BestIndex, most: usize) -> usize {
        let more = match self.walk {
            Walk::Opening if self.lacking > 0 => GROWTH * self.seen,
            _ => most.min(GROWTH * self.seen),
        };
        more.max(self.lacking + usize::from(index.takes_ties))
    }

    fn add_candidates(
        &mut self,
        index: &BestIndex,
        frontier: &mut Frontier,
        wanted: usize,
        to: &mut Vec<Leaf>,
    ) {
        let Seeker { group, limits, .. } = self.seeker;
        let (rest, least_rank) = match &mut self.walk {
            Walk::Opening => {
                return to.extend(
                    index.best_first((self.order, group), limits, frontier).skip(self.seen).take(wanted),
                );
            }
            Walk::Ranked(rest) => (rest, 0),
            Walk::Scanning(rest, seen) => (rest, *seen + 1),
        };
        to.extend(
            std::iter::from_fn(|| index.next(self.order, rest, limits))
                .filter(|leaf| leaf.rank >= least_rank)
                .take(wanted),
        );
    }

    /// For the next candidate that passes the condition.
    fn takes(&mut self, leaf: Leaf) -> bool {
        if matches!(self.walk, Walk::Scanning(..)) {
            return true;
        }
        let is_wanted = self.lacking > 0 || leaf.rank == self.rank;
        if is_wanted {
            (self.lacking, self.rank) = (self.lacking.saturating_sub(1), leaf.rank);
        }
        is_wanted
    }

    /// What is left once it has tried these candidates. If it has got fewer than it `wanted`, there are no more.
    fn after(mut self, index: &BestIndex, tried: &[Leaf], wanted: usize) -> Option<Self> {
        let Some(last) = tried
            .get(wanted - 1)
            .filter(|last| self.lacking > 0 || index.takes_ties && last.rank == self.rank)
        else {
            // A row that still lacks partners has got all that there are.
            return (self.lacking == 0 && self.order + 1 < index.orders())
                .then(|| Open::new(index, self.seeker, self.order + 1));
        };
        self.seen += wanted;
        let leaves = index.leaves_of(self.seeker.group);
        // A rank does not tell which of its ties were seen.
        if matches!(self.walk, Walk::Opening)
            && !index.takes_ties
            && self.seen >= OPENED_MIN.max(leaves.len() / OPENED_SHARE)
        {
            self.walk = Walk::Scanning(leaves, last.rank);
        }
        Some(self)
    }
}

pub struct BestSearch {
    /// The next is the last.
    open: Vec<Open>,
    frontier: Frontier,
}

impl BestSearch {
    pub fn new(index: &BestIndex, seekers: impl IntoIterator<Item = Seeker>) -> Self {
        let mut open = Vec::from_iter(seekers.into_iter().map(|seeker| Open::new(index, seeker, 0)));
        open.reverse();
        BestSearch { open, frontier: Frontier::new() }
    }

    pub fn is_done(&self) -> bool {
        self.open.is_empty()
    }

    /// The next rows with a partner. `test` gets at most `most` pairs at a time, and only ties or a larger limit return more.
    pub fn step(
        &mut self,
        index: &BestIndex,
        most: usize,
        mut test: impl FnMut(&[[u32; 2]]) -> Result<BooleanBuffer>,
    ) -> Result<Vec<[u32; 2]>> {
        let (mut pairs, mut leaves, mut tried) = (Vec::new(), Vec::new(), Vec::new());
        while let Some(mut open) =
            self.open.pop_if(|open| pairs.is_empty() || pairs.len() + open.wanted(index, most) <= most)
        {
            let (wanted, start) = (open.wanted(index, most), pairs.len());
            open.add_candidates(index, &mut self.frontier, wanted, &mut leaves);
            pairs.extend(leaves[start..].iter().map(|leaf| [open.seeker.row, leaf.row]));
            tried.push((open, start..pairs.len(), wanted));
        }
        let mut holds = BooleanBufferBuilder::new(pairs.len());
        for part in pairs.chunks(most) {
            holds.append_buffer(&test(part)?);
        }
        let (holds, mut found) = (holds.finish(), Vec::new());
        for (mut open, own, wanted) in tried {
            let passed = holds.slice(own.start, own.len());
            found.extend(
                passed
                    .set_indices()
                    .map(|at| own.start + at)
                    .filter(|at| open.takes(leaves[*at]))
                    .map(|at| pairs[at]),
            );
            self.open.extend(open.after(index, &leaves[own], wanted));
        }
        Ok(found)
    }
}
