//! Discovery for an application's processes and clients, through an HDFS directory private to the user. The
//! coordinator may restart on another host, so workers look it up there.

use flott_yarn::hdfs::Hdfs;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use crate::Result;
use crate::internal::worker::session::Directory;

/// The file with the coordinator's address.
const COORDINATOR: &str = "coordinator";

/// Where the coordinator is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoordinatorEndpoint {
    /// Its NodeManager.
    pub node: String,
    /// `host:port` for workers.
    pub control: String,
    /// `host:port` for clients.
    pub rest: String,
    /// The secret that workers and clients must present.
    pub secret: String,
}

/// An application's discovery directory.
#[derive(Clone, Debug)]
pub struct Meeting {
    hdfs: Hdfs,
    folder: String,
}

impl Meeting {
    /// The directory at this path.
    pub fn new(hdfs: Hdfs, folder: &str) -> Self {
        Meeting { hdfs, folder: folder.into() }
    }

    fn file(&self) -> String {
        format!("{}/{COORDINATOR}", self.folder)
    }

    /// Creates the directory.
    pub fn open(&self) -> Result<()> {
        self.hdfs.make_folder(&self.folder)
    }

    /// Looks up the coordinator; `None` if none has started yet.
    pub fn find(&self) -> Result<Option<CoordinatorEndpoint>> {
        Ok(self.hdfs.read(&self.file())?.map(|text| serde_json::from_str(&text)).transpose()?)
    }

    /// Publishes the coordinator's new address.
    pub fn announce(&self, endpoint: &CoordinatorEndpoint) -> Result<()> {
        self.hdfs.write_at_once(&self.file(), &serde_json::to_string(endpoint)?)
    }

    /// Removes the directory once the application has ended.
    pub fn close(&self) -> Result<()> {
        self.hdfs.delete(&self.folder)
    }
}

impl Directory for Meeting {
    fn find(&self) -> BoxFuture<'static, Option<String>> {
        let meeting = self.clone();
        Box::pin(async move {
            let found = tokio::task::spawn_blocking(move || Meeting::find(&meeting)).await.ok()?;
            match found {
                Ok(found) => Some(found?.control),
                Err(error) => {
                    tracing::debug!(%error, "HDFS does not say where the coordinator is");
                    None
                }
            }
        })
    }
}
