//! Which partners of a row the reader of a join needs.

use std::sync::Arc;

use crate::join::pairs::Condition;
use crate::recall::Evaluate;
use crate::row::SortKey;

#[derive(Clone, Debug)]
pub struct Best {
    /// The side of the partners. It is not outer.
    pub side: usize,
    /// Computes what orders the rows of that side, unless their columns do. It cannot fail.
    pub values: Option<Arc<dyn Evaluate>>,
    /// A row needs its first `limit` partners in each order. Several orders may repeat a pair.
    pub orders: Vec<Vec<SortKey>>,
    pub limit: usize,
    /// Whether `-0.0` is less than `0.0`, as for `MIN` and `MAX`.
    pub orders_zeros: bool,
}

impl Best {
    /// A search by the branches of an `OR` finds few rows, where this one might test all.
    pub(crate) fn serves(condition: &dyn Condition) -> bool {
        condition.branch_count() == 0
    }
}
