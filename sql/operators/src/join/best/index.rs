//! Lists the rows of a key that the inequalities of a join allow, best first.
//!
//! Each order has a tree. A node has the least `low`, the greatest `high` and the best rank of its rows, and a search opens
//! the node with the best rank next. Such bounds are exact for two values, and rows have up to three. So leaves are sorted by
//! rank if that also sorts one operand, and otherwise by `low`.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;

use super::spec::{Best, Ties};
use crate::batch::join::ordered::{Operands, bounds_of};
use crate::rank::Orders;
use crate::row::{Encoder, SortKey};

/// A node has 8 children.
const FANOUT_BITS: usize = 3;

#[derive(Clone, Copy)]
struct Node {
    bounds: [i128; 2],
    rank: u32,
}

impl Node {
    fn of(children: impl Iterator<Item = Node>) -> Self {
        children.fold(Node { bounds: [i128::MAX, i128::MIN], rank: u32::MAX }, |all, one| Node {
            bounds: [all.bounds[0].min(one.bounds[0]), all.bounds[1].max(one.bounds[1])],
            rank: all.rank.min(one.rank),
        })
    }
}

#[derive(Clone, Copy)]
struct Leaf {
    row: u32,
    /// Among the rows of its group. Of two equal rows the earlier is better, unless the reader takes all ties.
    rank: u32,
}

struct Tree {
    leaves: Vec<Leaf>,
    /// From the parents of the leaves to the root.
    levels: Vec<Vec<Node>>,
}

/// The nodes that a search has yet to open: rank, level and position.
pub(super) type Frontier = BinaryHeap<Reverse<(u32, usize, usize)>>;

pub struct BestIndex {
    /// The `low` and `high` of each row.
    bounds: Vec<[i128; 2]>,
    /// The leaves of each group, in every tree.
    groups: Vec<Range<usize>>,
    trees: Vec<Tree>,
    pub(super) limit: usize,
    pub(super) takes_ties: bool,
}

impl BestIndex {
    /// `groups` lists the rows of each key.
    pub fn new<G: IntoIterator<Item = u32>>(
        best: &Best,
        (rows, operands): (&ChangeBatch, &Operands),
        groups: impl IntoIterator<Item = G>,
    ) -> Result<Self> {
        let values = best.values.as_ref().map(|values| values.run(rows, 0)).transpose()?;
        let values = values.as_ref().unwrap_or(rows);
        let (bounds, mut all) = (bounds_of(operands), Vec::with_capacity(rows.len()));
        let add = |group: G| {
            let start = all.len();
            all.extend(group.into_iter().filter(|row| bounds(*row as usize).is_some()));
            start..all.len()
        };
        let mut index = BestIndex {
            groups: groups.into_iter().map(add).collect(),
            bounds: (0..rows.len()).map(|row| bounds(row).unwrap_or_default()).collect(),
            trees: Vec::new(),
            limit: best.limit,
            takes_ties: best.ties == Ties::All,
        };
        let tree = |order: &Vec<SortKey>| {
            let columns = Vec::from_iter(order.iter().map(|key| values.columns()[key.column].clone()));
            let encoder = if best.ties == Ties::AnyButZeros {
                Encoder::of_values(&columns)
            } else {
                Encoder::of_keys(&columns)
            };
            index.tree(&Orders::by(&encoder, rows.len(), order), &all)
        };
        index.trees = best.orders.iter().map(tree).collect();
        Ok(index)
    }

    fn tree(&self, orders: &Orders, rows: &[u32]) -> Tree {
        let mut leaves = Vec::from_iter(rows.iter().map(|&row| Leaf { row, rank: 0 }));
        let bound = |leaf: &Leaf, at: usize| self.bounds[leaf.row as usize][at];
        for group in &self.groups {
            let own = &mut leaves[group.clone()];
            own.sort_by(|one, other| orders.of(one.row).cmp(orders.of(other.row)));
            let peers =
                own.chunk_by_mut(|one, next| self.takes_ties && orders.of(one.row) == orders.of(next.row));
            peers.zip(0..).for_each(|(peers, rank)| peers.iter_mut().for_each(|leaf| leaf.rank = rank));
            // A missing operand is the same for all rows.
            let is_monotonic = |at: usize| {
                own.is_sorted_by_key(|leaf| bound(leaf, at))
                    || own.is_sorted_by_key(|leaf| Reverse(bound(leaf, at)))
            };
            if !is_monotonic(0) && !is_monotonic(1) {
                own.sort_by_cached_key(|leaf| bound(leaf, 0));
            }
        }
        let parent = |children: &[Leaf]| Node::of(children.iter().map(|leaf| self.node_of(*leaf)));
        let mut levels = vec![Vec::from_iter(leaves.chunks(1 << FANOUT_BITS).map(parent))];
        while let Some(level) = levels.last().filter(|level| level.len() > 1) {
            levels.push(
                level.chunks(1 << FANOUT_BITS).map(|children| Node::of(children.iter().copied())).collect(),
            );
        }
        Tree { leaves, levels }
    }

    fn node_of(&self, Leaf { row, rank }: Leaf) -> Node {
        Node { bounds: self.bounds[row as usize], rank }
    }

    pub(super) fn orders(&self) -> usize {
        self.trees.len()
    }

    pub fn bytes(&self) -> usize {
        let of_tree = |tree: &Tree| {
            size_of_val(&tree.leaves[..])
                + tree.levels.iter().map(|level| size_of_val(&level[..])).sum::<usize>()
        };
        size_of_val(&self.bounds[..])
            + size_of_val(&self.groups[..])
            + self.trees.iter().map(of_tree).sum::<usize>()
    }

    /// The rows of a group whose `low` is at most `most`, and whose `high` is at least `least`. Each comes with its rank.
    pub(super) fn candidates(
        &self,
        (order, group): (usize, u32),
        [most, least]: [i128; 2],
        frontier: &mut Frontier,
    ) -> impl Iterator<Item = (u32, u32)> {
        let (tree, group) = (&self.trees[order], &self.groups[group as usize]);
        let [first, last] = [group.start, group.end.saturating_sub(1)];
        frontier.clear();
        if !group.is_empty() {
            let level = ((first ^ last).bit_width() as usize).div_ceil(FANOUT_BITS).max(1);
            frontier.push(Reverse((0, level, first >> (FANOUT_BITS * level))));
        }
        std::iter::from_fn(move || {
            loop {
                let Reverse((rank, level, at)) = frontier.pop()?;
                let Some(below) = level.checked_sub(1) else { return Some((tree.leaves[at].row, rank)) };
                // A node at the edge of a group has rows of other groups too.
                let [first, last] = [first, last].map(|leaf| leaf >> (FANOUT_BITS * below));
                for child in first.max(at << FANOUT_BITS)..(last + 1).min((at + 1) << FANOUT_BITS) {
                    let Node { bounds: [low, high], rank } = match below {
                        0 => self.node_of(tree.leaves[child]),
                        _ => tree.levels[below - 1][child],
                    };
                    if low <= most && high >= least {
                        frontier.push(Reverse((rank, below, child)));
                    }
                }
            }
        })
    }
}
