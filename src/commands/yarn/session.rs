//! `flott yarn-session`: a cluster on YARN for many jobs. `scripts/yarn-session.sh` calls it.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;

use super::deploy::{Deployed, Hadoop, Plan, why};
use super::interrupt::Interrupt;
use crate::client::{Addresses, Client};
use crate::commands::{known, process};
use crate::schema::config::{Configuration, MemorySize, options};
use crate::{Error, ErrorKind, Result};

/// Default application name.
const NAME: &str = "Flott session cluster";
/// Default worker memory.
const WORKER_MEMORY: MemorySize = MemorySize::from_mebibytes(2_048);
/// Poll interval for the session's state.
const INTERVAL: Duration = Duration::from_millis(500);
/// Time allowed for a graceful shutdown before YARN kills the session.
const END_MAX: Duration = Duration::from_secs(15);

/// Starts a cluster on Hadoop YARN, for any number of jobs, and prints its address.
///
/// HADOOP_CONF_DIR names Hadoop's configuration directory. Without -d the command stays attached, and stops
/// the cluster on Ctrl-C. The flags match Flink's yarn-session.sh.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// Minimum number of workers; more start when jobs need slots, and stop when idle
    #[arg(short = 'n', long = "container", value_name = "N")]
    workers: Option<u32>,

    /// Slots per worker
    #[arg(short = 's', long, value_name = "N")]
    slots: Option<u32>,

    /// -jm: memory of the coordinator's container, such as 1g; a bare number means megabytes [default: 1g]
    #[arg(long = "jobManagerMemory", value_name = "MEMORY", value_parser = memory)]
    coordinator_memory: Option<MemorySize>,

    /// -tm: memory of a worker's container [default: 2g]
    #[arg(long = "taskManagerMemory", value_name = "MEMORY", value_parser = memory)]
    worker_memory: Option<MemorySize>,

    /// -qu: the queue
    #[arg(long, value_name = "QUEUE")]
    queue: Option<String>,

    /// -nm: name of the application
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    /// -at: type of the application, as YARN shows it
    #[arg(long = "applicationType", value_name = "TYPE")]
    kind: Option<String>,

    /// -nl: label of the nodes to run on
    #[arg(long = "nodeLabel", value_name = "LABEL")]
    node_label: Option<String>,

    /// Detaches: the cluster runs until it is stopped
    #[arg(short, long)]
    detached: bool,

    /// -id: attaches to a running session instead of starting one
    #[arg(long = "applicationId", value_name = "ID")]
    application: Option<String>,

    /// Shows the YARN cluster's resources, and starts nothing
    #[arg(short, long)]
    query: bool,

    /// Sets a configuration key of the cluster; may be given several times (conf/flott.yaml lists the keys)
    #[arg(short = 'D', value_name = "KEY=VALUE")]
    properties: Vec<String>,

    /// The configuration file
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,

    /// -st: obsolete, has no effect
    #[arg(long, hide = true)]
    streaming: bool,
}

const EXAMPLES: &str = "Examples:
  scripts/yarn-session.sh -n 4 -s 2 -jm 1g -tm 4g -qu default      until Ctrl-C
  scripts/yarn-session.sh -d -nm nightly -D worker.batch.size=4096
  scripts/yarn-session.sh -id application_1700000000000_0001       watches one that runs; Ctrl-C ends it
  scripts/yarn-session.sh -q";

/// Parses a memory size; the default unit is megabytes, as in Flink's script.
fn memory(text: &str) -> std::result::Result<MemorySize, String> {
    match text.trim().parse::<u64>() {
        Ok(megabytes) => Ok(MemorySize::from_mebibytes(megabytes)),
        Err(_) => text.parse(),
    }
}

impl Arguments {
    /// Starts a cluster, and waits for it to end unless detached.
    pub fn run(self) -> Result<ExitCode> {
        let configuration = self.configuration()?;
        let hadoop = Hadoop::of(&configuration)?;
        if self.query {
            return query(&hadoop);
        }
        let interrupt = Interrupt::listen()?;
        let deployed = match &self.application {
            Some(application) => attach(&hadoop, application)?,
            None => {
                let name = configuration.get(&options::YARN_NAME)?.unwrap_or_else(|| NAME.into());
                Plan { name, configuration: configuration.clone(), job: None }.deploy(&hadoop, &interrupt)?
            }
        };
        let Deployed { application, endpoint } = &deployed;
        println!("{}", endpoint.rest);
        eprintln!("{application} is running; its REST API is at {}", endpoint.rest);
        eprintln!("submit jobs with: flott run -m {} PROGRAM", endpoint.rest);
        if self.detached {
            eprintln!(
                "end it with: yarn application -kill {application}, or scripts/yarn-session.sh -id {application} and Ctrl-C"
            );
            return Ok(ExitCode::SUCCESS);
        }
        eprintln!("Ctrl-C ends it");
        stay(&hadoop, &deployed, &configuration, &interrupt)
    }

