//! The autoscaler: whether a job changes to the parallelism that its load needs, and why or why not.

use std::time::Duration;

use flott_schema::graph::{JobGraph, Vertex};

use super::fit::{changes, fit, slots_needed, tie};
use super::load::VertexLoad;
use super::settings::AutoscalerSettings;
use super::sizing::Sizing;
use super::view::{JobView, Phase};
use crate::machine::{Bounds, ScalingCause, ScalingDecision};

/// A key or a sink is a task's trouble if it accounts for this share of its records or its time.
const HOT_SHARE: f64 = 0.6;
const SINK_SHARE: f64 = 0.75;
/// A scale-up was in vain if it gained less than this share of what its tasks promised.
const EFFECTIVE_SHARE: f64 = 0.1;
const INEFFECTIVE_PAUSE: Duration = Duration::from_secs(3_600);
const NAME_BYTES_MAX: usize = 120;

/// The autoscaler of one job. Times count from any fixed moment.
#[derive(Debug, Default)]
pub(super) struct Autoscaler {
    /// Since when the job has had too many tasks, and the most that it has needed since.
    low: Option<(Duration, Vec<u32>)>,
    /// When it last gave advice, or a reason not to scale.
    advised: Option<Duration>,
}

impl Autoscaler {
    /// Returns nothing while the job has the right size, or if it would repeat its last advice.
    pub fn decide(
        &mut self,
        settings: &AutoscalerSettings,
        view: &JobView,
        loads: &[VertexLoad],
        now: Duration,
    ) -> Option<ScalingDecision> {
        let decision = self.propose(settings, view, loads, now)?;
        if !decision.rescales() {
            // A load near a threshold would change the advice with every sample, and flood the history.
            if self.advised.is_some_and(|at| now.saturating_sub(at) < settings.window) {
                return None;
            }
            self.advised = Some(now);
        }
        Some(decision)
    }

    fn propose(
        &mut self,
        settings: &AutoscalerSettings,
        view: &JobView,
        loads: &[VertexLoad],
        now: Duration,
    ) -> Option<ScalingDecision> {
        let low = self.low.take();
        let (graph, current) = (&*view.graph, view.parallelism());
        let (sizing, bounds) = (Sizing::new(graph, loads, settings), step_bounds(settings, view));
        let groups = sizing.groups();
        let busiest = groups.iter().max_by(|one, other| one.utilization.total_cmp(&other.utilization))?;
        let is_overloaded = busiest.utilization > settings.utilization_max;
        let allowed: Vec<u32> = current.iter().zip(&bounds).map(|(now, bounds)| bounds.clamp(*now)).collect();
        let mut wanted = allowed.clone();
        for group in &groups {
            let pick = match is_overloaded {
                true if group.utilization > settings.target => u32::max,
                false if group.utilization < settings.utilization_min => u32::min,
                _ => continue,
            };
            for (member, size) in group.members.iter().zip(sizing.size(group, &bounds, settings.target)) {
                wanted[*member] = pick(wanted[*member], size);
            }
        }
        tie(graph, &mut wanted, u32::max);

        let need = |member: &usize| loads[*member].occupied * sizing.factors[*member];
        let bottleneck = *busiest.members.iter().max_by(|one, other| need(one).total_cmp(&need(other)))?;
        let (vertex, load) = (&graph.vertices[bottleneck], &loads[bottleneck]);
        let sources =
            || graph.vertices.iter().zip(loads).filter(|(vertex, _)| vertex.is_source).map(|(_, load)| load);
        let records_per_minute = (60.0 * sources().map(|load| load.rate).sum::<f64>()) as u64;
        let backlog =
            sources().filter_map(|load| load.backlog).reduce(|sum, one| (sum.0 + one.0, sum.1 + one.1));
        let facts = facts(vertex, load, backlog, busiest.utilization, settings.target);
        let decision = |cause, reason, to: &[u32]| {
            let decision =
                ScalingDecision { at_ms: 0, cause, reason, changes: changes(graph, to), records_per_minute };
            let is_repeated =
                |last: &ScalingDecision| last.cause == decision.cause && last.changes == decision.changes;
            (decision.rescales() || !view.last_decision.as_ref().is_some_and(is_repeated)).then_some(decision)
        };
        let hold = |cause, why: &str| decision(cause, format!("{why} {facts}"), &current);

        if is_overloaded {
            if let Some((cause, why)) = trouble(vertex, load, need(&bottleneck), settings.target) {
                return hold(cause, &why);
            }
            if settings.detects_ineffective && was_in_vain(view, records_per_minute) && load.occupied > 0.5 {
                return hold(
                    ScalingCause::Limit,
                    "The last scale-up gained no throughput: are the hosts or a service saturated?",
                );
            }
            if wanted == current {
                return hold(ScalingCause::Limit, limit(vertex, load));
            }
        } else if allowed == current {
            // A stalled job looks idle. And a rescale that frees no slot is not worth its pause.
            let is_stalled = records_per_minute == 0 && backlog.is_some_and(|(size, _)| size > 0.0);
            let (since, most) = low.unwrap_or_else(|| (now, wanted.clone()));
            wanted.iter_mut().zip(most).for_each(|(wanted, most)| *wanted = most.max(*wanted));
            if is_stalled || slots_needed(graph, &wanted) >= slots_needed(graph, &current) {
                return None;
            }
            if now.saturating_sub(since) < settings.scale_down_interval {
                self.low = Some((since, wanted));
                return None;
            }
        } else {
            wanted = allowed;
        }
        if !settings.scales {
            return decision(ScalingCause::Advice, facts.clone(), &wanted);
        }
        let fitting = fitted(graph, &current, &wanted, view.slots_launchable);
        let shortage = format!(
            "It needs {} slots, and can have {}.",
            slots_needed(graph, &wanted),
            view.slots_launchable
        );
        match fitting {
            _ if fitting == wanted => decision(ScalingCause::Load, facts.clone(), &wanted),
            _ if fitting[bottleneck] == current[bottleneck] => hold(ScalingCause::Limit, &shortage),
            _ => decision(ScalingCause::Load, format!("{facts} {shortage}"), &fitting),
        }
    }
}

