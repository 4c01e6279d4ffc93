//! Members in one process, each on a thread of its own, that talk over TCP.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::thread::JoinHandle;
use std::time::Duration;

use flott_schema::graph::JobGraph;
use flott_schema::ids::JobId;
use flott_schema::job::JobSpec;
use flott_schema::security::Token;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use super::super::{Group, JournalError, PeerOptions, RaftJournal, RaftOptions, connect_peers};
use crate::journal::Role;
use crate::link::InMemoryLink;
use crate::machine::tests::graph::streaming;
use crate::programs::Programs;
use crate::rpc::{self, RpcLink};
use crate::service::{Coordinator, CoordinatorError, CoordinatorOptions, Handle};

pub const DEADLINE: Duration = Duration::from_secs(30);

fn secret() -> Token {
    Token::new("a-secret-of-this-group").unwrap()
}

/// A running member.
pub struct Node {
    pub handle: Handle,
    pub link: InMemoryLink,
    pub programs: Programs,
    pub sync_count: Arc<AtomicU64>,
    pub group: Group,
    kill: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Node {
    /// Starts a member with the given service options.
    pub fn start(raft: RaftOptions, service: CoordinatorOptions) -> Result<Node, JournalError> {
        let (started, outcome) = std::sync::mpsc::sync_channel(1);
        let (kill, killed) = oneshot::channel();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async move {
                let peers = PeerOptions {
                    tls: None,
                    token: secret(),
                    rest_address: Arc::new(format!("rest-of-{}", raft.address).into()),
                    connect_timeout_ms: 1_000,
                    silence_max_ms: 2_000,
                };
                let network = connect_peers(peers).unwrap();
                let programs = raft.directory.join("programs");
                let address = raft.address.clone();
                let (journal, member) = match RaftJournal::start(raft, network.clone()).await {
                    Ok(started) => started,
                    Err(error) => return started.send(Err(error)).unwrap(),
                };
                let programs = Programs::open(programs, 1 << 30, journal.program_peers(&network)).unwrap();
                let sync_count = journal.sync_count();
                let link = InMemoryLink::new();
                let (service, handle) = Coordinator::with_journal(service, link.clone(), journal);
                let member = member.with_programs(programs.clone());
                let group = member.group().clone();
                group.set_address(address.clone());
                let port = rpc::start(
                    rpc::RpcOptions {
                        ports: vec![address.rsplit(':').next().unwrap().parse().unwrap()],
                        token: secret(),
                        ..rpc::RpcOptions::default()
                    },
                    rpc::Parts {
                        handle: handle.clone(),
                        link: RpcLink::new(),
                        programs: Arc::new(programs.clone()),
                        peer: Some(Box::new(move || member.peer())),
                    },
                )
                .unwrap();
                started.send(Ok((handle, link, programs, sync_count, group))).unwrap();
                tokio::select! {
                    () = service.run() => {}
                    _ = killed => {}
                }
                port.stop();
                port.ended().await;
            });
        });
        let (handle, link, programs, sync_count, group) = outcome.recv_timeout(DEADLINE).unwrap()?;
        Ok(Node { handle, link, programs, sync_count, group, kill: Some(kill), thread: Some(thread) })
    }

    /// Stops the node like a killed process: no notifications, no cleanup.
    pub async fn kill(mut self) {
        drop(self.kill.take());
        self.join().await;
    }

    /// Stops the node gracefully.
    pub async fn stop(mut self) {
        self.handle.stop().await.unwrap();
        self.join().await;
    }

    /// Waits until the node stops by itself.
    pub async fn ended(mut self) {
        self.join().await;
    }

    async fn join(&mut self) {
        let thread = self.thread.take().unwrap();
        let joined = tokio::task::spawn_blocking(move || thread.join());
        timeout(DEADLINE, joined).await.expect("it ends").unwrap().unwrap();
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.kill.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Waits until the role matches `wanted`.
pub async fn role_when(roles: &mut watch::Receiver<Role>, wanted: impl Fn(&Role) -> bool) -> Role {
    timeout(DEADLINE, roles.wait_for(|role| wanted(role))).await.expect("a role in time").unwrap().clone()
}

/// Waits until the node leads, and returns its term.
pub async fn leads(node: &Node) -> u64 {
    role_when(&mut node.handle.watch_role(), |role| role.term().is_some()).await.term().unwrap()
}

/// Waits until one of the nodes leads; its index and term.
pub async fn leader_of(nodes: &[&Node]) -> (usize, u64) {
    let waiting = nodes.iter().enumerate().map(|(index, node)| {
        Box::pin(async move {
            let term = leads(node).await;
            (index, term)
        })
    });
    futures_util::future::select_all(waiting).await.0
}

/// Submits a job to whichever node leads, and returns when it is committed.
pub async fn submit_to(nodes: &[&Node], job: u128) {
    let submitting = async {
        loop {
            let (leader, _) = leader_of(nodes).await;
            match nodes[leader].handle.submit(JobId(job), JobSpec::embedded(graph(1))).await {
                Ok(()) | Err(CoordinatorError::DuplicateJob(_)) => return,
                // The leader has changed meanwhile, and may have committed it nevertheless.
                Err(CoordinatorError::NotLeader { .. } | CoordinatorError::Timeout { .. }) => {}
                Err(error) => panic!("{error}"),
            }
        }
    };
    timeout(DEADLINE, submitting).await.expect("a leader takes the job");
}

/// Polls until `ask` returns true.
pub async fn eventually(what: &str, mut ask: impl AsyncFnMut() -> bool) {
    let asking = async {
        while !ask().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(DEADLINE, asking).await.unwrap_or_else(|_| panic!("{what}: not in time"));
}

/// Unused addresses.
pub fn free_addresses(count: usize) -> Vec<String> {
    (0..count).map(|_| flott_ports::address().to_string()).collect()
}

pub fn alone(directory: &Path) -> RaftOptions {
    RaftOptions::new(directory, free_addresses(1).remove(0))
}

pub fn graph(parallelism: u32) -> JobGraph {
    streaming("endless", &[("endless", parallelism)], &[])
}

/// Submits a job that waits for slots, and returns when it is committed.
pub async fn submit(node: &Node, job: u128) {
    node.handle.submit(JobId(job), JobSpec::embedded(graph(1))).await.unwrap();
}

pub async fn has_job(node: &Node, job: u128) -> bool {
    node.handle.status(JobId(job)).await.is_ok()
}
