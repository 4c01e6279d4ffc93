//! Which partners of a row the reader of a join needs.

use std::sync::Arc;

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;

use crate::join::pairs::Condition;
use crate::rank::Orders;
use crate::recall::Evaluate;
use crate::row::{Encoder, SortKey};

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

    /// The sort keys of partners, in each order.
    pub(super) fn ranks(&self, rows: &ChangeBatch) -> Result<Vec<Orders>> {
        let values = self.values.as_ref().map(|values| values.run(rows, 0)).transpose()?;
        let values = values.as_ref().unwrap_or(rows);
        let ranks = |order: &Vec<SortKey>| {
            let columns = Vec::from_iter(order.iter().map(|key| values.columns()[key.column].clone()));
            let encoder = if self.ties == Ties::AnyButZeros {
                Encoder::of_values(&columns)
            } else {
                Encoder::of_keys(&columns)
            };
            Orders::by(&encoder, rows.len(), order)
        };
        Ok(self.orders.iter().map(ranks).collect())
    }
}
