//! The running copy: one source task, whose split is the pipeline's `state`.
//!
//! `source` is the task, and starts the `supervisor` on a thread. That follows the log through the `applier`, and has
//! `schema` bring the targets in line with the source. `events` judges what the capture reports, and `bad_rows` what is refused.
//! `snapshots` decides when a table is read, by the threads of `readers`. `tables` is what they all know of each table, and `board`
//! what people see of it.
//!
//! The state that the task stores never has a position beyond what the target has committed.

mod applier;
mod bad_rows;
mod board;
mod departures;
mod draining;
mod events;
mod readers;
mod rekeying;
mod schema;
mod snapshots;
mod source;
mod state;
mod supervisor;
mod tables;

pub use board::Board;
pub use source::{Settings, add_to};
