//! `MATCH_RECOGNIZE`, on the engine of `flott_cep`.
//!
//! Rows wait in a sorter until their time. The rows of a match are contiguous, so all partial matches of a key share one
//! log of rows, and each holds only the positions at which its variables begin.

mod bounds;
mod fold;
mod keys;
mod log;
mod loops;
mod matching;
mod operands;
mod operator;
mod sorter;
mod spec;
#[cfg(test)]
mod tests;
mod typed;

pub use spec::{Folded, Formula, Operand, Recognize, Row, Timing};
pub use typed::{Arithmetic, Layout, Typed};
