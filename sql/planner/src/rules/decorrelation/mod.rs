//! Replaces subqueries by joins, from the innermost outwards.
//!
//! `lift` moves the conditions on outer columns to the top of a subquery, where `exists` and `value` make them a join's.
//! Where they cannot move, `outer` joins the distinct outer values, as in Neumann and Kemper's "Unnesting Arbitrary
//! Queries".

mod band;
mod exists;
mod flags;
mod inserts;
mod lift;
mod others;
mod outer;
mod paired;
mod remove;
mod running;
mod value;

pub use paired::{nearest_join, running_join};
pub use remove::remove;
