//! The Table API: queries as method calls, and conversions between tables and DataStreams.
//!
//! ```no_run
//! use flott::prelude::*;
//! use flott_sql::table::{TableEnvironment, col};
//!
//! let tables = TableEnvironment::new(&flott::env()?)?;
//! let words = tables.env().from_collection(vec!["a".to_string(), "b".into(), "a".into()]);
//! let counts = (tables.from_data_stream(&words)?.alias(["word"])?)
//!     .group_by([col("word")])
//!     .select([col("word"), col("word").count().alias("times")])?;
//! counts.to_changelog_stream::<(String, i64)>()?.map(|change| format!("{change:?}")).print();
//! tables.execute("counts")?;
//! # Ok::<(), flott::Error>(())
//! ```
//!
//! Each operation is one `SELECT` over its input, with every name and value quoted. It has SQL's types, limits and
//! plan, and fails at once if it is wrong.

mod connector;
mod environment;
mod expr;
mod groups;
mod input;
mod jobs;
mod joins;
mod literals;
mod methods;
mod operations;
mod order;
mod output;
mod plans;
mod records;
mod schema;
mod shared;
mod step;

pub use environment::TableEnvironment;
pub use expr::{Case, Expr, all, all_of, any_of, array, call, col, count_all, row, sql_expr, unnest, when};
pub use groups::{GroupedTable, Over, Preceding, Window, WindowedTable};
pub use input::ChangelogMode;
pub use jobs::{StatementSet, TableResult};
pub use literals::{date, decimal, lit, months, null_of, timestamp};
pub use operations::Table;
pub use records::ChangeRow;
pub use schema::Schema;
