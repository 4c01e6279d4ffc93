//! Serialization of the machine: events for the log, the whole state for a snapshot
//! (`schema/capnp/machine.capnp`).
//!
//! * `event`: events; `state`: the state; `job`, `task`, `failure`, `checkpoint`, `launches`, `scaling`, `upgrades`: its parts
//!
//! Caller: the journal. Must never panic, whatever the input, or return a state that violates an invariant.

mod checkpoint;
mod event;
mod failure;
mod job;
mod launches;
mod scaling;
mod state;
mod task;
mod upgrades;

use flott_schema::error::{Error, ErrorKind, Result};
use flott_schema::wire::{from_bytes, to_bytes};

use super::event::Event;
use super::state::ClusterState;

/// Encodes an event. Fails if a string is too long for a message.
pub fn encode_event(event: &Event) -> Result<Vec<u8>> {
    to_bytes(event)
}

/// Decodes the output of [`encode_event`], from this or another version of Flott.
pub fn decode_event(bytes: &[u8]) -> Result<Event> {
    from_bytes(bytes)
}

/// Encodes the state.
pub fn encode_state(state: &ClusterState) -> Result<Vec<u8>> {
    to_bytes(state)
}

/// Decodes the output of [`encode_state`]. The result passes [`super::check_invariants`].
pub fn decode_state(bytes: &[u8]) -> Result<ClusterState> {
    let state: ClusterState = from_bytes(bytes)?;
    super::check_invariants(&state).map_err(wrong)?;
    Ok(state)
}

/// The error for data that parses but is inconsistent.
fn wrong(what: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::Io, format!("the stored state contradicts itself: {what}"))
}

#[cfg(test)]
mod tests;
