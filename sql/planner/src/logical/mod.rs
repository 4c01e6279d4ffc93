//! Relational algebra with time attributes and changelog modes.

mod filter;
mod join;
mod rel;

pub use join::{Joining, Method};
pub use rel::{Aggregate, Field, Op, Order, Rel, Role, Window, Windowing};
