//! Flink's names for task and operator metrics, with their accessors: one table for the REST API and
//! Prometheus.

use crate::stats::{CommitStats, OperatorStats, TaskStats};

/// Counters of a task. Flink reports each as a total, and as a rate whose name ends in `PerSecond`.
pub const TASK_COUNTERS: [(&str, fn(&TaskStats) -> u64); 6] = [
    ("numRecordsIn", |stats| stats.records_in),
    ("numRecordsOut", |stats| stats.records_out),
    ("numBytesIn", |stats| stats.bytes_in),
    ("numBytesOut", |stats| stats.bytes_out),
    ("numBuffersIn", |stats| stats.batches_in),
    ("numBuffersOut", |stats| stats.batches_out),
];

/// Times of a task: the rate's name (milliseconds per second), the total's name (milliseconds), and the
/// accessor.
pub const TASK_TIMES: [(&str, &str, fn(&TaskStats) -> u64); 3] = [
    ("busyTimeMsPerSecond", "accumulateBusyTimeMs", |stats| stats.busy_ms),
    ("idleTimeMsPerSecond", "accumulateIdleTimeMs", |stats| stats.idle_ms),
    ("backPressuredTimeMsPerSecond", "accumulateBackPressuredTimeMs", |stats| stats.backpressured_ms),
];

/// Counters of an operator, and the names of their rates where Flink has one.
pub const OPERATOR_COUNTERS: [(&str, Option<&str>, fn(&OperatorStats) -> u64); 4] = [
    ("numRecordsIn", Some("numRecordsInPerSecond"), |operator| operator.records_in),
    ("numRecordsOut", Some("numRecordsOutPerSecond"), |operator| operator.records_out),
    ("numLateRecordsDropped", None, |operator| operator.late_records_dropped),
    ("numRecordsInErrors", None, |operator| operator.undecodable_records),
];

/// The records that a source has yet to read, if known.
pub const PENDING_RECORDS: &str = "pendingRecords";

/// A sink's commit counters, by Flink's names.
pub const COMMIT_COUNTERS: [(&str, fn(&CommitStats) -> u64); 6] = [
    ("totalCommittables", |commits| commits.total),
    ("successfulCommittables", |commits| commits.successful),
    ("alreadyCommittedCommittables", |commits| commits.already_committed),
    ("retriedCommittables", |commits| commits.retried),
    ("failedCommittables", |commits| commits.failed),
    ("pendingCommittables", |commits| commits.pending),
];

/// A task counts as backpressured from this many milliseconds per second spent waiting for its outputs.
pub const BACKPRESSURED_FROM: f64 = 100.0;
