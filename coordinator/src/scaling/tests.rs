//! The policies, against a model of a job.

use std::sync::Arc;
use std::time::Duration;

use flott_schema::graph::Partitioning;

use super::adaptive::Adaptive;
use super::autoscaler::Autoscaler;
use super::fit::{fit, tie, tied, widest};
use super::load::VertexLoad;
use super::settings::{AdaptiveSettings, AutoscalerSettings};
use super::view::{JobView, Phase};
use crate::machine::tests::graph::streaming;
use crate::machine::{Bounds, ScalingCause, ScalingDecision};

const MINUTE: Duration = Duration::from_secs(60);
/// Records a second that one task of `work` takes.
const CAPACITY: f64 = 1_000.0;

fn view(parallelism: u32, slots: u32) -> JobView {
    JobView {
        graph: Arc::new(streaming("job", &[("source", 1), ("work", parallelism)], &["source > work"])),
        phase: Phase::Running { epoch: 1, age: 10 * MINUTE },
        bounds: vec![Bounds { lower: 1, upper: 1 }, Bounds { lower: 1, upper: 1_000 }],
        slots,
        slots_launchable: slots,
        awaits_workers: false,
        last_decision: None,
        scaled_by: None,
    }
}

/// A source with a backlog, before a vertex that scales evenly.
struct Model {
    settings: AutoscalerSettings,
    autoscaler: Autoscaler,
    view: JobView,
    backlog: f64,
    now: Duration,
}

impl Model {
    fn new(parallelism: u32, slots: u32) -> Self {
        let settings = AutoscalerSettings {
            scales: true,
            stabilization: MINUTE,
            window: MINUTE,
            target: 0.7,
            utilization_min: 0.4,
            utilization_max: 1.0,
            catch_up: 30 * MINUTE,
            scale_down_interval: 5 * MINUTE,
            scale_down_factor: 0.6,
            scale_up_factor: 1e5,
            parallelism: Bounds { lower: 1, upper: 1_000 },
            excluded: Vec::new(),
            detects_ineffective: true,
        };
        Model {
            settings,
            autoscaler: Autoscaler::default(),
            view: view(parallelism, slots),
            backlog: 0.0,
            now: Duration::ZERO,
        }
    }

    fn tasks(&self) -> u32 {
        self.view.parallelism()[1]
    }

    fn minute(&mut self, arrivals: f64, adjust: impl Fn(&mut VertexLoad)) -> Option<ScalingDecision> {
        let most = CAPACITY * f64::from(self.tasks());
        let rate = most.min(arrivals + self.backlog / 60.0);
        self.backlog += 60.0 * (arrivals - rate);
        self.now += MINUTE;
        let plain = VertexLoad { rate, rate_out: rate, active_tasks: 1, ..VertexLoad::default() };
        let source = VertexLoad { backlog: Some((self.backlog, arrivals - rate)), ..plain.clone() };
        let mut work =
            VertexLoad { busy: rate / most, occupied: rate / most, active_tasks: self.tasks(), ..plain };
        adjust(&mut work);
        let decision = self.autoscaler.decide(&self.settings, &self.view, &[source, work], self.now)?;
        if decision.rescales() {
            self.view = JobView {
                scaled_by: Some(decision.clone()),
                ..view(decision.changes[0].to, self.view.slots)
            };
        }
        self.view.last_decision = Some(decision.clone());
        Some(decision)
    }

    fn hour(&mut self, arrivals: f64, adjust: impl Fn(&mut VertexLoad)) -> Vec<ScalingDecision> {
        (0..60).filter_map(|_| self.minute(arrivals, &adjust)).collect()
    }
}

#[test]
fn a_step_of_four_times_settles_in_three_decisions_each_way() {
    for tasks in 1..=100 {
        let (mut model, usual) = (Model::new(tasks, 1_000), 0.65 * CAPACITY * f64::from(tasks));
        assert_eq!(model.hour(usual, |_| {}), []);
        for (arrivals, grows) in [(4.0 * usual, true), (usual, false)] {
            let decisions = model.hour(arrivals, |_| {});
            assert!((1..=3).contains(&decisions.len()), "{decisions:?}");
            assert!(
                decisions.iter().all(|one| (one.changes[0].to > one.changes[0].from) == grows),
                "{decisions:?}"
            );
            let utilization = arrivals / CAPACITY / f64::from(model.tasks());
            assert!(
                model.backlog < 1.0 && (0.4..=0.75).contains(&utilization),
                "{utilization} from {tasks} tasks"
            );
        }
    }
}

#[test]
fn a_short_dip_changes_nothing() {
    let mut model = Model::new(10, 10);
    for minute in 0..100 {
        assert_eq!(model.minute(if minute % 5 == 0 { 7_000.0 } else { 100.0 }, |_| {}), None);
    }
}

#[track_caller]
fn only(decisions: &[ScalingDecision], cause: ScalingCause, text: &str) {
    assert!(matches!(decisions, [one] if one.cause == cause && one.reason.contains(text)), "{decisions:?}");
}

