//! The state of relational operators, behind the engine's `StateBackend`.
//!
//! Every stored key ends with its key group, because a backend that loads all rows does not report it.

mod budget;
mod clock;
mod deadlines;
mod hash_index;
mod key_filter;
mod keys;
mod record_table;
pub(crate) mod sorted;
mod stored;
mod time_log;
mod ttl;

pub(crate) use budget::Budget;
pub(crate) use clock::Clock;
pub(crate) use deadlines::Deadlines;
pub use deadlines::Emit;
pub(crate) use keys::{Keys, RowsByKey, pieces, runs};
pub use keys::{Routing, partition_key};
pub(crate) use record_table::{KeyList, Listing, RecordTable, split_stamp};
pub(crate) use stored::{Maxima, open_ordered, split_group};
pub(crate) use time_log::{TimeLog, bundles_of, position_of, unbundle};
pub use ttl::Ttl;
