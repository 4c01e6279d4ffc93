//! The options of `mysql-cdc` that other databases lack.

use std::time::Duration;

use flott_types::ZoneId;

use super::binlog::gtid::GtidSet;
use crate::client;
use crate::values::ZeroDates;

pub struct MySql;

#[derive(Clone)]
pub struct Settings {
    pub login: client::Settings,
    /// The same login, for `jdbc`.
    pub url: flott_jdbc::Url,
    pub zone: Option<ZoneId>,
    pub zero_dates: ZeroDates,
    pub chunk_column: Option<String>,
    pub checkpoint_wait: Duration,
    pub accepts_restored_server: bool,
    pub start: Start,
}

/// Where the modes `specific-offset` and `timestamp` start.
#[derive(Clone, Debug, Default)]
pub struct Start {
    pub file: Option<(String, u64)>,
    pub gtids: Option<GtidSet>,
    pub time_ms: Option<i64>,
}
pub(super) const CHUNK_COLUMN: &str = "scan.incremental.snapshot.chunk.key-column";
