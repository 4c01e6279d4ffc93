//! The kinds of streaming join, and how each stores its inputs.

use std::sync::Arc;

use flott_dataflow::context::OperatorContext;
use serde::{Deserialize, Serialize};

use super::best::Best;
use super::deferred::Deferral;
use super::interval::Expiry;
use super::meeting::Semi;
use super::pairs::{Condition, Shape};
use super::partners::{COUNT_BYTES, Partners};
use super::search::Search;
use super::side::Layout;
use super::totals::Totals;
use crate::lists::Identity;
use crate::row::{BATCH_ROWS, SortKey};
use crate::state::Ttl;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StreamingJoin {
    pub shape: Shape,
    /// Whether each input has retractions.
    pub retracts: [bool; 2],
    /// The columns of each input in which a retraction may differ from its row. No key is among them.
    pub varying: [Vec<usize>; 2],
    /// Of an interval join, whose outer rows are padded when they expire.
    pub expiry: Option<[Expiry; 2]>,
    /// A unique key of each input, if one is known. It only makes updates cheaper.
    #[serde(default)]
    pub unique: [Vec<usize>; 2],
    /// Whether changes that cancel within a batch emit nothing. See [`Repeating`](crate::stateful::Repeating).
    #[serde(default)]
    pub cancels: bool,
    /// Whether changes with many partners may wait for those that cancel them. It is set for each start.
    #[serde(skip)]
    pub deferral: Deferral,
    /// Whether no later state has a shorter time to live. It is set for each start.
    #[serde(skip)]
    pub has_shortest_ttl: bool,
    /// A right column in which the readers want only NULL, if it [may skip pairs](Self::may_skip_pairs). It is set for each start.
    #[serde(skip)]
    pub null_tested: Option<usize>,
    /// The partners that the reader needs, if it [may prune](Self::may_prune). It is set for each start.
    #[serde(skip)]
    pub best: Option<Box<Best>>,
    /// In its place, what the reader of an interval join computes of all partners. It is set for each start.
    #[serde(skip)]
    pub totals: Option<Box<Totals>>,
    /// Whether the operands of its condition are the times of its interval. They then serve only `best`, since slices do the search.
    #[serde(skip)]
    pub has_time_operands: bool,
    /// Makes a left join a semi join. Its right input has only inserts, and the retractions of its left one do not vary.
    /// An interval join can only be `Unmatched`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub semi: Option<Semi>,
    /// If a semi join compares one right value, the orders whose first rows decide for their key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extremes: Vec<SortKey>,
    /// The side whose rows count once for each key. It is not outer, and its retractions do not vary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub set: Option<usize>,
}

impl StreamingJoin {
    /// A join that knows no more of its inputs than this.
    pub fn new(
        shape: Shape,
        retracts: [bool; 2],
        varying: [Vec<usize>; 2],
        expiry: Option<[Expiry; 2]>,
    ) -> Self {
        StreamingJoin {
            shape,
            retracts,
            varying,
            expiry,
            unique: Default::default(),
            cancels: false,
            deferral: Deferral::Never,
            has_shortest_ttl: false,
            null_tested: None,
            best: None,
            totals: None,
            has_time_operands: false,
            semi: None,
            extremes: Vec::new(),
            set: None,
        }
    }

    /// The columns of a pair that need no search: most rows in the slices of an interval join are within its bounds.
    /// A semi join still has to find one of them.
    pub fn sliced_times(&self) -> Vec<usize> {
        let both = self.expiry.filter(|_| self.semi.is_none());
        both.map_or_else(Vec::new, |[left, right]| vec![left.time, self.shape.types[0].len() + right.time])
    }

    /// Whether it is a left join that could run as a semi join.
    pub fn may_skip_pairs(&self) -> bool {
        let is_plain = self.semi.is_none() && self.set.is_none() && self.shape.outer == [true, false];
        is_plain && !self.retracts[1] && self.varying.iter().all(Vec::is_empty)
    }

