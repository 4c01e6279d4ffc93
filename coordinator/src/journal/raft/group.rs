//! Inspects and changes the membership of a running group.

use std::fmt;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use openraft::{BasicNode, ChangeMembers, ServerState};
use tokio::time::{Instant, sleep, timeout};

use super::changes::{Addition, ChangeError, MemberView, addition, find, removal};
use super::network::Network;
use super::options::RaftOptions;
use super::status::PeerStatus;
use super::types::Raft;

/// Entries that a new member may lag by when it is promoted.
const NEAR_ENTRIES: u64 = 64;
/// How long a new member may make no progress before its addition is aborted.
const CATCH_UP_SILENCE: Duration = Duration::from_secs(30);
/// How long the group may take to agree on a change.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a removed leader keeps running, so that the caller gets the response.
const FAREWELL: Duration = Duration::from_millis(500);

/// The group of a coordinator. Clones share it.
#[derive(Clone)]
pub struct Group {
    raft: Raft,
    network: Network,
    /// `host:port` of this coordinator's control port, once it is open.
    address: Arc<OnceLock<String>>,
    alone: Option<Alone>,
    /// The change in progress.
    change: Arc<Mutex<Option<String>>>,
    /// Proposals share it, and a handover excludes them: one more entry would cost the successor its election.
    pub(super) writes: Arc<tokio::sync::RwLock<()>>,
}

impl fmt::Debug for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group").finish_non_exhaustive()
    }
}

/// A guard for the change in progress. Dropping it allows the next change.
#[derive(Debug)]
struct Turn(Arc<Mutex<Option<String>>>);

impl Drop for Turn {
    fn drop(&mut self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

/// A learner: a coordinator that has the group's log but no vote yet.
#[derive(Debug)]
pub struct Joining {
    id: u64,
    address: String,
    _turn: Turn,
}

impl Joining {
    /// `host:port` of its control port.
    pub fn address(&self) -> &str {
        &self.address
    }
}

/// Why a coordinator cannot have peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Alone {
    #[error(
        "the leader keeps its log in a temporary directory, and coordinators in a group need a persistent one: set \
         coordinator.data-dir and start it again"
    )]
    Temporary,
    #[error(
        "the leader starts workers itself, and another leader could not take them over: in a group, workers are started by \
         scripts/start-cluster.sh, without coordinator.launcher"
    )]
    Launcher,
}

impl From<&RaftOptions> for Option<Alone> {
    fn from(options: &RaftOptions) -> Self {
        match options {
            RaftOptions { is_temporary: true, .. } => Some(Alone::Temporary),
            RaftOptions { has_launcher: true, .. } => Some(Alone::Launcher),
            _ => None,
        }
    }
}

