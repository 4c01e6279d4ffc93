//! Flott extension: the key figures for on-call engineers, in a few responses regardless of job and task
//! count.

use std::collections::BTreeMap;

use flott_schema::graph::{Edge, JobGraph, Vertex};
use flott_schema::ids::VertexId;
use flott_schema::stats::{OperatorStats, TaskStats};
use serde::Serialize;
use serde_json::{Value, json};

use super::Body;
use super::io::{Numbers, SilentWorker};
use super::job::SlotWait;
use super::subtask::Hosts;
use super::suspects;
use crate::checkpoints::Ledger;
use crate::live::{TaskSamples, source_records};
use crate::machine::{
    CheckpointOutcome, ClusterState, JobFailure, JobRecord, JobState, TaskRecord, VertexRecord,
};

/// Limit on a failure message in a job list; the job itself has the full text.
const MESSAGE_BYTES_MAX: usize = 1 << 10;

/// Fraction of time blocked on output at which a task counts as backpressured: Flink's lowest level.
const BACKPRESSURED_FROM: f64 = 0.10;

/// A metric aggregated over the running tasks of a vertex.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
struct Spread {
    sum: f64,
    /// The maximum over the tasks.
    most: f64,
}

impl Spread {
    fn of(tasks: &[&TaskSamples], number: impl Fn(&TaskSamples) -> f64) -> Self {
        let add =
            |so_far: Spread, number: f64| Spread { sum: so_far.sum + number, most: so_far.most.max(number) };
        tasks.iter().map(|samples| number(samples)).fold(Spread::default(), add)
    }
}

/// Metrics of a vertex's running tasks.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
struct VertexFigures {
    id: String,
    /// Running tasks with recent statistics; the sums exclude the others.
    tasks: usize,
    records_in_per_second: Spread,
    records_out_per_second: Spread,
    bytes_out_per_second: Spread,
    /// Records read from external systems, and written to them.
    source_records_per_second: Spread,
    sink_records_per_second: Spread,
    /// The task with the least time to spare; null if none reports.
    busiest: Option<Busiest>,
    /// Fractions of time.
    busy: Spread,
    idle: Spread,
    backpressured: Spread,
    /// The lowest watermark; null if there is none yet.
    watermark: Option<i64>,
    /// The unread backlog, for sources that know it.
    pending_records: Option<u64>,
    late_records_dropped: u64,
    undecodable_records: u64,
    /// Processing time per batch; null if none was read recently.
    batch_ms: Option<f64>,
}

/// One task's fractions of time. The maxima of a vertex may belong to different tasks.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
struct Busiest {
    subtask: u32,
    busy: f64,
    backpressured: f64,
}

impl Busiest {
    fn of(tasks: &[&TaskSamples]) -> Option<Self> {
        let each = tasks.iter().map(|samples| Busiest {
            subtask: samples.latest.value.attempt.task.subtask,
            busy: share(samples, |stats| stats.busy_ms),
            backpressured: share(samples, |stats| stats.backpressured_ms),
        });
        each.max_by(|one, other| {
            (one.busy + one.backpressured).total_cmp(&(other.busy + other.backpressured))
        })
    }
}

/// Where a vertex meets external systems.
struct Ends {
    is_source: bool,
    /// Positions in its chain.
    sinks: Vec<usize>,
}

impl Ends {
    /// The graph does not mark sinks. They are known by their prefix or, if renamed, by ending the job.
    fn of(graph: &JobGraph, vertex: &Vertex) -> Self {
        let is_last = !graph.edges.iter().any(|edge| edge.source == vertex.id);
        let sinks = vertex.operators.iter().enumerate().filter(|(at, operator)| {
            (operator.name.starts_with("Sink: ") || is_last && at + 1 == vertex.operators.len())
                && !operator.name.ends_with(": Global Committer")
        });
        Ends { is_source: vertex.is_source, sinks: sinks.map(|(at, _)| at).collect() }
    }

    fn read_per_second(&self, samples: &TaskSamples) -> f64 {
        if self.is_source { samples.per_second(source_records) } else { 0.0 }
    }

