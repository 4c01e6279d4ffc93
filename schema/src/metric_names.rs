//! The metrics of tasks and operators under Flink's names, for both the REST API and Prometheus.
//!
//! A new metric of an operator needs nothing here: see `OperatorContext::counter`.

use std::collections::BTreeMap;

use crate::graph::Vertex;
use crate::samples::TaskSamples;
use crate::stats::{CommitStats, OperatorStats, TaskStats};

/// Counters of a task. Flink reports each as a total, and as a rate whose name ends in `PerSecond`.
const TASK_COUNTERS: [(&str, fn(&TaskStats) -> u64); 6] = [
    ("numRecordsIn", |stats| stats.records_in),
    ("numRecordsOut", |stats| stats.records_out),
    ("numBytesIn", |stats| stats.bytes_in),
    ("numBytesOut", |stats| stats.bytes_out),
    ("numBuffersIn", |stats| stats.batches_in),
    ("numBuffersOut", |stats| stats.batches_out),
];

/// Times of a task: the rate's name (milliseconds per second), the total's name (milliseconds), and the
/// accessor.
const TASK_TIMES: [(&str, &str, fn(&TaskStats) -> u64); 3] = [
    ("busyTimeMsPerSecond", "accumulateBusyTimeMs", |stats| stats.busy_ms),
    ("idleTimeMsPerSecond", "accumulateIdleTimeMs", |stats| stats.idle_ms),
    ("backPressuredTimeMsPerSecond", "accumulateBackPressuredTimeMs", |stats| stats.backpressured_ms),
];

/// Counters of an operator, and the names of their rates where Flink has one.
const OPERATOR_COUNTERS: [(&str, Option<&str>, fn(&OperatorStats) -> u64); 4] = [
    ("numRecordsIn", Some("numRecordsInPerSecond"), |operator| operator.records_in),
    ("numRecordsOut", Some("numRecordsOutPerSecond"), |operator| operator.records_out),
    ("numLateRecordsDropped", None, |operator| operator.late_records_dropped),
    ("numRecordsInErrors", None, |operator| operator.undecodable_records),
];

/// A sink's commit counters, by Flink's names.
const COMMIT_COUNTERS: [(&str, fn(&CommitStats) -> u64); 6] = [
    ("totalCommittables", |commits| commits.total),
    ("successfulCommittables", |commits| commits.successful),
    ("alreadyCommittedCommittables", |commits| commits.already_committed),
    ("retriedCommittables", |commits| commits.retried),
    ("failedCommittables", |commits| commits.failed),
    ("pendingCommittables", |commits| commits.pending),
];

/// A task counts as backpressured from this many milliseconds per second spent waiting for its outputs.
pub const BACKPRESSURED_FROM: f64 = 100.0;

/// A metric value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    Int(i64),
    Float(f64),
    Flag(bool),
}

impl Number {
    pub fn text(self) -> String {
        match self {
            Number::Int(number) => number.to_string(),
            Number::Float(number) => format!("{number:?}"),
            Number::Flag(flag) => flag.to_string(),
        }
    }

    /// As a gauge; a flag is 0 or 1.
    pub fn gauge(self) -> f64 {
        match self {
            Number::Flag(flag) => f64::from(u8::from(flag)),
            other => other.float().unwrap_or(0.0),
        }
    }

    /// As a number to aggregate; `None` for flags.
    pub fn float(self) -> Option<f64> {
        match self {
            Number::Int(number) => Some(number as f64),
            Number::Float(number) => Some(number),
            Number::Flag(_) => None,
        }
    }
}

impl From<u64> for Number {
    fn from(number: u64) -> Self {
        Number::Int(i64::try_from(number).unwrap_or(i64::MAX))
    }
}

/// Metrics by id.
pub type Metrics = BTreeMap<String, Number>;

/// The metrics of a task without those of its operators.
pub fn of_task_alone(samples: &TaskSamples) -> Metrics {
    let stats = &samples.latest.value;
    let mut metrics = Metrics::new();
    for (name, of) in TASK_COUNTERS {
        metrics.insert(name.into(), of(stats).into());
        metrics.insert(format!("{name}PerSecond"), Number::Float(samples.per_second(of)));
    }
    for (rate, total, of) in TASK_TIMES {
        metrics.insert(rate.into(), Number::Float(samples.per_second(of)));
        metrics.insert(total.into(), of(stats).into());
    }
    let waiting = samples.per_second(|stats| stats.backpressured_ms);
    metrics.insert("isBackPressured".into(), Number::Flag(waiting >= BACKPRESSURED_FROM));
    metrics.insert("currentInputWatermark".into(), watermark(stats));
    let late = stats.operators.iter().map(|operator| operator.late_records_dropped).sum::<u64>();
    metrics.insert("numLateRecordsDropped".into(), late.into());
    metrics
}

/// The metrics of each operator of a task, with its name.
pub fn of_operators<'a>(
    vertex: &'a Vertex,
    samples: &'a TaskSamples,
) -> impl Iterator<Item = (&'a str, Metrics)> {
    samples.latest.value.operators.iter().enumerate().map(move |(index, operator)| {
        let rate = |of: fn(&OperatorStats) -> u64| {
            Number::Float(samples.per_second(move |stats| stats.operators.get(index).map_or(0, of)))
        };
        let named = operator.counters.iter().map(|counter| (counter.name.clone(), counter.value.into()));
        let mut metrics: Metrics = named.collect();
        for (name, rate_name, of) in OPERATOR_COUNTERS {
            metrics.insert(name.to_owned(), of(operator).into());
            if let Some(rate_name) = rate_name {
                metrics.insert(rate_name.to_owned(), rate(of));
            }
        }
        if let Some(pending) = operator.pending_records {
            metrics.insert("pendingRecords".to_owned(), pending.into());
        }
        if let Some(commits) = &operator.commits {
            metrics.extend(COMMIT_COUNTERS.map(|(name, of)| (name.to_owned(), of(commits).into())));
        }
        (operator_name(vertex, operator, index), metrics)
    })
}

/// The watermark, or Flink's value before the first one.
pub fn watermark(stats: &TaskStats) -> Number {
    Number::Int(stats.input_watermark_ms.unwrap_or(i64::MIN))
}

/// The name of an operator, by its id or its position in the chain.
fn operator_name<'a>(vertex: &'a Vertex, stats: &OperatorStats, index: usize) -> &'a str {
    let by_id = stats.operator.and_then(|id| vertex.operators.iter().find(|operator| operator.id == id));
    by_id.or_else(|| vertex.operators.get(index)).map_or("operator", |operator| operator.name.as_str())
}
