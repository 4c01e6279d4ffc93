//! Replaces subqueries by joins, from the innermost outwards.
//!
//! `lift` moves the conditions on outer columns to the top of a subquery, where `exists` and `value` make them a join's.
//! Where they cannot move, `outer` joins the distinct outer values, as in Neumann and Kemper's "Unnesting Arbitrary
//! Queries".

mod band;
mod branches;
mod exists;
mod flags;
mod inserts;
mod lift;
mod nearest;
mod others;
mod outer;
mod paired;
mod periods;
mod pieces;
mod pushdown;
mod remove;
mod running;
mod sets;
mod spans;
mod ties;
mod unequal;
mod value;

pub use outer::computed;
pub use paired::{
    any_join, lacking_join, may_have_many_pairs, nearest_join, nearest_partners, outer_column, running_join,
};
pub use remove::remove;
pub use ties::{tied_join, without_nearer};
pub use unequal::first_of_others;
