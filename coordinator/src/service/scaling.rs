//! Commits the bounds of jobs and the decisions of [scaling](crate::scaling).

use std::collections::BTreeMap;

use flott_schema::ids::{JobId, VertexId};

use super::error::CoordinatorError;
use super::handle::{Command, Handle, SnapshotRequest};
use super::run::Coordinator;
use crate::journal::Journal;
use crate::link::WorkerLink;
use crate::machine::{Bounds, Event, OperationId, ScalingDecision};

impl Handle {
    /// Sets the range within which a job's parallelism follows slots and load.
    pub async fn set_bounds(
        &self,
        job: JobId,
        bounds: BTreeMap<VertexId, Bounds>,
    ) -> Result<(), CoordinatorError> {
        self.write("set bounds", move |at_ms| Event::BoundsSet { job, bounds, at_ms }).await
    }

    /// Records a decision together with the rescale that it asks for. If that is refused, nothing is recorded.
    pub async fn scale(&self, job: JobId, decision: ScalingDecision) -> Result<(), CoordinatorError> {
        self.ask("scale", |reply| Command::Scale { job, decision, reply }).await
    }
}

impl<L: WorkerLink, J: Journal> Coordinator<L, J> {
    pub(super) fn events_of_decision(
        &mut self,
        job: JobId,
        decision: ScalingDecision,
    ) -> Result<Vec<Event>, CoordinatorError> {
        let at_ms = self.now_ms();
        let waits = self.state.job(job).ok_or(CoordinatorError::UnknownJob(job))?.can_start_rescaled();
        let mut events = match decision.rescales() && !waits {
            true => self.events_of_request(
                job,
                SnapshotRequest::rescale(decision.parallelism(), OperationId::scaling(at_ms)),
            )?,
            false => Vec::new(),
        };
        tracing::info!(%job, cause = ?decision.cause, reason = decision.reason, "scaling decision");
        events.push(Event::ScalingDecided { job, decision, at_ms });
        Ok(events)
    }
}
