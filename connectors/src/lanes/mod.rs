//! Shared code for sources that generate records from their numbers: the numbers are partitioned into lanes
//! (every n-th) and generated at a given rate.
//!
//! Callers: the generator and the Nexmark source. Not allowed here: a record that depends on anything
//! but its number.

mod lane;
mod pacer;
mod reader;

pub use lane::{Lane, LaneEnumerator};
pub use reader::{LaneFill, LaneReader, LaneSource, Pace};
