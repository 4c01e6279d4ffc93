//! Tests the candidates of many rows together, best first, until each row has enough partners.

use arrow_buffer::{BooleanBuffer, BooleanBufferBuilder};

use flott_schema::Result;

use super::index::{BestIndex, Frontier};

/// A row that lacks partners tries so many times the candidates that it has tried.
const GROWTH: usize = 3;

/// A row that seeks partners in a group of an index.
#[derive(Clone, Copy)]
pub struct Seeker {
    pub row: u32,
    pub group: u32,
    pub limits: [i128; 2],
}

/// The search of a row, in one order after the other. It keeps no nodes between steps, so it passes the candidates that it has `seen` again.
struct Open {
    seeker: Seeker,
    order: usize,
    seen: usize,
    lacking: usize,
    /// That of its last partner.
    rank: u32,
}

impl Open {
    fn new(index: &BestIndex, seeker: Seeker, order: usize) -> Self {
        Open { seeker, order, seen: 0, lacking: index.limit, rank: 0 }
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
        let (mut pairs, mut ranks, mut tried) = (Vec::new(), Vec::new(), Vec::new());
        while let Some(open) = self.open.pop_if(|open| pairs.is_empty() || pairs.len() + open.lacking <= most)
        {
            let (Seeker { row, group, limits }, start) = (open.seeker, pairs.len());
            let wanted = match open.lacking {
                // Each tie may be a pair of the output.
                0 => (GROWTH * open.seen).min(most),
                lacking => (lacking + usize::from(index.takes_ties)).max(GROWTH * open.seen),
            };
            let candidates = index.candidates((open.order, group), limits, &mut self.frontier);
            for (partner, rank) in candidates.skip(open.seen).take(wanted) {
                pairs.push([row, partner]);
                ranks.push(rank);
            }
            tried.push((open, start..pairs.len(), wanted));
        }
        let mut holds = BooleanBufferBuilder::new(pairs.len());
        for part in pairs.chunks(most) {
            holds.append_buffer(&test(part)?);
        }
        let mut found = Vec::new();
        for (mut open, own, wanted) in tried {
            for at in own.clone().filter(|at| holds.get_bit(*at)) {
                if open.lacking > 0 || ranks[at] == open.rank {
                    found.push(pairs[at]);
                    (open.lacking, open.rank) = (open.lacking.saturating_sub(1), ranks[at]);
                }
            }
            let may_tie = || index.takes_ties && ranks[own.end - 1] == open.rank;
            if own.len() == wanted && (open.lacking > 0 || may_tie()) {
                self.open.push(Open { seen: open.seen + wanted, ..open });
            } else if open.lacking == 0 && open.order + 1 < index.orders() {
                self.open.push(Open::new(index, open.seeker, open.order + 1));
            }
        }
        Ok(found)
    }
}
