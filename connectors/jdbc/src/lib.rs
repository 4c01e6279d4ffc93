//! The connector `jdbc` and its catalog, for any [`Driver`].
//!
//! `table` finds a declared table on its server. `read` has scans and lookups, and `write` upserts and appends.
//! No protocol belongs here, and no SQL that only one dialect has.

mod catalog;
mod connector;
mod driver;
mod options;
mod read;
mod table;
#[cfg(test)]
mod tests;
mod url;
mod write;

pub use connector::{choose_driver, connector};
#[doc(hidden)]
pub use driver::other_spelling;
pub use driver::{
    Connection, Constraints, Driver, EachRow, Field, Misfit, Relation, Row, Server, ServerColumn, Values,
};
#[doc(hidden)]
pub use read::narrowing::Narrowing;
pub use url::Url;
#[doc(hidden)]
pub use write::mirror;