/// Whether this address is valid only on the local host.
fn is_local(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

type Outcome<T> = Result<T, ChangeError>;

impl Group {
    pub(super) fn new(raft: Raft, network: Network, alone: Option<Alone>) -> Self {
        Group {
            raft,
            network,
            address: Arc::default(),
            alone,
            change: Arc::default(),
            writes: Arc::default(),
        }
    }

    /// Sets the advertised address of the control port, once it is open. The first call wins.
    pub fn set_address(&self, address: String) {
        let _ = self.address.set(address);
    }

    /// The advertised address, once known.
    pub(crate) fn address(&self) -> Option<String> {
        self.address.get().cloned()
    }

    /// This coordinator's status.
    pub fn own(&self) -> PeerStatus {
        PeerStatus::of(&self.raft.metrics().borrow(), self.network.rest_address())
    }

    /// Whether the group has removed this coordinator.
    pub fn is_dismissed(&self) -> bool {
        self.network.dismissal().is_noted()
    }

    pub(super) fn dismiss(&self) {
        self.network.dismissal().note();
    }

    /// The change in progress.
    pub fn change(&self) -> Option<String> {
        self.change.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Queries every member's status, with a timeout of seconds.
    pub async fn members(&self) -> Vec<MemberView> {
        let own = self.own();
        let membership = self.raft.metrics().borrow().membership_config.clone();
        let voters: Vec<u64> = membership.voter_ids().collect();
        let nodes: Vec<_> = membership.nodes().map(|(id, node)| (*id, node.addr.clone())).collect();
        let asked = nodes.into_iter().map(|(id, address)| {
            let own = &own;
            let is_voter = voters.contains(&id);
            async move {
                let status = match id == own.id {
                    true => Ok(own.clone()),
                    false => self.network.status(&address).await.and_then(|status| match status.id == id {
                        true => Ok(status),
                        false => {
                            Err(format!("the coordinator at {address} is another one ({:x})", status.id))
                        }
                    }),
                };
                MemberView { id, address, is_voter, status }
            }
        });
        futures_util::future::join_all(asked).await
    }

    /// The address of a member that answers, and is too old to read the events of this revision.
    pub async fn outdated(&self, needed: u32) -> Option<String> {
        let revision =
            |version: &str| version.split_once("+r").and_then(|(_, number)| number.parse::<u32>().ok());
        let is_older = |status: &PeerStatus| revision(&status.version) < Some(needed);
        self.members()
            .await
            .into_iter()
            .find(|member| member.status.as_ref().is_ok_and(is_older))
            .map(|member| member.address)
    }

    /// Passes the leadership on, if this member has it. Returns once another one leads, or after 1.5 s.
    pub async fn hand_over(&self) {
        let _paused = timeout(FAREWELL, self.writes.write()).await;
        super::election::hand_over(&self.raft, &self.network, Duration::from_secs(1)).await;
    }

    fn turn(&self, what: String) -> Outcome<Turn> {
        if self.raft.metrics().borrow().state != ServerState::Leader {
            return Err(ChangeError::NotLeader);
        }
        let mut change = self.change.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(under_way) = &*change {
            return Err(ChangeError::UnderWay(under_way.clone()));
        }
        *change = Some(what);
        Ok(Turn(self.change.clone()))
    }

    /// Replicates the log to a coordinator that waits to join. [`Group::promote`] completes the addition.
    pub async fn admit(&self, address: &str) -> Outcome<Joining> {
        let turn = self.turn(format!("{address} is being added"))?;
        if let Some(alone) = &self.alone {
            return Err(ChangeError::Refused(alone.to_string()));
        }
        if let Some(own) = self.address.get().filter(|own| is_local(own) && !is_local(address)) {
            return Err(ChangeError::Refused(format!(
                "{address} would call this coordinator at {own}, and reach itself: set coordinator.host to a name that all \
                 coordinators reach, and start this one again"
            )));
        }
        let found = self.network.status(address).await;
        let found = found.map_err(|reason| ChangeError::Late(format!("{reason}; nothing was changed")))?;
        let members = self.members().await;
        let planned = addition(&members, address, &found)?;
        let node = |address: &str| BasicNode::new(address);
        if let ([alone], Some(own)) = (members.as_slice(), self.address.get())
            && alone.address != *own
        {
            // The stale address did not matter while no peer called it.
            self.commit(ChangeMembers::SetNodes([(alone.id, node(own))].into()), true).await?;
        }
        match planned {
            Addition::New => {
                self.commit(ChangeMembers::AddNodes([(found.id, node(address))].into()), true).await?
            }
            Addition::Moved => {
                self.commit(ChangeMembers::SetNodes([(found.id, node(address))].into()), true).await?
            }
            Addition::GoOn => {}
        }
        if let Err(error) = self.caught_up(found.id, address).await {
            if planned == Addition::New {
                // A non-voter can be removed at any time.
                let _ = self.commit(ChangeMembers::RemoveNodes([found.id].into()), false).await;
            }
            return Err(error);
        }
        Ok(Joining { id: found.id, address: address.to_string(), _turn: turn })
    }

    /// Promotes a learner to voter.
    pub async fn promote(&self, joining: Joining) -> Outcome<()> {
        self.commit(ChangeMembers::AddVoterIds([joining.id].into()), true).await?;
        tracing::info!(address = joining.address, "coordinator added to the group");
        Ok(())
    }

    /// Waits until a member catches up or stops making progress.
    async fn caught_up(&self, id: u64, address: &str) -> Outcome<()> {
        let mut metrics = self.raft.metrics();
        let (mut had, mut since) = (None, Instant::now());
        loop {
            let (has, last) = {
                let now = metrics.borrow_and_update();
                let Some(replication) = &now.replication else { return Err(ChangeError::NotLeader) };
                let has = replication.get(&id).copied().flatten().map(|id| id.index);
                (has, now.last_log_index.unwrap_or_default())
            };
            if has.is_some_and(|has| has + NEAR_ENTRIES >= last) {
                return Ok(());
            }
            if has != had {
                (had, since) = (has, Instant::now());
            }
            if since.elapsed() >= CATCH_UP_SILENCE {
                return Err(ChangeError::Late(format!(
                    "{address} has accepted no log entries for {} s, and is not added; see its log",
                    CATCH_UP_SILENCE.as_secs()
                )));
            }
            // A snapshot transfer shows no progress here until it is installed.
            let _ = timeout(Duration::from_secs(1), metrics.changed()).await;
        }
    }

    /// Removes the member with this address or id, and returns its address.
    pub async fn remove(&self, name: &str) -> Outcome<String> {
        let _turn = self.turn(format!("{name} is being removed"))?;
        let members = self.members().await;
        let leaving = find(&members, name)?;
        removal(&members, leaving.id)?;
        // Deposed halfway, it would have the longer log but no right to campaign, and the other one would need its vote.
        if leaving.id == self.own().id && members.iter().filter(|member| member.is_voter).count() == 2 {
            self.hand_over().await;
            return Err(ChangeError::NotLeader);
        }
        let change = match leaving.is_voter {
            true => ChangeMembers::RemoveVoters([leaving.id].into()),
            false => ChangeMembers::RemoveNodes([leaving.id].into()),
        };
        self.commit(change, false).await?;
        tracing::info!(address = leaving.address, "coordinator removed from the group");
        if leaving.id == self.own().id {
            let dismissal = self.network.dismissal();
            tokio::spawn(async move {
                sleep(FAREWELL).await;
                dismissal.note();
            });
        } else if leaving.status.is_ok()
            && let Err(reason) = self.network.dismiss(&leaving.address, leaving.id).await
        {
            // It learns of its removal when it requests votes.
            tracing::info!(reason, "the removed coordinator was not notified");
        }
        Ok(leaving.address.clone())
    }

    /// Completes a change that a former leader left unfinished.
    pub(super) async fn settle(&self) {
        let configs = self.raft.metrics().borrow().membership_config.membership().get_joint_config().clone();
        if let [_, coming] = &configs[..] {
            // See `remove`.
            while coming.len() == 1 && !coming.contains(&self.own().id) {
                self.hand_over().await;
                sleep(FAREWELL).await;
                if self.raft.metrics().borrow().state != ServerState::Leader {
                    return;
                }
            }
            let settled = self.commit(ChangeMembers::AddVoterIds([].into()), false).await;
            tracing::info!(?settled, "the group was being changed when its leader was lost");
        }
    }

    async fn commit(&self, change: ChangeMembers<u64, BasicNode>, retain: bool) -> Outcome<()> {
        match timeout(COMMIT_TIMEOUT, self.raft.change_membership(change, retain)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(ChangeError::Refused(format!("the group cannot be changed now: {error}"))),
            Err(_) => Err(ChangeError::Late(format!(
                "the group has not agreed within {} s, and may do so later: see flott cluster status",
                COMMIT_TIMEOUT.as_secs()
            ))),
        }
    }
}
