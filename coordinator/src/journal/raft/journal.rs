//! The replicated journal: passes the service's proposals to openraft and delivers committed events.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::pin::Pin;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Weak};
use std::time::Duration;

use flott_schema::control::TaskFailure;
use flott_schema::error::{Error, Result as SchemaResult};
use openraft::{BasicNode, RaftMetrics, ServerState};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

use super::disk::aside;
use super::election::{self, Contact};
use super::error::JournalError;
use super::group::Group;
use super::identity::{
    Beginning, Found, ask, check_successor, check_with_group, form, found, identify, invite, recover,
    wait_for_end,
};
use super::log_store::LogStore;
use super::network::Network;
use super::options::RaftOptions;
use super::server::{Member, RestAddresses};
use super::state_machine::{Order, StateMachine};
use super::store::Store;
use super::types::{MARK, Proposal, Raft};
use crate::journal::{Journal, LeaderAddresses, Notice, Role};
use crate::machine::Event;
use crate::machine::persist::encode_event;
use crate::programs::ProgramPeers;

/// Committed proposals queued for the service loop before openraft blocks.
const ORDERS_MAX: usize = 64;
/// The maximum log size of an event without strings or lists.
const SMALL_EVENT_BYTES: usize = 256;
/// How long the other coordinators must be unresponsive before a group recovers from its copy without them.
const LOST_AFTER: Duration = Duration::from_secs(10);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A member's journal, owned by the service loop.
pub struct RaftJournal {
    raft: Raft,
    id: u64,
    /// Identifies this process, even against earlier runs of the same member.
    proposer: u64,
    role: Role,
    /// The term whose mark was proposed.
    marked: Option<u64>,
    orders: mpsc::Receiver<Order>,
    /// Notices that wait for the service loop.
    early: VecDeque<Notice>,
    under_way: Option<PendingProposal>,
    metrics: watch::Receiver<RaftMetrics<u64, BasicNode>>,
    rest_addresses: RestAddresses,
    rest_changed: watch::Receiver<BTreeMap<u64, String>>,
    store: Weak<Store>,
    sync_count: Arc<AtomicU64>,
    closed: watch::Receiver<()>,
    options: RaftOptions,
    snapshot_asked: bool,
    is_broken: bool,
    /// Whether the group has removed this member.
    dismissed: watch::Receiver<bool>,
    /// The sync of that removal. It is kept here because [`Journal::next`] may be cancelled meanwhile.
    leaving: Option<oneshot::Receiver<std::io::Result<()>>>,
    roster: watch::Sender<BTreeMap<u64, String>>,
    group: Group,
    elections: tokio::task::AbortHandle,
}

impl Drop for RaftJournal {
    fn drop(&mut self) {
        self.elections.abort();
    }
}

/// An in-flight proposal.
struct PendingProposal {
    proposal: u64,
    /// Whether openraft accepted the proposal.
    taken: Pin<Box<oneshot::Receiver<bool>>>,
}

impl fmt::Debug for RaftJournal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftJournal").field("id", &self.id).field("role", &self.role).finish_non_exhaustive()
    }
}