    fn written_per_second(&self, samples: &TaskSamples) -> f64 {
        samples.per_second(|stats| {
            self.sinks.iter().filter_map(|at| stats.operators.get(*at)).map(|sink| sink.records_in).sum()
        })
    }
}

/// The queues of an edge, aggregated over the tasks that read it.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct EdgeFigures {
    source: String,
    target: String,
    tasks: usize,
    wait_ms: Spread,
    /// Fraction of credit used by a task's fullest channel.
    fill: Spread,
}

fn of_edges(job: &JobRecord, numbers: &Numbers) -> Vec<EdgeFigures> {
    let graph = job.graph();
    let of_edge = |(index, (source, target)): (usize, (usize, usize))| {
        let queue = |task: &TaskSamples| {
            task.latest.value.inputs.iter().find(|input| input.edge as usize == index).copied()
        };
        let mut tasks = running(&job.vertices()[target], numbers);
        tasks.retain(|task| queue(task).is_some());
        EdgeFigures {
            source: graph.vertices[source].id.to_string(),
            target: graph.vertices[target].id.to_string(),
            tasks: tasks.len(),
            wait_ms: Spread::of(&tasks, |task| queue(task).unwrap_or_default().wait_us as f64 / 1_000.0),
            fill: Spread::of(&tasks, |task| f64::from(queue(task).unwrap_or_default().fill_percent) / 100.0),
        }
    };
    edges(graph).into_iter().enumerate().map(of_edge).collect()
}

fn running<'a>(record: &VertexRecord, numbers: &'a Numbers) -> Vec<&'a TaskSamples> {
    record.tasks().iter().filter_map(|task| numbers.live(task)).collect()
}

/// The growth of a millisecond counter as a fraction of elapsed time.
fn share(samples: &TaskSamples, of: fn(&TaskStats) -> u64) -> f64 {
    (samples.per_second(of) / 1_000.0).clamp(0.0, 1.0)
}

fn pending(samples: &TaskSamples) -> Option<u64> {
    samples.latest.value.operators.iter().filter_map(|operator| operator.pending_records).reduce(|a, b| a + b)
}

impl VertexFigures {
    fn of(graph: &JobGraph, vertex: &Vertex, record: &VertexRecord, numbers: &Numbers) -> Self {
        let (tasks, ends) = (running(record, numbers), Ends::of(graph, vertex));
        let rate = |of: fn(&TaskStats) -> u64| Spread::of(&tasks, |samples| samples.per_second(of));
        let share = |of: fn(&TaskStats) -> u64| Spread::of(&tasks, |samples| share(samples, of));
        let operators = || tasks.iter().flat_map(|samples| &samples.latest.value.operators);
        let batches = rate(|stats| stats.batches_in).sum;
        VertexFigures {
            id: vertex.id.to_string(),
            batch_ms: (batches > 0.0).then(|| rate(|stats| stats.busy_ms).sum / batches),
            tasks: tasks.len(),
            records_in_per_second: rate(|stats| stats.records_in),
            records_out_per_second: rate(|stats| stats.records_out),
            bytes_out_per_second: rate(|stats| stats.bytes_out),
            source_records_per_second: Spread::of(&tasks, |samples| ends.read_per_second(samples)),
            sink_records_per_second: Spread::of(&tasks, |samples| ends.written_per_second(samples)),
            busiest: Busiest::of(&tasks),
            busy: share(|stats| stats.busy_ms),
            idle: share(|stats| stats.idle_ms),
            backpressured: share(|stats| stats.backpressured_ms),
            watermark: tasks.iter().filter_map(|samples| samples.latest.value.input_watermark_ms).min(),
            pending_records: tasks.iter().filter_map(|samples| pending(samples)).reduce(|a, b| a + b),
            late_records_dropped: operators().map(|operator| operator.late_records_dropped).sum(),
            undecodable_records: operators().map(|operator| operator.undecodable_records).sum(),
        }
    }
}

/// The figures of all vertices, in the order of the graph.
fn of_vertices(job: &JobRecord, numbers: &Numbers) -> Vec<VertexFigures> {
    let vertices = job.graph().vertices.iter().zip(job.vertices());
    vertices.map(|(vertex, record)| VertexFigures::of(job.graph(), vertex, record, numbers)).collect()
}

