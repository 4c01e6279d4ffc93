//! Group commit: pending events, the proposal in flight, and waiting callers.

use std::collections::VecDeque;

use tokio::sync::oneshot;

use super::error::CoordinatorError;
use crate::machine::Event;

/// Maximum events per proposal. Larger log entries would block the following ones.
const GROUP_EVENTS_MAX: usize = 4_096;
/// Size at which a proposal is closed.
const GROUP_BYTES_MAX: usize = 1 << 20;

/// Notifies a caller that waits for a commit.
pub(super) type Reply = oneshot::Sender<Result<(), CoordinatorError>>;

/// Group commit to the journal: one group is in flight while the next accumulates.
#[derive(Debug, Default)]
pub(super) struct Writes {
    pending: VecDeque<Pending>,
    pending_bytes: usize,
    under_way: Option<CommitGroup>,
    last_proposal: u64,
}

/// An event that waits to be proposed.
#[derive(Debug)]
struct Pending {
    event: Event,
    size_bytes: usize,
    reply: Option<Reply>,
}

/// A proposal, and the callers waiting for its events.
#[derive(Debug)]
struct CommitGroup {
    proposal: u64,
    replies: Vec<(usize, Reply)>,
}

impl Writes {
    /// Fails all outstanding writes after leadership is lost.
    pub(super) fn abandon(&mut self, error: impl Fn() -> CoordinatorError) {
        let replies = self.under_way.take().into_iter().flat_map(|group| group.replies);
        let pending = self.pending.drain(..).filter_map(|pending| pending.reply);
        self.pending_bytes = 0;
        for reply in replies.map(|(_, reply)| reply).chain(pending) {
            let _ = reply.send(Err(error()));
        }
    }

    /// Whether nothing is pending or in flight.
    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_empty() && self.under_way.is_none()
    }

    /// The number and size of the events that wait to be proposed.
    pub(super) fn backlog(&self) -> (usize, usize) {
        (self.pending.len(), self.pending_bytes)
    }

    pub(super) fn push(&mut self, event: Event, size_bytes: usize, reply: Option<Reply>) {
        self.pending_bytes += size_bytes;
        self.pending.push_back(Pending { event, size_bytes, reply });
    }

    /// How many pending events go into the next group; at least one.
    fn group_len(&self) -> usize {
        let mut bytes = 0;
        let fits = |pending: &&Pending| {
            bytes += pending.size_bytes;
            bytes <= GROUP_BYTES_MAX
        };
        self.pending.iter().take(GROUP_EVENTS_MAX).take_while(fits).count().max(1)
    }

    /// The next group, unless one is in flight or nothing is pending.
    pub(super) fn next_group(&mut self) -> Option<(u64, Vec<Event>)> {
        if self.under_way.is_some() || self.pending.is_empty() {
            return None;
        }
        self.last_proposal += 1;
        let count = self.group_len();
        let mut group = CommitGroup { proposal: self.last_proposal, replies: Vec::new() };
        let mut events = Vec::with_capacity(count);
        for Pending { event, size_bytes, reply } in self.pending.drain(..count) {
            self.pending_bytes -= size_bytes;
            group.replies.extend(reply.map(|reply| (events.len(), reply)));
            events.push(event);
        }
        self.under_way = Some(group);
        Some((self.last_proposal, events))
    }

    /// Ends the in-flight group if it matches `proposal`, and returns its waiters.
    pub(super) fn end_group(&mut self, proposal: Option<u64>) -> Vec<(usize, Reply)> {
        match self.under_way.take_if(|group| Some(group.proposal) == proposal) {
            Some(group) => group.replies,
            None => Vec::new(),
        }
    }
}
