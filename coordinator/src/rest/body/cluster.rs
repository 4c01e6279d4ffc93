//! The cluster as a whole.

use serde::Serialize;

use crate::archive::Shelf;
use crate::machine::{ClusterState, Launches};
use crate::rest::options::RestOptions;

/// The Flink version whose API this implements; clients check it.
const FLINK_VERSION: &str = "2.3.0";

/// Cluster-wide counts.
#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::rest) struct Overview {
    taskmanagers: usize,
    slots_total: u32,
    slots_available: u32,
    jobs_running: usize,
    jobs_finished: usize,
    jobs_cancelled: usize,
    jobs_failed: usize,
    flink_version: &'static str,
    flink_commit: &'static str,
    flott_version: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    workers_on_demand: Option<OnDemand>,
}

/// Flott extension: requested workers that have not registered.
#[derive(Debug, Serialize)]
pub(super) struct OnDemand {
    pending: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    obstacle: Option<String>,
}

impl OnDemand {
    /// `None` if no workers are awaited.
    pub(super) fn of(launches: &Launches) -> Option<Self> {
        let (pending, obstacle) = (launches.pending(), launches.obstacle());
        (pending > 0 || obstacle.is_some()).then_some(OnDemand { pending, obstacle })
    }
}

/// `/overview`.
pub(in crate::rest) fn overview(state: &ClusterState, shelf: Option<&Shelf>) -> Overview {
    let mut overview = Overview {
        taskmanagers: state.workers().len(),
        slots_total: state.slots().total(),
        slots_available: state.slots().free(),
        jobs_running: 0,
        jobs_finished: 0,
        jobs_cancelled: 0,
        jobs_failed: 0,
        flink_version: FLINK_VERSION,
        flink_commit: "flott",
        flott_version: env!("CARGO_PKG_VERSION"),
        workers_on_demand: None,
    };
    // Past launch failures are irrelevant once nothing is waiting.
    if state.launches().pending() > 0 || state.jobs().any(|job| job.slot_wait().is_some()) {
        overview.workers_on_demand = OnDemand::of(state.launches());
    }
    let kept = super::jobs::forgotten(state, shelf);
    let kept = kept.iter().map(|(_, kept)| kept.summary["state"].as_str().unwrap_or("FINISHED"));
    for word in state.jobs().map(|job| job.state().word()).chain(kept) {
        match word {
            "FINISHED" => overview.jobs_finished += 1,
            "CANCELED" => overview.jobs_cancelled += 1,
            "FAILED" => overview.jobs_failed += 1,
            // Every non-terminal state counts as running, as in Flink.
            _ => overview.jobs_running += 1,
        }
    }
    overview
}

/// The settings that a dashboard loads first.
#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::rest) struct Config {
    refresh_interval: u64,
    timezone_name: &'static str,
    timezone_offset: i32,
    flink_version: &'static str,
    flink_revision: &'static str,
    flott_version: &'static str,
    features: Features,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
struct Features {
    web_submit: bool,
    web_cancel: bool,
    web_rescale: bool,
    web_history: bool,
}

/// `/config`. Times are given in UTC.
pub(in crate::rest) fn config(options: &RestOptions) -> Config {
    Config {
        refresh_interval: options.refresh_interval_ms,
        timezone_name: "Coordinated Universal Time",
        timezone_offset: 0,
        flink_version: FLINK_VERSION,
        flink_revision: concat!("flott ", env!("CARGO_PKG_VERSION"), " @ 1970-01-01T00:00:00Z"),
        flott_version: env!("CARGO_PKG_VERSION"),
        features: Features {
            web_submit: options.submit_enabled && !options.is_history,
            web_cancel: options.cancel_enabled && !options.is_history,
            web_rescale: options.rescale_enabled && !options.is_history,
            web_history: options.is_history,
        },
    }
}
