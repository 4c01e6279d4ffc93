//! A coordinator's member id, and how a new one forms or joins a group.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use flott_schema::error::Error;
use openraft::error::{InitializeError, RaftError};
use openraft::{BasicNode, CommittedLeaderId};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::error::JournalError;
use super::group::Group;
use super::network::Network;
use super::options::RaftOptions;
use super::status::PeerRole;
use super::store::Store;
use super::types::{LogId, Membership, Raft, SnapshotMeta, StoredMembership, Vote};
use crate::copies::Recovered;
use crate::machine::persist::encode_state;

/// The interval at which a founder polls unresponsive founders.
const ASKED_AGAIN: Duration = Duration::from_millis(50);

/// Timeout and retry interval for inviting the members of a lost group.
const INVITED_MAX: Duration = Duration::from_secs(600);
const INVITED_AGAIN: Duration = Duration::from_millis(500);

/// How long a successor waits for the previous leader to stop.
const LED_MAX: Duration = Duration::from_secs(5);
/// Unanswered calls after which the previous leader is presumed dead.
const SILENT_MAX: u32 = 3;

/// What a coordinator does at startup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Beginning {
    /// Rejoin the group recorded in the log.
    Back,
    /// Form a single-member group.
    Alone,
    /// Form a group of these members, including this one.
    Founder(Vec<(u64, String)>),
    /// Recover from a lost group's copy, and add these members, which have lost their directories too.
    Survivor(Vec<(u64, String)>),
    /// Wait to be added to a group.
    Waiting,
}

/// Determines this member's id and startup action. The directory overrides the configuration, which may
/// predate the group.
pub(super) fn identify(store: &Store, options: &RaftOptions) -> Result<(u64, Beginning), JournalError> {
    if store.is_removed()? {
        return Err(JournalError::Removed { directory: options.directory.clone() });
    }
    let membership = store.membership()?;
    let own = store.own()?.map(|(id, _)| id);
    if let Some(membership) = membership {
        // A directory from an older version does not record its member id.
        let nodes: Vec<_> = membership.nodes().collect();
        let found = match nodes.as_slice() {
            [(id, _)] => Some(**id),
            nodes => nodes.iter().find(|(_, node)| node.addr == options.address).map(|(id, _)| **id),
        };
        let Some(id) = own.or(found) else {
            let members: Vec<_> = nodes.iter().map(|(_, node)| node.addr.as_str()).collect();
            return Err(JournalError::Members(format!(
                "the log in '{}' is that of a group of {}: {}, and this coordinator is '{}'; set coordinator.host and \
                 coordinator.port to the address that it had, or use another directory",
                options.directory.display(),
                members.len(),
                members.join(", "),
                options.address
            )));
        };
        if own.is_none() {
            store.save_own(id, &options.address)?;
        }
        return Ok((id, Beginning::Back));
    }
    let beginning = match options.founders()? {
        _ if options.is_joining => Beginning::Waiting,
        founders if founders.is_empty() => Beginning::Alone,
        founders => Beginning::Founder(founders),
    };
    let founder = match &beginning {
        Beginning::Founder(all) => all.iter().find(|(_, address)| *address == options.address),
        _ => None,
    };
    let id = match (own, founder) {
        (_, Some((id, _))) => *id,
        (Some(own), None) => own,
        (None, None) => new_id(&options.address),
    };
    store.save_own(id, &options.address)?;
    Ok((id, beginning))
}

/// Restores a lost cluster's state into an empty directory, as the snapshot of a single-member group. Returns
/// whether there was a state.
pub(super) fn recover(store: &Store, id: u64, options: &RaftOptions) -> Result<bool, JournalError> {
    let Some(copies) = &options.copies else { return Ok(false) };
    let failed = |error: Error| JournalError::Copy(error.to_string());
    let Some(Recovered { term, state }) = copies.recover(id).map_err(failed)? else { return Ok(false) };
    let last = LogId::new(CommittedLeaderId::new(term, id), 0);
    let membership =
        Membership::new(vec![BTreeSet::from([id])], BTreeMap::from([(id, BasicNode::new(&options.address))]));
    let meta = SnapshotMeta {
        last_log_id: Some(last),
        last_membership: StoredMembership::new(Some(last), membership),
        snapshot_id: format!("recovered-{term}"),
    };
    let state = encode_state(&state).map_err(failed)?;
    let on_disk = |written: oneshot::Receiver<std::io::Result<()>>| {
        let done = written.blocking_recv().map_err(|error| JournalError::Copy(error.to_string()))?;
        done.map_err(|error| JournalError::Copy(error.to_string()))
    };
    // Save the vote first: after a crash, a snapshot alone would reuse the old coordinators' terms.
    on_disk(store.save_vote(&Vote::new(term, id))?)?;
    on_disk(store.save_snapshot(&meta, &state)?)?;
    Ok(true)
}