impl RaftJournal {
    /// Opens the log and joins the group. The other members are called through `network`; their calls are answered by
    /// the [`Member`], which is to be served on the control port. Needs a tokio runtime, on which openraft's tasks run.
    pub async fn start(options: RaftOptions, network: Network) -> Result<(Self, Member), JournalError> {
        let config = options.config()?;
        let opened = options.clone();
        // All records are read and checked.
        let opening = move || {
            let (store, closed) = match &opened.disk {
                Some(disk) => Store::on(disk.clone(), &opened.directory)?,
                None => Store::open(&opened.directory)?,
            };
            let (id, beginning) = identify(&store, &opened)?;
            Ok::<_, JournalError>((store, closed, id, beginning))
        };
        let (store, closed, id, beginning) =
            aside(options.disk.as_ref().is_none_or(|disk| disk.blocks()), opening)
                .await
                .map_err(|error| JournalError::Raft(error.to_string()))??;
        check_with_group(&store, &network, id, &options).await?;
        let beginning = Self::from_copy(&store, &network, &options, id, beginning).await?;
        let (orders, mut waiting) = mpsc::channel(ORDERS_MAX);
        let (machine, state) = StateMachine::open(store.clone(), orders)?;
        let mut early = VecDeque::new();
        if let Some(state) = state {
            // No need to wait for the restore: it is the first notice.
            early.push_back(Notice::Restore(Box::new(state), oneshot::channel().0));
        }
        let (weak, sync_count) = (Arc::downgrade(&store), store.sync_count());
        let proposer = RandomState::new().hash_one(id);
        let raft = {
            let starting = Raft::new(id, config, network.clone(), LogStore::new(store), machine);
            let mut starting = std::pin::pin!(starting);
            // The committed part of the log is applied before openraft has started.
            loop {
                tokio::select! {
                    biased;
                    raft = &mut starting => break raft.map_err(|error| JournalError::Raft(error.to_string()))?,
                    Some(order) = waiting.recv() => early.push_back(replayed(order)),
                }
            }
        };
        let rest_addresses = RestAddresses::new();
        let group = Group::new(raft.clone(), network.clone(), (&options).into());
        let contact = Contact::new();
        let member = Member::new(raft.clone(), group.clone(), rest_addresses.clone(), contact.clone());
        let election_timeout = Duration::from_millis(options.election_timeout_ms);
        let elections =
            tokio::spawn(election::watch(raft.clone(), network.clone(), contact, election_timeout))
                .abort_handle();
        let mut journal = RaftJournal {
            id,
            proposer,
            role: Role::Follower { leader: None },
            marked: None,
            orders: waiting,
            early,
            under_way: None,
            metrics: raft.metrics(),
            rest_changed: rest_addresses.watch(),
            rest_addresses,
            store: weak,
            sync_count,
            closed,
            options,
            snapshot_asked: false,
            is_broken: false,
            dismissed: network.dismissal().watch(),
            leaving: None,
            roster: watch::Sender::default(),
            group,
            elections,
            raft,
        };
        journal.begin(beginning, network).await?;
        journal.note_members();
        Ok((journal, member))
    }

    /// A new coordinator recovers from a lost cluster's copy, if there is one. Of several founders, the first
    /// recovers and adds the others.
    async fn from_copy(
        store: &Arc<Store>,
        network: &Network,
        options: &RaftOptions,
        id: u64,
        beginning: Beginning,
    ) -> Result<Beginning, JournalError> {
        let Some(copies) = options.copies.clone() else { return Ok(beginning) };
        let (store, options) = (store.clone(), options.clone());
        let aside = |error: tokio::task::JoinError| JournalError::Raft(error.to_string());
        let recovered = match &beginning {
            Beginning::Back => {
                let checking = tokio::task::spawn_blocking(move || check_successor(&store, &options));
                return checking.await.map_err(aside)?.map(|()| beginning);
            }
            Beginning::Alone => Beginning::Back,
            Beginning::Founder(founders) => Beginning::Survivor(founders.clone()),
            Beginning::Survivor(_) | Beginning::Waiting => return Ok(beginning),
        };
        let looking = tokio::task::spawn_blocking(move || {
            let are_there = copies.are_there()?;
            Ok::<_, Error>((are_there, copies.leader()?))
        });
        let seen = looking.await.map_err(aside)?.map_err(|error| JournalError::Copy(error.to_string()))?;
        let (true, leader) = seen else { return Ok(beginning) };
        if let Beginning::Survivor(founders) = &recovered {
            let is_first = founders.first().is_some_and(|(first, _)| *first == id);
            if !is_first || ask(network, id, founders, LOST_AFTER).await != Found::Nobody {
                return Ok(Beginning::Waiting);
            }
        } else if let Some(leader) = leader {
            wait_for_end(network, leader).await?;
        }
        let recovering = tokio::task::spawn_blocking(move || recover(&store, id, &options));
        Ok(if recovering.await.map_err(aside)?? { recovered } else { beginning })
    }

