//! The journal commits events before the machine applies them.
//!
//! [`Journal`] is the service's interface. It has two implementations: [`MemoryJournal`] for a standalone
//! coordinator without persistence (the embedded cluster), and the [replicated log](raft) for a group of
//! coordinators. Callers: the service loop, which owns its journal. Not allowed here: a
//! decision about a job, an effect on a worker.

mod memory;
pub mod raft;

use std::fmt::Debug;

use flott_schema::error::Result;
use tokio::sync::oneshot;

use crate::machine::{ClusterState, Event};

pub use memory::MemoryJournal;

/// The addresses of a group's leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaderAddresses {
    /// `host:port` of its control port, for workers and coordinators.
    pub control: String,
    /// `host:port` of its REST API, for clients; empty while it is not known.
    pub rest: String,
}

/// A coordinator's role in its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    /// Makes decisions and issues orders.
    Leader {
        /// Increases with each leader; workers reject orders from an older term.
        term: u64,
    },
    /// Replicates the state and answers queries.
    Follower {
        /// The leader; `None` during an election.
        leader: Option<LeaderAddresses>,
    },
}

impl Role {
    /// The term of a leader.
    pub fn term(&self) -> Option<u64> {
        match self {
            Role::Leader { term } => Some(*term),
            Role::Follower { .. } => None,
        }
    }
}

/// A notification from the journal. Notices must be handled in order.
#[derive(Debug)]
pub enum Notice {
    /// Events are committed: apply them.
    Committed {
        /// The proposal number, if this process proposed the events.
        proposal: Option<u64>,
        /// The events, in order.
        events: Vec<Event>,
    },
    /// A proposal was rejected because another coordinator leads. That leader may still commit it.
    Refused { proposal: u64 },
    /// The role has changed. A leader has applied everything that was committed before it became one.
    Role(Role),
    /// Requests a copy of the current state for a snapshot.
    Capture(oneshot::Sender<ClusterState>),
    /// Replaces the outdated state with a snapshot's.
    Restore(Box<ClusterState>, oneshot::Sender<()>),
    /// The group has removed this coordinator, which must stop.
    Dismissed,
    /// The journal can no longer commit, for the given reason: the coordinator must stop.
    Broken(String),
}

/// Commits events. Every replica receives the same events in the same order.
pub trait Journal: Debug {
    /// The coordinator's current role.
    fn role(&self) -> Role;

    /// The event's approximate size in the log; 0 if nothing is stored. Fails if the event cannot be stored.
    fn size_of(&self, event: &Event) -> Result<usize> {
        let _ = event;
        Ok(0)
    }

    /// Proposes events to commit atomically. Returns them if they are already committed: apply them
    /// immediately. Otherwise a [`Notice`] follows, and until then nothing may be proposed. Only a leader may
    /// propose.
    fn propose(&mut self, proposal: u64, events: Vec<Event>) -> Option<Vec<Event>>;

    /// Waits for the next notice. Cancel-safe.
    fn next(&mut self) -> impl Future<Output = Notice> + Send;

    /// Closes the journal: committed events stay, and no more follow.
    fn close(&mut self) -> impl Future<Output = ()> + Send;
}
