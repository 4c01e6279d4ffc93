//! From syntax to a logical plan: resolves names and checks types.

mod aggregates;
mod binder;
mod calls;
mod changelog;
mod event_time;
mod former;
mod from;
mod grouping;
mod hints;
mod insert;
mod names;
mod over;
mod pattern;
mod query;
mod scope;
mod select;
mod stage;
mod subquery;
mod tables;
mod user;
mod windows;

pub use binder::{Binder, OPAQUE, Survey, reworded};
pub use calls::function_names;
pub(crate) use calls::last_name;