#[test]
fn a_hot_key_or_a_slow_sink_is_named_once_and_not_scaled() {
    let mut model = Model::new(2, 100);
    let sink = model.view.graph.vertices[1].operators[0].id;
    only(
        &model.hour(4_000.0, |load| load.frequent_key = Some(("'ada'".into(), 0.9))),
        ScalingCause::HotKey,
        "'ada' has 90%",
    );
    only(
        &model.hour(4_000.0, |load| load.slowest_sink = Some((sink, 0.9))),
        ScalingCause::SlowSink,
        "sink 'work'",
    );
    assert_eq!(model.tasks(), 2);
}

#[test]
fn slots_and_limits_bound_a_decision() {
    let mut model = Model::new(2, 3);
    only(&model.hour(8_000.0, |_| {})[1..], ScalingCause::Limit, "can have 3");
    assert_eq!(model.tasks(), 3);

    let mut model = Model::new(2, 100);
    model.settings.parallelism.upper = 5;
    only(&model.hour(8_000.0, |_| {})[1..], ScalingCause::Limit, "upper bound");
    assert_eq!(model.tasks(), 5);
}

#[test]
fn advice_changes_once_a_window_at_most() {
    let mut model = Model::new(2, 2);
    (model.settings.scales, model.settings.catch_up, model.settings.window) =
        (false, Duration::ZERO, 15 * MINUTE);
    let arrivals = [4_000.0, 5_000.0].into_iter().cycle().take(60);
    assert_eq!(arrivals.filter_map(|rate| model.minute(rate, |_| {})).count(), 4);
}

#[test]
fn a_dry_run_only_advises() {
    let mut model = Model::new(2, 2);
    (model.settings.scales, model.settings.catch_up) = (false, Duration::ZERO);
    let decisions = model.hour(4_000.0, |_| {});
    only(&decisions, ScalingCause::Advice, "'work' is 100% busy");
    assert_eq!((decisions[0].changes[0].to, model.tasks()), (6, 2));
}

#[test]
fn a_job_grows_after_the_stabilization_time_and_shrinks_at_once() {
    let settings = AdaptiveSettings {
        is_reactive: true,
        start_stabilization: Duration::ZERO,
        stabilization: MINUTE,
        cooldown: MINUTE,
    };
    let mut adaptive = Adaptive::default();
    let mut decide = |view: JobView, minute: u32| {
        Some(adaptive.decide(&settings, false, &view, minute * MINUTE)?.changes[0].to)
    };
    assert_eq!(decide(view(2, 4), 0), None);
    assert_eq!(decide(view(2, 2), 1), None, "the worker has left again");
    assert_eq!(decide(view(2, 4), 2), None);
    assert_eq!(decide(view(2, 5), 3), Some(5));
    assert_eq!(decide(JobView { phase: Phase::Changing, ..view(5, 3) }, 3), None);
    assert_eq!(decide(JobView { phase: Phase::Waiting, ..view(5, 3) }, 3), Some(3));
    assert_eq!(decide(JobView { phase: Phase::Waiting, ..view(3, 0) }, 9), None);
}

#[test]
fn sharing_groups_divide_the_slots_within_their_bounds() {
    let graph = streaming("job", &[("a@one", 1), ("b@one", 1), ("c@two", 1)], &["a > b", "b > c"]);
    let bounds = [(1, 2), (1, 9), (3, 9)].map(|(lower, upper)| Bounds { lower, upper });
    let fitted = [3, 4, 10, 99].map(|slots| fit(&graph, &bounds, slots));
    assert_eq!(fitted, [None, Some(vec![1, 1, 3]), Some(vec![2, 5, 5]), Some(vec![2, 9, 9])]);
}

#[test]
fn a_vertex_grows_before_one_that_stays_single_but_not_after_it() {
    let mut graph = streaming("job", &[("a", 1), ("b", 1), ("c", 1)], &["a > b", "b > c"]);
    graph.edges.iter_mut().for_each(|edge| edge.partitioning = Partitioning::Forward);
    graph.vertices[1].max_parallelism = 1;
    let mut uppers = [8, 1, 8];
    tie(&graph, &mut uppers, u32::min);
    assert_eq!(uppers, [8, 1, 1]);
}

#[test]
fn both_ends_of_a_forward_edge_keep_one_parallelism() {
    let mut graph = streaming("job", &[("a", 1), ("b", 1), ("c", 1), ("d", 1)], &["a > b", "b > c", "c > d"]);
    graph.edges[..2].iter_mut().for_each(|edge| edge.partitioning = Partitioning::Forward);
    let mut values = [1, 2, 3, 4];
    tie(&graph, &mut values, u32::max);
    assert_eq!(values, [3, 3, 3, 4]);
    let bounds = |pairs: [(u32, u32); 4]| pairs.map(|(lower, upper)| Bounds { lower, upper });
    assert_eq!(
        tied(&graph, &bounds([(1, 4), (2, 8), (1, 9), (1, 9)])),
        bounds([(2, 4), (2, 4), (2, 4), (1, 9)])
    );
}

#[test]
fn a_single_task_among_wider_ones_stays_single() {
    assert_eq!(widest(&view(2, 0).graph), [1, 32_768]);
    assert_eq!(widest(&view(1, 0).graph), [32_768; 2]);
}
