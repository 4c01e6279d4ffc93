//! `flott cluster`: cluster administration.

mod drain;
mod group;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use serde::Deserialize;
use serde_json::json;

use super::certificates;
use super::connection::{Connection, length};
use super::table::{Table, bytes};
use super::token;
use crate::client::views::{Overview, WorkerView};
use crate::client::{Client, ClientError};
use crate::{Error, ErrorKind, Result};

/// Shows the cluster, changes its coordinators, and drains workers.
#[derive(Args)]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Status(Status),
    Certificates(certificates::Arguments),
    Token(token::Arguments),
    AddCoordinator(group::Add),
    RemoveCoordinator(group::Remove),
    DrainWorker(drain::Drain),
}

/// Shows coordinators, workers, slots and the number of jobs.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
struct Status {
    #[command(flatten)]
    connection: Connection,

    /// Waits until the cluster responds and has N workers
    #[arg(long, value_name = "N")]
    wait: Option<u32>,

    /// How long to wait
    #[arg(long, value_name = "DURATION", default_value = "30 s", value_parser = length, requires = "wait")]
    timeout: Duration,

    /// Prints JSON: the REST responses for /overview, /taskmanagers and /coordinators
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "Examples:
  flott cluster status -m localhost:8081
  flott cluster status --wait 2 --timeout '10 s'
  flott cluster status --json | jq '.overview[\"slots-available\"]'";

#[derive(Deserialize)]
struct Workers {
    taskmanagers: Vec<Worker>,
}

#[derive(Deserialize)]
struct Worker {
    #[serde(flatten)]
    worker: WorkerView,
    /// Older coordinators tell neither.
    version: Option<String>,
    #[serde(default)]
    draining: bool,
}

/// Poll interval while waiting for workers.
const INTERVAL: Duration = Duration::from_millis(20);

impl Arguments {
    /// Runs the subcommand.
    pub fn run(self) -> Result<ExitCode> {
        match self.command {
            Command::Status(status) => status.run(),
            Command::Certificates(arguments) => arguments.run(),
            Command::Token(arguments) => arguments.run(),
            Command::AddCoordinator(add) => add.run(),
            Command::RemoveCoordinator(remove) => remove.run(),
            Command::DrainWorker(drain) => drain.run(),
        }
    }
}

impl Status {
    fn run(self) -> Result<ExitCode> {
        let client = self.connection.client()?;
        if let Some(workers) = self.wait {
            wait(&client, workers, self.timeout)?;
        }
        if self.json {
            let get = |path: &str| client.get::<serde_json::Value>(path).map_err(ClientError::into_error);
            // Older coordinators lack this endpoint.
            let group = client.get::<serde_json::Value>("/coordinators").unwrap_or_default();
            let workers = get("/taskmanagers")?["taskmanagers"].take();
            println!(
                "{}",
                serde_json::to_string_pretty(
                    &json!({"overview": get("/overview")?, "taskmanagers": workers, "group": group})
                )?
            );
            return Ok(ExitCode::SUCCESS);
        }
        let group = group::described(&client);
        if group.without_leader {
            // Without a leader the other requests fail, and the group is what the user needs to see.
            print!("{}", group.text);
        }
        let overview: Overview = client.get("/overview").map_err(ClientError::into_error)?;
        let workers: Workers = client.get("/taskmanagers").map_err(ClientError::into_error)?;
        let shown = if group.without_leader { "" } else { &group.text };
        print!("{}{shown}", described(&client, &overview, &workers.taskmanagers));
        Ok(ExitCode::SUCCESS)
    }
}

fn wait(client: &Client, workers: u32, timeout: Duration) -> Result<()> {
    let deadline = Instant::now() + timeout;
    loop {
        let found = match client.get::<Overview>("/overview") {
            Ok(overview) if overview.taskmanagers >= workers => return Ok(()),
            Ok(overview) => format!("{} of {workers} workers are registered", overview.taskmanagers),
            Err(error) if error.is_transient() => error.to_string(),
            Err(error) => return Err(error.into_error()),
        };
        if Instant::now() >= deadline {
            return Err(Error::new(
                ErrorKind::Resources,
                format!("the cluster is not ready after {timeout:?}: {found}"),
            ));
        }
        std::thread::sleep(INTERVAL);
    }
}

fn described(client: &Client, overview: &Overview, workers: &[Worker]) -> String {
    let mut text = format!("cluster at {}", client.addresses());
    if !overview.flott_version.is_empty() {
        text.push_str(&format!(" (version {})", overview.flott_version));
    }
    text.push_str(&format!(
        "\n  workers   {}\n  slots     {} of {} free\n  jobs      {} running, {} finished, {} cancelled, {} failed\n",
        overview.taskmanagers,
        overview.slots_available,
        overview.slots_total,
        overview.jobs_running,
        overview.jobs_finished,
        overview.jobs_cancelled,
        overview.jobs_failed
    ));
    if let Some(wanted) = &overview.workers_on_demand {
        text.push_str(&format!("  wanted    {wanted}\n"));
    }
    if workers.is_empty() {
        return text;
    }
    let mut table = Table::new(
        &["worker", "address", "data port", "slots free", "cores", "memory free", "version", "state"],
        &[2, 3, 4, 5],
    );
    for Worker { worker, version, draining } in workers {
        let state = match draining {
            false => "active",
            true if worker.free_slots < worker.slots_number => "draining",
            true => "drained",
        };
        table.row([
            worker.id.clone(),
            worker.path.clone(),
            worker.data_port.to_string(),
            format!("{} of {}", worker.free_slots, worker.slots_number),
            worker.hardware.cpu_cores.to_string(),
            bytes(worker.hardware.free_memory),
            version.clone().unwrap_or_else(|| "-".into()),
            state.into(),
        ]);
    }
    format!("{text}\n{table}")
}
