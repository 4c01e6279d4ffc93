//! Finds only the best partners of each row, for a join whose reader keeps no others: a top-N, a `MIN` or a `MAX`.
//!
//! A pair is left out only if the join emits enough better ones for the same row. So the reader's result is the same, and no
//! state differs. Neither input may retract.

mod index;
mod kept;
mod pruning;
mod search;
mod spec;
mod spilled;
mod visit;

pub(crate) use index::BestIndex;
pub(super) use kept::Kept;
pub(super) use pruning::Pruning;
pub(crate) use search::{BestSearch, Seeker};
pub use spec::{Best, Ties};
pub(super) use visit::Visit;
