//! The load of a job's vertices, averaged over a window of task statistics.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use flott_schema::graph::{JobGraph, Vertex};
use flott_schema::ids::{OperatorId, TaskId, VertexId};
use flott_schema::stats::TaskStats;

use super::fit::positions;
use crate::live::{TaskSamples, source_records};

/// Readings per window, however long it is.
const READINGS: u32 = 15;
/// Statistics arrive no more often.
const STEP_MIN: Duration = Duration::from_secs(1);

/// Rates are per second, over all tasks. Times are shares of one thread.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct VertexLoad {
    /// Records taken from other vertices, or read by a source.
    pub rate: f64,
    pub rate_out: f64,
    /// The time that the busiest task takes of its slot's thread.
    pub busy: f64,
    /// The same with the waits for its own operators, which leave the thread to others.
    pub occupied: f64,
    /// The records that wait for a source, and their growth, if it knows them.
    pub backlog: Option<(f64, f64)>,
    /// Tasks that have had a record since they started.
    pub active_tasks: u32,
    /// The sink that waits longest for its system, and that time.
    pub slowest_sink: Option<(OperatorId, f64)>,
    /// The most frequent key, and its share of the busiest task's records.
    pub frequent_key: Option<(String, f64)>,
}

#[derive(Clone, Copy, Debug)]
struct Counters {
    clock_ms: u64,
    records: u64,
    records_out: u64,
    busy_ms: u64,
    blocked_ms: u64,
    sink_ms: u64,
    backlog: Option<u64>,
}

impl Counters {
    fn of(vertex: &Vertex, samples: &TaskSamples) -> Self {
        let stats = &samples.latest.value;
        Counters {
            clock_ms: if stats.load.age_ms > 0 { stats.load.age_ms } else { samples.latest.at_ms },
            records: if vertex.is_source { source_records(stats) } else { stats.records_in },
            records_out: stats.records_out,
            busy_ms: stats.busy_ms,
            blocked_ms: stats.load.blocked_ms,
            sink_ms: stats.load.slowest_sink.map_or(0, |(_, waited_ms)| waited_ms),
            backlog: stats.operators.first().and_then(|source| source.pending_records),
        }
    }
}

/// The readings of one deployment of a job. Times count from any fixed moment.
#[derive(Debug, Default)]
pub(super) struct Window {
    epoch: u32,
    readings: VecDeque<(Duration, Vec<Counters>)>,
}

impl Window {
    pub fn is_due(&self, length: Duration, now: Duration) -> bool {
        self.readings.back().is_none_or(|(at, _)| now.saturating_sub(*at) >= STEP_MIN.max(length / READINGS))
    }

    /// Takes a reading. Returns the load of each vertex once the window is full.
    pub fn read(
        &mut self,
        graph: &JobGraph,
        epoch: u32,
        tasks: &BTreeMap<TaskId, TaskSamples>,
        length: Duration,
        now: Duration,
    ) -> Option<Vec<VertexLoad>> {
        if std::mem::replace(&mut self.epoch, epoch) != epoch {
            self.readings.clear();
        }
        let (mut latest, mut counters) = (Vec::new(), Vec::new());
        for (position, vertex) in graph.vertices.iter().enumerate() {
            for subtask in 0..vertex.parallelism {
                // A task that has finished may have no statistics under this leader.
                let samples = tasks.get(&TaskId { vertex: vertex.id, subtask });
                if let Some(samples) =
                    samples.filter(|samples| samples.latest.value.attempt.job_epoch == epoch)
                {
                    latest.push((position, &samples.latest.value));
                    counters.push(Counters::of(vertex, samples));
                }
            }
        }
        self.readings.retain(|(_, earlier)| earlier.len() == counters.len());
        self.readings.push_back((now, counters));
        while self.readings.get(1).is_some_and(|(at, _)| now.saturating_sub(*at) >= length) {
            self.readings.pop_front();
        }
        let ((since, first), (_, last)) = (self.readings.front()?, self.readings.back()?);
        let is_heard = first.iter().zip(last).any(|(first, last)| last.clock_ms > first.clock_ms);
        (is_heard && now.saturating_sub(*since) >= length).then(|| loads(graph, &latest, first, last))
    }
}

fn loads(
    graph: &JobGraph,
    tasks: &[(usize, &TaskStats)],
    first: &[Counters],
    last: &[Counters],
) -> Vec<VertexLoad> {
    let mut loads = vec![VertexLoad::default(); graph.vertices.len()];
    let mut highest_rates = vec![0.0_f64; loads.len()];
    let mut outputs: BTreeMap<VertexId, f64> = BTreeMap::new();
    graph.edges.iter().for_each(|edge| *outputs.entry(edge.source).or_default() += 1.0);
    let mut key_rates: BTreeMap<VertexId, BTreeMap<&str, f64>> = BTreeMap::new();
    for ((position, stats), (first, last)) in tasks.iter().zip(first.iter().zip(last)) {
        let seconds = last.clock_ms.saturating_sub(first.clock_ms).max(1) as f64 / 1_000.0;
        let rate = |of: fn(&Counters) -> u64| of(last).saturating_sub(of(first)) as f64 / seconds;
        let share = |of| (rate(of) / 1_000.0).min(1.0);
        let load = &mut loads[*position];
        load.rate += rate(|it| it.records);
        load.rate_out += rate(|it| it.records_out);
        highest_rates[*position] = highest_rates[*position].max(rate(|it| it.records));
        load.busy = load.busy.max(share(|it| it.busy_ms));
        load.occupied = load.occupied.max(share(|it| it.busy_ms.saturating_add(it.blocked_ms)));
        load.active_tasks += u32::from(last.records > 0);
        if let Some(backlog) = last.backlog {
            let (size, growth) = load.backlog.get_or_insert_default();
            *size += backlog as f64;
            *growth += (backlog as f64 - first.backlog.unwrap_or(backlog) as f64) / seconds;
        }
        if let Some((sink, _)) = stats.load.slowest_sink
            && load.slowest_sink.is_none_or(|(_, other)| other < share(|it| it.sink_ms))
        {
            load.slowest_sink = Some((sink, share(|it| it.sink_ms)));
        }
        for frequent in &stats.load.frequent_keys {
            let Some(edge) = graph.edges.get(frequent.edge as usize) else { continue };
            // Records are not counted per edge.
            let sent = rate(|it| it.records_out) / outputs[&edge.source];
            *key_rates.entry(edge.target).or_default().entry(&frequent.key).or_default() +=
                sent * f64::from(frequent.percent) / 100.0;
        }
    }
    let (positions, mut sent) = (positions(graph), vec![0.0; loads.len()]);
    for edge in &graph.edges {
        sent[positions[&edge.target]] += loads[positions[&edge.source]].rate_out / outputs[&edge.source];
    }
    for ((load, vertex), (highest, sent)) in
        loads.iter_mut().zip(&graph.vertices).zip(highest_rates.into_iter().zip(sent))
    {
        let keys = key_rates.remove(&vertex.id).unwrap_or_default().into_iter();
        let most =
            keys.max_by(|one, other| one.1.total_cmp(&other.1)).filter(|_| highest > 0.0 && sent > 0.0);
        // By shares: under backpressure, senders and receivers count different records in one window.
        load.frequent_key =
            most.map(|(key, rate)| (key.to_string(), (rate / sent * load.rate / highest).min(1.0)));
    }
    loads
}
