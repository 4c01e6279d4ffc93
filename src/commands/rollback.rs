//! `flott rollback`: goes back to the program that an upgrade has replaced.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use serde_json::Value;

use super::connection::{Connection, length};
use super::replacement::Replacement;
use crate::Result;
use crate::client::ClientError;
use crate::embedded::new_job_id;
use crate::schema::job::UpgradeOrder;

/// Replaces a job by the program or script that it has replaced in its last upgrade.
///
/// The former program gets today's state, so no output is repeated. If it refuses that state, today's program goes on,
/// and the command exits with 1. Either job has a new id.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,

    /// Starts from the state at the upgrade instead. All input since is processed again, so sinks without a key get its
    /// rows twice
    #[arg(long)]
    from_savepoint: bool,

    /// Drops state that the former program does not claim
    #[arg(long)]
    allow_non_restored_state: bool,

    /// How long the job may take to stop, and the former program to complete a checkpoint
    #[arg(long, value_name = "DURATION", default_value = "5 min", value_parser = length)]
    timeout: Duration,

    /// Prints the job that runs now, its state, and the snapshot, as JSON
    #[arg(long)]
    json: bool,

    /// The id of the upgraded job, or a prefix of it
    job: String,
}

const EXAMPLES: &str = "Examples:
  flott rollback 3f9a
  flott rollback --from-savepoint 3f9a";

const ADVICE: &str = "if the former program refuses today's state, add --from-savepoint, which repeats the output since \
                      the upgrade; or `flott upgrade` to the former script, which keeps what state it can";

impl Arguments {
    pub fn run(self) -> Result<ExitCode> {
        let client = self.connection.client()?;
        let (old, new) = (client.find_job(&self.job)?.jid, new_job_id().to_string());
        let order = UpgradeOrder {
            job_id: new.clone(),
            from_savepoint: self.from_savepoint,
            allow_non_restored_state: self.allow_non_restored_state,
            timeout_ms: u64::try_from(self.timeout.as_millis()).ok(),
            ..UpgradeOrder::default()
        };
        let order = serde_json::to_string(&order)?;
        client
            .post_json::<Value>(&format!("/jobs/{old}/rollback"), &order)
            .map_err(ClientError::into_error)?;
        let replacement =
            Replacement { client: &client, old: &old, new: &new, word: "rollback", as_json: self.json };
        replacement.follow(if self.from_savepoint { "" } else { ADVICE })
    }
}
