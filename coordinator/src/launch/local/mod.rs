//! The local launcher: workers are processes on the coordinator's own host.
//!
//! * `process`: starting, rediscovering and stopping one process
//!
//! Workers get the coordinator's configuration through their environment, so that no secret appears in the
//! process list. They stop with the coordinator. If a coordinator with persistent data crashes, they keep
//! running, and the next one with the same data finds them by name.

mod process;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use flott_schema::config::{Configuration, options};
use flott_schema::error::{Error, Result};
use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use self::process::{Found, Start};
use super::{Ending, KnownWorker, LaunchReport, Launcher, WorkerRequest};

/// Capacity of the report queue; senders wait when it is full.
const REPORTS_MAX: usize = 256;
/// Timeout for stopping all workers with the coordinator; longer than one worker's kill timeout.
const END_MAX: Duration = Duration::from_secs(12);
/// Worker log folders kept, including those of running workers.
const FOLDERS_KEPT: usize = 100;

/// Starts workers on this host.
#[derive(Debug)]
pub struct LocalLauncher {
    /// The `flott` program.
    program: PathBuf,
    /// The configuration of the workers, as `key=value`.
    properties: Vec<String>,
    /// The parent of the workers' log folders.
    logs: PathBuf,
    /// Whether workers stop with this process, however it exits.
    bound: bool,
    control_address: String,
    workers: BTreeMap<String, Worker>,
    sender: mpsc::Sender<LaunchReport>,
    reports: mpsc::Receiver<LaunchReport>,
}

/// A worker that is being watched.
#[derive(Debug)]
struct Worker {
    release: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl LocalLauncher {
    /// A launcher whose workers inherit the coordinator's configuration. `program` is the `flott` command.
    pub fn new(configuration: &Configuration, program: PathBuf) -> Result<Self> {
        let logs = configuration.get(&options::LOG_DIR)?.unwrap_or_else(|| "log".into());
        let logs = std::path::absolute(&logs).map_err(|error| Error::io(&logs, error))?;
        let pairs = configuration.flattened().into_iter();
        let (sender, reports) = mpsc::channel(REPORTS_MAX);
        Ok(LocalLauncher {
            program,
            properties: pairs.map(|(key, value)| format!("{key}={value}")).collect(),
            logs,
            bound: !configuration.is_set(&options::COORDINATOR_DATA_DIR),
            control_address: String::new(),
            workers: BTreeMap::new(),
            sender,
            reports,
        })
    }

    /// Sends a report that is available immediately.
    fn say(&self, report: LaunchReport) {
        let sender = self.sender.clone();
        tokio::spawn(async move { drop(sender.send(report).await) });
    }

    fn launch(&mut self, name: String) {
        if self.workers.contains_key(&name) {
            return;
        }
        let start = Start {
            program: self.program.clone(),
            name: name.clone(),
            properties: self.properties.clone(),
            control_address: self.control_address.clone(),
            folder: self.logs.join(&name),
            bound: self.bound,
        };
        let (release, released) = watch::channel(false);
        let task = tokio::spawn(process::run(start, released, self.sender.clone()));
        self.workers.insert(name, Worker { release, task });
    }

    fn adopt(&mut self, name: String, found: Found) {
        let (release, released) = watch::channel(false);
        let task = tokio::spawn(process::watch(name.clone(), found, released, self.sender.clone()));
        self.workers.insert(name, Worker { release, task });
    }
}

impl Launcher for LocalLauncher {
    fn name(&self) -> &'static str {
        "local"
    }

    fn lead(&mut self, control_address: &str, known: Vec<KnownWorker>) {
        self.control_address = control_address.to_string();
        let mut found = process::find(&self.logs);
        for KnownWorker { request, id } in known {
            let name = request.name;
            match (found.remove(&name), id) {
                _ if self.workers.contains_key(&name) => {}
                (Some(process), _) => self.adopt(name, process),
                (None, None) => self.launch(name),
                (None, Some(id)) => {
                    self.say(LaunchReport::Lost { name, reason: format!("{id} is not there any more") });
                }
            }
        }
        // The remaining workers are orphans.
        for (name, process) in found {
            if !self.workers.contains_key(&name) {
                self.adopt(name.clone(), process);
            }
            self.release(&name);
        }
        process::remove_old_folders(&self.logs, FOLDERS_KEPT);
    }

    fn follow(&mut self) {}

    fn start(&mut self, workers: Vec<WorkerRequest>) {
        for worker in workers {
            self.launch(worker.name);
        }
    }

    fn release(&mut self, name: &str) {
        match self.workers.get(name) {
            Some(worker) => {
                worker.release.send_replace(true);
            }
            None => {
                self.say(LaunchReport::Lost { name: name.to_string(), reason: "it is not there".to_string() })
            }
        }
    }

    fn next(&mut self) -> BoxFuture<'_, LaunchReport> {
        Box::pin(async {
            let Some(report) = self.reports.recv().await else {
                // The launcher holds a sender itself.
                return std::future::pending().await;
            };
            if let LaunchReport::Lost { name, .. } | LaunchReport::Refused { name, .. } = &report {
                self.workers.remove(name);
            }
            report
        })
    }

    fn end(self: Box<Self>, _: Ending) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let LocalLauncher { workers, mut reports, .. } = *self;
            for worker in workers.values() {
                worker.release.send_replace(true);
            }
            let ended = async {
                for worker in workers.into_values() {
                    let mut task = worker.task;
                    // Drain the reports, so that no sender blocks.
                    loop {
                        tokio::select! {
                            _ = &mut task => break,
                            _ = reports.recv() => {}
                        }
                    }
                }
            };
            if timeout(END_MAX, ended).await.is_err() {
                tracing::warn!("workers on this host did not end in time");
            }
        })
    }
}

#[cfg(test)]
mod tests;
