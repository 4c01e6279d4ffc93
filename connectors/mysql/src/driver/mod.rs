//! MySQL and MariaDB for the connector `jdbc`.
//!
//! `url` reads the address, `session` is the connection, and `tables` asks what a table is. `reads` and `writes` make
//! the statements, with the values of `literals`. Only plain SQL is sent, since other databases speak this protocol too.

mod connection;
mod constraints;
mod documents;
mod literals;
mod mirror;
mod reads;
mod session;
mod tables;
mod url;
mod writes;

pub use connection::{driver, jdbc};
pub use mirror::{IN_UTC, add_session_variables, dialect, portable_field};
pub use url::{settings, zero_dates};
