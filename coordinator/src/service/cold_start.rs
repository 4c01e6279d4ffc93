//! Detects that the whole cluster has been restarted. Its jobs then skip their restart delays.
//! This happens once a term at most, so a job that keeps failing still backs off.

use flott_schema::ids::WorkerId;

use crate::machine::ClusterState;

/// The workers that a new leader finds in the state.
#[derive(Debug)]
pub(super) struct InheritedWorkers {
    newest: WorkerId,
    slots: u32,
}

impl InheritedWorkers {
    pub(super) fn of(state: &ClusterState) -> Option<Self> {
        let newest = *state.workers().keys().next_back()?;
        Some(InheritedWorkers { newest, slots: state.slots().total() })
    }

    /// Whether all are gone, and their slots are back. Any earlier, a job could be placed on a dead worker or shrink.
    pub(super) fn are_replaced(&self, state: &ClusterState) -> bool {
        state.workers().range(..=self.newest).next().is_none() && state.slots().total() >= self.slots
    }
}
