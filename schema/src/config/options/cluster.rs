//! Liveness, slots and deadlines between the processes of a cluster.

use std::time::Duration;

use crate::config::option::{checks, options};

options! {
    "Liveness and deadlines";

    /// Heartbeat interval between coordinator and worker.
    HEARTBEAT_INTERVAL: Duration = "heartbeat.interval", default("10 s"),
        check(checks::longer_than_zero, checks::LONGER_THAN_ZERO);

    /// Silence after which a process is considered lost; longer than the interval.
    HEARTBEAT_TIMEOUT: Duration = "heartbeat.timeout", default("50 s"),
        check(checks::longer_than_zero, checks::LONGER_THAN_ZERO);

    /// After this time a worker is considered lost if its host acknowledges no packet. An overloaded or paused
    /// worker has until `heartbeat.timeout`. Not set: `heartbeat.timeout` if that is set, else 10 s.
    COORDINATOR_HOST_TIMEOUT: Option<Duration> = "coordinator.host-timeout";

    /// Consecutive undeliverable heartbeats after which a process is considered lost; -1 waits for the
    /// timeout.
    HEARTBEAT_RPC_FAILURE_THRESHOLD: i32 = "heartbeat.rpc-failure-threshold", default("2"),
        check(|threshold| *threshold == -1 || *threshold >= 1, "-1 or a whole number of at least 1"),
        no_effect("a connection that ends is noticed at once, and silence after `heartbeat.timeout`");

    /// How long a job waits for the slots that it needs before it fails.
    SLOT_REQUEST_TIMEOUT: Duration = "slot.request.timeout", default("5 min");

    /// How long a job keeps a slot that it no longer uses.
    SLOT_IDLE_TIMEOUT: Duration = "slot.idle.timeout", default("50 s"),
        no_effect("a job gives a slot back as soon as it does not need it");

    /// How long a worker looks for a coordinator before it exits.
    REGISTRATION_TIMEOUT: Duration = "worker.registration.timeout", default("5 min"),
        also(&["taskmanager.registration.timeout"]), check(checks::longer_than_zero, checks::LONGER_THAN_ZERO);

    /// How long a worker that gets SIGTERM waits for its jobs to move to other workers. 0: it ends at once, and they restart.
    WORKER_DRAIN_TIMEOUT: Duration = "worker.drain-timeout", default("0 ms");

    /// Time between attempts to stop a cancelled task.
    TASK_CANCELLATION_INTERVAL: Duration = "task.cancellation.interval", default("30 s"),
        deprecated(&["task.cancellation-interval"]), check(checks::longer_than_zero, checks::LONGER_THAN_ZERO),
        no_effect("a task is told once, and after `task.cancellation.timeout` its executor is killed");

    /// How long a cancelled task may take to stop before its executor is killed; 0 waits forever.
    TASK_CANCELLATION_TIMEOUT: Duration = "task.cancellation.timeout", default("3 min");

    /// How long a stopping task waits for running timers.
    TASK_CANCELLATION_TIMERS_TIMEOUT: Duration = "task.cancellation.timers.timeout", default("7500 ms"),
        no_effect("timers run on the thread of their task, so that none runs when it ends");

    /// Timeout of a client's call.
    CLIENT_TIMEOUT: Duration = "client.timeout", default("1 min"),
        check(checks::longer_than_zero, checks::LONGER_THAN_ZERO);
}
