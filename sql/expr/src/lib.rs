//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! SQL expressions with Flink's semantics, evaluated on Arrow columns.
//!
//! [`bind`] turns syntax into a typed [`Expr`]; a [`Program`] filters and projects batches with them.
//! Constants are folded by the same kernels that later run on columns.

mod bind;
mod branches;
mod calls;
mod columns;
mod expr;
mod functions;
mod kernel;
mod literals;
mod pattern_cache;
mod program;
mod show;
mod signature;
mod stored;
mod typing;
mod user;
mod views;

pub use bind::{Scope, bind};
pub use expr::{Expr, ExprKind, Literal};
pub use functions::{function_names, function_of_class};
pub use program::Program;
pub use typing::{common_type, has_map, is_assignable};
