//! The environment variable that makes a program an executor.

use std::path::PathBuf;

use flott_schema::config::options::ExchangeCompression;
use flott_schema::ids::JobId;
use flott_schema::{Error, Result};
use flott_security::Files;
use serde::{Deserialize, Serialize};

/// Holds [`Environment`] as JSON. If it is unset, the program is not an executor.
pub const VARIABLE: &str = "FLOTT_EXECUTOR";

/// The job configuration key for the folder from which the job was submitted, and in which its executors
/// start. It is a Flink key, so programs and coordinators of every version accept it.
pub const FOLDER_KEY: &str = "process.taskmanager.working-dir";

/// Settings that a worker passes to its executor. Fields are added, never renamed: the program may be built
/// with another version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Environment {
    /// The Unix socket for orders and reports.
    pub control: PathBuf,
    /// The Unix socket over which connections of other executors are handed over.
    pub data: PathBuf,
    /// The job id as text.
    job: String,
    /// Zero-based index of the `execute` call to run.
    pub execution: u32,
    /// Slots of the worker.
    pub slots: u32,
    /// Batches that a channel takes before it blocks its sender.
    pub channel_capacity: usize,
    /// Initial credit of each channel to another executor, in bytes.
    pub window_bytes: u32,
    /// How records to other executors are compressed.
    pub compression: ExchangeCompression,
    /// How long to wait for other executors to become reachable.
    pub connect_timeout_ms: u64,
    /// Bytes of spooled results kept in memory.
    pub spool_memory_bytes: usize,
    /// Where temporary files go.
    pub scratch: PathBuf,
    /// The worker's snapshot storage settings, including secrets.
    #[serde(default)]
    pub storage: StorageKeys,
    /// The certificate files for connections to other executors; `None` for plaintext.
    #[serde(default)]
    pub tls: Option<Files>,
    /// The worker's disk budget for copies of snapshot files; older workers name none.
    #[serde(default)]
    pub snapshot_cache_bytes: Option<u64>,
}

/// Keys and values that are never displayed.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct StorageKeys(pub Vec<(String, String)>);

impl std::fmt::Debug for StorageKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.iter().map(|(key, _)| key)).finish()
    }
}

/// Task runtime settings for all executors of a worker.
#[derive(Clone, Debug)]
pub struct RuntimeOptions {
    /// Slots of the worker.
    pub slots: u32,
    /// Batches that a channel takes before it blocks its sender.
    pub channel_capacity: usize,
    /// Initial credit of each channel to another executor, in bytes.
    pub window_bytes: u32,
    /// How records to other executors are compressed.
    pub compression: ExchangeCompression,
    /// How long to wait for other executors to become reachable.
    pub connect_timeout_ms: u64,
    /// Bytes of spooled results kept in memory.
    pub spool_memory_bytes: usize,
    /// Where temporary files go.
    pub scratch: PathBuf,
    /// Snapshot storage settings.
    pub storage: StorageKeys,
    /// The certificate files for connections between executors.
    pub tls: Option<Files>,
    /// The disk budget for copies of snapshot files; `None` for the default.
    pub snapshot_cache_bytes: Option<u64>,
}

impl Environment {
    /// The environment for running the program's `execution` as `job`.
    pub fn new(
        control: PathBuf,
        data: PathBuf,
        job: JobId,
        execution: u32,
        runtime: &RuntimeOptions,
    ) -> Self {
        Environment {
            control,
            data,
            job: job.to_string(),
            execution,
            slots: runtime.slots,
            channel_capacity: runtime.channel_capacity,
            window_bytes: runtime.window_bytes,
            compression: runtime.compression,
            connect_timeout_ms: runtime.connect_timeout_ms,
            spool_memory_bytes: runtime.spool_memory_bytes,
            scratch: runtime.scratch.clone(),
            storage: runtime.storage.clone(),
            tls: runtime.tls.clone(),
            snapshot_cache_bytes: runtime.snapshot_cache_bytes,
        }
    }

    /// The job.
    pub fn job(&self) -> Result<JobId> {
        self.job.parse()
    }

    /// The value of the variable.
    pub fn to_variable(&self) -> Result<String> {
        Ok(serde_json::to_string(self)?)
    }

    /// Reads the value of the variable.
    pub fn parse(value: &str) -> Result<Self> {
        let environment: Environment = serde_json::from_str(value).map_err(|error| {
            Error::internal(format!(
                "{VARIABLE} cannot be read: {error}; a worker sets it, and is of another version"
            ))
        })?;
        environment.job()?;
        Ok(environment)
    }
}

/// The settings passed by the worker; `None` if this process is not an executor.
pub fn environment() -> Result<Option<Environment>> {
    std::env::var(VARIABLE).ok().map(|value| Environment::parse(&value)).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variable_can_be_read_back_and_names_itself_when_it_cannot() {
        let runtime = RuntimeOptions {
            slots: 2,
            channel_capacity: 8,
            window_bytes: 1 << 20,
            compression: ExchangeCompression::None,
            connect_timeout_ms: 60_000,
            spool_memory_bytes: 1 << 20,
            scratch: "/tmp".into(),
            storage: StorageKeys(vec![("s3.secret-key".into(), "tell-nobody".into())]),
            tls: None,
            snapshot_cache_bytes: None,
        };
        assert!(!format!("{runtime:?}").contains("tell-nobody"));
        let environment = Environment::new("/a".into(), "/b".into(), JobId(7), 3, &runtime);
        assert_eq!(Environment::parse(&environment.to_variable().unwrap()).unwrap(), environment);
        assert_eq!(environment.job().unwrap(), JobId(7));
        let error = Environment::parse("{}").unwrap_err();
        assert!(error.to_string().contains(VARIABLE), "{error}");
    }
}
