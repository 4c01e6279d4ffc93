//! Commits the changes of all tables with a key in one database together: one task, one transaction for each cut.
//!
//! `operator` holds the changes, and hands those that are due through a `link` to the thread of `session`. `order` knows
//! in which order the constraints allow them, and `passes` writes them so.

mod link;
mod operator;
mod order;
mod passes;
mod session;

pub use operator::build;
