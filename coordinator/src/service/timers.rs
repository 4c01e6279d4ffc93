//! Timers for slot waits, restart delays, and workers reconnecting to a new leader.

use std::collections::{BTreeMap, BTreeSet};

use flott_schema::ids::{JobId, WorkerId};
use tokio::time::Instant;

/// The kind of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    /// A job's wait for slots timed out.
    SlotWait {
        /// The job; one wait at a time.
        job: JobId,
        /// The number of the wait.
        wait: u32,
    },
    /// A restart delay expired.
    RestartDelay {
        /// The job; one delay at a time.
        job: JobId,
        /// The number of the delay.
        number: u32,
    },
    /// A worker has not returned to the leader.
    Return(WorkerId),
}

/// Active timers, by deadline. Not replicated: a new leader recreates them from the state.
#[derive(Debug, Default)]
pub(super) struct Timers {
    due: BTreeSet<(Instant, Due)>,
    /// The deadlines of [`Due::Return`], which are looked up for every task of a job.
    returns: BTreeMap<WorkerId, Instant>,
}

impl Timers {
    /// Sets a timer, replacing any for the same job's wait or the same worker.
    pub(super) fn set(&mut self, at: Instant, due: Due) {
        if let Due::Return(worker) = due {
            self.returned(worker);
            self.returns.insert(worker, at);
            self.due.insert((at, due));
            return;
        }
        self.due.retain(|(_, other)| match (due, *other) {
            (Due::SlotWait { job, .. }, Due::SlotWait { job: other, .. }) => job != other,
            (Due::RestartDelay { job, .. }, Due::RestartDelay { job: other, .. }) => job != other,
            _ => true,
        });
        self.due.insert((at, due));
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }

    pub(super) fn pop_due(&mut self, now: Instant) -> Option<Due> {
        if self.next_due()? > now {
            return None;
        }
        let (_, due) = self.due.pop_first()?;
        if let Due::Return(worker) = due {
            self.returns.remove(&worker);
        }
        Some(due)
    }

    pub(super) fn job_ended(&mut self, ended: JobId) {
        self.due.retain(|(_, due)| match due {
            Due::SlotWait { job, .. } | Due::RestartDelay { job, .. } => *job != ended,
            Due::Return(_) => true,
        });
    }

    /// Cancels the timer of a worker that returned or was lost.
    pub(super) fn returned(&mut self, returned: WorkerId) {
        if let Some(at) = self.returns.remove(&returned) {
            self.due.remove(&(at, Due::Return(returned)));
        }
    }

    /// Whether the worker has yet to return.
    pub(super) fn expects(&self, worker: WorkerId) -> bool {
        self.returns.contains_key(&worker)
    }

    pub(super) fn clear(&mut self) {
        self.due.clear();
        self.returns.clear();
    }
}
