//! How long file sources and sinks wait for a store that is away.
//!
//! They wait only for a store that has answered this process, so that a wrong address is reported at once.
//! Snapshots never wait: the coordinator tries again.

use std::time::Duration;

/// Outlasts a restart or a failover of the store. Tests take a twentieth.
pub(crate) const PATIENCE: Duration = Duration::from_secs(if cfg!(test) { 6 } else { 120 });

/// The longest pause between attempts.
pub(crate) const PAUSE_MAX: Duration = Duration::from_millis(if cfg!(test) { 200 } else { 4_000 });
