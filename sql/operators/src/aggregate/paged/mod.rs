//! Large states in pages, so that they spill and a checkpoint writes only the pages that changed.
//!
//! The bytes of such a state are those that one vector would have. A *handle* takes its place in its group.

mod array;
mod table;
#[cfg(test)]
pub(super) mod tests;

pub use array::{Handle, Paged, is_handle};
pub use table::{Pages, stored_state};
