//! MySQL and MariaDB: the driver for the connector `jdbc`, and the connector `mysql-cdc`.
//!
//! `client` speaks the protocol, and `values` turns values into columns. `driver` and `capture` build on both.

mod capture;
mod client;
mod driver;
mod values;

pub use capture::cdc;
pub use driver::{driver, jdbc};
/// For pipelines.
#[doc(hidden)]
pub use {capture::upstream, driver::dialect};
