//! Lists the rows of a key that the inequalities of a join allow, best first.
//!
//! Each order has a tree. A node has the least `low`, the greatest `high` and the best rank of its rows, and a search skips
//! the nodes that do not fit. Such bounds are exact for two values, and rows have up to three. So leaves are sorted by rank if
//! that also sorts one operand. Otherwise they are sorted by `low`, and a search opens the node with the best rank next.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;

use super::spec::{Best, Ties};
use crate::batch::join::ordered::{Operands, bounds_of};
use crate::join::pairs::Condition;
use crate::rank::Orders;

/// A node has 8 children.
const FANOUT_BITS: usize = 3;

#[derive(Clone, Copy)]
struct Node {
    bounds: [i128; 2],
    rank: u32,
}

impl Node {
    fn fits(&self, [most, least]: [i128; 2]) -> bool {
        self.bounds[0] <= most && self.bounds[1] >= least
    }

    fn of(children: impl Iterator<Item = Node>) -> Self {
        children.fold(Node { bounds: [i128::MAX, i128::MIN], rank: u32::MAX }, |all, one| Node {
            bounds: [all.bounds[0].min(one.bounds[0]), all.bounds[1].max(one.bounds[1])],
            rank: all.rank.min(one.rank),
        })
    }
}

#[derive(Clone, Copy)]
pub(super) struct Leaf {
    pub row: u32,
    /// Among the rows of its group. Of two equal rows the earlier is better, unless the reader takes all ties.
    pub rank: u32,
}

struct Tree {
    leaves: Vec<Leaf>,
    /// From the parents of the leaves to the root.
    levels: Vec<Vec<Node>>,
    /// For each group, whether its leaves are sorted by rank.
    is_ranked: Vec<bool>,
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
        index.trees = best.ranks(rows)?.iter().map(|ranks| index.tree(ranks, &all)).collect();
        Ok(index)
    }

    /// For a stream, whose condition gives the operands.
    pub(super) fn of_partners<G: IntoIterator<Item = u32>>(
        (best, condition): (&Best, &dyn Condition),
        rows: &ChangeBatch,
        groups: impl IntoIterator<Item = G>,
    ) -> Result<Self> {
        Self::new(best, (rows, &condition.operands_for(best.side, best.side, rows)), groups)
    }

    fn tree(&self, orders: &Orders, rows: &[u32]) -> Tree {
        let mut leaves = Vec::from_iter(rows.iter().map(|&row| Leaf { row, rank: 0 }));
        let bound = |leaf: &Leaf, at: usize| self.bounds[leaf.row as usize][at];
        let mut is_ranked = Vec::with_capacity(self.groups.len());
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
            let stays = is_monotonic(0) || is_monotonic(1);
            is_ranked.push(stays);
            if !stays {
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
        Tree { leaves, levels, is_ranked }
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
                + tree.is_ranked.len()
                + tree.levels.iter().map(|level| size_of_val(&level[..])).sum::<usize>()
        };
        size_of_val(&self.bounds[..])
            + size_of_val(&self.groups[..])
            + self.trees.iter().map(of_tree).sum::<usize>()
    }

    /// The leaves are level 0.
    fn node(&self, tree: &Tree, level: usize, at: usize) -> Node {
        level.checked_sub(1).map_or_else(|| self.node_of(tree.leaves[at]), |level| tree.levels[level][at])
    }

    pub(super) fn leaves_of(&self, group: u32) -> Range<usize> {
        self.groups[group as usize].clone()
    }

    /// The rows of a group in the order of the first tree, so many at a time, with their least `low` and greatest `high`.
    pub(super) fn blocks(&self, group: u32, rows: usize) -> impl Iterator<Item = (Vec<u32>, [i128; 2])> {
        self.trees[0].leaves[self.leaves_of(group)].chunks(rows).map(|leaves| {
            (
                leaves.iter().map(|leaf| leaf.row).collect(),
                Node::of(leaves.iter().map(|leaf| self.node_of(*leaf))).bounds,
            )
        })
    }

    /// Whether [`Self::next`] gives the rows of a group best first.
    pub(super) fn is_ranked(&self, order: usize, group: u32) -> bool {
        self.trees[order].is_ranked[group as usize]
    }

    /// Takes the next leaf of `rest` that fits the limits.
    pub(super) fn next(&self, order: usize, rest: &mut Range<usize>, limits: [i128; 2]) -> Option<Leaf> {
        let (tree, mut level, mut at) = (&self.trees[order], 0, rest.start);
        while at << (FANOUT_BITS * level) < rest.end {
            if !self.node(tree, level, at).fits(limits) {
                at += 1;
                while at.trailing_zeros() as usize >= FANOUT_BITS && level < tree.levels.len() {
                    (level, at) = (level + 1, at >> FANOUT_BITS);
                }
            } else if level > 0 {
                (level, at) = (level - 1, at << FANOUT_BITS);
            } else {
                rest.start = at + 1;
                return Some(tree.leaves[at]);
            }
        }
        rest.start = rest.end;
        None
    }

    /// The leaves of any group that fit the limits, best first.
    pub(super) fn best_first(
        &self,
        (order, group): (usize, u32),
        limits: [i128; 2],
        frontier: &mut Frontier,
    ) -> impl Iterator<Item = Leaf> {
        let (tree, group) = (&self.trees[order], self.leaves_of(group));
        let [first, last] = [group.start, group.end.saturating_sub(1)];
        frontier.clear();
        if !group.is_empty() {
            let level = ((first ^ last).bit_width() as usize).div_ceil(FANOUT_BITS).max(1);
            frontier.push(Reverse((0, level, first >> (FANOUT_BITS * level))));
        }
        std::iter::from_fn(move || {
            loop {
                let Reverse((_, level, at)) = frontier.pop()?;
                let Some(below) = level.checked_sub(1) else { return Some(tree.leaves[at]) };
                // A node at the edge of a group has rows of other groups too.
                let [first, last] = [first, last].map(|leaf| leaf >> (FANOUT_BITS * below));
                for child in first.max(at << FANOUT_BITS)..(last + 1).min((at + 1) << FANOUT_BITS) {
                    let node = self.node(tree, below, child);
                    if node.fits(limits) {
                        frontier.push(Reverse((node.rank, below, child)));
                    }
                }
            }
        })
    }
}