    /// Whether each pair that it emits stands for good.
    pub fn may_prune(&self) -> bool {
        self.semi.is_none() && self.set.is_none() && self.retracts == [false; 2]
    }

    pub(super) fn pruning(&self) -> Option<(&Best, &Arc<dyn Condition>)> {
        self.best
            .as_deref()
            .zip(self.shape.condition.as_ref())
            .filter(|(_, condition)| Best::serves(&***condition))
    }

    /// The side of the partners, if it spares pairs with them.
    pub(super) fn partner_side(&self) -> Option<usize> {
        self.pruning().map(|(best, _)| best.side).or(self.totals.as_ref().map(|totals| totals.side))
    }

    /// The most stored rows that are decoded at once. A row has a total for each such chunk.
    pub(super) fn chunk_rows_max(&self) -> usize {
        BATCH_ROWS * if self.totals.is_some() { 8 } else { 1 }
    }

    /// Whether a left row that has its match is never needed again.
    pub(super) fn drops_matched(&self) -> bool {
        self.semi.is_some() && !self.retracts[0] && self.null_tested.is_none()
    }

    pub(super) fn is_log(&self, side: usize) -> bool {
        !self.retracts[side] && !self.shape.outer[side] && self.expiry.is_none()
    }

    /// Whether a row of this side is done at its first match.
    pub(super) fn needs_one_match(&self, side: usize) -> bool {
        self.semi.is_some() && side == 0
    }

    pub(super) fn has_extremes(&self, side: usize) -> bool {
        side == 1 && !self.extremes.is_empty()
    }

    pub(super) fn has_number(&self, side: usize) -> bool {
        self.expiry.is_some() || self.set == Some(side)
    }

    pub(super) fn ttl_ms(&self, side: usize, ttl: Ttl) -> Option<i64> {
        match self.set == Some(side) {
            // Without keys a set has one row at most.
            true => ttl
                .of(0)
                .zip(ttl.of(1))
                .map(|(left, right)| left.max(right))
                .filter(|_| self.shape.keys() > 0),
            false => ttl.of(side),
        }
    }

    pub(super) fn count_bytes(&self, side: usize) -> usize {
        if self.shape.outer[side] { COUNT_BYTES } else { 0 }
    }

    pub(super) fn partners(&self, side: usize) -> Partners {
        Partners::new(&self.shape.types[side], self.shape.outer[side], self.has_number(side))
            .skipping_matched(self.needs_one_match(side))
    }

    /// Among the stored rows of a side, if the condition allows one.
    pub(super) fn search(&self, ctx: &OperatorContext, side: usize) -> Option<Search> {
        let condition =
            self.shape.condition.as_ref().filter(|on| on.has_operands() || on.branch_count() > 0)?;
        (self.set != Some(side) && !self.has_time_operands)
            .then(|| Search::new(ctx, side, condition.clone(), self.partners(side)))
    }

    pub(super) fn layout(&self, side: usize) -> Layout {
        let (keys, header) = (self.shape.keys(), self.count_bytes(side));
        let stored = |columns: &[usize]| Vec::from_iter(columns.iter().filter_map(|at| at.checked_sub(keys)));
        let (varying, unique) = (stored(&self.varying[side]), stored(&self.unique[side]));
        let types = &self.shape.types[side][keys..];
        match self.retracts[side] {
            _ if self.expiry.is_some() => Layout::Timed,
            _ if self.set == Some(side) => Layout::Set,
            _ if self.has_extremes(side) => Layout::Extremes,
            _ if self.is_log(side) => Layout::Log,
            false => Layout::Lists(None),
            true if varying.is_empty() && !unique.is_empty() => {
                Layout::Lists(Some(Identity::keyed(header, types, &unique)))
            }
            true => Layout::Lists(Some(Identity::outside(header, types, &varying))),
        }
    }
}
