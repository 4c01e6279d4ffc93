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
    pub ties: Ties,
}

/// What the reader does with partners that are equal in an order.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Ties {
    /// It takes any, as `ROW_NUMBER` does.
    Any,
    /// The same, but `-0.0` is less than `0.0`, as for `MIN` and `MAX`.
    AnyButZeros,
    /// It takes all that equal the last within the limit, as `RANK` does.
    All,
}

impl Best {
    /// A search by the branches of an `OR` finds few rows, where this one might test all.
    pub(crate) fn serves(condition: &dyn Condition) -> bool {
        condition.branch_count() == 0
    }
}
