//! PostgreSQL for the connector `jdbc`. `server` reads URLs, `tables` the server's catalog, and `session` the rows.

mod constraints;
mod mirror;
mod read;
mod server;
mod session;
mod tables;
mod write;

pub use mirror::{dialect, portable_fields};
pub use server::{driver, jdbc};
