//! A host with a real coordinator: Raft, the log's store, the service, scaling and the control port.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flott_coordinator::journal::raft::{
    Group, JournalError, PeerOptions, RaftJournal, RaftOptions, dial_peers,
};
use flott_coordinator::live::Silent;
use flott_coordinator::machine::ClusterState;
use flott_coordinator::rpc::{self, ReadProgram, RpcLink, RpcOptions};
use flott_coordinator::scaling::Driver;
use flott_coordinator::{Coordinator, CoordinatorOptions, Handle};
use flott_schema::answer::FilePart;
use flott_schema::job::ProgramDigest;
use flott_schema::security::Token;
use futures_util::future::BoxFuture;
use tokio::task::spawn_local;

use crate::disk::MemoryDisk;
use crate::invariants::Seen;
use crate::process::Process;
use crate::storage::DelayedStorage;
use crate::world::{COORDINATORS, World, coordinator_address};
use crate::{chance, trace};

/// Short, so that partitions outlast it.
const HEARTBEAT_TIMEOUT_MS: u64 = 6_000;
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// How far the wall clock of each host is ahead.
pub static SKEWS_MS: [AtomicU64; COORDINATORS] = [const { AtomicU64::new(0) }; COORDINATORS];
const CLOCKS: [fn() -> u64; COORDINATORS] = [clock::<0>, clock::<1>, clock::<2>, clock::<3>, clock::<4>];

fn clock<const HOST: usize>() -> u64 {
    1_800_000_000_000 + trace::elapsed_ms() + SKEWS_MS[HOST].load(Ordering::Relaxed)
}

pub struct CoordinatorHost {
    pub index: usize,
    pub address: String,
    pub disk: RefCell<MemoryDisk>,
    pub process: RefCell<Option<Process>>,
    pub service: RefCell<Option<(Handle, Group)>>,
    joins: Cell<bool>,
    world: Rc<World>,
}

impl CoordinatorHost {
    pub fn new(world: &Rc<World>, index: usize) -> Rc<Self> {
        Rc::new(CoordinatorHost {
            index,
            address: coordinator_address(index),
            disk: RefCell::default(),
            process: RefCell::default(),
            service: RefCell::default(),
            joins: Cell::new(index >= world.founders),
            world: world.clone(),
        })
    }

    /// A loss of power.
    pub fn crash(&self) {
        drop((self.process.take(), self.service.take()));
        self.disk.replace_with(|disk| disk.after_crash());
    }

    /// Does nothing if the process lives.
    pub fn start(self: &Rc<Self>) {
        if !self.process.borrow().as_ref().is_some_and(Process::lives) {
            self.crash();
            self.process.replace(Some(Process::start(&self.address, self.clone().main())));
        }
    }

    async fn main(self: Rc<Self>) {
        let options = RaftOptions {
            disk: Some(Arc::new(self.disk.borrow().clone())),
            members: (0..self.world.founders)
                .filter(|_| !self.joins.get())
                .map(coordinator_address)
                .collect(),
            is_joining: self.joins.get(),
            snapshot_log_entries: *chance::one_of(&[15, 10_000]),
            ..RaftOptions::new(&self.address, &self.address)
        };
        let peers = PeerOptions {
            token: Token::none(),
            tls: None,
            rest_address: Arc::new(OnceLock::from(self.address.clone())),
            connect_timeout_ms: 1_000,
            silence_max_ms: 4 * options.election_timeout_ms,
        };
        let network = dial_peers(peers, self.world.network.dialer(&self.address));
        let (journal, member) = match RaftJournal::start(options, network).await {
            Ok(started) => started,
            Err(JournalError::Removed { .. }) => {
                trace::note(format!("{} was removed, and gets an empty disk", self.address));
                self.disk.take();
                return self.joins.set(true);
            }
            Err(_) if self.disk.borrow().contents().refuses_syncs => return,
            Err(error) => panic!("{} does not start: {error}", self.address),
        };
        let group = member.group().clone();
        group.set_address(self.address.clone());
        let now_ms = CLOCKS[self.index];
        let port = RpcOptions {
            heartbeat_timeout_ms: HEARTBEAT_TIMEOUT_MS,
            coordinators: Some(journal.roster()),
            now_ms,
            ..RpcOptions::default()
        };
        let service = CoordinatorOptions {
            worker_return_ms: HEARTBEAT_TIMEOUT_MS,
            checkpoint_directory: self.world.storage.display().to_string(),
            storage_executor: Some(Arc::new(DelayedStorage::start())),
            now_ms,
            ..CoordinatorOptions::default()
        };
        let link = RpcLink::new();
        let (coordinator, handle) = Coordinator::with_journal(service, link.clone(), journal);
        let parts = rpc::Parts {
            handle: handle.clone(),
            link,
            programs: Arc::new(NoPrograms),
            peer: Some(Box::new(move || member.peer())),
        };
        spawn_local(rpc::serve_connections(port, parts, self.world.network.listen(&self.address)));
        self.service.replace(Some((handle.clone(), group.clone())));
        spawn_local(self.clone().observe(handle.clone()));
        spawn_local(
            Driver { handle, stats: Arc::new(Silent), group, configuration: Vec::new(), launcher: None }
                .run(),
        );
        coordinator.run().await;
        self.service.take();
        trace::note(format!("{} has ended", self.address));
    }

    /// Shows the state to the invariants while this coordinator leads.
    async fn observe(self: Rc<Self>, handle: Handle) {
        let mut roles = handle.watch_role();
        while let Ok(Some(term)) = roles.wait_for(|role| role.term().is_some()).await.map(|role| role.term())
        {
            self.world.see(Seen::Elected { host: &self.address, term });
            let asked_ms = trace::elapsed_ms();
            // No time passes during the read, unless the process is frozen meanwhile.
            if let Ok(state) = handle.read("state", ClusterState::clone).await
                && (handle.role().term(), trace::elapsed_ms()) == (Some(term), asked_ms)
            {
                self.world.see(Seen::State { term, state: &state });
            }
            if let Ok(Err(_)) = tokio::time::timeout(LOOK_INTERVAL, roles.changed()).await {
                return;
            }
        }
    }
}

struct NoPrograms;

impl ReadProgram for NoPrograms {
    fn read(&self, digest: ProgramDigest, _: u64, _: u32) -> flott_schema::Result<FilePart> {
        Err(flott_schema::Error::internal(format!("no simulated worker needs the program {digest}")))
    }

    fn is_here(&self, _: ProgramDigest) -> bool {
        true
    }

    fn fetch(&self, _: ProgramDigest) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}