    /// Joins this member's group, or forms one.
    async fn begin(&self, beginning: Beginning, network: Network) -> Result<(), JournalError> {
        let failed = |error: &dyn fmt::Display| JournalError::Raft(error.to_string());
        match beginning {
            Beginning::Back => {}
            Beginning::Alone => form(&self.raft, vec![(self.id, self.options.address.clone())]).await?,
            Beginning::Founder(founders) => {
                let patience = Duration::from_millis(2 * self.options.election_timeout_max_ms());
                tokio::spawn(found(self.raft.clone(), network, self.id, founders, patience));
            }
            Beginning::Survivor(founders) => {
                tokio::spawn(invite(self.group.clone(), self.id, founders));
            }
            Beginning::Waiting => tracing::warn!(
                address = self.options.address,
                "this coordinator is waiting to be added to a group: flott cluster add-coordinator"
            ),
        }
        let membership = self.raft.metrics().borrow().membership_config.clone();
        if membership.voter_ids().eq([self.id]) {
            // Nobody else can be the leader; no need to wait for one.
            self.raft.trigger().elect().await.map_err(|error| failed(&error))?;
        }
        Ok(())
    }

    /// Watches the voting members, by id.
    pub fn roster(&self) -> watch::Receiver<BTreeMap<u64, String>> {
        self.roster.subscribe()
    }

    /// Transfers programs to the other members, over the same network as openraft.
    pub fn program_peers(&self, network: &Network) -> ProgramPeers {
        ProgramPeers::new(self.id, network.clone(), self.roster())
    }

    fn note_members(&mut self) {
        let membership = self.metrics.borrow().membership_config.clone();
        let address = |id: u64| membership.membership().get_node(&id).map(|node| (id, node.addr.clone()));
        let members: BTreeMap<u64, String> = membership.voter_ids().filter_map(address).collect();
        self.roster.send_if_modified(|known| {
            let is_new = *known != members;
            *known = members;
            is_new
        });
    }

    /// Counts disk syncs.
    pub fn sync_count(&self) -> Arc<AtomicU64> {
        self.sync_count.clone()
    }

    /// A successor's entries can arrive before the metrics that show it. Applied by a leader, they would delete the files of
    /// checkpoints whose parts it has never seen.
    fn take_order(&mut self, order: Order) -> Option<Notice> {
        let is_deposed = self.role.term().is_some_and(|own| match order {
            Order::Apply { proposer, term, .. } => proposer != self.proposer || term != own,
            Order::Restore(..) => true,
            Order::Capture(_) => false,
        });
        let deposed = if is_deposed { self.change(Role::Follower { leader: None }) } else { None };
        let notice = self.notice_of(order);
        self.early.extend(deposed.into_iter().chain(notice));
        self.early.pop_front()
    }

    fn notice_of(&mut self, order: Order) -> Option<Notice> {
        match order {
            Order::Apply { proposer, number: MARK, term, .. } => {
                let leads = proposer == self.proposer && self.marked == Some(term);
                if leads {
                    let group = self.group.clone();
                    tokio::spawn(async move { group.settle().await });
                }
                // A second mark of the term changes nothing.
                if leads { self.change(Role::Leader { term }) } else { None }
            }
            Order::Apply { proposer, number, events, .. } => {
                self.cut_log();
                let proposal = (proposer == self.proposer).then_some(number);
                // openraft's confirmation may arrive after the next proposal.
                self.under_way.take_if(|under_way| proposal == Some(under_way.proposal));
                Some(Notice::Committed { proposal, events })
            }
            Order::Capture(reply) => Some(Notice::Capture(reply)),
            Order::Restore(state, done) => Some(Notice::Restore(state, done)),
        }
    }

