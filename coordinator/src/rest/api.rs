//! The state shared by all requests.

use super::disposals::Disposals;
use super::flame_cache::Flames;
use super::options::RestOptions;
use super::prefetching_upgrades::PrefetchingUpgrades;
use super::rescales::Rescales;
use super::services::Services;
use crate::trends::Trends;

/// State shared by the server's threads.
pub(super) struct Api {
    pub(super) options: RestOptions,
    pub(super) services: Services,
    /// `host:port` of this server.
    pub(super) address: String,
    pub(super) disposals: Disposals,
    pub(super) rescales: Rescales,
    pub(super) upgrades: PrefetchingUpgrades,
    pub(super) trends: Trends,
    pub(super) flames: Flames,
}

impl Api {
    /// This server's URL.
    pub(super) fn url(&self) -> String {
        let scheme = if self.options.tls.is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.address)
    }
}
