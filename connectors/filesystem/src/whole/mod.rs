//! A sink whose rows all appear when its input has ended: `INSERT OVERWRITE`, and inserts into a warehouse.
//!
//! Writers (`stage`) hand their hidden files to one task, which commits them (`replace`). It finds the files that go
//! (`old`), and writes what it will do to a `journal`, so that anybody can finish that after a kill.

mod journal;
mod old;
mod replace;
mod stage;

pub use journal::finish_commits;
pub use stage::build;