/// The edges of a graph as vertex positions.
fn edges(graph: &JobGraph) -> Vec<(usize, usize)> {
    let places: BTreeMap<VertexId, usize> =
        graph.vertices.iter().enumerate().map(|(place, vertex)| (vertex.id, place)).collect();
    let edge = |edge: &Edge| Some((*places.get(&edge.source)?, *places.get(&edge.target)?));
    graph.edges.iter().filter_map(edge).collect()
}

/// The position of the bottleneck vertex: its senders are backpressured, and it is not, or less so. Busier
/// candidates are preferred.
fn bottleneck(edges: &[(usize, usize)], figures: &[VertexFigures]) -> Option<usize> {
    let candidate = |&(source, target): &(usize, usize)| {
        let waits = |place: usize| figures[place].backpressured.sum / figures[place].tasks.max(1) as f64;
        let weight = waits(source) * (1.0 - waits(target)) * (0.1 + figures[target].busy.most);
        let is_backpressured =
            figures[source].backpressured.most > BACKPRESSURED_FROM && waits(source) > waits(target);
        is_backpressured.then_some((target, weight))
    };
    let found = edges.iter().filter_map(candidate);
    found.max_by(|(_, one), (_, other)| one.total_cmp(other)).map(|(target, _)| target)
}

/// `/jobs/:jobid/figures`.
pub(in crate::rest) fn figures(job: &JobRecord, numbers: &Numbers, now_ms: u64) -> Body {
    let vertices = of_vertices(job, numbers);
    let bottleneck = bottleneck(&edges(job.graph()), &vertices).map(|place| vertices[place].id.clone());
    let mut figures = json!({
        "now": now_ms,
        "restarts": job.restarts(),
        "bottleneck": bottleneck,
        "vertices": vertices,
        "edges": of_edges(job, numbers),
    });
    if let Some(holder) = suspects::watermark_holder(job, numbers) {
        figures["watermark-holder"] = json!(holder);
    }
    if let keys @ [_, ..] = &suspects::frequent_keys(job, numbers)[..] {
        figures["frequent-keys"] = json!(keys);
    }
    Body::of(&figures)
}

/// The columns of [`subtask_figures`].
const COLUMNS: [&str; 13] = [
    "subtask",
    "status",
    "attempt",
    "taskmanager",
    "records-in-per-second",
    "records-out-per-second",
    "busy",
    "idle",
    "backpressured",
    "watermark",
    "pending-records",
    "source-records-per-second",
    "sink-records-per-second",
];

/// The metrics of the operator at a position in a vertex's chain, summed over its tasks.
fn of_operator(vertex: &Vertex, at: usize, record: &VertexRecord, numbers: &Numbers) -> Value {
    let live = running(record, numbers);
    let total = |of: fn(&OperatorStats) -> u64| {
        let known = record.tasks().iter().filter_map(|task| numbers.of(task));
        known.filter_map(|samples| samples.latest.value.operators.get(at)).map(of).sum::<u64>()
    };
    let rate = |of: fn(&OperatorStats) -> u64| {
        let each =
            live.iter().map(|samples| samples.per_second(|stats| stats.operators.get(at).map_or(0, of)));
        each.reduce(|a, b| a + b)
    };
    let pending = live.iter().filter_map(|samples| samples.latest.value.operators.get(at)?.pending_records);
    json!({
        "id": vertex.operators[at].id.to_string(),
        "name": vertex.operators[at].name,
        "records-in": total(|operator| operator.records_in),
        "records-out": total(|operator| operator.records_out),
        "records-in-per-second": rate(|operator| operator.records_in),
        "records-out-per-second": rate(|operator| operator.records_out),
        "late-records-dropped": total(|operator| operator.late_records_dropped),
        "undecodable-records": total(|operator| operator.undecodable_records),
        "pending-records": pending.reduce(|a, b| a + b),
    })
}

