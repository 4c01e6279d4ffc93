//! Where the processes of an application and its clients find each other: a folder in HDFS that belongs to the user alone. The coordinator
//! may come back on another host, and workers look there for it.

use flott::Result;
use flott::internal::worker::session::Directory;
use flott_yarn::hdfs::Hdfs;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

/// The file in that folder.
const COORDINATOR: &str = "coordinator";

/// Where the coordinator is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Whereabouts {
    /// Its NodeManager.
    pub node: String,
    /// `host:port` for workers.
    pub control: String,
    /// `host:port` for clients.
    pub rest: String,
    /// What all of them have to show.
    pub secret: String,
}

/// The folder of one application.
#[derive(Clone, Debug)]
pub struct Meeting {
    hdfs: Hdfs,
    folder: String,
}

impl Meeting {
    /// The folder at this path.
    pub fn new(hdfs: Hdfs, folder: &str) -> Self {
        Meeting { hdfs, folder: folder.into() }
    }

    fn file(&self) -> String {
        format!("{}/{COORDINATOR}", self.folder)
    }

    /// Makes the folder.
    pub fn open(&self) -> Result<()> {
        self.hdfs.make_folder(&self.folder)
    }

    /// Where the coordinator is; nothing: none has come up yet.
    pub fn find(&self) -> Result<Option<Whereabouts>> {
        Ok(self.hdfs.read(&self.file())?.map(|text| serde_json::from_str(&text)).transpose()?)
    }

    /// Says where the coordinator is from now on.
    pub fn announce(&self, whereabouts: &Whereabouts) -> Result<()> {
        self.hdfs.write_at_once(&self.file(), &serde_json::to_string(whereabouts)?)
    }

    /// Removes the folder: the application is over.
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
