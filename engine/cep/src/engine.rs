//! Matches one pattern against the events of one key, in their order.
//!
//! An [`Automaton`] is the compiled pattern, and a [`Run`] holds the partial matches of a key. The engine sees no
//! events: its [`Host`] stores them, tests conditions and receives the matches.

mod automaton;
mod check;
mod compile;
mod crowd;
mod followers;
mod host;
mod parked;
mod partial;
mod queue;
mod run;

pub use automaton::Automaton;
#[doc(hidden)]
pub use automaton::Verdict;
#[doc(hidden)]
pub use host::Parking;
pub use host::{Excess, Host, Limits};
#[doc(hidden)]
pub use parked::{Node, Term, Terms};
pub use run::{Run, Scratch};
