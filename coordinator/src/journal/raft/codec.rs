//! Encodes openraft's values per `raft.capnp`, for the disk and the wire.

use std::collections::{BTreeMap, BTreeSet};

use capnp::message::{Builder, ReaderOptions};
use capnp::traits::Owned;
use openraft::{BasicNode, CommittedLeaderId, EntryPayload};

use flott_schema::error::{Error, ErrorKind, Result};
use flott_schema::same_words;
use flott_schema::wire::broken;
use flott_schema::wire::generated::raft_capnp as form;

use super::status::{PeerRole, PeerStatus};
use super::types::{Entry, LogId, Membership, Proposal, SnapshotMeta, StoredMembership, Vote};

/// Word limit of a stored message: 128 Mi words are 1 GiB, more than a log entry or snapshot metadata can
/// need. The record's checksum guards against corruption.
const TRAVERSAL_WORDS_MAX: usize = 128 << 20;

/// Encodes a value as a standalone message.
pub(super) fn message<F: Owned>(
    write: impl FnOnce(<F as Owned>::Builder<'_>) -> Result<()>,
) -> Result<Vec<u8>> {
    let mut message = Builder::new_default();
    write(message.init_root())?;
    Ok(capnp::serialize::write_message_to_words(&message))
}

/// Decodes a value from a message.
pub(super) fn from_message<F: Owned, T>(
    mut bytes: &[u8],
    read: impl FnOnce(<F as Owned>::Reader<'_>) -> Result<T>,
) -> Result<T> {
    let mut options = ReaderOptions::new();
    options.traversal_limit_in_words(Some(TRAVERSAL_WORDS_MAX));
    // Copied: a record may be unaligned, and Cap'n Proto needs aligned words.
    let message = capnp::serialize::read_message(&mut bytes, options).map_err(broken)?;
    read(message.get_root().map_err(broken)?)
}

fn text(text: capnp::text::Reader<'_>) -> Result<String> {
    text.to_string().map_err(|error| Error::new(ErrorKind::Io, format!("broken message: {error}")))
}

pub(super) fn write_log_id(id: &LogId, mut form: form::log_id::Builder<'_>) {
    form.set_term(id.leader_id.term);
    form.set_member(id.leader_id.node_id);
    form.set_index(id.index);
}

pub(super) fn read_log_id(form: form::log_id::Reader<'_>) -> LogId {
    LogId::new(CommittedLeaderId::new(form.get_term(), form.get_member()), form.get_index())
}

pub(super) fn write_vote(vote: &Vote, mut form: form::vote::Builder<'_>) {
    form.set_term(vote.leader_id.term);
    form.set_member(vote.leader_id.node_id);
    form.set_committed(vote.committed);
}

pub(super) fn read_vote(form: form::vote::Reader<'_>) -> Vote {
    match form.get_committed() {
        true => Vote::new_committed(form.get_term(), form.get_member()),
        false => Vote::new(form.get_term(), form.get_member()),
    }
}

pub(super) fn write_member(id: u64, address: &str, mut form: form::member::Builder<'_>) {
    form.set_id(id);
    form.set_address(address);
}

pub(super) fn read_member(form: form::member::Reader<'_>) -> Result<(u64, String)> {
    Ok((form.get_id(), text(form.get_address().map_err(broken)?)?))
}

pub(super) fn write_membership(membership: &Membership, mut form: form::membership::Builder<'_>) {
    let sets = membership.get_joint_config();
    let mut voters = form.reborrow().init_voters(sets.len() as u32);
    for (index, set) in sets.iter().enumerate() {
        let mut list = voters.reborrow().init(index as u32, set.len() as u32);
        for (place, id) in set.iter().enumerate() {
            list.set(place as u32, *id);
        }
    }
    let nodes: Vec<_> = membership.nodes().collect();
    let mut members = form.init_members(nodes.len() as u32);
    for (index, (id, node)) in nodes.into_iter().enumerate() {
        write_member(*id, &node.addr, members.reborrow().get(index as u32));
    }
}

pub(super) fn read_membership(form: form::membership::Reader<'_>) -> Result<Membership> {
    let mut sets = Vec::new();
    for set in form.get_voters().map_err(broken)? {
        sets.push(set.map_err(broken)?.iter().collect::<BTreeSet<u64>>());
    }
    let mut nodes = BTreeMap::new();
    for member in form.get_members().map_err(broken)? {
        let (id, address) = read_member(member)?;
        nodes.insert(id, BasicNode::new(address));
    }
    Ok(Membership::new(sets, nodes))
}

pub(super) fn write_stored_membership(
    stored: &StoredMembership,
    mut form: form::stored_membership::Builder<'_>,
) {
    if let Some(id) = stored.log_id() {
        write_log_id(id, form.reborrow().init_log_id());
    }
    write_membership(stored.membership(), form.init_membership());
}

pub(super) fn read_stored_membership(form: form::stored_membership::Reader<'_>) -> Result<StoredMembership> {
    let id = match form.has_log_id() {
        true => Some(read_log_id(form.get_log_id().map_err(broken)?)),
        false => None,
    };
    Ok(StoredMembership::new(id, read_membership(form.get_membership().map_err(broken)?)?))
}

fn write_proposal(proposal: &Proposal, mut form: form::proposal::Builder<'_>) {
    form.set_proposer(proposal.proposer);
    form.set_number(proposal.number);
    let mut events = form.init_events(proposal.events.len() as u32);
    for (index, event) in proposal.events.iter().enumerate() {
        events.set(index as u32, event);
    }
}

fn read_proposal(form: form::proposal::Reader<'_>) -> Result<Proposal> {
    let mut events = Vec::new();
    for event in form.get_events().map_err(broken)? {
        events.push(event.map_err(broken)?.to_vec());
    }
    Ok(Proposal { proposer: form.get_proposer(), number: form.get_number(), events })
}

pub(super) fn write_entry(entry: &Entry, mut form: form::entry::Builder<'_>) {
    write_log_id(&entry.log_id, form.reborrow().init_log_id());
    match &entry.payload {
        EntryPayload::Blank => form.set_blank(()),
        EntryPayload::Normal(proposal) => write_proposal(proposal, form.init_proposal()),
        EntryPayload::Membership(membership) => write_membership(membership, form.init_membership()),
    }
}

pub(super) fn read_entry(form: form::entry::Reader<'_>) -> Result<Entry> {
    let log_id = read_log_id(form.get_log_id().map_err(broken)?);
    let unknown =
        |_| Error::new(ErrorKind::Io, "an entry of the log is of a kind that this version does not support");
    let payload = match form.which().map_err(unknown)? {
        form::entry::Which::Blank(()) => EntryPayload::Blank,
        form::entry::Which::Proposal(proposal) => {
            EntryPayload::Normal(read_proposal(proposal.map_err(broken)?)?)
        }
        form::entry::Which::Membership(membership) => {
            EntryPayload::Membership(read_membership(membership.map_err(broken)?)?)
        }
    };
    Ok(Entry { log_id, payload })
}

pub(super) fn write_snapshot_meta(meta: &SnapshotMeta, mut form: form::snapshot_meta::Builder<'_>) {
    if let Some(id) = &meta.last_log_id {
        write_log_id(id, form.reborrow().init_last_log_id());
    }
    write_stored_membership(&meta.last_membership, form.reborrow().init_membership());
    form.set_id(&meta.snapshot_id);
}

pub(super) fn read_snapshot_meta(form: form::snapshot_meta::Reader<'_>) -> Result<SnapshotMeta> {
    let last_log_id = match form.has_last_log_id() {
        true => Some(read_log_id(form.get_last_log_id().map_err(broken)?)),
        false => None,
    };
    Ok(SnapshotMeta {
        last_log_id,
        last_membership: read_stored_membership(form.get_membership().map_err(broken)?)?,
        snapshot_id: text(form.get_id().map_err(broken)?)?,
    })
}

same_words! { form::PeerRole { Waiting, Learner, Follower, Candidate, Leader } }

pub(super) fn write_status(status: &PeerStatus, mut form: form::peer_status::Builder<'_>) {
    form.set_id(status.id);
    form.set_role(status.role.into());
    form.set_term(status.term);
    form.set_entries(status.entries);
    form.set_applied(status.applied);
    form.set_rest_address(&status.rest_address);
    form.set_version(&status.version);
    let mut acknowledged = form.reborrow().init_acknowledged(status.acknowledged.len() as u32);
    for (index, (member, entries)) in (0..).zip(&status.acknowledged) {
        let mut form = acknowledged.reborrow().get(index);
        form.set_member(*member);
        form.set_entries(*entries);
    }
    let mut members = form.init_members(status.members.len() as u32);
    for (index, (id, address)) in status.members.iter().enumerate() {
        write_member(*id, address, members.reborrow().get(index as u32));
    }
}

pub(super) fn read_status(form: form::peer_status::Reader<'_>) -> Result<PeerStatus> {
    let unknown = |_| Error::new(ErrorKind::Io, "it has a role that this version does not know");
    let acknowledged = form.get_acknowledged().map_err(broken)?.iter();
    Ok(PeerStatus {
        acknowledged: acknowledged.map(|one| (one.get_member(), one.get_entries())).collect(),
        id: form.get_id(),
        role: form.get_role().map_err(unknown)?.into(),
        term: form.get_term(),
        entries: form.get_entries(),
        applied: form.get_applied(),
        members: form.get_members().map_err(broken)?.iter().map(read_member).collect::<Result<_>>()?,
        rest_address: text(form.get_rest_address().map_err(broken)?)?,
        version: text(form.get_version().map_err(broken)?)?,
    })
}
