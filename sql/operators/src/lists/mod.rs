//! Many rows under one key, in the order of their arrival. Adding or removing a row costs O(1).
//!
//! A short list is the value of its key. A long one is a chain of pages, with a hash index if rows are retracted. Pages
//! and the index's buckets are rows of a second record table, so they are evicted and snapshotted one by one.

mod chain;
mod format;
mod identity;
mod index;
mod pages;
mod table;
#[cfg(test)]
mod tests;
mod view;

pub use format::{Cursor, entries, is_long, is_plain, put_entry};
pub use identity::Identity;
pub use pages::Pages;
pub use table::Lists;
pub use view::stored_rows;
