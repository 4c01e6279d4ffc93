//! The reader of the log: `events` follows transactions, `statements` the changes of tables, and `xa` prepared
//! transactions. A `decoder` turns row images into columns, and `outbox` sends them with the progress.
//! For a pipeline, `reports` takes the place of the errors of `statements`.
//!
//! Callers: the session and the snapshot, on one thread. The progress never gets ahead of the rows, nor behind them.

mod decoder;
mod events;
mod outbox;
mod reports;
mod statements;
mod tables;
mod xa;

pub use decoder::{Decoder, reading, report_zero_dates};
pub use events::Log;
pub use outbox::Outbox;
