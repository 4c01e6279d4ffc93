//! A coordinator's status, and how it learns of its removal from the group.

use std::collections::BTreeMap;

use openraft::{BasicNode, RaftMetrics, ServerState};
use tokio::sync::watch;

/// A coordinator's Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerRole {
    /// Waits to be added to a group.
    Waiting,
    /// Replicates the log without voting.
    Learner,
    /// Follows a leader, or waits for one.
    Follower,
    /// Requests votes.
    Candidate,
    /// Leads the group.
    Leader,
}

/// The status that a coordinator reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// Its id in the group.
    pub id: u64,
    pub role: PeerRole,
    /// The latest term seen.
    pub term: u64,
    /// The log length, counted from the creation of the group.
    pub entries: u64,
    /// Entries applied to the state.
    pub applied: u64,
    /// Ids and addresses of the known members; empty while waiting for a group.
    pub members: BTreeMap<u64, String>,
    /// `host:port` of its REST API.
    pub rest_address: String,
    /// The Flott version.
    pub version: String,
    /// Of a leader: the log length that each member has reported to be on its disk.
    pub acknowledged: BTreeMap<u64, u64>,
}

impl PeerStatus {
    pub(super) fn of(metrics: &RaftMetrics<u64, BasicNode>, rest_address: String) -> Self {
        let members: BTreeMap<_, _> =
            metrics.membership_config.nodes().map(|(id, node)| (*id, node.addr.clone())).collect();
        let role = match metrics.state {
            _ if members.is_empty() => PeerRole::Waiting,
            ServerState::Learner | ServerState::Shutdown => PeerRole::Learner,
            ServerState::Follower => PeerRole::Follower,
            ServerState::Candidate => PeerRole::Candidate,
            ServerState::Leader => PeerRole::Leader,
        };
        let progress = metrics.replication.iter().flatten();
        PeerStatus {
            id: metrics.id,
            role,
            term: metrics.current_term,
            entries: metrics.last_log_index.map_or(0, |index| index + 1),
            applied: metrics.last_applied.map_or(0, |id| id.index + 1),
            members,
            rest_address,
            version: flott_schema::CLUSTER_VERSION.to_string(),
            acknowledged: progress.filter_map(|(id, last)| Some((*id, last.as_ref()?.index + 1))).collect(),
        }
    }
}

/// Whether the group has removed this coordinator. Clones share it.
#[derive(Clone, Debug)]
pub struct Dismissal {
    told: std::sync::Arc<watch::Sender<bool>>,
}

impl Default for Dismissal {
    fn default() -> Self {
        Dismissal { told: std::sync::Arc::new(watch::Sender::new(false)) }
    }
}

impl Dismissal {
    /// Records the removal.
    pub(super) fn note(&self) {
        self.told.send_replace(true);
    }

    /// Whether the removal was recorded.
    pub fn is_noted(&self) -> bool {
        *self.told.borrow()
    }

    pub(super) fn watch(&self) -> watch::Receiver<bool> {
        self.told.subscribe()
    }
}
