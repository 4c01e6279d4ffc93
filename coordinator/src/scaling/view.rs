//! What scaling reads of a job and its cluster.

use std::sync::Arc;
use std::time::Duration;

use flott_schema::control::TaskState;
use flott_schema::graph::JobGraph;

use super::fit::bounds_of;
use super::settings::ScalingSettings;
use crate::machine::demand::most_slots;
use crate::machine::{Bounds, ClusterState, DemandPolicy, JobRecord, ScalingCause, ScalingDecision};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// It waits for slots, and can start with any parallelism.
    Waiting,
    /// All tasks of this epoch have run for so long, and it can be rescaled.
    Running { epoch: u32, age: Duration },
    /// It starts, restarts, rescales or ends.
    Changing,
}

#[derive(Clone, Debug)]
pub(super) struct JobView {
    pub graph: Arc<JobGraph>,
    pub phase: Phase,
    pub bounds: Vec<Bounds>,
    /// The slots that it could have now.
    pub slots: u32,
    /// The same with all workers that a launcher may start.
    pub slots_launchable: u32,
    /// Whether requested workers are on their way.
    pub awaits_workers: bool,
    pub last_decision: Option<ScalingDecision>,
    /// The decision that gave it its parallelism, if that was the autoscaler's.
    pub scaled_by: Option<ScalingDecision>,
}

impl JobView {
    /// `launcher`: the policy of workers on demand, if there are such.
    pub fn of(
        state: &ClusterState,
        job: &JobRecord,
        settings: &ScalingSettings,
        launcher: Option<&DemandPolicy>,
        now_ms: u64,
    ) -> Self {
        let graph = job.graph().clone();
        let slots = job.slots_available(state.slots());
        let launches = state.launches();
        let more =
            launcher.map_or(0, |policy| most_slots(state, policy).saturating_sub(state.slots().total()));
        let decisions = &job.scaling().decisions;
        let is_in_effect = |decision: &&ScalingDecision| {
            let parallelism = decision.parallelism();
            let mut vertices = graph.vertices.iter();
            decision.cause == ScalingCause::Load
                && vertices
                    .all(|vertex| parallelism.get(&vertex.id).is_none_or(|to| *to == vertex.parallelism))
        };
        JobView {
            phase: phase_of(job, now_ms),
            bounds: bounds_of(job, settings),
            slots,
            slots_launchable: slots.saturating_add(more),
            awaits_workers: launches.pending() > 0 && launches.obstacle().is_none(),
            last_decision: decisions.back().cloned(),
            scaled_by: decisions.iter().rfind(|decision| decision.rescales()).filter(is_in_effect).cloned(),
            graph,
        }
    }

    pub fn parallelism(&self) -> Vec<u32> {
        self.graph.vertices.iter().map(|vertex| vertex.parallelism).collect()
    }
}

fn phase_of(job: &JobRecord, now_ms: u64) -> Phase {
    if job.can_start_rescaled() {
        return Phase::Waiting;
    }
    // One task of each vertex is enough, and keeps this quick for a large job.
    let firsts = job.vertices().iter().filter_map(|vertex| vertex.tasks().first());
    let last = firsts
        .filter_map(|task| Some((task.entered_ms(TaskState::Running)?, task.attempt().job_epoch)))
        .max();
    match last.filter(|_| job.snapshot_obstacle().is_none()) {
        Some((since_ms, epoch)) => {
            Phase::Running { epoch, age: Duration::from_millis(now_ms.saturating_sub(since_ms)) }
        }
        None => Phase::Changing,
    }
}
