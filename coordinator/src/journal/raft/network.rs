//! Calls to the other members. openraft's futures run on any thread, Cap'n Proto's clients on one: calls cross in bounded
//! queues, to the thread that [`connect_peers`](super::connect_peers) started.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flott_schema::job::ProgramDigest;
use openraft::error::{
    InstallSnapshotError, RPCError, RaftError, RemoteError, SnapshotMismatch, Unreachable,
};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{BasicNode, RaftNetwork, RaftNetworkFactory, SnapshotSegmentId};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::status::{Dismissal, PeerStatus};
use super::types::{LogId, Types, Vote};

/// Capacity of the call queue.
const CALLS_MAX: usize = 256;
/// The delay before retrying an unreachable member.
const RETRY_MS: u64 = 100;
/// Timeout for a program chunk; the last is answered once the whole program is on disk.
const PROGRAM_TIMEOUT_MS: u64 = 30_000;

/// Timeout for a request without disk I/O.
const STATUS_TIMEOUT_MS: u64 = 2_000;

/// Why a call failed. Every retry is delayed, whatever the reason, so that immediate failures do not cause a
/// busy loop.
#[derive(Clone, Debug, thiserror::Error)]
#[error("coordinator {address}: {reason}")]
pub(super) struct CallError {
    /// The address called.
    pub(super) address: String,
    pub(super) reason: String,
}

type Reply<T> = oneshot::Sender<Result<T, CallError>>;

/// An outgoing call.
pub(super) enum Request {
    /// Carries the target's id: another member that reuses its address must not answer.
    Append(u64, Box<AppendEntriesRequest<Types>>, Reply<AppendEntriesResponse<u64>>),
    /// Returns `None` if the group has removed this coordinator.
    Vote(u64, Box<VoteRequest<u64>>, Reply<Option<VoteResponse<u64>>>),
    /// Returns `None` if the transfer must restart.
    Snapshot(u64, Box<InstallSnapshotRequest<Types>>, Reply<Option<InstallSnapshotResponse<u64>>>),
    /// Requests the peer's status.
    Status(Reply<PeerStatus>),
    /// The group has removed this member.
    Dismiss(u64, Reply<()>),
    /// This member is to start an election.
    Campaign(u64, Reply<()>),
    /// Returns whether the peer has the complete program.
    StoreProgram(ProgramPart, Reply<bool>),
    /// Returns the chunk and the program's total size.
    ReadProgram { digest: ProgramDigest, offset: u64, length: u32, reply: Reply<(Vec<u8>, u64)> },
}

/// A program chunk to send to another member.
pub(super) struct ProgramPart {
    pub(super) from: u64,
    pub(super) digest: ProgramDigest,
    pub(super) offset: u64,
    pub(super) data: Vec<u8>,
    pub(super) is_last: bool,
}

impl Request {
    /// Whether the caller has stopped waiting.
    pub(super) fn is_abandoned(&self) -> bool {
        match self {
            Request::Append(_, _, reply) => reply.is_closed(),
            Request::Vote(_, _, reply) => reply.is_closed(),
            Request::Snapshot(_, _, reply) => reply.is_closed(),
            Request::StoreProgram(_, reply) => reply.is_closed(),
            Request::ReadProgram { reply, .. } => reply.is_closed(),
            Request::Status(reply) => reply.is_closed(),
            Request::Dismiss(_, reply) | Request::Campaign(_, reply) => reply.is_closed(),
        }
    }

    pub(super) fn fail(self, error: CallError) {
        match self {
            Request::Append(_, _, reply) => drop(reply.send(Err(error))),
            Request::Vote(_, _, reply) => drop(reply.send(Err(error))),
            Request::Snapshot(_, _, reply) => drop(reply.send(Err(error))),
            Request::StoreProgram(_, reply) => drop(reply.send(Err(error))),
            Request::ReadProgram { reply, .. } => drop(reply.send(Err(error))),
            Request::Status(reply) => drop(reply.send(Err(error))),
            Request::Dismiss(_, reply) | Request::Campaign(_, reply) => drop(reply.send(Err(error))),
        }
    }
}

/// A call and its destination.
pub(super) struct Call {
    pub(super) address: String,
    pub(super) request: Request,
}

/// Creates callers for openraft.
#[derive(Clone, Debug)]
pub struct Network {
    calls: mpsc::Sender<Call>,
    dismissal: Dismissal,
    /// `host:port` of this coordinator's REST API, once known.
    rest_address: Arc<OnceLock<String>>,
}

impl Network {
    /// A network, and the queue of its calls.
    pub(super) fn new(rest_address: Arc<OnceLock<String>>) -> (Self, mpsc::Receiver<Call>) {
        let (calls, waiting) = mpsc::channel(CALLS_MAX);
        (Network { calls, dismissal: Dismissal::default(), rest_address }, waiting)
    }

