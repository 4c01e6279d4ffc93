//! The options of a capture, once they are read.

use std::time::Duration;

use crate::client;

pub struct Postgres;

pub type Capture = flott_cdc::Capture<Postgres>;

#[derive(Clone)]
pub struct Settings {
    pub login: client::Settings,
    /// With their ports. `login` has the one that was last chosen.
    pub hosts: Vec<(String, u16)>,
    pub slot: Option<String>,
    pub has_failover: bool,
    pub wants_slot_dropped: bool,
    pub publication: Option<String>,
    pub may_publish: bool,
    pub trusts_widening: bool,
    pub watch_interval: Duration,
}

/// Where the scan with this id is. Trying the `likely` place first keeps the work for thousands of tables linear.
pub fn scan_position(scans: &[flott_cdc::Table], id: &str, likely: usize) -> Option<usize> {
    (likely..scans.len()).take(1).chain(0..scans.len()).find(|at| scans[*at].id == id)
}