/// Rejects a directory that is a copy of a running member's, or older than what the leader knows of it. Call it before the
/// control port opens.
pub(super) async fn check_with_group(
    store: &Store,
    network: &Network,
    id: u64,
    options: &RaftOptions,
) -> Result<(), JournalError> {
    let members: BTreeMap<u64, String> = match store.membership()? {
        Some(membership) => membership.nodes().map(|(id, node)| (*id, node.addr.clone())).collect(),
        None => options.founders()?.into_iter().collect(),
    };
    if members.len() < 2 {
        return Ok(());
    }
    let last = store.last()?.max(store.snapshot_meta()?.and_then(|meta| meta.last_log_id));
    let (entries, directory) = (last.map_or(0, |last| last.index + 1), options.directory.clone());
    let term = store.vote()?.map_or(0, |vote| vote.leader_id.term);
    let answers = network.statuses(&members, Duration::from_millis(options.election_timeout_ms)).await;
    if answers.iter().any(|status| status.id == id) {
        return Err(JournalError::Duplicate { directory, id, address: members[&id].clone() });
    }
    // Entries that a deposed leader remembers may have been truncated since.
    let current = answers.iter().filter(|status| status.term >= term);
    match current.filter_map(|status| status.acknowledged.get(&id).copied()).max() {
        Some(acknowledged) if acknowledged > entries => {
            Err(JournalError::Stale { directory, entries, acknowledged })
        }
        _ => Ok(()),
    }
}

/// Rejects a directory whose cluster has been superseded.
pub(super) fn check_successor(store: &Store, options: &RaftOptions) -> Result<(), JournalError> {
    let Some(copies) = &options.copies else { return Ok(()) };
    let term = store.vote()?.map_or(0, |vote| vote.leader_id.term);
    match copies.have_successor(term) {
        Ok(false) => Ok(()),
        Ok(true) => Err(JournalError::Succeeded { directory: options.directory.clone() }),
        Err(error) => Err(JournalError::Copy(error.to_string())),
    }
}

/// Waits until the previous leader stops leading; fails with its address if it does not.
pub(super) async fn wait_for_end(network: &Network, leader: (u64, String)) -> Result<(), JournalError> {
    let (id, address) = leader;
    let (began, mut silent) = (Instant::now(), 0);
    loop {
        match network.status(&address).await {
            Ok(status) if status.id == id && status.role == PeerRole::Leader => silent = 0,
            Ok(_) => return Ok(()),
            // It may only be busy.
            Err(_) if silent == SILENT_MAX => return Ok(()),
            Err(_) => silent += 1,
        }
        if silent == 0 && began.elapsed() >= LED_MAX {
            return Err(JournalError::Led { address });
        }
        sleep(INVITED_AGAIN).await;
    }
}

/// An id unique to this directory, so that a coordinator at a reused address cannot answer for the old
/// member. Short, for readability.
fn new_id(address: &str) -> u64 {
    let hash = RandomState::new().hash_one(address);
    (hash & 0xffff_ffff) | 0x1000_0000
}

/// Whether the founders know of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Found {
    /// A founder belongs to a group. `has_this`: so does this coordinator.
    Group { has_this: bool },
    /// No founder that responded belongs to a group.
    Nobody,
}

/// Asks the founders whether a group exists. Waits for unresponsive ones, which may be starting and have one.
pub(super) async fn ask(network: &Network, id: u64, founders: &[(u64, String)], patience: Duration) -> Found {
    let began = Instant::now();
    loop {
        let others = founders.iter().filter(|(other, _)| *other != id);
        let answers =
            futures_util::future::join_all(others.map(|(_, address)| network.status(address))).await;
        let members =
            answers.iter().flatten().map(|status| &status.members).find(|members| !members.is_empty());
        if let Some(members) = members {
            return Found::Group { has_this: members.contains_key(&id) };
        }
        if answers.iter().all(Result::is_ok) || began.elapsed() >= patience {
            return Found::Nobody;
        }
        sleep(ASKED_AGAIN).await;
    }
}

/// Forms the founders' group, unless a founder already belongs to one: that group then adds this coordinator,
/// or already has it.
///
/// One member forms the group and the others learn of it; if it does not, the next one tries. A member that
/// starts an election would make an existing leader step down.
pub(super) async fn found(
    raft: Raft,
    network: Network,
    id: u64,
    founders: Vec<(u64, String)>,
    patience: Duration,
) {
    let rank = founders.iter().take_while(|(other, _)| *other != id).count() as u32;
    sleep(patience * rank).await;
    match ask(&network, id, &founders, patience).await {
        Found::Group { has_this: true } => {}
        Found::Group { has_this: false } => tracing::warn!(
            "a group already exists: this coordinator is waiting to be added (flott cluster add-coordinator)"
        ),
        Found::Nobody => {
            if let Err(error) = form(&raft, founders).await {
                tracing::warn!(%error, "the group was not formed");
            }
        }
    }
}

/// Adds the other founders of a lost group to the group recovered from its copy.
pub(super) async fn invite(group: Group, id: u64, founders: Vec<(u64, String)>) {
    let began = Instant::now();
    let mut missing: Vec<_> = founders.into_iter().filter(|(other, _)| *other != id).collect();
    while !missing.is_empty() {
        for (other, address) in std::mem::take(&mut missing) {
            let added = match group.admit(&address).await {
                Ok(joining) => group.promote(joining).await,
                Err(error) => Err(error),
            };
            match added {
                Ok(()) => {}
                Err(error) if began.elapsed() >= INVITED_MAX => {
                    tracing::warn!(address, %error, "not added again: see flott cluster add-coordinator");
                }
                // The founder has not started yet, or this member does not lead yet.
                Err(_) => missing.push((other, address)),
            }
        }
        sleep(INVITED_AGAIN).await;
    }
}

/// Forms a group, unless there is one already.
pub(super) async fn form(raft: &Raft, members: Vec<(u64, String)>) -> Result<(), JournalError> {
    let nodes: BTreeMap<u64, BasicNode> =
        members.into_iter().map(|(id, address)| (id, BasicNode::new(address))).collect();
    match raft.initialize(nodes).await {
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
        Err(error) => Err(JournalError::Raft(error.to_string())),
    }
}
