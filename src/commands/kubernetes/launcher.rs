//! Launches worker pods at the coordinator's request.

use std::path::Path;

use flott_kubernetes::access::Access;
use flott_kubernetes::keeper::{Former, Keeper, KeeperOptions, Report};
use flott_kubernetes::pod_template::{PodTemplate, Wanted};
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;

use crate::Result;
use crate::internal::coordinator::launch::{Ending, KnownWorker, LaunchReport, Launcher, WorkerRequest};
use crate::schema::config::{Configuration, options};

/// Capacity of the report queue; the keeper thread blocks when it is full.
const REPORTS_MAX: usize = 1_024;

/// Starts worker pods. Each coordinator in a group has a launcher, which adopts the others' pods.
#[derive(Debug)]
pub struct KubernetesLauncher {
    keeper: Keeper,
    reports: mpsc::Receiver<LaunchReport>,
    /// Cores per worker; `None` means one per slot.
    cores: Option<f64>,
    control_address: String,
}

impl KubernetesLauncher {
    /// Creates the launcher for the pod this process runs in.
    pub fn new(configuration: &Configuration) -> Result<Self> {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let folder = configuration.get(&options::KUBERNETES_ACCOUNT_DIR)?;
        let access =
            Access::of_pod(Path::new(&folder), configuration.get(&options::KUBERNETES_NAMESPACE)?, variable)?;
        let cluster = configuration.get(&options::KUBERNETES_CLUSTER_ID)?;
        let cores = configuration.get(&options::KUBERNETES_WORKER_CPU)?;
        let (sender, reports) = mpsc::channel(REPORTS_MAX);
        let pod_template = PodTemplate {
            cluster: cluster.clone(),
            part: "worker".into(),
            cpu_limit_factor: configuration.get(&options::KUBERNETES_WORKER_CPU_LIMIT)?,
            memory_limit_factor: configuration.get(&options::KUBERNETES_WORKER_MEMORY_LIMIT)?,
        };
        // A pod's host name is its own name, unless it shares the node's network.
        let own_pod = variable("POD_NAME").or_else(|| variable("HOSTNAME")).unwrap_or_default();
        let options = KeeperOptions { access, pod_template, template: format!("{cluster}-worker"), own_pod };
        // A coordinator that is shutting down no longer reads reports.
        let report = move |report| drop(sender.blocking_send(translated(report, &cluster)));
        Ok(KubernetesLauncher {
            keeper: Keeper::start(options, report)?,
            reports,
            cores: (cores > 0.0).then_some(cores),
            control_address: String::new(),
        })
    }

    fn wanted(&self, request: WorkerRequest) -> Wanted {
        let cores = self.cores.unwrap_or(f64::from(request.size.slots));
        let (host, port) = self.control_address.rsplit_once(':').unwrap_or((&self.control_address, "0"));
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let properties = [
            format!("worker.id={}", request.name),
            format!("coordinator.host={host}"),
            format!("coordinator.port={port}"),
        ];
        Wanted {
            cpu_milli: (cores * 1_000.0).ceil() as u64,
            memory_bytes: request.size.memory_bytes,
            arguments: properties.into_iter().flat_map(|pair| ["-D".to_string(), pair]).collect(),
            name: request.name,
        }
    }
}

fn translated(report: Report, cluster: &str) -> LaunchReport {
    match report {
        Report::Waiting { name, reason } => LaunchReport::Waiting { name, reason },
        Report::Started { name } => LaunchReport::Started { id: format!("pod {cluster}-{name}"), name },
        Report::Refused { name, reason } => LaunchReport::Refused { name, reason, for_good: true },
        Report::Lost { name, reason } => LaunchReport::Lost { name, reason },
    }
}

impl Launcher for KubernetesLauncher {
    fn name(&self) -> &'static str {
        "kubernetes"
    }

    fn serves_groups(&self) -> bool {
        true
    }

    fn lead(&mut self, control_address: &str, known: Vec<KnownWorker>) {
        self.control_address = control_address.into();
        let former = |known: KnownWorker| Former {
            has_started: known.id.is_some(),
            wanted: self.wanted(known.request),
        };
        self.keeper.lead(known.into_iter().map(former).collect());
    }

    fn follow(&mut self) {
        self.keeper.follow();
    }

    fn start(&mut self, workers: Vec<WorkerRequest>) {
        self.keeper.want(workers.into_iter().map(|request| self.wanted(request)).collect());
    }

    fn release(&mut self, name: &str) {
        self.keeper.drop_pod(name);
    }

    fn next(&mut self) -> BoxFuture<'_, LaunchReport> {
        let reports = &mut self.reports;
        Box::pin(async move {
            match reports.recv().await {
                Some(report) => report,
                // The thread has ended, and with it the coordinator.
                None => std::future::pending().await,
            }
        })
    }

    fn end(mut self: Box<Self>, ending: Ending) -> BoxFuture<'static, ()> {
        // The keeper must not wait for a reader.
        self.reports.close();
        Box::pin(async move {
            let end = move || match ending {
                Ending::Cluster => self.keeper.finish(),
                Ending::Coordinator => self.keeper.leave(),
            };
            let _ = tokio::task::spawn_blocking(end).await;
        })
    }
}
