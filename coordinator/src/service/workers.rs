//! Workers on demand: the leader decides how many there should be, and its launcher starts and ends them.

use std::time::Duration;

use flott_schema::error::{Error, ErrorKind};
use flott_schema::job::JobSpec;
use tokio::time::Instant;

use super::error::CoordinatorError;
use super::launching::Workers;
use super::run::Coordinator;
use crate::journal::Journal;
use crate::launch::{LaunchReport, Launcher};
use crate::link::WorkerLink;
use crate::machine::{Demand, DemandPolicy, Effect, Event};

/// Limit on a launcher's reason text, which is replicated and shown to users.
const REASON_BYTES_MAX: usize = 1_024;
/// Limit on a launcher's worker id.
const ID_BYTES_MAX: usize = 256;

impl<L: WorkerLink, J: Journal> Coordinator<L, J> {
    /// Makes `launcher` start workers when jobs need them. They reach this coordinator at `control_address`
    /// (`host:port`).
    pub fn with_launcher(
        mut self,
        launcher: Box<dyn Launcher>,
        policy: DemandPolicy,
        control_address: String,
    ) -> Self {
        let demand = Demand::new(policy);
        self.workers = Some(Workers { launcher, demand, control_address, under_way: 0, changed: false });
        self
    }

    /// Handles a role change, with the state as of the start of the new term.
    pub(super) fn lead_workers(&mut self, leads: bool) {
        let Some(workers) = &mut self.workers else { return };
        workers.demand.clear();
        (workers.under_way, workers.changed) = (0, true);
        if !leads {
            return workers.launcher.follow();
        }
        let launches = self.state.launches();
        workers.launcher.lead(&workers.control_address, launches.known());
        launches.to_release().for_each(|name| workers.launcher.release(&name));
    }

    /// Tracks events that may change the demand for workers.
    pub(super) fn note_demand(&mut self, event: &Event) {
        let Some(workers) = &mut self.workers else { return };
        match event {
            Event::WorkersAsked { .. } | Event::WorkerReleased { .. } => {
                workers.under_way = workers.under_way.saturating_sub(1);
            }
            Event::CheckpointRequested { .. }
            | Event::CheckpointFailed { .. }
            | Event::LastSnapshot { .. }
            | Event::SavepointDisposed { .. }
            | Event::ClaimEnded { .. }
            | Event::ProgramStored { .. }
            | Event::ProgramRemoved { .. } => return,
            _ => {}
        }
        workers.changed = true;
    }

    /// Decisions may have been lost with a rejected proposal.
    pub(super) fn decide_anew(&mut self) {
        if let Some(workers) = &mut self.workers {
            (workers.under_way, workers.changed) = (0, true);
        }
    }

    /// Re-evaluates demand after a change or deadline. Returns whether there are events to commit.
    pub(super) fn keep_workers(&mut self) -> bool {
        let (leads, now_ms) = (self.role.borrow().term().is_some(), self.now_ms());
        let Some(workers) = self.workers.as_mut().filter(|workers| leads && workers.under_way == 0) else {
            return false;
        };
        let is_due = workers.demand.due_ms().is_some_and(|due_ms| due_ms <= now_ms);
        if !std::mem::take(&mut workers.changed) && !is_due {
            return false;
        }
        let events = workers.demand.decide(&self.state, now_ms);
        workers.under_way = events.len();
        let decided = !events.is_empty();
        events.into_iter().for_each(|event| self.note(event));
        decided
    }

    /// When demand must be re-evaluated even without a change.
    pub(super) fn workers_due(&self) -> Option<Instant> {
        let workers = self.workers.as_ref().filter(|workers| workers.under_way == 0)?;
        let due_ms = workers.demand.due_ms().filter(|_| self.role.borrow().term().is_some())?;
        Some(Instant::now() + Duration::from_millis(due_ms.saturating_sub(self.now_ms()).max(1)))
    }

    /// Passes an effect to the launcher.
    pub(super) fn order_workers(&mut self, order: Effect) {
        // A leader without a launcher leaves this to a leader with one.
        let Some(workers) = &mut self.workers else { return };
        match order {
            Effect::StartWorkers { workers: wanted } => {
                let names: Vec<&str> = wanted.iter().map(|worker| worker.name.as_str()).collect();
                tracing::info!(launcher = workers.launcher.name(), ?names, "requesting workers");
                workers.launcher.start(wanted);
            }
            Effect::ReleaseWorker { name } => {
                tracing::info!(launcher = workers.launcher.name(), name, "releasing a worker");
                workers.launcher.release(&name);
            }
            _ => unreachable!("no order for a launcher"),
        }
    }

    /// Handles a launcher's report.
    pub(super) fn launcher_reports(&mut self, mut report: LaunchReport) {
        match &mut report {
            LaunchReport::Started { id, .. } => cut(id, ID_BYTES_MAX),
            LaunchReport::Waiting { name, reason } => {
                cut(reason, REASON_BYTES_MAX);
                tracing::info!(name, reason, "a requested worker is pending");
            }
            LaunchReport::Refused { name, reason, .. } => {
                cut(reason, REASON_BYTES_MAX);
                tracing::warn!(name, reason, "a requested worker failed to start");
            }
            LaunchReport::Lost { name, reason } => {
                cut(reason, REASON_BYTES_MAX);
                tracing::info!(name, reason, "a requested worker has exited");
                // The connection may take longer to detect the loss.
                let launches = self.state.launches();
                let gone = launches.open().find(|launch| launch.request().name == *name);
                if let Some(worker) = gone.and_then(|launch| launch.worker()) {
                    let reason = format!("its launcher says: {reason}");
                    self.give_up(worker, &reason);
                }
            }
        }
        self.note(Event::LaunchReported { report, at_ms: self.now_ms() });
    }

    /// Refuses a job that could never have the slots it needs.
    pub(super) fn check_demand(&self, spec: &JobSpec) -> Result<(), CoordinatorError> {
        let obstacle = self.workers.as_ref().and_then(|workers| workers.demand.obstacle(&self.state, spec));
        match obstacle {
            Some(obstacle) => Err(CoordinatorError::Graph(Error::new(ErrorKind::Resources, obstacle))),
            None => Ok(()),
        }
    }
}

fn cut(text: &mut String, bytes_max: usize) {
    text.truncate(text.floor_char_boundary(bytes_max));
}