    /// Asks for a snapshot when the log has become long.
    fn cut_log(&mut self) {
        let Some(store) = self.store.upgrade() else { return };
        let is_long = store.log_bytes() > self.options.snapshot_log_bytes;
        if std::mem::replace(&mut self.snapshot_asked, is_long) != is_long && is_long {
            let raft = self.raft.clone();
            tokio::spawn(async move { raft.trigger().snapshot().await });
        }
    }

    /// Derives the role from openraft's metrics.
    fn look(&mut self) -> Option<Notice> {
        let metrics = self.metrics.borrow_and_update().clone();
        self.note_members();
        if let Err(fatal) = &metrics.running_state {
            self.is_broken = true;
            return Some(Notice::Broken(fatal.to_string()));
        }
        let is_heard = metrics
            .millis_since_quorum_ack
            .is_none_or(|silence| silence <= 2 * self.options.election_timeout_max_ms());
        let leads =
            metrics.state == ServerState::Leader && metrics.current_leader == Some(self.id) && is_heard;
        if leads {
            return self.begin_term(metrics.current_term);
        }
        self.marked = None;
        let leader = metrics.current_leader.filter(|leader| *leader != self.id).map(|leader| {
            let node = metrics.membership_config.membership().get_node(&leader);
            LeaderAddresses {
                control: node.map(|node| node.addr.clone()).unwrap_or_default(),
                rest: self.rest_addresses.of(leader),
            }
        });
        self.change(Role::Follower { leader })
    }

    fn begin_term(&mut self, term: u64) -> Option<Notice> {
        if self.marked == Some(term) {
            return None;
        }
        self.marked = Some(term);
        let raft = self.raft.clone();
        let mark = Proposal { proposer: self.proposer, number: MARK, events: Vec::new() };
        // If the mark is rejected, another member leads, and the metrics will show it.
        tokio::spawn(async move { raft.client_write(mark).await.is_ok() });
        self.change(Role::Follower { leader: None })
    }

    /// Persists this member's removal, so that it cannot restart as a member.
    fn leave(&mut self) -> Option<Notice> {
        self.is_broken = true;
        self.leaving = self.store.upgrade().and_then(|store| store.save_removed(self.id).ok());
        match self.leaving {
            // A leader would wait for its proposals before it stops.
            Some(_) => self.change(Role::Follower { leader: None }),
            None => Some(Notice::Dismissed),
        }
    }

    fn change(&mut self, role: Role) -> Option<Notice> {
        (self.role != role).then(|| {
            if role.term().is_none() {
                // The service has abandoned the in-flight proposal, and may propose as soon as this member
                // leads again.
                self.under_way = None;
            }
            self.role = role.clone();
            Notice::Role(role)
        })
    }
}

/// Converts an order received before the service loop started.
fn replayed(order: Order) -> Notice {
    match order {
        Order::Apply { events, .. } => Notice::Committed { proposal: None, events },
        Order::Capture(reply) => Notice::Capture(reply),
        Order::Restore(state, done) => Notice::Restore(state, done),
    }
}

impl Journal for RaftJournal {
    fn role(&self) -> Role {
        self.role.clone()
    }

