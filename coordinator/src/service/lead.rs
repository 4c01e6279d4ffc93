//! Gaining and losing leadership.

use std::time::Duration;

use flott_schema::ids::WorkerId;
use tokio::time::Instant;

use super::cold_start::InheritedWorkers;
use super::error::CoordinatorError;
use super::run::Coordinator;
use super::timers::Due;
use crate::journal::{Journal, Role};
use crate::link::WorkerLink;
use crate::machine::{ClusterState, Limits, Timer};

/// Clock lag that warrants a warning.
const BEHIND_MS: u64 = 10_000;

impl<L: WorkerLink, J: Journal> Coordinator<L, J> {
    /// Enters the initial role.
    pub(super) fn begin(&mut self) {
        let role = self.journal.role();
        self.enter(role);
    }

    /// Handles a role change. A new leader resumes from the state: it restarts timers and expects workers to
    /// reconnect. A deposed leader acknowledges nothing further.
    pub(super) fn enter(&mut self, role: Role) {
        let now = role.term();
        let before = self.role.borrow().term();
        tracing::info!(?role, "role in the group of coordinators");
        let leader = match &role {
            Role::Leader { .. } => None,
            Role::Follower { leader } => leader.clone(),
        };
        self.timers.clear();
        self.losing.clear();
        self.inherited = now.and_then(|_| InheritedWorkers::of(&self.state));
        self.ledger.clear();
        self.changed.clear();
        // Also between two of its own terms: the journal dropped whatever was in flight.
        if before != now {
            self.writes.abandon(|| CoordinatorError::NotLeader { leader: leader.clone() });
        }
        self.link.lead(now);
        self.role.send_replace(role);
        if let Some(term) = now {
            self.options.fence.lead(term);
            self.take_over();
        }
        self.lead_workers(now.is_some());
    }

    fn take_over(&mut self) {
        let behind_ms = self.state.latest_ms().saturating_sub((self.options.now_ms)());
        if behind_ms >= BEHIND_MS {
            tracing::warn!(
                behind_ms,
                "this coordinator's clock is behind the previous leader's; synchronize the clocks of all hosts (NTP)"
            );
        }
        for timer in self.state.timers() {
            match timer {
                Timer::SlotWait { job, wait, .. } => self.start_slot_wait(job, wait),
                // Use the event timestamps that the delay was computed from, so that it is not extended.
                Timer::RestartDelay { job, number, due_ms } => {
                    self.start_restart_delay(job, number, due_ms.saturating_sub(self.now_ms()));
                }
            }
        }
        let workers: Vec<_> = self.state.workers().keys().copied().collect();
        for worker in workers {
            self.expect(worker);
        }
        self.last_worker = self.last_worker.max(self.state.next_worker_id().0 - 1);
        let now = self.now();
        self.ledger.take_over(&self.state, now);
    }

    /// Ends all restart delays once a restarted cluster has its workers again.
    pub(super) fn finish_cold_start(&mut self) {
        if self.inherited.take_if(|workers| workers.are_replaced(&self.state)).is_none() {
            return;
        }
        for timer in self.state.timers() {
            if let Timer::RestartDelay { job, number, .. } = timer {
                self.start_restart_delay(job, number, 0);
            }
        }
    }

    /// A disconnected worker must return in time or is declared lost.
    pub(super) fn expect(&mut self, worker: WorkerId) {
        let late = Instant::now() + Duration::from_millis(self.options.worker_return_ms);
        self.timers.set(late, Due::Return(worker));
    }

    /// Replaces the state with a snapshot's, and notifies waiters of jobs that ended meanwhile.
    pub(super) fn restore(&mut self, state: ClusterState) {
        self.state = state;
        // A snapshot carries its creator's limits; this coordinator may have been reconfigured.
        let limits = Limits { ended_jobs_max: self.options.ended_jobs_max, ..self.state.limits() };
        self.state.set_limits(limits);
        for (job, waiters) in std::mem::take(&mut self.waiters) {
            match self.state.job(job).map(|record| record.outcome()) {
                Some(None) => {
                    self.waiters.insert(job, waiters);
                }
                known => {
                    for waiter in waiters {
                        let outcome = known.clone().flatten().ok_or(CoordinatorError::UnknownJob(job));
                        let _ = waiter.send(outcome);
                    }
                }
            }
        }
    }

    /// An unused worker id. Two leaders may assign the same one; one of the registrations then fails.
    pub(super) fn new_worker(&mut self) -> Result<WorkerId, CoordinatorError> {
        match &*self.role.borrow() {
            Role::Follower { leader } => Err(CoordinatorError::NotLeader { leader: leader.clone() }),
            Role::Leader { .. } => {
                self.last_worker += 1;
                Ok(WorkerId(self.last_worker))
            }
        }
    }
}
