//! The columns of tables, and how the statements in the log change them.
//!
//! Callers: the capture. There is no I/O here.

mod layout;
mod statement;
#[cfg(test)]
mod tests;

pub use layout::{Definition, Layout, same_name};
pub use statement::{Alteration, Body, Scope, SqlMode, Statement, TableName};
