//! The JSON functions and `VARIANT`. Documents stay text, so numbers keep every digit.

pub(super) mod build;
pub(super) mod document;
mod filter;
mod path;
pub(super) mod query;
mod scalars;
mod skeletons;
mod spelling;
pub(super) mod variant;
