//! Settings of a member of a group of coordinators.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flott_schema::config::{Configuration, options};
use flott_schema::error::Result;
use flott_schema::stable_hash::stable_hash;
use openraft::{Config, SnapshotPolicy};

use super::disk::Disk;
use super::error::JournalError;
use crate::copies::Copies;

/// Entries per replication request.
const ENTRIES_AT_ONCE: u64 = 256;
/// Entries kept although a snapshot covers them, so that a briefly absent member needs no snapshot.
const ENTRIES_KEPT: u64 = 512;
/// The chunk size for sending a snapshot.
const SNAPSHOT_PART_BYTES: u64 = 1 << 20;
/// Timeout for a snapshot chunk; the last is answered once the snapshot is installed.
const SNAPSHOT_PART_TIMEOUT_MS: u64 = 30_000;

/// Settings of a member.
#[derive(Clone, Debug)]
pub struct RaftOptions {
    /// The log directory.
    pub directory: PathBuf,
    /// Holds the log in place of a database in that directory.
    pub disk: Option<Arc<dyn Disk>>,
    /// The advertised `host:port`; one of `members` if there are any.
    pub address: String,
    /// The initial members; empty for this one alone. Once the group exists, its log defines the membership.
    pub members: Vec<String>,
    /// Whether a new member waits to be added to a group instead of forming one.
    pub is_joining: bool,
    /// Whether the directory is deleted when the process exits.
    pub is_temporary: bool,
    /// Whether this member launches workers, which another leader would not know about.
    pub has_launcher: bool,
    /// Where a new coordinator finds the state of a cluster that has lost all its coordinators.
    pub copies: Option<Copies>,
    /// The interval between a leader's heartbeats.
    pub heartbeat_interval_ms: u64,
    /// Followers start an election after the leader is silent for one to two times this long.
    pub election_timeout_ms: u64,
    /// The approximate log size that triggers a snapshot.
    pub snapshot_log_bytes: u64,
    /// The log entry count that triggers a snapshot.
    pub snapshot_log_entries: u64,
}

impl RaftOptions {
    /// Settings for a local network.
    pub fn new(directory: impl Into<PathBuf>, address: impl Into<String>) -> Self {
        RaftOptions {
            directory: directory.into(),
            disk: None,
            address: address.into(),
            members: Vec::new(),
            is_joining: false,
            is_temporary: false,
            has_launcher: false,
            copies: None,
            heartbeat_interval_ms: 150,
            election_timeout_ms: 600,
            snapshot_log_bytes: 16 << 20,
            snapshot_log_entries: 10_000,
        }
    }

    /// Reads the settings from `configuration`. The log is stored under `data_directory`.
    pub fn from_configuration(configuration: &Configuration, data_directory: &Path) -> Result<Self> {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let host = configuration.get(&options::COORDINATOR_HOST)?;
        let port = configuration.get(&options::COORDINATOR_PORT)?.iter().next().unwrap_or_default();
        Ok(RaftOptions {
            members: configuration.get(&options::COORDINATOR_MEMBERS)?,
            copies: Copies::of(configuration)?,
            heartbeat_interval_ms: millis(configuration.get(&options::COORDINATOR_HEARTBEAT_INTERVAL)?),
            election_timeout_ms: millis(configuration.get(&options::COORDINATOR_ELECTION_TIMEOUT)?),
            snapshot_log_bytes: configuration.get(&options::COORDINATOR_SNAPSHOT_LOG_SIZE)?.bytes(),
            snapshot_log_entries: u64::from(configuration.get(&options::COORDINATOR_SNAPSHOT_LOG_ENTRIES)?),
            ..RaftOptions::new(data_directory.join("log"), format!("{host}:{port}"))
        })
    }

    /// The longest wait before an election.
    pub(super) fn election_timeout_max_ms(&self) -> u64 {
        self.election_timeout_ms * 2
    }

    /// Id and address of each initial member. Ids are derived from addresses, so that members need not be
    /// numbered by hand. Empty if this member is alone or joining a group.
    pub(super) fn founders(&self) -> Result<Vec<(u64, String)>, JournalError> {
        let mut members = self.members.clone();
        members.sort();
        if members.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err(JournalError::Members(format!(
                "an address is named twice in {}",
                members.join(", ")
            )));
        }
        match members.len() {
            0 | 1 => return Ok(Vec::new()),
            3 | 5 => {}
            count => {
                return Err(JournalError::Members(format!(
                    "{count} members are named; a group is formed of one, three or five of them"
                )));
            }
        }
        if !members.contains(&self.address) {
            return Err(JournalError::Members(format!(
                "this coordinator is '{}', which is not one of them: {}; set coordinator.host and coordinator.port to \
                 the address under which the others name it",
                self.address,
                self.members.join(", ")
            )));
        }
        Ok(members.into_iter().map(|address| (stable_hash(&address), address)).collect())
    }

    pub(super) fn config(&self) -> Result<Arc<Config>, JournalError> {
        let config = Config {
            cluster_name: "flott".to_string(),
            heartbeat_interval: self.heartbeat_interval_ms,
            election_timeout_min: self.election_timeout_ms,
            // Only the lease of a leader, during which its followers refuse their votes; see `election`.
            election_timeout_max: self.election_timeout_ms + 1,
            enable_elect: false,
            install_snapshot_timeout: SNAPSHOT_PART_TIMEOUT_MS,
            max_payload_entries: ENTRIES_AT_ONCE,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_log_entries),
            snapshot_max_chunk_size: SNAPSHOT_PART_BYTES,
            max_in_snapshot_log_to_keep: ENTRIES_KEPT.min(self.snapshot_log_entries),
            // A member that is further behind gets a snapshot.
            replication_lag_threshold: self.snapshot_log_entries,
            ..Config::default()
        };
        config.validate().map(Arc::new).map_err(|error| {
            JournalError::Members(format!("coordinator.election-timeout and heartbeat-interval: {error}"))
        })
    }
}
