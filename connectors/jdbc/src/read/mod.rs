//! Scans and lookups. `parts` divides a scan, `filter` writes its conditions, and `rows` collects what arrives.

mod filter;
mod lookup;
pub mod mirror;
mod parts;
mod rows;
mod scan;

pub use lookup::TableLookup;
pub use scan::TableScan;
