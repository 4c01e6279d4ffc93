//! PostgreSQL.

mod capture;
#[doc(hidden)]
pub mod client;
mod driver;
#[doc(hidden)]
pub mod values;

pub use capture::cdc;
/// For the fuzzer.
#[doc(hidden)]
pub use capture::pgoutput;
pub use driver::{driver, jdbc};
/// For pipelines.
#[doc(hidden)]
pub use {capture::upstream, driver::dialect};