/// `/jobs/:jobid/vertices/:vertexid/figures`: a row for each task, since there may be ten thousand.
pub(in crate::rest) fn subtask_figures(
    graph: &JobGraph,
    vertex: &Vertex,
    record: &VertexRecord,
    hosts: &Hosts,
    numbers: &Numbers,
    now_ms: u64,
) -> Body {
    let ends = Ends::of(graph, vertex);
    let row = |task: &TaskRecord| {
        let samples = numbers.live(task);
        let rate = |of: fn(&TaskStats) -> u64| samples.map(|samples| samples.per_second(of).round());
        let share = |of: fn(&TaskStats) -> u64| samples.map(|it| (share(it, of) * 1_000.0).round() / 1_000.0);
        (
            task.attempt().task.subtask,
            task.state().word(),
            task.attempt().attempt,
            hosts.of(task).name,
            rate(|stats| stats.records_in),
            rate(|stats| stats.records_out),
            share(|stats| stats.busy_ms),
            share(|stats| stats.idle_ms),
            share(|stats| stats.backpressured_ms),
            samples.and_then(|samples| samples.latest.value.input_watermark_ms),
            samples.and_then(pending),
            samples.map(|samples| ends.read_per_second(samples).round()),
            samples.map(|samples| ends.written_per_second(samples).round()),
        )
    };
    let rows: Vec<_> = record.tasks().iter().map(row).collect();
    let operators: Vec<_> =
        (0..vertex.operators.len()).map(|at| of_operator(vertex, at, record, numbers)).collect();
    Body::of(&json!({ "now": now_ms, "columns": COLUMNS, "subtasks": rows, "operators": operators }))
}

/// A job's health indicators.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct JobHealth<'a> {
    jid: String,
    restarts: u32,
    slot_wait: Option<SlotWait>,
    /// The latest failure.
    failure: Option<Failure<'a>>,
    checkpoints: CheckpointHealth<'a>,
    /// Only if the last one has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    scheduled_savepoints: Option<SavepointHealth<'a>>,
    bottleneck: Option<Bottleneck<'a>>,
    /// Running tasks with recent statistics.
    tasks_heard: usize,
    silent_workers: Vec<SilentWorker>,
    /// The rate at which the sources read.
    records_per_second: f64,
    pending_records: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    prefetch: Option<Prefetch>,
}

/// State that workers fetch for tasks that are not there yet.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct Prefetch {
    /// `RESCALE` or `STANDBY`.
    purpose: &'static str,
    total_bytes: u64,
    missing_bytes: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct SavepointHealth<'a> {
    failed_in_a_row: usize,
    last_failure: &'a str,
}

#[derive(Serialize)]
struct Failure<'a> {
    timestamp: u64,
    /// `Map (1/4)`; null if no task caused the failure.
    task: Option<String>,
    message: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct CheckpointHealth<'a> {
    /// Null without periodic checkpoints.
    interval: Option<u64>,
    completed: u64,
    last_completed: Option<u64>,
    failed_in_a_row: u32,
    last_failure: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    storage_unavailable_since: Option<u64>,
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct Bottleneck<'a> {
    id: String,
    name: &'a str,
    /// Fraction of time that upstream tasks are backpressured.
    held_up: f64,
}

/// `/jobs/health`, for open and failed jobs. `numbers` returns a job's statistics.
pub(in crate::rest) fn health<'a>(
    state: &ClusterState,
    ledger: &Ledger,
    jobs: impl Iterator<Item = &'a JobRecord>,
    numbers: impl Fn(&JobRecord) -> Numbers,
    now_ms: u64,
) -> Body {
    let shown = jobs.filter(|job| !job.state().is_terminal() || job.state() == JobState::Failed);
    let jobs: Vec<JobHealth<'_>> =
        shown.map(|job| JobHealth::of(state, ledger, job, &numbers(job))).collect();
    Body::of(&json!({ "now": now_ms, "jobs": jobs }))
}