    pub(super) fn rest_address(&self) -> String {
        self.rest_address.get().cloned().unwrap_or_default()
    }

    /// The flag that records this coordinator's removal from the group.
    pub(super) fn dismissal(&self) -> Dismissal {
        self.dismissal.clone()
    }

    async fn call<T>(
        &self,
        address: &str,
        request: impl FnOnce(Reply<T>) -> Request,
    ) -> Result<T, CallError> {
        self.begin(address, request).await?.await.map_err(|_| Self::ended(address))?
    }

    /// Queues a call, and returns the receiver for its response.
    async fn begin<T>(
        &self,
        address: &str,
        request: impl FnOnce(Reply<T>) -> Request,
    ) -> Result<oneshot::Receiver<Result<T, CallError>>, CallError> {
        let (reply, answer) = oneshot::channel();
        let call = Call { address: address.to_string(), request: request(reply) };
        self.calls.send(call).await.map_err(|_| Self::ended(address))?;
        Ok(answer)
    }

    fn ended(address: &str) -> CallError {
        let reason = "the thread that calls it has ended".to_string();
        CallError { address: address.to_string(), reason }
    }

    async fn call_in_time<T>(
        &self,
        address: &str,
        request: impl FnOnce(Reply<T>) -> Request,
    ) -> Result<T, String> {
        self.call_within(PROGRAM_TIMEOUT_MS, address, request).await
    }

    async fn call_within<T>(
        &self,
        limit_ms: u64,
        address: &str,
        request: impl FnOnce(Reply<T>) -> Request,
    ) -> Result<T, String> {
        match timeout(Duration::from_millis(limit_ms), self.call(address, request)).await {
            Ok(answer) => answer.map_err(|error| error.to_string()),
            Err(_) => Err(format!("coordinator {address} did not answer within {limit_ms} ms")),
        }
    }

    /// Requests the status of the coordinator at `address`.
    pub(super) async fn status(&self, address: &str) -> Result<PeerStatus, String> {
        self.call_within(STATUS_TIMEOUT_MS, address, Request::Status).await
    }

    /// The status of those of `members` that answer within `limit`.
    pub(super) async fn statuses(&self, members: &BTreeMap<u64, String>, limit: Duration) -> Vec<PeerStatus> {
        let limit_ms = limit.as_millis() as u64;
        let calls = members.values().map(|address| self.call_within(limit_ms, address, Request::Status));
        let answers = futures_util::future::join_all(calls).await.into_iter().zip(members.keys());
        answers.filter_map(|(answer, id)| answer.ok().filter(|status| status.id == *id)).collect()
    }

    /// Asks a member to start an election.
    pub(super) async fn campaign(&self, address: &str, member: u64) -> Result<(), String> {
        self.call_within(STATUS_TIMEOUT_MS, address, |reply| Request::Campaign(member, reply)).await
    }

    /// Tells a coordinator that the group has removed a member.
    pub(super) async fn dismiss(&self, address: &str, member: u64) -> Result<(), String> {
        self.call_within(STATUS_TIMEOUT_MS, address, |reply| Request::Dismiss(member, reply)).await
    }

    /// Sends a program chunk. Returns whether the peer has the complete program.
    pub(crate) async fn store_program(
        &self,
        address: &str,
        from: u64,
        digest: ProgramDigest,
        offset: u64,
        data: Vec<u8>,
        is_last: bool,
    ) -> Result<bool, String> {
        let part = ProgramPart { from, digest, offset, data, is_last };
        self.call_in_time(address, |reply| Request::StoreProgram(part, reply)).await
    }

