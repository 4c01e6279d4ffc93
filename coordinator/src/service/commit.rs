//! From a command to an applied event: admission, proposal and application.

use flott_schema::ids::JobId;
use flott_schema::job::{APPLIED_KEY, JobSpec, ProgramDigest};

use super::error::CoordinatorError;
use super::run::Coordinator;
use super::writes::Reply;
use crate::journal::{Journal, Role};
use crate::link::WorkerLink;
use crate::machine::{ClusterState, Event, JobRecord, transition};

/// Maximum event size: an event must reach the other members between two leader heartbeats.
pub(crate) const EVENT_BYTES_MAX: usize = 4 << 20;
/// Maximum total size of events waiting to be committed.
const UNCOMMITTED_BYTES_MAX: usize = 64 << 20;

impl<L: WorkerLink, J: Journal> Coordinator<L, J> {
    /// Queues an event for commit. Replies once it is applied, or with the reason it never will be.
    pub(super) fn write(&mut self, event: Event, reply: Option<Reply>) {
        self.write_all(vec![event], reply);
    }

    /// Queues events for commit, in order. Replies when the last one is applied.
    pub(super) fn write_all(&mut self, mut events: Vec<Event>, reply: Option<Reply>) {
        let sizes = match self.refusal(&events).map_or_else(|| self.sizes(&events), Err) {
            Ok(sizes) => sizes,
            Err(refusal) => {
                if let Some(reply) = reply {
                    let _ = reply.send(Err(refusal));
                }
                return;
            }
        };
        let Some(last) = events.pop() else {
            if let Some(reply) = reply {
                let _ = reply.send(Ok(()));
            }
            return;
        };
        for (event, size_bytes) in events.into_iter().zip(&sizes) {
            self.writes.push(event, *size_bytes, None);
        }
        self.writes.push(last, sizes.last().copied().unwrap_or_default(), reply);
    }

    /// The size of each event; fails if one is too large for the log.
    fn sizes(&self, events: &[Event]) -> Result<Vec<usize>, CoordinatorError> {
        let size = |event| match self.journal.size_of(event).map_err(CoordinatorError::Unstorable)? {
            size_bytes if size_bytes > EVENT_BYTES_MAX => {
                Err(CoordinatorError::TooLarge { size_bytes, max_bytes: EVENT_BYTES_MAX })
            }
            size_bytes => Ok(size_bytes),
        };
        events.iter().map(size).collect()
    }

    /// Queues an event raised by the coordinator itself. Never refused, since such events are bounded by the
    /// number of workers and job waits. Does nothing on a follower.
    pub(super) fn note(&mut self, event: Event) {
        if self.role.borrow().term().is_some() {
            // These events are small.
            self.writes.push(event, 0, None);
        }
    }

    /// Why events cannot be proposed, if they cannot.
    fn refusal(&self, events: &[Event]) -> Option<CoordinatorError> {
        if let Role::Follower { leader } = &*self.role.borrow() {
            return Some(CoordinatorError::NotLeader { leader: leader.clone() });
        }
        let (waiting, waiting_bytes) = self.writes.backlog();
        if waiting >= self.options.uncommitted_max || waiting_bytes >= UNCOMMITTED_BYTES_MAX {
            return Some(CoordinatorError::Busy { waiting });
        }
        // Validated again when applied: in-flight events may change the result.
        if let [Event::JobSubmitted { spec, .. }] = events
            && let Err(refusal) = self.check_demand(spec)
        {
            return Some(refusal);
        }
        if let [Event::UpgradeRequested { upgrade, .. }] = events
            && self.workers.is_none()
            && !self.state.knows_upgrade(upgrade)
            && let Some(reason) = super::upgrades::lack_of_slots(&self.state, upgrade)
        {
            return Some(CoordinatorError::NotUpgraded { job: upgrade.job, reason });
        }
        match events {
            [event] if self.writes.is_idle() => judge(&self.state, event).err(),
            _ => None,
        }
    }

    /// Proposes the pending events. If the journal commits immediately, all are applied on return.
    pub(super) fn flush(&mut self) {
        while let Some((proposal, events)) = self.writes.next_group() {
            let Some(events) = self.journal.propose(proposal, events) else { return };
            self.apply_group(Some(proposal), events);
        }
    }

    /// Handles a committed group.
    pub(super) fn committed(&mut self, proposal: Option<u64>, events: Vec<Event>) {
        self.apply_group(proposal, events);
    }

    /// Handles a rejected proposal: another coordinator leads, as this one will learn.
    pub(super) fn refused(&mut self, proposal: u64) {
        let leader = match &*self.role.borrow() {
            Role::Leader { .. } => None,
            Role::Follower { leader } => leader.clone(),
        };
        // The proposal may have held a worker's loss: detect it again, unless another coordinator leads.
        for worker in std::mem::take(&mut self.losing) {
            if self.role.borrow().term().is_some() {
                self.expect(worker);
            }
        }
        for (_, reply) in self.writes.end_group(Some(proposal)) {
            let _ = reply.send(Err(CoordinatorError::NotLeader { leader: leader.clone() }));
        }
        // It may also have held snapshot starts or ends, and worker demand decisions.
        self.decide_anew();
        if self.role.borrow().term().is_some() {
            let now = self.now();
            self.ledger.take_over(&self.state, now);
        }
    }