impl<'a> JobHealth<'a> {
    fn of(state: &ClusterState, ledger: &Ledger, job: &'a JobRecord, numbers: &Numbers) -> Self {
        let graph = job.graph();
        let vertices = of_vertices(job, numbers);
        let edges = edges(graph);
        let bottleneck = bottleneck(&edges, &vertices).map(|place| {
            let senders = edges.iter().filter(|(_, target)| *target == place);
            Bottleneck {
                id: vertices[place].id.clone(),
                name: &graph.vertices[place].name,
                held_up: senders.map(|(sender, _)| vertices[*sender].backpressured.most).fold(0.0, f64::max),
            }
        });
        let checkpoints = job.checkpoints();
        let outage = ledger.outage(job.id());
        let failed_in_a_row = checkpoints.failures_in_a_row() + outage.map_or(0, |outage| outage.excused);
        let [completed, _, failed] = checkpoints.latest();
        let reason = failed.and_then(|failed| match &failed.outcome {
            CheckpointOutcome::Failed { reason, .. } => Some(shortened(reason)),
            _ => None,
        });
        JobHealth {
            jid: job.id().to_string(),
            restarts: job.restarts(),
            slot_wait: job.slot_wait().map(SlotWait::from),
            failure: job
                .exceptions()
                .latest()
                .next_back()
                .map(|latest| Failure::of(latest.at_ms, &latest.cause)),
            checkpoints: CheckpointHealth {
                interval: job.spec().settings.checkpoints.interval_ms,
                completed: checkpoints.completed(),
                last_completed: completed.and_then(|completed| completed.ended_ms()),
                failed_in_a_row,
                last_failure: reason.filter(|_| failed_in_a_row > 0),
                storage_unavailable_since: outage.map(|outage| outage.since.wall_ms),
            },
            scheduled_savepoints: checkpoints.failed_scheduled().next().map(|reason| SavepointHealth {
                failed_in_a_row: checkpoints.failed_scheduled().count(),
                last_failure: shortened(reason),
            }),
            prefetch: ledger.prefetch(job.id()).map(|(progress, is_awaited)| Prefetch {
                purpose: if is_awaited { "RESCALE" } else { "STANDBY" },
                total_bytes: progress.total_bytes,
                missing_bytes: progress.missing_bytes,
            }),
            bottleneck,
            tasks_heard: vertices.iter().map(|figures| figures.tasks).sum(),
            silent_workers: numbers.silent_workers(state, job),
            records_per_second: vertices.iter().map(|figures| figures.source_records_per_second.sum).sum(),
            pending_records: vertices
                .iter()
                .filter_map(|figures| figures.pending_records)
                .reduce(|a, b| a + b),
        }
    }
}

impl<'a> Failure<'a> {
    fn of(timestamp: u64, cause: &'a JobFailure) -> Self {
        let (task, message) = match cause {
            JobFailure::Task(failure) => (Some(super::exceptions::name_of(failure)), &failure.message),
            JobFailure::Job { message, .. } => (None, message),
        };
        Failure { timestamp, task, message: shortened(message) }
    }
}

fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(MESSAGE_BYTES_MAX)]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bottleneck among vertices with these backpressured and busy fractions.
    fn found(edges: &[(usize, usize)], shares: &[(f64, f64)]) -> Option<usize> {
        let spread = |most| Spread { sum: most, most };
        let vertex = |&(waits, works): &(f64, f64)| VertexFigures {
            backpressured: spread(waits),
            busy: spread(works),
            ..VertexFigures::default()
        };
        bottleneck(edges, &shares.iter().map(vertex).collect::<Vec<_>>())
    }

    #[test]
    fn the_bottleneck_is_where_the_waiting_ends() {
        let chain = [(0, 1), (1, 2), (2, 3)];
        assert_eq!(found(&chain, &[(0.9, 0.1), (0.9, 0.1), (0.0, 1.0), (0.0, 0.2)]), Some(2));
        assert_eq!(found(&chain, &[(0.9, 0.1), (0.5, 0.9), (0.0, 0.01), (0.0, 0.2)]), Some(1));
        assert_eq!(found(&chain, &[(0.05, 0.9), (0.0, 0.9), (0.0, 0.9), (0.0, 0.9)]), None);
        assert_eq!(found(&chain, &[(0.0, 0.0); 4]), None);
        assert_eq!(found(&[], &[(1.0, 0.0)]), None);
    }

    #[test]
    fn of_several_receivers_the_busy_one_backpressures_the_sender() {
        let fork = [(0, 1), (0, 2)];
        assert_eq!(found(&fork, &[(0.8, 0.2), (0.0, 1.0), (0.0, 0.1)]), Some(1));
        assert_eq!(found(&fork, &[(0.8, 0.2), (0.01, 0.1), (0.02, 0.9)]), Some(2));
    }
}
