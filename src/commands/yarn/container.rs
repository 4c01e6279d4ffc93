//! The context of a process in a YARN container. The client passes it in the token file, which no one else
//! can read.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flott_yarn::credentials::Credentials;
use flott_yarn::hdfs::{self, Hdfs};
use flott_yarn::launch::Shipped;
use flott_yarn::messages::rpc::Token;
use flott_yarn::site::FileSystem;
use serde::{Deserialize, Serialize};

use super::kerberos::Delegation;
use super::meeting::Meeting;
use crate::schema::config::{Configuration, options};
use crate::{Error, Result};

/// The name of the secret that holds [`Handed`].
pub const HANDED: &str = "flott";
/// Program file names in a container's directory.
pub const FLOTT: &str = "flott";
pub const JOB: &str = "job";

/// Data that the client passes to an application's containers, as JSON. Both sides run the same version.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Handed {
    /// `application_1700000000000_0001`.
    pub application: String,
    pub user: String,
    pub configuration: Vec<(String, String)>,
    /// `host:port` of the ResourceManagers, for masters.
    pub managers: Vec<String>,
    pub files: FileSystem,
    /// The application's HDFS directory.
    pub folder: String,
    /// The flott command.
    pub flott: Shipped,
    /// The program, if this cluster is dedicated to one.
    pub job: Option<Job>,
    /// On a cluster with Kerberos.
    pub delegation: Option<Delegation>,
}

/// A program that the master runs as a client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Job {
    pub arguments: Vec<String>,
    /// `key=value` overrides of the cluster configuration.
    pub properties: Vec<String>,
}

/// Environment variables for containers, so that they access HDFS as the cluster's user rather than the
/// NodeManager's.
pub fn environment(user: &str) -> BTreeMap<String, String> {
    [("HADOOP_USER_NAME".into(), user.into())].into()
}

/// The container that this process is in.
#[derive(Clone, Debug)]
pub struct Container {
    pub handed: Handed,
    pub id: String,
    /// `host:port` of its NodeManager.
    pub node: String,
    /// The application's local directory; deleted with the application, not the container.
    pub folder: PathBuf,
    pub host: String,
    logs: String,
    credentials: Credentials,
}

impl Container {
    /// The container that this process is in.
    pub fn of_this_process() -> Result<Self> {
        let variable = |name: &str| {
            std::env::var(name).map_err(|_| {
                Error::configuration(format!(
                    "{name} is not set: --yarn is for processes that YARN has started; scripts/yarn-session.sh has it start them"
                ))
            })
        };
        let first =
            |name: &str| Ok::<_, Error>(variable(name)?.split(',').next().unwrap_or_default().to_string());
        let file = variable("HADOOP_TOKEN_FILE_LOCATION")?;
        let credentials = std::fs::read(&file).map_err(|error| Error::io(&file, error))?;
        let credentials = Credentials::read(&credentials)?;
        let handed = credentials.secrets.get(HANDED);
        let handed = handed.ok_or_else(|| {
            Error::configuration(format!("{file}: this container was not started by a Flott client"))
        })?;
        let host = variable("NM_HOST")?;
        Ok(Container {
            handed: serde_json::from_slice(handed)?,
            id: variable("CONTAINER_ID")?,
            node: format!("{host}:{}", variable("NM_PORT")?),
            folder: Path::new(&first("LOCAL_DIRS")?).join("flott"),
            host,
            logs: first("LOG_DIRS")?,
            credentials,
        })
    }

    /// The configuration for cluster processes in this container. Uses the node's address, so that other
    /// nodes can reach them.
    pub fn configuration(&self) -> Result<Configuration> {
        let handed = self.handed.configuration.iter().map(|(key, value)| format!("{key}={value}"));
        let handed = Configuration::from_pairs(handed)?;
        let mut all = Configuration::new();
        for option in
            [&options::COORDINATOR_BIND_HOST, &options::REST_BIND_ADDRESS, &options::WORKER_BIND_HOST]
        {
            all.set_option(option, self.host.clone())?;
        }
        let ports = handed.get(&options::YARN_MASTER_PORT)?;
        all.overlay(handed);
        // Containers share hosts, and host-specific settings do not apply to them.
        let mut own = Configuration::new();
        own.set_option(&options::COORDINATOR_HOST, self.host.clone())?;
        own.set_option(&options::COORDINATOR_MEMBERS, Vec::new())?;
        own.set(options::COORDINATOR_PORT.key(), "0")?;
        own.set_option(
            &options::COORDINATOR_DATA_DIR,
            Some(self.folder.join("coordinator").display().to_string()),
        )?;
        own.set_option(&options::REST_BIND_PORT, ports)?;
        own.set_option(&options::WORKER_HOST, Some(self.host.clone()))?;
        own.set_option(&options::LOG_DIR, Some(self.logs.clone()))?;
        own.set(options::TMP_DIRS.key(), &self.folder.join("tmp").display().to_string())?;
        if !all.is_set(&options::HIGH_AVAILABILITY_CLUSTER_ID) {
            // As in Flink, applications never share metadata.
            own.set_option(&options::HIGH_AVAILABILITY_CLUSTER_ID, self.handed.application.clone())?;
        }
        if let Some(keytab) = self.handed.delegation.as_ref().and_then(|it| it.keytab.as_ref()) {
            own.set_option(&options::KERBEROS_KEYTAB, Some(store_keytab(keytab)?))?;
        }
        Ok(all.overlaid_with(own))
    }

    /// Whether YARN has started an application master before. `container_1700000000000_0001_02_000001` is of the second attempt.
    pub fn is_restart(&self) -> bool {
        self.id.rsplit('_').nth(1) != Some("01")
    }

    /// The token of the application master.
    pub fn master_token(&self) -> Result<&Token> {
        self.credentials.token_of_kind("YARN_AM_RM_TOKEN").ok_or_else(|| {
            Error::configuration(
                "this container is not that of an application master: YARN has given it no token",
            )
        })
    }

    /// The application's discovery directory.
    pub fn meeting(&self) -> Result<Meeting> {
        Ok(Meeting::new(self.hdfs()?, &self.handed.folder))
    }

    /// Tokens for a worker container: fresh ones if there is a keytab, since this container's tokens expire.
    pub fn worker_tokens(&self) -> BTreeMap<String, Token> {
        if let Some(delegation) = self.handed.delegation.as_ref().filter(|it| it.keytab.is_some()) {
            match self.hdfs().and_then(|hdfs| delegation.tokens(&hdfs)) {
                Ok(tokens) => return tokens,
                Err(error) => tracing::warn!(%error, "a worker gets the application's first token for HDFS"),
            }
        }
        self.credentials
            .tokens
            .clone()
            .into_iter()
            .filter(|(_, token)| token.kind == hdfs::TOKEN_KIND)
            .collect()
    }

    fn hdfs(&self) -> Result<Hdfs> {
        Ok(hdfs::client(&self.handed.files.authority)?.without_retries())
    }
}

/// Writes the keytab, owner-only, to the container's directory, which YARN deletes with the container.
fn store_keytab(keytab: &[u8]) -> Result<String> {
    let store = || {
        let mut file = tempfile::Builder::new().suffix(".keytab").tempfile_in(std::env::current_dir()?)?;
        std::io::Write::write_all(&mut file, keytab)?;
        std::io::Result::Ok(file.keep()?.1.display().to_string())
    };
    store().map_err(|error| Error::io("the keytab of this container", error))
}
