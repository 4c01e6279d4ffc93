//! PostgreSQL for the connector `jdbc`. `server` reads URLs, `tables` the server's catalog, and `session` the rows.

mod constraints;
mod read;
mod server;
mod session;
mod tables;
mod write;

pub use server::{driver, jdbc};
