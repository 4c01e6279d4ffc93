//! The cluster that a session's statements are about.

use flott::client::Client;
use flott_schema::config::Configuration;
use flott_schema::{Error, Result, variables};

/// `needing` is the subject and the verb of the error if none is named.
pub fn client(configuration: &Configuration, needing: &str) -> Result<Client> {
    let addresses = std::env::var(variables::SUBMIT).ok().filter(|addresses| !addresses.is_empty());
    let addresses = addresses.ok_or_else(|| Error::user(format!("{needing} a cluster: name one with -m")))?;
    Client::new(addresses.parse()?, configuration)
}
