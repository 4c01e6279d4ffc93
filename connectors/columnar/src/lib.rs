//! Columnar files: Parquet and ORC, as typed records or Arrow batches.
//!
//! [`ParquetFiles`] and [`OrcFiles`] read files into records, [`ParquetColumns`] and [`OrcColumns`] keep them
//! columnar, and [`ParquetEncoder`] writes. `open` defines the format interface, `decoder` holds the shared
//! logic, `values` converts columns to records, and `filter` skips rows and whole blocks. `query` reads
//! for SQL.
//!
//! Used by job authors. Discovering, assigning and resuming files belongs in `flott-connectors`. A corrupt
//! file must never crash the process.

mod arrow_rows;
mod calendar;
mod decoder;
mod filter;
mod nested;
mod open;
mod orc;
mod parquet;
mod query;
mod records;
mod source;
mod values;

/// Compiles the manual's examples.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/book/parquet-orc.md")]
struct Manual;

pub use self::parquet::{Parquet, ParquetColumns, ParquetCompression, ParquetEncoder, ParquetFiles};
#[doc(hidden)]
pub use self::parquet::{ParquetPages, open_parquet};
pub use arrow_rows::ArrowRows;
pub use filter::Scalar;
#[doc(hidden)]
pub use orc::OrcStripes;
pub use orc::{Orc, OrcColumns, OrcFiles};
#[doc(hidden)]
pub use query::{Bounds, ColumnSurvey, Convert, Sieve, Survey};
pub use records::TableColumn;
pub use source::ColumnFiles;
#[doc(hidden)]
pub use {
    nested::with_children,
    values::{decimal_float, find_column},
};
