//! What may explain a job's odd results: the keys that most of its records have, and the source that holds its watermark back.

use std::collections::BTreeMap;

use flott_schema::graph::Vertex;
use serde::Serialize;

use super::io::Numbers;
use crate::machine::JobRecord;

const KEYS_MAX: usize = 10;

#[derive(Serialize)]
pub(super) struct FrequentKey<'a> {
    /// The id of the vertex that gets it.
    vertex: String,
    key: &'a str,
    /// Its highest share in what one task has lately sent to one task of that vertex.
    percent: u8,
}

pub(super) fn frequent_keys<'a>(job: &JobRecord, numbers: &'a Numbers) -> Vec<FrequentKey<'a>> {
    let (tasks, mut shares) = (job.vertices().iter().flat_map(|vertex| vertex.tasks()), BTreeMap::new());
    for frequent in tasks
        .filter_map(|task| numbers.live(task))
        .flat_map(|samples| &samples.latest.value.load.frequent_keys)
    {
        if let Some(edge) = job.graph().edges.get(frequent.edge as usize) {
            let share = shares.entry((edge.target, &*frequent.key)).or_default();
            *share = frequent.percent.max(*share);
        }
    }
    let mut keys = Vec::from_iter(shares.into_iter().map(|((vertex, key), percent)| FrequentKey {
        vertex: vertex.to_string(),
        key,
        percent,
    }));
    keys.sort_by_key(|key| std::cmp::Reverse(key.percent));
    keys.truncate(KEYS_MAX);
    keys
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct WatermarkHolder<'a> {
    vertex: String,
    /// Of the source operator.
    name: &'a str,
    subtask: u32,
    /// Null if it has none yet.
    watermark: Option<i64>,
    /// That of the source task which is furthest ahead.
    highest: Option<i64>,
}

/// The source task with the lowest watermark. One that its readers have passed is idle, and holds nothing back.
pub(super) fn watermark_holder<'a>(job: &'a JobRecord, numbers: &Numbers) -> Option<WatermarkHolder<'a>> {
    let graph = job.graph();
    let of_tasks = |at: usize| {
        let live = job.vertices()[at].tasks().iter().filter_map(|task| numbers.live(task));
        live.map(|samples| {
            (samples.latest.value.input_watermark_ms, samples.latest.value.attempt.task.subtask)
        })
    };
    let lowest = BTreeMap::from_iter(
        graph
            .vertices
            .iter()
            .enumerate()
            .map(|(at, vertex)| (vertex.id, of_tasks(at).min().and_then(|task| task.0))),
    );
    let has_event_time = |&(at, vertex): &(usize, &Vertex)| {
        let assigns = vertex.operators.iter().any(|operator| operator.uid.ends_with(" watermarks"));
        vertex.is_source
            && (assigns || of_tasks(at).any(|(watermark, _)| watermark.is_some_and(|time| time < i64::MAX)))
    };
    let sources = Vec::from_iter(graph.vertices.iter().enumerate().filter(has_event_time));
    let highest = sources
        .iter()
        .flat_map(|(at, _)| of_tasks(*at))
        .filter_map(|task| task.0)
        .filter(|time| *time < i64::MAX)
        .max();
    let holding = sources.iter().flat_map(|&(at, vertex)| {
        let passed = graph
            .edges
            .iter()
            .filter(|edge| edge.source == vertex.id)
            .filter_map(|edge| lowest.get(&edge.target))
            .min();
        let passed = passed.copied().flatten();
        of_tasks(at)
            .filter(move |task| task.0 >= passed && task.0 < Some(i64::MAX))
            .map(move |task| (task, at))
    });
    let ((watermark, subtask), at) = holding.min()?;
    let vertex = &graph.vertices[at];
    Some(WatermarkHolder {
        vertex: vertex.id.to_string(),
        name: &vertex.operators.first()?.name,
        subtask,
        watermark,
        highest,
    })
}
