//! Flink SQL on Flott: sessions, the `flott sql` shell and the gateway.
//!
//! ```no_run
//! let outcomes = flott_sql::Session::new().execute("SELECT 1 + 1")?;
//! assert_eq!(outcomes[0].rows[0].1, [Some("2".to_string())]);
//! # Ok::<(), flott::Error>(())
//! ```

#[doc(hidden)]
pub mod apply;
mod catalog;
mod check;
mod cluster;
mod confinement;
mod ddl;
mod describe;
pub mod functions;
#[doc(hidden)]
pub mod gateway;
mod jars;
mod live;
mod output;
#[doc(hidden)]
pub mod pipeline;
mod printer;
mod prompt;
#[doc(hidden)]
pub mod python;
mod remote;
mod restore;
mod secrets;
mod session;
mod settings;
#[doc(hidden)]
pub mod shell;
mod shipment;
mod show;
mod state;
mod statement;
pub mod table;

pub use flott_dataflow::columnar::RowKind;
pub use flott_types::{Column, Type};
pub use output::Outcome;
pub use session::Session;