    /// Applies committed events. The leader performs the effects of its own proposals.
    fn apply_group(&mut self, proposal: Option<u64>, events: Vec<Event>) {
        let leads = proposal.is_some() && self.role.borrow().term().is_some();
        let mut replies = self.writes.end_group(proposal).into_iter().peekable();
        for (index, event) in events.into_iter().enumerate() {
            let verdict = self.apply_one(event, leads);
            if let Some((_, reply)) = replies.next_if(|(awaited, _)| *awaited == index) {
                let _ = reply.send(verdict);
            }
        }
    }

    fn apply_one(&mut self, event: Event, leads: bool) -> Result<(), CoordinatorError> {
        let ignored = self.state.ignored();
        let shown = tracing::enabled!(tracing::Level::DEBUG).then(|| event.clone());
        // Every replica decides alike: it sees the same state and the same event.
        judge(&self.state, &event)?;
        self.note_demand(&event);
        let mut registering = None;
        match event {
            Event::WorkerLost { worker, .. } => {
                self.losing.remove(&worker);
                self.timers.returned(worker);
                if leads {
                    self.link.forget(worker);
                }
            }
            Event::WorkerReturned { worker, .. } => {
                self.inherited = None;
                if !leads || self.link.returned(worker) {
                    self.timers.returned(worker);
                } else {
                    // The worker disconnected before its return was committed, so nothing else monitors it.
                    self.expect(worker);
                }
            }
            Event::WorkerRegistered { worker, .. } => {
                self.last_worker = self.last_worker.max(worker.0);
                registering = Some(worker);
            }
            _ => {}
        }
        if leads && matches!(event, Event::CheckpointCompleted { .. }) {
            flott_faults::point("leader.committed");
        }
        let transition = transition(&mut self.state, event);
        // First, since the orders for a snapshot have the ledger's hints.
        self.ledger.follow(&self.state, &transition.checkpoints, self.now());
        for effect in transition.effects {
            self.perform(effect, leads);
        }
        self.finish_cold_start();
        self.changed.extend(transition.jobs);
        if self.state.ignored() != ignored {
            tracing::debug!(event = ?shown, "event ignored");
        }
        match registering.filter(|worker| !self.state.workers().contains_key(worker)) {
            Some(worker) => {
                let reason = "it offers more slots than a worker may have".to_string();
                Err(CoordinatorError::RefusedWorker { worker, reason })
            }
            None => Ok(()),
        }
    }
}

/// The result for an event's caller, based on the state before the event.
fn judge(state: &ClusterState, event: &Event) -> Result<(), CoordinatorError> {
    match event {
        Event::JobSubmitted { job, spec, .. } => match (state.job(*job), &spec.program) {
            (Some(_), _) => Err(CoordinatorError::DuplicateJob(*job)),
            (None, Some(program)) if !state.programs().contains_key(&program.digest) => {
                Err(CoordinatorError::UnknownProgram(program.digest))
            }
            (None, _) => {
                namesake(state, spec).map_or(Ok(()), |job| Err(CoordinatorError::DuplicateName(job)))
            }
        },
        Event::UpgradeRequested { upgrade, .. } if !state.knows_upgrade(upgrade) => {
            let program = upgrade.spec.iter().flat_map(|spec| &spec.program).next();
            match (state.upgrade_obstacle(upgrade), program) {
                (Some(reason), _) => Err(CoordinatorError::NotUpgraded { job: upgrade.job, reason }),
                (None, Some(program)) if !state.needs_program(&program.digest) => {
                    Err(CoordinatorError::UnknownProgram(program.digest))
                }
                (None, _) => Ok(()),
            }
        }
        Event::ProgramRemoved { digest, .. } if !state.programs().contains_key(digest) => {
            Err(CoordinatorError::UnknownProgram(*digest))
        }
        Event::ProgramRemoved { digest, .. } => match state.jobs().find(|job| needs(job, digest)) {
            Some(job) => Err(CoordinatorError::ProgramInUse { digest: *digest, job: job.id() }),
            None => Ok(()),
        },
        Event::CancelRequested { job, .. } => match state.job(*job).map(|record| record.state()) {
            None => Err(CoordinatorError::UnknownJob(*job)),
            Some(state) if state.is_terminal() => Err(CoordinatorError::JobEnded { job: *job, state }),
            Some(_) => Ok(()),
        },
        Event::WorkerRegistered { worker, .. } if state.workers().contains_key(worker) => {
            Err(CoordinatorError::RefusedWorker {
                worker: *worker,
                reason: "its id is taken; it must register as a new worker".to_string(),
            })
        }
        Event::WorkerReturned { worker, .. } if !state.workers().contains_key(worker) => {
            Err(CoordinatorError::RefusedWorker {
                worker: *worker,
                reason: "the cluster has declared it lost; it must register as a new worker".to_string(),
            })
        }
        _ => Ok(()),
    }
}

/// The open job that a submission of `flott apply` would run beside.
fn namesake(state: &ClusterState, spec: &JobSpec) -> Option<JobId> {
    spec.program.as_ref()?.configuration.iter().find(|(key, _)| key == APPLIED_KEY)?;
    state.open_jobs().find(|job| state.job(*job).is_some_and(|job| job.graph().name == spec.graph.name))
}

/// Whether the job may have to start the program again.
fn needs(job: &JobRecord, digest: &ProgramDigest) -> bool {
    let is_named = job.spec().program.as_ref().is_some_and(|program| program.digest == *digest);
    is_named && !job.state().is_terminal()
}
