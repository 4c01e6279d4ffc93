//! Scans and lookups. `parts` divides a scan, `filter` writes its conditions, and `rows` collects what arrives.

mod filter;
mod lookup;
pub mod mirror;
pub mod narrowing;
mod parts;
mod rows;
mod scan;

pub use lookup::TableLookup;
pub use scan::TableScan;