    /// The cluster configuration: flags override `-D`, which overrides the file.
    fn configuration(&self) -> Result<Configuration> {
        let mut configuration = process::layers(self.config.as_deref(), &self.properties)?;
        let mut flags = Configuration::new();
        if let Some(memory) = self.coordinator_memory {
            flags.set_option(&options::COORDINATOR_MEMORY, memory)?;
        }
        if self.worker_memory.is_some() || !configuration.is_set(&options::WORKER_MEMORY) {
            flags.set_option(&options::WORKER_MEMORY, self.worker_memory.unwrap_or(WORKER_MEMORY))?;
        }
        if let Some(slots) = self.slots {
            flags.set_option(&options::WORKER_SLOTS, slots)?;
        }
        if let Some(queue) = &self.queue {
            flags.set_option(&options::YARN_QUEUE, queue.clone())?;
        }
        if let Some(kind) = &self.kind {
            flags.set_option(&options::YARN_TYPE, kind.clone())?;
        }
        for (option, value) in
            [(&options::YARN_NAME, &self.name), (&options::YARN_NODE_LABEL, &self.node_label)]
        {
            if value.is_some() {
                flags.set_option(option, value.clone())?;
            }
        }
        configuration.overlay(flags);
        if let Some(workers) = self.workers {
            let slots = configuration.get(&options::WORKER_SLOTS)?;
            configuration.set_option(&options::SLOTS_MIN, workers.saturating_mul(slots))?;
        }
        Ok(configuration)
    }
}

/// The address of the session named by `yarn.application.id`.
pub fn find(configuration: &Configuration) -> Result<Addresses> {
    let application = configuration.get(&options::YARN_APPLICATION_ID)?;
    let application = application.ok_or_else(|| {
        Error::configuration("--target yarn-session needs a session: use -D yarn.application.id=application_..., or specify its address with -m")
    })?;
    attach(&Hadoop::of(configuration)?, &application)?.endpoint.rest.parse()
}

/// Attaches to a running session.
fn attach(hadoop: &Hadoop, application: &str) -> Result<Deployed> {
    let report = hadoop.manager.report(application)?;
    let report = report.ok_or_else(|| {
        Error::configuration(format!(
            "YARN has no application {application}; `yarn application -list` shows them"
        ))
    })?;
    if report.has_ended() {
        return Err(Error::configuration(format!(
            "{application} has ended ({}): {}",
            report.state,
            why(&report)
        )));
    }
    let endpoint = hadoop.meeting(application)?.find()?;
    let endpoint = endpoint.ok_or_else(|| {
        Error::configuration(format!(
            "{application} ('{}') is not a Flott cluster, or its coordinator is not up yet",
            report.name
        ))
    })?;
    known::remember(&endpoint.rest, &endpoint.secret)?;
    Ok(Deployed { application: application.into(), endpoint })
}

fn query(hadoop: &Hadoop) -> Result<ExitCode> {
    let cluster = hadoop.manager.metrics()?;
    println!("nodes    {}", cluster.nodes);
    println!("memory   {} of {} MB free", cluster.available_mb, cluster.total_mb);
    println!("cores    {} of {} free", cluster.available_cores, cluster.total_cores);
    Ok(ExitCode::SUCCESS)
}

/// Waits until the session ends, by itself or by a signal.
fn stay(
    hadoop: &Hadoop,
    deployed: &Deployed,
    configuration: &Configuration,
    interrupt: &Interrupt,
) -> Result<ExitCode> {
    let Deployed { application, .. } = deployed;
    loop {
        if interrupt.has_come() {
            end(hadoop, deployed, configuration)?;
            eprintln!("{application} has ended");
            return Ok(ExitCode::SUCCESS);
        }
        // A failed query does not mean that the session has ended.
        if let Ok(Some(report)) = hadoop.manager.report(application)
            && report.has_ended()
        {
            tidy(hadoop, deployed);
            return match report.final_status.as_str() {
                "SUCCEEDED" => Ok(ExitCode::SUCCESS),
                _ => Err(Error::new(
                    ErrorKind::Resources,
                    format!("{application} has ended ({}): {}", report.state, why(&report)),
                )),
            };
        }
        std::thread::sleep(INTERVAL);
    }
}

/// Stops a cluster through its coordinator, or has YARN kill it if that fails.
pub(super) fn end(hadoop: &Hadoop, deployed: &Deployed, configuration: &Configuration) -> Result<()> {
    let client = client_of(deployed, configuration)?;
    let begun = Instant::now();
    let mut is_asked = client.delete("/cluster").is_ok();
    loop {
        let report = hadoop.manager.report(&deployed.application)?;
        if report.is_none_or(|report| report.has_ended()) {
            tidy(hadoop, deployed);
            return Ok(());
        }
        if !is_asked || begun.elapsed() > END_MAX {
            hadoop.manager.kill(&deployed.application)?;
            is_asked = true;
        }
        std::thread::sleep(INTERVAL / 5);
    }
}

pub(super) fn client_of(deployed: &Deployed, configuration: &Configuration) -> Result<Client> {
    let addresses: Addresses = deployed.endpoint.rest.parse()?;
    let mut own = Configuration::new();
    own.set_option(&options::SECURITY_TOKEN, Some(deployed.endpoint.secret.clone()))?;
    Client::new(addresses, &configuration.clone().overlaid_with(own))
}

/// Cleans up after an application has ended.
fn tidy(hadoop: &Hadoop, deployed: &Deployed) {
    known::forget(&deployed.endpoint.rest);
    if let Err(error) = hadoop.meeting(&deployed.application).and_then(|meeting| meeting.close()) {
        eprintln!("its folder in HDFS could not be deleted: {error}");
    }
}
