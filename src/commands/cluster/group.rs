//! Shows and changes the coordinator group.

use std::process::ExitCode;

use clap::Args;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::Result;
use crate::client::views::CoordinatorView;
use crate::client::{Client, ClientError};
use crate::commands::connection::Connection;
use crate::commands::table::Table;

/// Adds a coordinator to the group while jobs run: it receives the state and all programs, then becomes a
/// voter.
///
/// Start it first, with its own data directory: flott coordinator --join. If it replaces a lost coordinator,
/// remove that one first.
#[derive(Args)]
#[command(after_help = "Example:
  flott cluster add-coordinator -m a:8081 b:6123")]
pub struct Add {
    #[command(flatten)]
    connection: Connection,

    /// Its control address (coordinator.port), as reachable from the other coordinators
    #[arg(value_name = "HOST:PORT")]
    address: String,
}

/// Permanently removes a coordinator from the group, running or not. A running one shuts itself down.
#[derive(Args)]
#[command(after_help = "Examples:
  flott cluster remove-coordinator b:6123
  flott cluster remove-coordinator 5f3a")]
pub struct Remove {
    #[command(flatten)]
    connection: Connection,

    /// Its control address, id or id prefix, as shown by `flott cluster status`
    #[arg(value_name = "HOST:PORT|ID")]
    member: String,
}

#[derive(Deserialize)]
struct Coordinators {
    coordinators: Vec<Member>,
    leader: Option<Value>,
    change: Option<String>,
}

#[derive(Deserialize)]
struct Member {
    #[serde(flatten)]
    coordinator: CoordinatorView,
    #[serde(default)]
    version: String,
}

impl Add {
    /// Adds the coordinator.
    pub fn run(self) -> Result<ExitCode> {
        let client = self.connection.client()?;
        let body = json!({ "address": self.address }).to_string();
        let group: Coordinators =
            client.post_json("/coordinators", &body).map_err(ClientError::into_error)?;
        println!("{} is a coordinator now\n\n{}", self.address, table(&group.coordinators));
        Ok(ExitCode::SUCCESS)
    }
}

impl Remove {
    /// Removes the coordinator.
    pub fn run(self) -> Result<ExitCode> {
        let client = self.connection.client()?;
        // The brackets of an IPv6 address are not allowed in a URL path.
        let name = self.member.replace('[', "%5B").replace(']', "%5D").replace(['/', '?', '#', ' '], "_");
        let answer: Value =
            client.delete_for(&format!("/coordinators/{name}")).map_err(ClientError::into_error)?;
        println!("{} is no longer a coordinator", answer["removed"].as_str().unwrap_or(&self.member));
        Ok(ExitCode::SUCCESS)
    }
}

/// A human-readable description of the group.
pub struct Described {
    pub text: String,
    /// Whether no responding member knows a leader.
    pub without_leader: bool,
}

/// The group as seen by the queried coordinator; empty if its version is too old.
pub fn described(client: &Client) -> Described {
    let Ok(group) = client.get::<Coordinators>("/coordinators") else {
        return Described { text: String::new(), without_leader: false };
    };
    let mut text = format!("\n{}", table(&group.coordinators));
    for Member { coordinator: silent, .. } in &group.coordinators {
        if let Some(failure) = &silent.failure {
            text.push_str(&format!("  {}: {failure}\n", silent.id));
        }
    }
    if let Some(change) = &group.change {
        text.push_str(&format!("  {change}\n"));
    }
    Described { text, without_leader: group.leader.is_none() }
}

fn table(coordinators: &[Member]) -> Table {
    let mut table = Table::new(
        &["coordinator", "address", "REST API", "role", "term", "log", "lag", "version"],
        &[4, 5, 6],
    );
    for Member { coordinator, version } in coordinators {
        let known = |number: u64| if coordinator.failure.is_some() { "-".into() } else { number.to_string() };
        table.row([
            coordinator.id.clone(),
            coordinator.address.clone(),
            coordinator.rest_address.clone(),
            coordinator.role.to_lowercase(),
            known(coordinator.term),
            known(coordinator.entries),
            coordinator.lag.map_or("-".into(), |lag| lag.to_string()),
            version.clone(),
        ]);
    }
    table
}
