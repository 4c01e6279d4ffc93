//! Iceberg's tables and catalogs for Flott.

mod catalog;
mod commit;
mod io;
mod maintain;
mod read;
mod spec;
mod table;
mod write;

pub use table::{connectors, iceberg};
/// For pipelines.
#[doc(hidden)]
pub use write::mirror;
