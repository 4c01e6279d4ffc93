//! `flott cluster drain-worker`: moves all jobs off a worker.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};

use crate::client::ClientError;
use crate::client::views::{WorkerView, Workers};
use crate::commands::connection::{Connection, length};
use crate::commands::operation::Wait;
use crate::{Error, Result};

/// Moves all jobs off a worker, without a restart, and waits until it can be stopped.
///
/// The worker takes no tasks until it is started again. One that was started on demand is replaced and stopped.
#[derive(Args)]
#[command(after_help = "Example:
  flott cluster drain-worker -m a:8081 10.0.0.7:41233-5f3a9c")]
pub struct Drain {
    #[command(flatten)]
    connection: Connection,

    /// Its name, or a prefix of it, as shown by `flott cluster status`
    worker: String,

    /// Drains it although its jobs have no slots to move to yet
    #[arg(long)]
    force: bool,

    /// Does not wait for the jobs to move
    #[arg(long)]
    no_wait: bool,

    /// How long to wait; the drain continues after a timeout
    #[arg(long, value_name = "DURATION", default_value = "15 min", value_parser = length)]
    timeout: Duration,
}

impl Drain {
    /// Drains the worker.
    pub fn run(self) -> Result<ExitCode> {
        let client = self.connection.client()?;
        let list = || client.get::<Workers>("/taskmanagers").map(|workers| workers.taskmanagers);
        let name = find(&list().map_err(ClientError::into_error)?, &self.worker)?;
        let escape = |byte: u8| match byte.is_ascii_alphanumeric() || b"-.:".contains(&byte) {
            true => char::from(byte).to_string(),
            false => format!("%{byte:02X}"),
        };
        let path = format!("/taskmanagers/{}/drain", name.bytes().map(escape).collect::<String>());
        let ask = || {
            client
                .post_json::<Value>(&path, &json!({ "force": self.force }).to_string())
                .map(|it| it["drained"] == true)
        };
        let mut is_drained = ask().map_err(ClientError::into_error)?;
        let wait = Wait::begin(format!("the drain of worker {name}"), self.timeout);
        while !is_drained && !self.no_wait {
            wait.step(&wait.prefetch(&client, None).unwrap_or_default())?;
            // Each request to drain is a line of the audit log, so the list is polled.
            let found = list().and_then(|workers| match workers.iter().find(|worker| worker.id == name) {
                Some(worker) if worker.free_slots < worker.slots_number => Ok(false),
                _ => ask(),
            });
            is_drained = match found {
                Ok(is_drained) => is_drained,
                Err(error) if error.is_not_found() => true,
                Err(error) if wait.goes_on_after(&error) => false,
                Err(error) => return Err(error.into_error()),
            };
        }
        drop(wait);
        println!("worker {name} is {}", if is_drained { "drained, and can be stopped" } else { "draining" });
        Ok(ExitCode::SUCCESS)
    }
}

fn find(workers: &[WorkerView], text: &str) -> Result<String> {
    let names = workers.iter().map(|worker| worker.id.as_str());
    match names.filter(|name| !text.is_empty() && name.starts_with(text)).collect::<Vec<_>>()[..] {
        [name] => Ok(name.into()),
        [] => {
            Err(Error::bad_input(format!("there is no worker '{text}'; `flott cluster status` lists them")))
        }
        ref several if several.contains(&text) => Ok(text.into()),
        [one, other, ..] => {
            Err(Error::bad_input(format!("several workers begin with '{text}', such as {one} and {other}")))
        }
    }
}
