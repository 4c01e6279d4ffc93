//! The hash join. Input 0 is the left side, and the keys are the first columns of both.

mod crowding;
mod filter;
mod index;
mod operator;
pub(crate) mod ordered;
mod output;
mod pass;
mod points;
mod probe;
mod spec;
mod split;
mod store;
mod table;
#[cfg(test)]
mod tests;

pub use spec::{HashJoin, JoinKind};
