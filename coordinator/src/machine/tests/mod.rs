//! Tests of the whole machine: event scripts, randomized simulations and a large placement.

pub(crate) mod graph;
mod large;
mod script;
mod script_output;
mod simulation;

use flott_schema::stats::WorkerProfile;

/// A worker with `slots` slots.
fn offering(slots: u32) -> WorkerProfile {
    WorkerProfile { slots, data_address: "host:1".into(), ..WorkerProfile::default() }
}
