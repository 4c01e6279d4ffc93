//! The coordinator's additional duties as YARN application master.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flott_yarn::master::{Ended, Master, MasterOptions, Verdict};
use tokio::sync::Notify;

use super::application::run_job;
use super::container::Container;
use super::launcher::{Shared, YarnLauncher};
use super::meeting::CoordinatorEndpoint;
use crate::internal::coordinator::launch::Launcher;
use crate::internal::coordinator::rest::DIRECT_PATH;
use crate::schema::config::{Configuration, options};
use crate::schema::security::Token;
use crate::{Error, ErrorCode, Result};

/// How long the ResourceManager may be unreachable before the coordinator exits; like Hadoop's
/// `yarn.resourcemanager.connect.max-wait.ms`.
const SILENCE_MAX: Duration = Duration::from_secs(15 * 60);
/// How long a restarted coordinator waits for HDFS. By default, YARN gives it ten minutes to register.
const OUTAGE_MAX: Duration = Duration::from_secs(9 * 60);
/// Delay between attempts to read or publish the coordinator's address in HDFS.
const HDFS_PAUSE: Duration = Duration::from_secs(2);

/// The application master in this process.
pub struct ApplicationMaster {
    container: Container,
    shared: Shared,
    launcher: Option<YarnLauncher>,
    /// Notified when YARN dismisses this master.
    cast: Arc<Notify>,
}

impl ApplicationMaster {
    /// Prepares the master, before the coordinator starts.
    pub fn prepare(container: Container, configuration: &Configuration) -> Result<Self> {
        tracing::info!(
            application = container.handed.application,
            container = container.id,
            "application master"
        );
        if container.is_restart() {
            drop_old_data(&container, predecessor(&container)?, configuration)?;
        }
        let (launcher, shared) = YarnLauncher::new(configuration)?;
        Ok(ApplicationMaster { container, shared, launcher: Some(launcher), cast: Arc::default() })
    }

    /// Takes the worker launcher; `None` after the first call.
    pub fn launcher(&mut self) -> Option<Box<dyn Launcher>> {
        self.launcher.take().map(|launcher| Box::new(launcher) as Box<dyn Launcher>)
    }

    /// Once the coordinator is serving, registers with YARN and announces it to workers and clients. `end`
    /// shuts down the cluster.
    pub fn begin(
        &self,
        configuration: &Configuration,
        control: SocketAddr,
        rest: SocketAddr,
        scheme: &str,
        token: &Token,
        end: Arc<dyn Fn() + Send + Sync>,
    ) -> Result<()> {
        let host = &self.container.host;
        let rest_port = rest.port();
        let [control, rest] = [control, rest].map(|address| format!("{host}:{}", address.port()));
        let prefix = configuration.get(&options::REST_URL_PREFIX)?;
        let tracking_url = format!("{scheme}://{rest}{prefix}{DIRECT_PATH}");
        // Clients default to http.
        let rest = if scheme == "http" { rest } else { format!("{scheme}://{rest}") };
        let interval = configuration.get(&options::YARN_HEARTBEAT_INTERVAL)?;
        let request_interval = configuration.get(&options::YARN_REQUEST_INTERVAL)?;
        let label = configuration.get(&options::YARN_WORKER_NODE_LABEL)?;
        let options = MasterOptions {
            managers: self.container.handed.managers.clone(),
            token: self.container.master_token()?.clone(),
            host: host.clone(),
            port: rest_port,
            tracking_url,
            request_interval: Duration::from_millis(request_interval.into()),
            heartbeat_interval: Duration::from_secs(interval.into()),
            silence_max: SILENCE_MAX,
            node_label: label,
            launch: Arc::new(self.shared.launch(&self.container)),
        };
        let cast = self.cast.clone();
        let ended = move |end| {
            if matches!(end, Ended::Cast(_)) {
                cast.notify_one();
            }
        };
        self.shared.set_master(Master::start(options, self.shared.reporter(), ended)?);
        let endpoint = CoordinatorEndpoint {
            node: self.container.node.clone(),
            control,
            rest: rest.clone(),
            secret: token.reveal().into(),
        };
        let meeting = self.container.meeting()?;
        let announce = move || {
            while let Err(error) = meeting.announce(&endpoint) {
                tracing::warn!(%error, "workers and clients cannot be told where this coordinator is");
                std::thread::sleep(HDFS_PAUSE);
            }
        };
        spawn("flott-announce", announce)?;
        if let Some(job) = self.container.handed.job.clone() {
            let (shared, configuration) = (self.shared.clone(), self.container.handed.configuration.clone());
            shared.set_verdict(Verdict {
                succeeded: false,
                diagnostics: "the cluster was ended before its program".into(),
            });
            let run = move || {
                let verdict = run_job(&job, &rest, &configuration)
                    .unwrap_or_else(|error| Verdict { succeeded: false, diagnostics: error.to_string() });
                tracing::info!(succeeded = verdict.succeeded, "{}", verdict.diagnostics);
                shared.set_verdict(verdict);
                end();
            };
            spawn("flott-job", run)?;
        }
        Ok(())
    }

    /// Waits until YARN dismisses this master: another attempt replaced it, or the application was killed.
    pub async fn cast(&self) {
        self.cast.notified().await;
    }

    /// Deletes the cluster's directory after shutdown.
    pub fn close(&self) {
        if let Err(error) = self.container.meeting().and_then(|meeting| meeting.close()) {
            tracing::warn!(%error, "the application's folder in HDFS could not be deleted");
        }
    }
}

fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> Result<()> {
    let started = std::thread::Builder::new().name(name.into()).spawn(body);
    started.map(drop).map_err(|error| Error::io(format!("the thread {name}"), error))
}

/// Looks up where the last coordinator ran, and waits out an outage of HDFS. YARN would count an exit as the second
/// failure in a row, and end the application.
fn predecessor(container: &Container) -> Result<Option<CoordinatorEndpoint>> {
    let (meeting, begun) = (container.meeting()?, Instant::now());
    loop {
        match meeting.find() {
            Err(error) if error.code() == ErrorCode::StorageUnavailable && begun.elapsed() < OUTAGE_MAX => {
                tracing::warn!(%error, "waiting for HDFS; the workers keep running");
                std::thread::sleep(HDFS_PAUSE);
            }
            found => return found,
        }
    }
}

/// An earlier coordinator of this application may have left data on this host. The data is usable only if no
/// coordinator on another host has led since.
fn drop_old_data(
    container: &Container,
    last: Option<CoordinatorEndpoint>,
    configuration: &Configuration,
) -> Result<()> {
    let Some(data) = configuration.get(&options::COORDINATOR_DATA_DIR)?.map(PathBuf::from) else {
        return Ok(());
    };
    if !data.exists() {
        return Ok(());
    }
    if last.is_some_and(|last| last.node == container.node) {
        tracing::info!("resuming the previous coordinator's jobs");
        return Ok(());
    }
    std::fs::remove_dir_all(&data).map_err(|error| Error::io(data.display(), error))
}