    /// Reads a program chunk and the program's size.
    pub(crate) async fn read_program(
        &self,
        address: &str,
        digest: ProgramDigest,
        offset: u64,
        length: u32,
    ) -> Result<(Vec<u8>, u64), String> {
        self.call_in_time(address, |reply| Request::ReadProgram { digest, offset, length, reply }).await
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Caller;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> Caller {
        Caller { target, address: node.addr.clone(), network: self.clone(), sent: None }
    }
}

/// Calls one member.
#[derive(Debug)]
pub struct Caller {
    target: u64,
    address: String,
    network: Network,
    sent: Option<Sent>,
}

/// An in-flight append. openraft times out after one heartbeat interval, regardless of size, and resends from
/// the start. A resend of the same entries waits for the original's response.
#[derive(Debug)]
struct Sent {
    vote: Vote,
    previous: Option<LogId>,
    last: LogId,
    answer: oneshot::Receiver<Result<AppendEntriesResponse<u64>, CallError>>,
}

impl Caller {
    async fn append(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
    ) -> Result<AppendEntriesResponse<u64>, CallError> {
        let to = self.target;
        let Some(last) = rpc.entries.last().map(|entry| entry.log_id) else {
            return self.network.call(&self.address, |reply| Request::Append(to, Box::new(rpc), reply)).await;
        };
        let (vote, previous) = (rpc.vote, rpc.prev_log_id);
        let is_same = |sent: &Sent| sent.vote == vote && sent.previous == previous && sent.last == last;
        if !self.sent.as_ref().is_some_and(is_same) {
            let answer =
                self.network.begin(&self.address, |reply| Request::Append(to, Box::new(rpc), reply)).await?;
            self.sent = Some(Sent { vote, previous, last, answer });
        }
        let outcome = match &mut self.sent {
            Some(sent) => (&mut sent.answer).await,
            None => unreachable!("just set"),
        };
        self.sent = None;
        outcome.map_err(|_| Network::ended(&self.address))?
    }

    fn error<E: std::error::Error>(error: CallError) -> RPCError<u64, BasicNode, RaftError<u64, E>> {
        RPCError::Unreachable(Unreachable::new(&error))
    }
}

impl RaftNetwork<Types> for Caller {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RPCError<u64, BasicNode, RaftError<u64>>> {
        self.append(rpc).await.map_err(Self::error)
    }

    async fn install_snapshot(
        &mut self,
        rpc: InstallSnapshotRequest<Types>,
        _option: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, RPCError<u64, BasicNode, RaftError<u64, InstallSnapshotError>>>
    {
        let got = SnapshotSegmentId { id: rpc.meta.snapshot_id.clone(), offset: rpc.offset };
        let to = self.target;
        match self.network.call(&self.address, |reply| Request::Snapshot(to, Box::new(rpc), reply)).await {
            Ok(Some(answer)) => Ok(answer),
            Ok(None) => {
                let expect = SnapshotSegmentId { id: got.id.clone(), offset: 0 };
                let mismatch = InstallSnapshotError::SnapshotMismatch(SnapshotMismatch { expect, got });
                Err(RPCError::RemoteError(RemoteError::new(self.target, RaftError::APIError(mismatch))))
            }
            Err(error) => Err(Self::error(error)),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        _option: RPCOption,
    ) -> Result<VoteResponse<u64>, RPCError<u64, BasicNode, RaftError<u64>>> {
        let to = self.target;
        match self.network.call(&self.address, |reply| Request::Vote(to, Box::new(rpc), reply)).await {
            Ok(Some(answer)) => Ok(answer),
            Ok(None) => {
                self.network.dismissal.note();
                let reason = "the group has removed this coordinator".to_string();
                Err(Self::error(CallError { address: self.address.clone(), reason }))
            }
            Err(error) => Err(Self::error(error)),
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(Duration::from_millis(RETRY_MS)))
    }
}

#[cfg(test)]
mod tests {
    use openraft::{CommittedLeaderId, EntryPayload};

    use super::super::types::Entry;
    use super::*;

    fn entries(last: u64) -> AppendEntriesRequest<Types> {
        let log_id = |index| LogId::new(CommittedLeaderId::new(3, 1), index);
        let entry = |index| Entry { log_id: log_id(index), payload: EntryPayload::Blank };
        AppendEntriesRequest {
            vote: Vote::new_committed(3, 1),
            prev_log_id: None,
            entries: (0..=last).map(entry).collect(),
            leader_commit: None,
        }
    }

    #[tokio::test]
    async fn entries_that_were_given_up_are_not_sent_again_while_they_are_on_their_way() {
        let (mut network, mut calls) = Network::new(Arc::default());
        let mut caller = network.new_client(2, &BasicNode::new("there:1")).await;
        let short = Duration::from_millis(1);
        for _ in 0..3 {
            assert!(timeout(short, caller.append(entries(5))).await.is_err());
        }
        let first = calls.try_recv().unwrap();
        assert!(calls.try_recv().is_err());
        assert!(!first.request.is_abandoned());
        let Request::Append(2, _, reply) = first.request else { panic!("not an append") };
        reply.send(Ok(AppendEntriesResponse::Success)).unwrap();
        assert!(matches!(caller.append(entries(5)).await, Ok(AppendEntriesResponse::Success)));
        // Different entries are sent, and the call that they replace is abandoned.
        assert!(timeout(short, caller.append(entries(5))).await.is_err());
        let second = calls.try_recv().unwrap();
        assert!(timeout(short, caller.append(entries(6))).await.is_err());
        assert!(calls.try_recv().is_ok());
        assert!(second.request.is_abandoned());
    }
}
