//! A host with the real session of a worker, whose orders go to a model of its executors.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use flott_schema::answer::{FilePart, ProgramRun};
use flott_schema::job::ProgramRef;
use flott_schema::security::Token;
use flott_schema::stats::{LogFile, WorkerProfile, WorkerStats};
use flott_schema::{Error, Result};
use flott_worker::session::{self, SessionOptions, WorkerSide};
use futures_util::future::BoxFuture;
use tokio::sync::Notify;

use crate::chance;
use crate::executor::Executors;
use crate::process::Process;
use crate::world::{COORDINATORS, World, coordinator_address};

const SLOTS: u32 = 3;

pub struct WorkerHost {
    pub address: String,
    pub process: RefCell<Option<Process>>,
    pub executors: RefCell<Executors>,
    /// Makes a task fail.
    pub failure: Notify,
    names: RefCell<Vec<String>>,
    world: Rc<World>,
}

impl WorkerHost {
    pub fn new(world: &Rc<World>, index: usize) -> Rc<Self> {
        Rc::new(WorkerHost {
            address: format!("worker-{index}:1"),
            process: RefCell::default(),
            executors: RefCell::default(),
            failure: Notify::new(),
            names: RefCell::default(),
            world: world.clone(),
        })
    }

    pub fn crash(&self) {
        drop((self.process.take(), self.executors.take()));
    }

    /// Does nothing if the process lives.
    pub fn start(self: &Rc<Self>) {
        if !self.process.borrow().as_ref().is_some_and(Process::lives) {
            self.crash();
            self.process.replace(Some(Process::start(&self.address, self.clone().main())));
        }
    }

    async fn main(self: Rc<Self>) {
        let name = format!("{}-{}", self.address, self.names.borrow().len());
        // The host may have lost its disk.
        let replaces = if chance::one_in(3) { Vec::new() } else { self.names.borrow().clone() };
        self.names.borrow_mut().push(name.clone());
        let profile = WorkerProfile {
            name,
            data_address: self.address.clone(),
            slots: SLOTS,
            ..WorkerProfile::default()
        };
        let options = SessionOptions {
            replaces,
            dialer: Some(self.world.network.dialer(&self.address)),
            ..SessionOptions::new(
                (0..COORDINATORS).map(coordinator_address).collect(),
                Token::none(),
                profile,
            )
        };
        let (session, mut orders) = session::start_local(options, Arc::new(Mute));
        let mut ticks = tokio::time::interval(Duration::from_secs(5));
        loop {
            let reports = tokio::select! {
                order = orders.recv() => {
                    let Some(order) = order else { return };
                    tokio::time::sleep(chance::millis(if chance::one_in(30) { 1_500 } else { 30 })).await;
                    self.executors.borrow_mut().obey(&self.world, order.message)
                }
                _ = ticks.tick() => {
                    self.executors.borrow_mut().end_leases();
                    continue;
                }
                () = self.failure.notified() => self.executors.borrow_mut().fail_one(),
            };
            if session.report(reports).await.is_err() {
                return;
            }
        }
    }
}

/// A worker without statistics, logs or programs.
struct Mute;

impl WorkerSide for Mute {
    fn stats(&self) -> WorkerStats {
        WorkerStats::default()
    }

    fn list_logs(&self) -> Result<Vec<LogFile>> {
        Ok(Vec::new())
    }

    fn read_log(&self, name: &str, _: u64, _: u32) -> Result<FilePart> {
        Err(Error::bad_input(format!("there is no log {name}")))
    }

    fn run_program(&self, _: ProgramRef, _: String, _: bool) -> BoxFuture<'static, Result<ProgramRun>> {
        Box::pin(async { Err(Error::internal("a simulated worker runs no programs")) })
    }
}
