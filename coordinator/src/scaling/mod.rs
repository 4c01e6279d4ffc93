//! What the leader does for jobs by itself: it makes their parallelism follow slots and load, and takes savepoints.
//!
//! Only `driver` has a clock and calls the service; the rest is pure. Decisions are replicated as events, and what led
//! to them is not: a new leader measures anew.
//!
//! * [`ScalingSettings`]: a job's options; `view`: what is read of a job; `fit`: bounds and slots
//! * `adaptive`: the adaptive scheduler; `load`: the window of metrics; `sizing`, `autoscaler`: the parallelism that a load
//!   needs, and whether to change to it; `savepoints`: the schedule

mod adaptive;
mod autoscaler;
mod driver;
mod fit;
mod load;
mod savepoints;
mod settings;
mod sizing;
mod view;

pub use driver::Driver;
pub(crate) use fit::{bounds_of, fit, slots_lacking_without, tied};
pub use settings::ScalingSettings;

#[cfg(test)]
mod tests;
