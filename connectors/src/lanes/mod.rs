//! Shared code for sources that generate records from their numbers: the numbers are partitioned into lanes
//! (every n-th) and generated at a given rate.
//!
//! Who may call it: the generator and the Nexmark source. What must never happen here: a record that depends on anything
//! but its number.

mod lane;
mod pacer;
mod reader;

pub use lane::{Lane, LaneEnumerator};
pub use reader::{LaneFill, LaneReader, LaneSource, Pace};
