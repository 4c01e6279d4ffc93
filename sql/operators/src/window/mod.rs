//! Window table functions, and aggregates over them.
//!
//! Each operator appends `window_start`, `window_end` and `window_time`. The first two are shifted into the
//! session's time zone.

mod assign;
mod blocks;
mod distinct;
mod grid;
mod numbered;
mod parked;
mod partials;
mod session;
#[cfg(test)]
mod session_tests;
mod shift;
mod sliced;
mod view;

pub use assign::Assign;
pub use grid::Grid;
pub use session::Sessions;
pub(crate) use shift::WallClock;
pub use shift::{Delay, Shift};
pub use sliced::{CountingDistinct, Sliced};
