//! What each table of the source becomes. Nothing here does I/O.
//!
//! `tables` matches the source's tables with their targets, each through its `shape`, whose expressions `names` binds.
//! `evolve` has the DDL for a target, by the rules of `types`. `drift` tells what has happened to a table of the source.
//! `conversion` turns its rows into those of the target.

pub mod conversion;
pub mod drift;
pub mod evolve;
pub mod hashing;
mod names;
mod shape;
mod tables;
#[cfg(test)]
mod tests;
mod types;

pub use tables::{Link, Plan, Skipped, Wanted};
