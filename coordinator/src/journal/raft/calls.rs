//! Requests to other members and their responses, encoded per `raft.capnp`.

use flott_schema::job::ProgramDigest;
use flott_schema::wire::generated::raft_capnp as form;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};

use super::codec;
use super::network::ProgramPart;
use super::status::PeerStatus;
use super::types::Types;

/// The inner error is the other side's, the outer one the connection's.
pub(super) type Outcome<T> = Result<Result<T, String>, capnp::Error>;

fn words(text: capnp::text::Reader<'_>) -> String {
    String::from_utf8_lossy(text.as_bytes()).into_owned()
}

pub(super) async fn append(
    client: &form::raft_peer::Client,
    to: u64,
    rpc: &AppendEntriesRequest<Types>,
    rest_address: &str,
) -> Outcome<AppendEntriesResponse<u64>> {
    let mut call = client.append_request();
    let mut request = call.get().init_request();
    codec::write_vote(&rpc.vote, request.reborrow().init_vote());
    if let Some(id) = &rpc.prev_log_id {
        codec::write_log_id(id, request.reborrow().init_previous());
    }
    if let Some(id) = &rpc.leader_commit {
        codec::write_log_id(id, request.reborrow().init_committed());
    }
    let mut entries = request.reborrow().init_entries(rpc.entries.len() as u32);
    for (index, entry) in rpc.entries.iter().enumerate() {
        codec::write_entry(entry, entries.reborrow().get(index as u32));
    }
    request.set_rest_address(rest_address);
    request.set_to(to);
    let reply = call.send().promise.await?;
    use form::append_reply::Which;
    Ok(Ok(match reply.get()?.get_reply()?.which()? {
        Which::Success(()) => AppendEntriesResponse::Success,
        Which::Partial(id) => AppendEntriesResponse::PartialSuccess(Some(codec::read_log_id(id?))),
        Which::Conflict(()) => AppendEntriesResponse::Conflict,
        Which::HigherVote(vote) => AppendEntriesResponse::HigherVote(codec::read_vote(vote?)),
        Which::Failed(reason) => return Ok(Err(words(reason?))),
    }))
}

/// Returns `None` if the group has removed the candidate.
pub(super) async fn vote(
    client: &form::raft_peer::Client,
    to: u64,
    rpc: &VoteRequest<u64>,
) -> Outcome<Option<VoteResponse<u64>>> {
    let mut call = client.vote_request();
    codec::write_vote(&rpc.vote, call.get().init_vote());
    if let Some(id) = &rpc.last_log_id {
        codec::write_log_id(id, call.get().init_last_log_id());
    }
    call.get().set_to(to);
    let reply = call.send().promise.await?;
    use form::vote_reply::Which;
    match reply.get()?.get_reply()?.which()? {
        Which::Answer(answer) => {
            let last_log_id = match answer.has_last_log_id() {
                true => Some(codec::read_log_id(answer.get_last_log_id()?)),
                false => None,
            };
            let vote = codec::read_vote(answer.get_vote()?);
            Ok(Ok(Some(VoteResponse { vote, vote_granted: answer.get_granted(), last_log_id })))
        }
        Which::Removed(()) => Ok(Ok(None)),
        Which::Failed(reason) => Ok(Err(words(reason?))),
    }
}

pub(super) async fn install_snapshot(
    client: &form::raft_peer::Client,
    to: u64,
    rpc: &InstallSnapshotRequest<Types>,
) -> Outcome<Option<InstallSnapshotResponse<u64>>> {
    let mut call = client.install_snapshot_request();
    let mut part = call.get().init_part();
    codec::write_vote(&rpc.vote, part.reborrow().init_vote());
    codec::write_snapshot_meta(&rpc.meta, part.reborrow().init_meta());
    part.set_offset(rpc.offset);
    part.set_data(&rpc.data);
    part.set_done(rpc.done);
    part.set_to(to);
    let reply = call.send().promise.await?;
    use form::snapshot_reply::Which;
    match reply.get()?.get_reply()?.which()? {
        Which::Vote(vote) => Ok(Ok(Some(InstallSnapshotResponse { vote: codec::read_vote(vote?) }))),
        Which::StartAgain(()) => Ok(Ok(None)),
        Which::Failed(reason) => Ok(Err(words(reason?))),
    }
}

pub(super) async fn store_program(client: &form::raft_peer::Client, part: &ProgramPart) -> Outcome<bool> {
    let mut call = client.store_program_request();
    let mut params = call.get();
    params.set_from(part.from);
    params.set_digest(&part.digest.0);
    params.set_offset(part.offset);
    params.set_data(&part.data);
    params.set_done(part.is_last);
    let reply = call.send().promise.await?;
    use form::program_reply::Which;
    Ok(match reply.get()?.get_reply()?.which()? {
        Which::Stored(is_complete) => Ok(is_complete),
        Which::Part(_) => Err("it sent an unexpected response".to_string()),
        Which::Failed(reason) => Err(words(reason?)),
    })
}

pub(super) async fn read_program(
    client: &form::raft_peer::Client,
    digest: ProgramDigest,
    offset: u64,
    length: u32,
) -> Outcome<(Vec<u8>, u64)> {
    let mut call = client.read_program_request();
    let mut params = call.get();
    params.set_digest(&digest.0);
    params.set_offset(offset);
    params.set_length(length);
    let reply = call.send().promise.await?;
    use form::program_reply::Which;
    Ok(match reply.get()?.get_reply()?.which()? {
        Which::Part(part) => Ok((part.get_data()?.to_vec(), part.get_size())),
        Which::Stored(_) => Err("it sent an unexpected response".to_string()),
        Which::Failed(reason) => Err(words(reason?)),
    })
}

pub(super) async fn status(client: &form::raft_peer::Client) -> Outcome<PeerStatus> {
    let reply = client.status_request().send().promise.await?;
    Ok(codec::read_status(reply.get()?.get_status()?).map_err(|error| error.to_string()))
}

pub(super) async fn dismiss(client: &form::raft_peer::Client, member: u64) -> Outcome<()> {
    let mut call = client.dismiss_request();
    call.get().set_member(member);
    call.send().promise.await?;
    Ok(Ok(()))
}

pub(super) async fn campaign(client: &form::raft_peer::Client, member: u64) -> Outcome<()> {
    let mut call = client.campaign_request();
    call.get().set_member(member);
    call.send().promise.await?;
    Ok(Ok(()))
}
