//! The other coordinators, from which programs are fetched and to which they are sent.

use std::collections::BTreeMap;

use tokio::sync::watch;

use crate::copies::Copies;
use crate::journal::raft::Network;

/// The other members of the group, seen from the store.
#[derive(Clone, Debug, Default)]
pub struct ProgramPeers {
    pub(super) own_id: u64,
    /// The network, and the current members by id.
    pub(super) group: Option<(Network, watch::Receiver<BTreeMap<u64, String>>)>,
    /// Where the leader keeps copies.
    pub(super) copies: Option<Copies>,
}

impl ProgramPeers {
    /// No peers, for a standalone coordinator.
    pub fn none() -> Self {
        Self::default()
    }

    pub(crate) fn new(
        own_id: u64,
        network: Network,
        members: watch::Receiver<BTreeMap<u64, String>>,
    ) -> Self {
        ProgramPeers { own_id, group: Some((network, members)), copies: None }
    }

    /// Adds a fallback source for programs that no member has any more.
    pub fn with_copies(self, copies: Option<Copies>) -> Self {
        ProgramPeers { copies, ..self }
    }

    /// The network and the peers' addresses; `None` if there are no peers.
    pub(super) fn others(&self) -> Option<(Network, Vec<String>)> {
        let (network, members) = self.group.as_ref()?;
        let others =
            members.borrow().iter().filter(|(id, _)| **id != self.own_id).map(|(_, it)| it.clone()).collect();
        Some((network.clone(), others)).filter(|(_, others): &(_, Vec<String>)| !others.is_empty())
    }
}
