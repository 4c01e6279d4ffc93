//! When a follower starts an election, and how a leader that stops hands over.
//!
//! openraft's timer is off: it adds a lease to the timeout, and cannot tell a dead leader from a slow one. A follower that
//! has not heard from the leader asks all voters for their status first. This decides only when to campaign; safety
//! remains with the votes.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use flott_schema::stable_hash::stable_hash;
use openraft::ServerState;
use tokio::time::{Instant, sleep, timeout};

use super::network::Network;
use super::status::{PeerRole, PeerStatus};
use super::types::Raft;

/// Timeouts for which a leader that answers, but does not reach this member, keeps its place.
const SLOW_LEADER_TIMEOUTS: u32 = 4;
/// The longest random delay after lost elections, in timeouts.
const BACKOFF_MAX: u32 = 3;

/// When this member last heard from a leader, or gave or asked for a vote. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Contact(Arc<Mutex<Instant>>);

impl Contact {
    pub fn new() -> Self {
        Contact(Arc::new(Mutex::new(Instant::now())))
    }

    pub fn note(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    }

    fn silence(&self) -> Duration {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).elapsed()
    }
}

/// How long a member that misses its leader lets others go first; `None` if it must not campaign. `answers` are from the
/// other voters, and `lost` counts its campaigns since there was a leader.
fn delay(own: &PeerStatus, answers: &[PeerStatus], lost: u32, timeout: Duration) -> Option<Duration> {
    // Cut off, it would only raise its term, and depose the leader on its return.
    if answers.is_empty() {
        return None;
    }
    let rank =
        answers.iter().filter(|other| (other.entries, other.id) > (own.entries, own.id)).count() as u32;
    let is_led = answers.iter().any(|other| other.role == PeerRole::Leader);
    let chance = (stable_hash(&(own.id, own.term)) % 1_000) as u32;
    let backoff = timeout * lost.min(BACKOFF_MAX) * chance / 1_000;
    Some(timeout * rank / 2 + backoff + timeout * if is_led { SLOW_LEADER_TIMEOUTS } else { 0 })
}

/// Starts this member's elections, until openraft ends.
pub(super) async fn watch(raft: Raft, network: Network, contact: Contact, timeout: Duration) {
    // The others refuse their votes for one timeout after the last heartbeat, which they may have got a little later.
    let (due, step) = (timeout + timeout / 10, timeout / 6);
    let metrics = raft.metrics();
    let (mut lost, mut missed_since) = (0, None);
    while metrics.has_changed().is_ok() {
        let now = metrics.borrow().clone();
        let own = PeerStatus::of(&now, network.rest_address());
        let mut voters = own.members.clone();
        voters.retain(|member, _| now.membership_config.voter_ids().any(|voter| voter == *member));
        if now.state == ServerState::Leader || !voters.contains_key(&own.id) {
            contact.note();
        }
        if contact.silence() < due {
            lost = if now.current_leader.is_some() { 0 } else { lost };
            missed_since = None;
            sleep(due.saturating_sub(contact.silence())).await;
            continue;
        }
        let wait = match voters.len() {
            1 => Some(Duration::ZERO),
            _ => {
                let mut answers = network.statuses(&voters, timeout).await;
                // Two processes with one id could each win with the votes for that id.
                let is_twin =
                    |other: &PeerStatus| other.id == own.id && other.rest_address != network.rest_address();
                if answers.iter().any(is_twin) {
                    tracing::error!(
                        address = voters[&own.id],
                        "the coordinator there has this one's id, so this data directory is a copy: stop this one"
                    );
                    sleep(100 * timeout).await;
                    continue;
                }
                answers.retain(|other| other.id != own.id);
                delay(&own, &answers, lost, timeout)
            }
        };
        let Some(wait) = wait.filter(|_| contact.silence() >= due) else {
            missed_since = None;
            sleep(step).await;
            continue;
        };
        if missed_since.get_or_insert_with(Instant::now).elapsed() < wait {
            sleep(step).await;
            continue;
        }
        contact.note();
        if raft.trigger().elect().await.is_err() {
            return;
        }
        (lost, missed_since) = (lost + 1, None);
        sleep(step).await;
    }
}

/// Makes a follower that has the whole log campaign, and waits until it leads. This member votes for it at once, which is
/// a majority of up to three. The other followers wait for their timeout.
pub(super) async fn hand_over(raft: &Raft, network: &Network, patience: Duration) {
    let mut metrics = raft.metrics();
    let work = async {
        let mut refused = Vec::new();
        loop {
            let now = metrics.borrow_and_update().clone();
            let Some(progress) = now.replication.as_ref().filter(|_| now.state == ServerState::Leader) else {
                return;
            };
            let others: Vec<u64> = now
                .membership_config
                .voter_ids()
                .filter(|id| *id != now.id && !refused.contains(id))
                .collect();
            let has_all =
                |id: &&u64| progress.get(*id).copied().flatten().map(|last| last.index) == now.last_log_index;
            let node = |id: &u64| Some((*id, now.membership_config.membership().get_node(id)?));
            match others.iter().find(has_all).and_then(node) {
                Some((id, node)) => match timeout(patience / 2, network.campaign(&node.addr, id)).await {
                    Ok(Ok(())) => break,
                    _ => refused.push(id),
                },
                None if others.is_empty() || metrics.changed().await.is_err() => return,
                None => {}
            }
        }
        let _ = metrics.wait_for(|now| now.current_leader.is_some_and(|leader| leader != now.id)).await;
        tracing::info!("the leadership is handed over");
    };
    if timeout(patience, work).await.is_err() {
        tracing::info!("no follower has taken over yet; the group elects one");
    }
}

#[cfg(test)]
mod tests {
    use openraft::RaftMetrics;

    use super::*;

    #[test]
    fn the_longest_log_goes_first_and_a_leader_that_answers_gets_time() {
        let timeout = Duration::from_millis(600);
        let member = |id, entries, role| PeerStatus {
            entries,
            role,
            ..PeerStatus::of(&RaftMetrics::new_initial(id), String::new())
        };
        let follower = |id, entries| member(id, entries, PeerRole::Follower);
        let delay = |answers: &[PeerStatus]| delay(&follower(2, 10), answers, 0, timeout);
        assert_eq!(delay(&[]), None);
        assert_eq!(delay(&[follower(3, 9), follower(1, 10)]), Some(Duration::ZERO));
        assert_eq!(delay(&[follower(1, 11)]), Some(timeout / 2));
        assert_eq!(delay(&[member(1, 10, PeerRole::Leader)]), Some(4 * timeout));
    }
}
