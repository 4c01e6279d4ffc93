//! What the cluster tells of a job's upgrade, and gives a client that plans one.

use serde::Deserialize;

use super::{Client, ClientError};

/// What a successor would take over.
#[doc(hidden)]
#[derive(Debug, Deserialize)]
pub struct UpgradeBasis {
    pub settings: Vec<InheritedSetting>,
    /// The folder of the job's last snapshot.
    pub snapshot: Option<String>,
    /// Its manifest in Base64, if that was asked for.
    pub manifest: Option<String>,
    /// The mark of `flott apply`.
    pub applied: Option<String>,
    /// The job that has replaced it.
    pub successor: Option<String>,
}

#[doc(hidden)]
#[derive(Debug, Deserialize)]
pub struct InheritedSetting {
    pub key: String,
    /// `None` for a secret.
    pub value: Option<String>,
}

/// How far an upgrade has come.
#[doc(hidden)]
#[derive(Debug, Deserialize)]
pub struct UpgradeStatus {
    pub stage: String,
    pub successor: String,
    pub fallback: String,
    /// What the successor has started from.
    pub snapshot: Option<String>,
    pub reason: String,
}

impl Client {
    #[doc(hidden)]
    pub fn upgrade_basis(&self, job: &str, with_manifest: bool) -> Result<UpgradeBasis, ClientError> {
        self.get(&format!("/jobs/{job}/upgrade/basis?manifest={with_manifest}"))
    }

    #[doc(hidden)]
    pub fn upgrade_status(&self, job: &str) -> Result<UpgradeStatus, ClientError> {
        self.get(&format!("/jobs/{job}/upgrade"))
    }
}