/// Where one decision may take each vertex.
fn step_bounds(settings: &AutoscalerSettings, view: &JobView) -> Vec<Bounds> {
    let of_vertex = |(vertex, bounds): (&Vertex, &Bounds)| {
        if settings.excluded.contains(&vertex.id) {
            return (vertex.parallelism, vertex.parallelism);
        }
        let times = |factor: f64| {
            // The product of a whole number and a decimal fraction may be a little too large.
            let tasks = (f64::from(vertex.parallelism) * factor - 1e-9).ceil() as u32;
            bounds.clamp(settings.parallelism.clamp(tasks))
        };
        (times(1.0 - settings.scale_down_factor), times(1.0 + settings.scale_up_factor))
    };
    let (mut lowers, mut uppers): (Vec<_>, Vec<_>) =
        view.graph.vertices.iter().zip(&view.bounds).map(of_vertex).unzip();
    tie(&view.graph, &mut lowers, u32::max);
    tie(&view.graph, &mut uppers, u32::min);
    lowers.into_iter().zip(uppers).map(|(lower, upper)| Bounds { lower, upper }).collect()
}

fn fitted(graph: &JobGraph, current: &[u32], wanted: &[u32], slots: u32) -> Vec<u32> {
    let between = |(now, wanted): (&u32, &u32)| Bounds { lower: *now.min(wanted), upper: *wanted };
    fit(graph, &current.iter().zip(wanted).map(between).collect::<Vec<_>>(), slots)
        .unwrap_or_else(|| current.to_vec())
}

/// What more tasks would not cure. `need` is the utilization of the busiest task at its target rate.
fn trouble(vertex: &Vertex, load: &VertexLoad, need: f64, target: f64) -> Option<(ScalingCause, String)> {
    if let Some((sink, waits)) =
        load.slowest_sink.filter(|(_, waits)| *waits >= SINK_SHARE * load.occupied.max(0.5))
    {
        let name = vertex
            .operators
            .iter()
            .find(|operator| operator.id == sink)
            .map_or("", |operator| short(&operator.name));
        let why = format!("The sink '{name}' waits for its system {:.0}% of the time.", 100.0 * waits);
        return Some((ScalingCause::SlowSink, why));
    }
    let (key, share) =
        load.frequent_key.as_ref().filter(|(_, share)| *share >= HOT_SHARE && share * need > target)?;
    let why = format!(
        "The key {key} has {:.0}% of the records of the busiest task, and a key has one task.",
        100.0 * share
    );
    Some((ScalingCause::HotKey, why))
}

fn limit(vertex: &Vertex, load: &VertexLoad) -> &'static str {
    match (load.active_tasks < vertex.parallelism, vertex.is_source) {
        (true, true) => "The source has fewer splits than tasks.",
        (true, false) => "Some tasks get no records, so more would not help.",
        (false, _) => "The parallelism is at its upper bound.",
    }
}

fn was_in_vain(view: &JobView, records_per_minute: u64) -> bool {
    let (Some(last), Phase::Running { age, .. }) = (&view.scaled_by, view.phase) else { return false };
    let growth = last.changes.iter().map(|change| f64::from(change.to) / f64::from(change.from));
    let promised = growth.fold(f64::INFINITY, f64::min).min(2.0) - 1.0;
    let gained = records_per_minute as f64 / last.records_per_minute.max(1) as f64 - 1.0;
    promised > 0.0 && gained < EFFECTIVE_SHARE * promised && age < INEFFECTIVE_PAUSE
}

fn facts(
    vertex: &Vertex,
    load: &VertexLoad,
    backlog: Option<(f64, f64)>,
    utilization: f64,
    target: f64,
) -> String {
    let backlog = match backlog {
        Some((size, growth)) => format!("The backlog is {size:.0} records, {growth:+.0} a second."),
        None => "No source reports a backlog.".to_string(),
    };
    format!(
        "'{}' is {:.0}% busy at {:.0} records a second. {backlog} Keeping up takes {:.0}% of its slots; the target is {:.0}%.",
        short(&vertex.name),
        100.0 * load.occupied,
        load.rate,
        100.0 * utilization,
        100.0 * target
    )
}

fn short(name: &str) -> &str {
    &name[..name.floor_char_boundary(NAME_BYTES_MAX)]
}
