//! What the leader does for a job by itself: the adaptive scheduler, the autoscaler and scheduled savepoints.

use std::time::Duration;

use crate::config::option::{checks, options};
use crate::config::words::words;

words! {
    /// How a streaming job gets its parallelism.
    SchedulerKind {
        /// It waits until all its slots are free.
        Default = "Default" | "Ng",
        /// It runs on the slots that there are.
        Adaptive = "Adaptive",
        /// Flink's scheduler for batch jobs; the same as the default here.
        AdaptiveBatch = "AdaptiveBatch",
    }
}

words! {
    /// A mode of the adaptive scheduler.
    SchedulerMode {
        /// A job takes every free slot.
        Reactive = "REACTIVE",
    }
}

options! {
    "Scaling and scheduled savepoints";

    /// With `Adaptive`, a streaming job in a cluster runs on the slots that there are, up to its parallelism.
    SCHEDULER: SchedulerKind = "jobmanager.scheduler", default("Default");

    /// With `REACTIVE`, the scheduler is adaptive and a job takes every free slot, up to its max parallelism.
    SCHEDULER_MODE: Option<SchedulerMode> = "scheduler-mode";

    /// Whether the workers that would take over a job's tasks after the loss of a worker keep copies of their state.
    STANDBY_ENABLED: bool = "coordinator.standby.enabled", default("false");

    /// How long an adaptive job waits for missing slots before it starts or restarts with fewer. Not set: 10 s, and
    /// no time in reactive mode.
    ADAPTIVE_START_STABILIZATION: Option<Duration> =
        "jobmanager.adaptive-scheduler.submission.resource-stabilization-timeout",
        also(&["jobmanager.adaptive-scheduler.resource-stabilization-timeout"]);

    /// How long a running adaptive job waits for further slots before it grows (Flink: 1 min).
    ADAPTIVE_STABILIZATION: Duration = "jobmanager.adaptive-scheduler.executing.resource-stabilization-timeout",
        default("10 s"), also(&["jobmanager.adaptive-scheduler.scaling-interval.max"]);

    /// How long an adaptive job runs before it may grow (Flink: 30 s).
    ADAPTIVE_COOLDOWN: Duration = "jobmanager.adaptive-scheduler.executing.cooldown-after-rescaling",
        default("10 s"), also(&["jobmanager.adaptive-scheduler.scaling-interval.min"]);

    /// Whether the parallelism of a streaming job in a cluster follows its load.
    AUTOSCALER_ENABLED: bool = "job.autoscaler.enabled", default("false");

    /// With `false` the autoscaler only advises.
    AUTOSCALER_SCALING_ENABLED: bool = "job.autoscaler.scaling.enabled", default("true");

    /// How long metrics are ignored after a start or rescale.
    AUTOSCALER_STABILIZATION: Duration = "job.autoscaler.stabilization.interval", default("5 min");

    /// The time over which metrics are averaged; at least 3 s are used.
    AUTOSCALER_WINDOW: Duration = "job.autoscaler.metrics.window", default("15 min");

    /// The share of the time that a slot should be busy.
    AUTOSCALER_UTILIZATION_TARGET: f64 = "job.autoscaler.utilization.target", default("0.7"),
        also(&["job.autoscaler.target.utilization"]),
        check(|target| (0.01..=1.0).contains(target), "a number from 0.01 to 1");

    /// The utilization above which a job scales up. Not set: the target plus the boundary, at most 1.
    AUTOSCALER_UTILIZATION_MAX: Option<f64> = "job.autoscaler.utilization.max",
        check(|max| max.as_ref().is_none_or(checks::fraction), checks::FRACTION);

    /// The utilization below which a job scales down. Not set: the target minus the boundary.
    AUTOSCALER_UTILIZATION_MIN: Option<f64> = "job.autoscaler.utilization.min",
        check(|min| min.as_ref().is_none_or(checks::fraction), checks::FRACTION);

    /// How far the utilization may be from its target.
    AUTOSCALER_UTILIZATION_BOUNDARY: f64 = "job.autoscaler.target.utilization.boundary", default("0.3"),
        check(checks::fraction, checks::FRACTION);

    /// The time in which a source should work off its backlog; 0 ignores the backlog's size.
    AUTOSCALER_CATCH_UP: Duration = "job.autoscaler.catch-up.duration", default("30 min");

    /// How long the load must stay low before a job scales down.
    AUTOSCALER_SCALE_DOWN_INTERVAL: Duration = "job.autoscaler.scale-down.interval", default("1 h"),
        also(&["job.autoscaler.scale-up.grace-period"]);

    /// The largest share of a vertex's tasks that one decision removes.
    AUTOSCALER_SCALE_DOWN_FACTOR: f64 = "job.autoscaler.scale-down.max-factor", default("0.6"),
        check(checks::fraction, checks::FRACTION);

    /// The largest multiple of a vertex's tasks that one decision adds.
    AUTOSCALER_SCALE_UP_FACTOR: f64 = "job.autoscaler.scale-up.max-factor", default("100000.0"),
        check(|factor| *factor >= 0.0, "a number of at least 0");

    /// The lowest parallelism that the autoscaler chooses.
    AUTOSCALER_MIN_PARALLELISM: u32 = "job.autoscaler.vertex.min-parallelism", default("1"),
        check(checks::at_least_one, checks::AT_LEAST_ONE);

    /// The highest parallelism that the autoscaler chooses.
    AUTOSCALER_MAX_PARALLELISM: u32 = "job.autoscaler.vertex.max-parallelism", default("200"),
        check(checks::at_least_one, checks::AT_LEAST_ONE);

    /// Ids of vertices that the autoscaler leaves alone.
    AUTOSCALER_EXCLUDED: Vec<String> = "job.autoscaler.vertex.exclude.ids", default("[]");

    /// Whether a scale-up that gained no throughput blocks further ones for an hour (Flink: false).
    AUTOSCALER_DETECTS_INEFFECTIVE: bool = "job.autoscaler.scaling.effectiveness.detection.enabled",
        default("true");

    /// Time between the savepoints that a cluster takes of a streaming job, in
    /// `execution.checkpointing.savepoint-dir`. Not set: it takes none.
    SAVEPOINT_INTERVAL: Option<Duration> = "execution.checkpointing.savepoint-interval",
        check(|interval| interval.is_none_or(|interval| interval.as_secs() >= 1), "a duration of at least 1 s");

    /// Scheduled savepoints to keep; 0 keeps all.
    SAVEPOINTS_RETAINED: u32 = "execution.checkpointing.savepoint-num-retained", default("3"),
        check(|count| *count <= 1_000, "a whole number from 0 to 1000");
}
