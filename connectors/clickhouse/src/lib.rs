//! ClickHouse as sink, scan, lookup table and catalog.
//!
//! `write` and `read` exchange rows as RowBinary (`types`) over `http`. Both follow the server's definition of a `table`.
//! DataStream programs pass [`clickhouse`] to `flott::table::Table`.

mod catalog;
mod connector;
mod http;
mod options;
mod read;
mod sql;
mod table;
mod types;
mod write;

pub use connector::{clickhouse, connectors};
/// For pipelines.
#[doc(hidden)]
pub use write::mirror;
