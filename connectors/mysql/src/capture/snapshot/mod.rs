//! The snapshot: chunks of each table, read in parallel and sent in the order of their `key`, while the log is read.
//!
//! A change is sent if its key is in a chunk that was sent. Other changes wait in the window of their table (`copies`).
//! After a `chunk` is read, the log is read up to its end, and the window is applied to the chunk. The rows that were sent
//! are then always a part of the table at one position. A window may begin too early, since full row images can be applied
//! twice; `rounds` makes sure that it never begins after a transaction that the chunk's query has not seen.
//!
//! Callers: the session.

mod chunk;
mod copies;
mod key;
mod plan;
mod rounds;

pub use copies::Copies;
pub use key::Shape;
pub use rounds::run;
