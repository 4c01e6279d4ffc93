//! Metrics.

use crate::config::option::options;
use crate::config::ports::PortsOrOff;

options! {
    "Metrics";

    /// Ports on which a worker serves its own and its tasks' metrics, as Prometheus text at `/metrics`; the
    /// first free one is used. It listens on worker.bind-host. `off` for none: the leading coordinator then
    /// serves the task metrics with its own, on its REST port. Flink has no reporter until one is configured.
    METRICS_PROMETHEUS_PORT: PortsOrOff = "metrics.reporter.prom.port", default("9249-9349");
}
