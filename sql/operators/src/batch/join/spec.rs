//! The plan of a hash join.

use arrow_array::{Array, ArrayRef};
use arrow_buffer::NullBuffer;

use flott_types::Type;
use serde::{Deserialize, Serialize};

use crate::join::pairs::has_null;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
    /// The left rows that have a partner.
    Semi,
    /// The left rows that have none.
    Anti,
    /// An anti join on one key, in which NULL is a partner of everything. Each task needs all right rows.
    NotIn,
}

impl JoinKind {
    pub fn has_pairs(self) -> bool {
        matches!(self, JoinKind::Inner | JoinKind::Left | JoinKind::Right | JoinKind::Full)
    }

    /// Whether rows of a side are emitted by themselves: `true` for those with a partner, `false` for those without.
    pub fn alone(self, side: usize) -> Option<bool> {
        match (self, side) {
            (JoinKind::Semi, 0) => Some(true),
            (JoinKind::Left | JoinKind::Anti | JoinKind::NotIn, 0)
            | (JoinKind::Right, 1)
            | (JoinKind::Full, _) => Some(false),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HashJoin {
    pub kind: JoinKind,
    /// For each key column, whether NULL equals NULL.
    pub null_safe: Vec<bool>,
    pub types: [Vec<Type>; 2],
    /// Positions among the columns of both inputs.
    pub output: Vec<usize>,
    /// The side that is expected to be smaller.
    pub build: usize,
    /// Whether the other side gets backpressure until that one has ended. Otherwise its early rows are stored.
    pub reads_build_first: bool,
    /// Of a left join: a right column in which its readers want only NULL. It is set for each start.
    #[serde(skip)]
    pub null_tested: Option<usize>,
}

impl HashJoin {
    pub fn keys(&self) -> usize {
        self.null_safe.len()
    }

    /// Marks the rows whose key cannot match as null.
    pub(super) fn null_keys(&self, columns: &[ArrayRef]) -> Option<NullBuffer> {
        let strict = columns.iter().zip(&self.null_safe).filter(|(_, safe)| !**safe);
        let all = strict
            .fold(None, |all, (column, _)| NullBuffer::union(all.as_ref(), column.logical_nulls().as_ref()));
        all.filter(|nulls| nulls.null_count() > 0)
    }

    /// Whether anyone wants the pairs with these right rows.
    pub(super) fn wants_pairs(&self, right: &[ArrayRef]) -> bool {
        self.kind.has_pairs() && self.null_tested.is_none_or(|at| has_null(&right[at], self.null_keys(right)))
    }

    /// The side of a position among the columns of both inputs, and the position within that side.
    pub(super) fn locate(&self, at: usize) -> (usize, usize) {
        at.checked_sub(self.types[0].len()).map_or((0, at), |at| (1, at))
    }
}
