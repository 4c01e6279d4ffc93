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
}

pub struct BestSearch {
    /// The next is the last.
    open: Vec<Open>,
    frontier: Frontier,
}

impl BestSearch {
    pub fn new(index: &BestIndex, seekers: impl IntoIterator<Item = Seeker>) -> Self {
        let first = |seeker| Open { seeker, order: 0, seen: 0, lacking: index.limit };
        let mut open = Vec::from_iter(seekers.into_iter().map(first));
        open.reverse();
        BestSearch { open, frontier: Frontier::new() }
    }

    pub fn is_done(&self) -> bool {
        self.open.is_empty()
    }

    /// The next rows with a partner. `test` gets at most `most` pairs at a time, and only a larger limit returns more.
    pub fn step(
        &mut self,
        index: &BestIndex,
        most: usize,
        mut test: impl FnMut(&[[u32; 2]]) -> Result<BooleanBuffer>,
    ) -> Result<Vec<[u32; 2]>> {
        let (mut pairs, mut tried) = (Vec::new(), Vec::new());
        while let Some(open) = self.open.pop_if(|open| pairs.is_empty() || pairs.len() + open.lacking <= most)
        {
            let (Seeker { row, group, limits }, start) = (open.seeker, pairs.len());
            let wanted = open.lacking.max(GROWTH * open.seen);
            let candidates = index.candidates((open.order, group), limits, &mut self.frontier);
            pairs.extend(candidates.skip(open.seen).take(wanted).map(|partner| [row, partner]));
            tried.push((open, start..pairs.len(), wanted));
        }
        let mut holds = BooleanBufferBuilder::new(pairs.len());
        for part in pairs.chunks(most) {
            holds.append_buffer(&test(part)?);
        }
        let mut found = Vec::new();
        for (mut open, own, wanted) in tried {
            let (start, may_have_more) = (found.len(), own.len() == wanted);
            found.extend(own.filter(|at| holds.get_bit(*at)).take(open.lacking).map(|at| pairs[at]));
            (open.seen, open.lacking) = (open.seen + wanted, open.lacking - (found.len() - start));
            if open.lacking == 0 && open.order + 1 < index.orders() {
                self.open.push(Open { order: open.order + 1, seen: 0, lacking: index.limit, ..open });
            } else if open.lacking > 0 && may_have_more {
                self.open.push(open);
            }
        }
        Ok(found)
    }
}
