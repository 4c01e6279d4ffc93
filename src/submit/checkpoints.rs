//! Whether a job takes checkpoints, by its own settings or by the defaults of its cluster, or else could take them.

use flott_schema::Result;
use flott_schema::config::{Configuration, options};
use flott_schema::job::JobSettings;
use serde::Deserialize;

use crate::client::views::Workers;
use crate::client::{Addresses, Client};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checkpoints {
    Taken,
    /// No interval is set, and all processes would see the folder.
    Possible,
    /// No folder is set, and the cluster may have several hosts.
    WithoutFolder,
    SwitchedOff,
}

/// A line of a coordinator's configuration.
#[derive(Deserialize)]
struct Setting {
    key: String,
    value: String,
}

pub fn of(configuration: &Configuration, cluster: Option<Addresses>) -> Result<Checkpoints> {
    let folders = [
        options::CHECKPOINTING_DIR.key(),
        options::HIGH_AVAILABILITY_STORAGE_DIR.key(),
        "state.checkpoints.dir",
    ];
    let (mut whole, mut is_shared) =
        (Configuration::new(), configuration.is_set(&options::CHECKPOINTING_DIR));
    match cluster {
        None => is_shared = true,
        Some(addresses) => {
            let is_here = addresses.iter().all(is_loopback);
            let client = Client::new(addresses, configuration)?;
            // The submission reports a cluster that does not answer.
            let settings: Vec<Setting> = client.get("/jobmanager/config").unwrap_or_default();
            let keys = [options::CHECKPOINTING_INTERVAL.key(), options::CHECKPOINTING_ENABLED.key()];
            for Setting { key, value } in &settings {
                is_shared |= folders.contains(&key.as_str());
                if keys.contains(&key.as_str()) {
                    whole.set(key, value)?;
                }
            }
            // On one host, the coordinator's own folder serves.
            if !is_shared && is_here && !settings.is_empty() {
                let workers = client.get::<Workers>("/taskmanagers").unwrap_or_default().taskmanagers;
                is_shared = !workers.is_empty() && workers.iter().all(|worker| is_loopback(&worker.path));
            }
        }
    }
    let whole = whole.overlaid_with(configuration.clone());
    Ok(match JobSettings::from_configuration(&whole)?.checkpoints.are_taken() {
        true => Checkpoints::Taken,
        false if !whole.get(&options::CHECKPOINTING_ENABLED)? => Checkpoints::SwitchedOff,
        false if is_shared => Checkpoints::Possible,
        false => Checkpoints::WithoutFolder,
    })
}

/// Of `HOST:PORT`, or of a URL.
fn is_loopback(address: &str) -> bool {
    let authority =
        address.split_once("://").map_or(address, |(_, rest)| rest).split('/').next().unwrap_or_default();
    let host = authority.rsplit_once(':').map_or(authority, |(host, _)| host).trim_matches(['[', ']']);
    host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_loopback_is_known_to_be_this_host() {
        assert!(
            ["localhost:8081", "http://127.0.0.1:1", "flott://[::1]:6122/worker/1"]
                .into_iter()
                .all(is_loopback)
        );
        assert!(!["localhost.example:1", "flott://10.0.0.1:1/worker/1", ""].into_iter().any(is_loopback));
    }
}
