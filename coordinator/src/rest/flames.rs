//! Flame graphs of vertices. As in Flink, a request starts the sampling, and a later one gets the result.

use std::collections::BTreeMap;

use actix_web::http::StatusCode;
use flott_schema::control::TaskState;
use flott_schema::ids::{AttemptId, WorkerId};
use flott_schema::stats::SampledStack;
use futures_util::future::try_join_all;
use serde_json::{Value, json};

use super::api::Api;
use super::body::Body;
use super::error::ApiError;
use super::flame_cache::{Graph, Subject};
use crate::machine::{TaskRecord, VertexRecord};

/// Flink's `endTimestamp` values when there is no graph.
const NOT_RUNNING: i64 = -1;
const DISABLED: i64 = -2;
const WAITING: i64 = -3;

/// An older result is resampled on request.
const FRESH_MS: u64 = 15_000;
/// Maximum cached results, and thus concurrent samplings.
const GRAPHS_MAX: usize = 16;
/// For a wider vertex, evenly spaced tasks are sampled.
const TASKS_MAX: usize = 32;
/// A frame is two levels of JSON, and some parsers stop at 128.
const DEPTH_MAX: usize = 60;

type Tasks = BTreeMap<WorkerId, Vec<AttemptId>>;

/// The running tasks to sample, by worker.
pub(super) fn tasks_of(vertex: &VertexRecord, subtask: Option<u32>) -> Tasks {
    let is_meant = |task: &&TaskRecord| {
        task.state() == TaskState::Running && subtask.is_none_or(|index| task.attempt().task.subtask == index)
    };
    let meant: Vec<_> = vertex
        .tasks()
        .iter()
        .filter(is_meant)
        .filter_map(|task| Some((task.slot()?.worker, task.attempt())))
        .collect();
    let mut tasks = Tasks::new();
    for (worker, attempt) in meant.iter().step_by(meant.len().div_ceil(TASKS_MAX).max(1)) {
        tasks.entry(*worker).or_default().push(*attempt);
    }
    tasks
}

/// `kind`: `full`, `on_cpu` or `off_cpu`.
pub(super) fn graph(api: &Api, subject: Subject, tasks: Tasks, kind: &str) -> Result<Body, ApiError> {
    let without = |code: i64| Ok(Body::of(&json!({ "endTimestamp": code })));
    let on_cpu = match kind.to_ascii_lowercase().as_str() {
        "full" => None,
        "on_cpu" => Some(true),
        "off_cpu" => Some(false),
        _ => return Err(ApiError::parameters("Query parameter type must be full, on_cpu or off_cpu.")),
    };
    if !api.options.flame_graphs {
        return without(DISABLED);
    }
    if tasks.is_empty() {
        return without(NOT_RUNNING);
    }
    let now_ms = (api.options.now_ms)();
    let is_stale = |graph: &Graph| !graph.is_sampling && graph.sampled_ms + FRESH_MS < now_ms;
    let mut graphs = api.flames.lock();
    if !graphs.contains_key(&subject) {
        graphs.retain(|_, graph| !is_stale(graph));
        if graphs.len() >= GRAPHS_MAX {
            return without(WAITING);
        }
    }
    let graph = graphs.entry(subject).or_default();
    if is_stale(graph) {
        graph.is_sampling = true;
        sample(api, subject, tasks);
    }
    match &graph.stacks {
        None => without(WAITING),
        Some(Err(reason)) => Err(ApiError::new(StatusCode::CONFLICT, format!("Sampling failed: {reason}"))),
        Some(Ok(stacks)) => {
            let shown: Vec<_> =
                stacks.iter().filter(|stack| on_cpu.is_none_or(|wanted| stack.on_cpu == wanted)).collect();
            Ok(Body::of(&json!({ "endTimestamp": graph.sampled_ms, "data": tree("root", &shown, 0) })))
        }
    }
}

fn sample(api: &Api, subject: Subject, tasks: Tasks) {
    let asked = try_join_all(
        tasks.into_iter().map(|(worker, tasks)| api.services.workers.sample_stacks(worker, subject.0, tasks)),
    );
    let (flames, now_ms) = (api.flames.clone(), api.options.now_ms);
    actix_rt::spawn(async move {
        let stacks = asked.await.map(|all| all.concat()).map_err(|error| error.to_string());
        flames
            .lock()
            .insert(subject, Graph { is_sampling: false, sampled_ms: now_ms(), stacks: Some(stacks) });
    });
}

/// The node of stacks that share their first `depth` frames.
fn tree(name: &str, stacks: &[&SampledStack], depth: usize) -> Value {
    let mut callees: BTreeMap<&str, Vec<&SampledStack>> = BTreeMap::new();
    for stack in stacks.iter().filter(|stack| depth < stack.frames.len().min(DEPTH_MAX)) {
        callees.entry(&stack.frames[depth]).or_default().push(stack);
    }
    let mut node =
        json!({ "name": name, "value": stacks.iter().map(|stack| u64::from(stack.count)).sum::<u64>() });
    node["children"] = callees.iter().map(|(name, stacks)| tree(name, stacks, depth + 1)).collect();
    node
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stacks_merge_from_the_outermost_frame() {
        let stack = |frames: &str, count| SampledStack {
            frames: frames.split(' ').map(String::from).collect(),
            on_cpu: true,
            count,
        };
        let root = tree("root", &[&stack("a b", 2), &stack("c", 4), &stack("a", 1)], 0);
        let node = |name: &str, value: u32, children: &[Value]| json!({ "name": name, "value": value, "children": children });
        assert_eq!(root, node("root", 7, &[node("a", 3, &[node("b", 2, &[])]), node("c", 4, &[])]));
    }
}
