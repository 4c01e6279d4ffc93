//! The values of the metric endpoints, under Flink's names.
//!
//! A metric is an id and a number. Without `get`, an endpoint lists the ids; with it, it returns the values
//! as text. Aggregated endpoints return the minimum, maximum, average, sum and skew over subtasks, jobs or
//! workers as numbers.

use flott_schema::graph::Vertex;
pub(super) use flott_schema::metric_names::{Metrics, Number, of_operators, of_task_alone, watermark};
use flott_schema::stats::WorkerUsage;
use serde_json::{Map, Value, json};

use super::body::Body;
use super::error::ApiError;
use super::path::Parameters;
use crate::live::TaskSamples;

/// A task's metrics, including its operators' as `<operator>.<metric>`, where the name is free of id
/// separators.
pub(super) fn of_task(vertex: &Vertex, samples: &TaskSamples) -> Metrics {
    let mut metrics = of_task_alone(samples);
    for (operator, of_operator) in of_operators(vertex, samples) {
        let operator = operator.replace([' ', '.', ':', ','], "_");
        metrics.extend(of_operator.into_iter().map(|(name, number)| (format!("{operator}.{name}"), number)));
    }
    metrics
}

/// The metrics of a worker.
pub(super) fn of_worker(usage: &WorkerUsage, memory_bytes: u64) -> Metrics {
    let used = usage.resident_bytes + usage.executors_resident_bytes;
    let metrics: [(&str, Number); 8] = [
        ("Status.JVM.Memory.Heap.Used", used.into()),
        ("Status.JVM.Memory.Heap.Committed", used.into()),
        ("Status.JVM.Memory.Heap.Max", memory_bytes.into()),
        ("Status.JVM.CPU.Time", (usage.cpu_ms.saturating_mul(1_000_000)).into()),
        ("Status.Process.Memory.Resident", usage.resident_bytes.into()),
        ("Status.Process.Executors.Memory.Resident", usage.executors_resident_bytes.into()),
        ("Status.Process.Executors.Count", u64::from(usage.executors).into()),
        ("System.Memory.Available", usage.host_free_bytes.into()),
    ];
    metrics.into_iter().map(|(name, number)| (name.to_owned(), number)).collect()
}

/// A metric endpoint's response: the ids, or the values that `get` names.
pub(super) fn listed(metrics: &Metrics, parameters: &Parameters) -> Body {
    match parameters.list("get") {
        None => Body::of(&metrics.keys().map(|id| json!({ "id": id })).collect::<Vec<_>>()),
        Some(wanted) => values(metrics, wanted.into_iter()),
    }
}

/// The values of the metrics with these ids; unknown ones are left out, as in Flink.
pub(super) fn values<'a>(metrics: &Metrics, ids: impl Iterator<Item = &'a str>) -> Body {
    let found = ids.filter_map(|id| Some((id, metrics.get(id)?)));
    Body::of(&found.map(|(id, number)| json!({ "id": id, "value": number.text() })).collect::<Vec<_>>())
}

/// An aggregated endpoint's response: the ids, or aggregates over `members` of the metrics that `get` names.
pub(super) fn aggregated(members: &[Metrics], parameters: &Parameters) -> Result<Body, ApiError> {
    let Some(wanted) = parameters.list("get") else {
        let mut ids: Vec<&String> = members.iter().flat_map(Metrics::keys).collect();
        ids.sort();
        ids.dedup();
        return Ok(Body::of(&ids.into_iter().map(|id| json!({ "id": id })).collect::<Vec<_>>()));
    };
    let aggregates = match parameters.list("agg") {
        None => AGGREGATES.to_vec(),
        Some(names) => names.into_iter().map(aggregate).collect::<Result<_, _>>()?,
    };
    let mut answers = Vec::new();
    for id in wanted {
        let values: Vec<f64> = members.iter().filter_map(|metrics| metrics.get(id)?.float()).collect();
        if values.is_empty() {
            continue;
        }
        let mut answer = Map::from_iter([("id".to_owned(), json!(id))]);
        answer.extend(aggregates.iter().map(|(name, of)| ((*name).to_owned(), json!(of(&values)))));
        answers.push(Value::Object(answer));
    }
    Ok(Body::of(&answers))
}

type Aggregate = (&'static str, fn(&[f64]) -> f64);

const AGGREGATES: [Aggregate; 5] = [
    ("min", |values| values.iter().copied().fold(f64::INFINITY, f64::min)),
    ("max", |values| values.iter().copied().fold(f64::NEG_INFINITY, f64::max)),
    ("avg", mean),
    ("sum", |values| values.iter().sum()),
    ("skew", skew),
];

fn aggregate(name: &str) -> Result<Aggregate, ApiError> {
    let found = AGGREGATES.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    found.ok_or_else(|| {
        ApiError::parameters(format!("Cannot resolve query parameter (agg) from value \"{name}\"."))
    })
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

/// Mean absolute deviation as a percentage of the mean, capped at 100 (Flink's definition for its dashboard).
fn skew(values: &[f64]) -> f64 {
    let mean = mean(values);
    if values.len() < 2 || mean == 0.0 {
        return 0.0;
    }
    let deviation = values.iter().map(|value| (value - mean).abs()).sum::<f64>() / values.len() as f64;
    (deviation / mean * 100.0).min(100.0)
}

/// Whether a range list such as `0,2-4` selects this subtask, job or other member.
pub(super) fn selected(ranges: Option<Vec<&str>>, member: u32) -> Result<bool, ApiError> {
    let Some(ranges) = ranges else { return Ok(true) };
    for range in ranges {
        let wrong = || {
            ApiError::parameters(format!("Cannot resolve query parameter (subtasks) from value \"{range}\"."))
        };
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let first: u32 = first.parse().map_err(|_| wrong())?;
        let last: u32 = last.parse().map_err(|_| wrong())?;
        if (first..=last).contains(&member) {
            return Ok(true);
        }
    }
    Ok(false)
}