    fn size_of(&self, event: &Event) -> SchemaResult<usize> {
        Ok(match event {
            // These arrive by the thousand, and their layout is known.
            Event::TaskStateChanged { failure, .. } => {
                SMALL_EVENT_BYTES + failure.as_ref().map_or(0, TaskFailure::text_bytes)
            }
            Event::WorkerLost { .. }
            | Event::WorkerDraining { .. }
            | Event::CancelRequested { .. }
            | Event::RollbackRequested { .. }
            | Event::UpgradeDue { .. }
            | Event::SlotWaitExpired { .. }
            | Event::RestartDelayExpired { .. }
            | Event::CheckpointCompleted { .. }
            | Event::ClaimEnded { .. }
            | Event::ProgramRemoved { .. } => SMALL_EVENT_BYTES,
            Event::CheckpointFailed { reason, .. } => SMALL_EVENT_BYTES + reason.len(),
            Event::LastSnapshot { snapshot, .. } if snapshot.operators.is_empty() => SMALL_EVENT_BYTES,
            Event::WorkerRegistered { .. }
            | Event::WorkerReturned { .. }
            | Event::JobSubmitted { .. }
            | Event::UpgradeRequested { .. }
            | Event::CheckpointRequested { .. }
            | Event::LastSnapshot { .. }
            | Event::SavepointDisposed { .. }
            | Event::WorkersAsked { .. }
            | Event::BoundsSet { .. }
            | Event::ScalingDecided { .. }
            | Event::LaunchReported { .. }
            | Event::WorkerReleased { .. }
            | Event::ProgramStored { .. } => encode_event(event)?.len(),
        })
    }

    fn propose(&mut self, proposal: u64, events: Vec<Event>) -> Option<Vec<Event>> {
        debug_assert!(self.under_way.is_none() && proposal != MARK);
        let (tell, taken) = oneshot::channel();
        self.under_way = Some(PendingProposal { proposal, taken: Box::pin(taken) });
        let encoded: Result<Vec<_>, _> = events.iter().map(encode_event).collect();
        match encoded {
            Ok(events) => {
                let entry = Proposal { proposer: self.proposer, number: proposal, events };
                let (raft, group) = (self.raft.clone(), self.group.clone());
                tokio::spawn(async move {
                    let _writing = group.writes.read().await;
                    // The term may have ended meanwhile.
                    if tell.is_closed() {
                        return;
                    }
                    let taken = raft.client_write(entry).await;
                    if let Err(error) = &taken {
                        tracing::debug!(%error, proposal, "proposal not accepted");
                    }
                    let _ = tell.send(taken.is_ok());
                });
            }
            Err(error) => {
                tracing::error!(%error, "an event cannot be stored");
                let _ = tell.send(false);
            }
        }
        None
    }

    async fn next(&mut self) -> Notice {
        loop {
            if let Some(notice) = self.early.pop_front() {
                return notice;
            }
            if let Some(synced) = &mut self.leaving {
                let _ = synced.await;
                self.leaving = None;
                return Notice::Dismissed;
            }
            if self.is_broken {
                std::future::pending::<()>().await;
            }
            let taken = async {
                match &mut self.under_way {
                    Some(under_way) => under_way.taken.as_mut().await.unwrap_or(false),
                    None => std::future::pending().await,
                }
            };
            // Deliver applied events before their confirmation.
            let notice = tokio::select! {
                biased;
                Some(order) = self.orders.recv() => self.take_order(order),
                is_taken = taken => {
                    let proposal = self.under_way.take().map(|under_way| under_way.proposal);
                    proposal.filter(|_| !is_taken).map(|proposal| Notice::Refused { proposal })
                }
                changed = self.metrics.changed() => match changed {
                    Ok(()) => self.look(),
                    Err(_) => {
                        self.is_broken = true;
                        Some(Notice::Broken("openraft has ended".to_string()))
                    }
                },
                Ok(()) = self.rest_changed.changed() => self.look(),
                Ok(()) = self.dismissed.changed() => self.leave(),
            };
            if let Some(notice) = notice {
                return notice;
            }
        }
    }

    async fn close(&mut self) {
        self.elections.abort();
        // The state machine must not block on a stopped loop.
        self.orders.close();
        while self.orders.try_recv().is_ok() {}
        self.early.clear();
        let ending = async {
            let _ = self.raft.shutdown().await;
            // The channel closes once the database is closed.
            while self.closed.changed().await.is_ok() {}
        };
        if timeout(CLOSE_TIMEOUT, ending).await.is_err() {
            tracing::warn!("the log was not closed in time");
        }
    }
}
