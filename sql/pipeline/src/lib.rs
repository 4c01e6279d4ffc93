//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! Pipelines: a copy of a database's tables that follows their schemas. `README.md` has the design.
//!
//! `definition` reads the file. `plan` decides what each table becomes, and does no I/O. `job` runs the copy. `review`
//! shows a plan, and `verify` compares source and target.
//!
//! Callers: the executable. No protocol and no dialect belongs here, but for the messages of `kafka`.

mod definition;
mod job;
mod kafka;
mod plan;
mod review;
mod verify;

pub use definition::{File, Pipeline};
pub use flott_cdc::request_folder;
pub use job::{Board, Settings, add_to};
pub use review::{Review, review};
pub use verify::verify;
