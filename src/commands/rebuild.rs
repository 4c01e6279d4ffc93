//! `flott coordinator --rebuild`: replaces a member's log by a copy of the group's.
//!
//! The member comes back under a new id. With its old one it could vote twice in a term that it has forgotten.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::client::views::Coordinators;
use crate::client::{Addresses, Client, ClientError};
use crate::schema::config::{Configuration, options};
use crate::{Error, Result};

/// A member that has left its group, and is to join it again.
pub struct Rebuild {
    client: Client,
    address: String,
}

impl Rebuild {
    /// Removes this member from the group at `others`, and moves its log aside.
    pub fn leave(others: &Addresses, configuration: &Configuration) -> Result<Self> {
        let refused = |text: String| Error::configuration(text).at("--rebuild");
        let data = configuration.get(&options::COORDINATOR_DATA_DIR)?;
        let data =
            data.ok_or_else(|| refused(format!("{} is not set", options::COORDINATOR_DATA_DIR.key())))?;
        let port = configuration.get(&options::COORDINATOR_PORT)?.iter().next().unwrap_or_default();
        let address = format!("{}:{port}", configuration.get(&options::COORDINATOR_HOST)?);
        // The directory of another member may be in use.
        if let Some(owner) = std::fs::read_to_string(Path::new(&data).join("address"))
            .ok()
            .filter(|owner| owner.trim() != address)
        {
            return Err(refused(format!(
                "{data} belongs to the coordinator {}, and this one is {address}",
                owner.trim()
            )));
        }
        // The scripts give each member on a host a directory below the configured one.
        let mut below = std::fs::read_dir(&data).into_iter().flatten().flatten().map(|entry| entry.path());
        if let Some(own) = below.find(|path| {
            std::fs::read_to_string(path.join("address")).is_ok_and(|owner| owner.trim() == address)
        }) {
            return Err(refused(format!(
                "this member's log is further down: add -D coordinator.data-dir={}",
                own.display()
            )));
        }
        let client = Client::new(others.clone(), configuration)?;
        // Only a leader answers this, which shows that the group does without this log.
        client
            .get::<Value>("/overview")
            .map_err(|error| error.into_error().at("--rebuild needs a majority of the group"))?;
        let group: Coordinators = client.get("/coordinators").map_err(ClientError::into_error)?;
        // An earlier attempt may have removed it.
        if let Some(member) = group.coordinators.iter().find(|member| member.address == address) {
            if member.failure.is_none() {
                return Err(refused(format!("the coordinator at {address} is running; stop it first")));
            }
            client.delete(&format!("/coordinators/{}", member.id)).map_err(ClientError::into_error)?;
        }
        let log = Path::new(&data).join("log");
        if log.exists() {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let aside = log.with_extension(format!("replaced-{}", now.as_millis()));
            std::fs::rename(&log, &aside).map_err(|error| Error::io(log.display(), error))?;
            eprintln!("the old log is in {}; it can be deleted", aside.display());
        }
        Ok(Rebuild { client, address })
    }

    /// Has the group add this member, whose control port must be open.
    pub fn join(&self) -> Result<()> {
        let added =
            self.client.post_json::<Value>("/coordinators", &json!({ "address": self.address }).to_string());
        added
            .map(drop)
            .map_err(|error| error.into_error().at("the member was not added; run --rebuild again"))
    }
}
