//! Relational algebra with time attributes and changelog modes.

mod alternatives;
mod apply;
mod chain;
pub mod estimate;
mod filter;
mod first;
mod group;
mod join;
mod op;
mod over;
mod partial;
mod pattern;
mod rel;
mod reuse;
mod temporal;
mod unequal;
mod unnest;

pub use alternatives::{alternatives, is_not_true, with_lenient_keys};
pub use apply::{JOINED_KEYS, as_parameter, has_parameter, parameter};
pub use chain::{Chain, Member};
pub use filter::limit_in;
pub use join::{JoinKey, Joining, Method, of_one_side, shifted_column};
pub use op::{
    Aggregate, Analytic, Apply, Dependent, Match, Op, Order, Origin, Over, Read, Semi, Sequence, StreamStep,
    Temporal, Test, Unnest, Variable, Watermarks, Window, Windowing,
};
pub use partial::narrowed;
pub use rel::{Field, Rel, Role};
pub use reuse::ReuseId;
pub use temporal::Versions;
pub use unequal::{NULL_SAFE, Unequal};
