//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! Plans SQL queries as Flott jobs.
//!
//! `bind` resolves names and types into a `logical` tree, which `rules` rewrite. `physical` prunes columns, chooses
//! operators, shares equal subtrees and builds the job. Only the client plans: executors get the plan as data, and
//! snapshots hold it.

mod bind;
mod bound;
mod catalog;
mod exprs;
mod former;
mod letter_scan;
mod logical;
mod lookup;
mod not_null;
mod pairs;
mod physical;
mod rules;
mod settings;
mod steps;
mod table;

pub use bind::{Meanings, OPAQUE, Survey, function_names, reworded};
pub use bound::{Bound, Outline, STEP};
pub use catalog::{Catalog, Object, Planner};
pub use flott_expr::function_of_class;
pub use flott_table::stateful::{LIST as SIGNATURE_LIST, Signature};
pub use flott_table::view;
pub use physical::{Plan, RestoreOutcome, Saved, Snapshot, StateView, StoredPlan, Verdict};
pub use settings::PlannerSettings;
pub use table::Outlet;
