//! Operators for input that ends. They work on columns, spill to files of their own, and take no snapshots.

pub mod aggregate;
pub mod join;
pub(crate) mod keys;
pub(crate) mod merged;
pub mod runner;
pub mod sort;
pub mod spill;
pub mod top;
