//! The sink. `table` reads the options, `ids` names appended rows, `statements` encodes rows, and `bulk` sends them.
//! `fence` waits for the writes of failed attempts, and `id_types` finds the ids of other writers.

mod bulk;
mod fence;
mod id_types;
mod ids;
mod statements;
mod table;

pub use table::CollectionWrite;
