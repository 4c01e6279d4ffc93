//! Rescaling: validating a new parallelism and resuming with it from a snapshot.
//!
//! The job is suspended with a checkpoint; once that completes, its tasks commit and finish. All tasks are
//! then recreated at the new parallelism under a new epoch and restore from the checkpoint. This does not
//! count as a restart.
//!
//! Workers are notified in advance and prepare while the old tasks still run. The plan is tentative:
//! placement is decided when the slots are free.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flott_schema::control::{Placement, PrepareOrder, WorkerHost};
use flott_schema::graph::check_parallelism;
use flott_schema::ids::{JobId, TaskId, VertexId, WorkerId};
use flott_schema::job::JobSpec;

use super::checkpoint::{Closing, Purpose};
use super::event::Effect;
use super::job::{JobRecord, JobState};
use super::placement::wishes;
use super::region::{check_graph, regions_of};
use super::scaling::{Bounds, DECISIONS_MAX, ScalingDecision};
use super::slots::{SlotOwner, SlotTable};
use super::step::Step;
use crate::scheduler::{SlotSharing, assign};

impl JobRecord {
    /// Counts the job's restarts and rescales.
    pub(crate) fn epoch(&self) -> u32 {
        self.epoch
    }

    /// The job's spec with a new parallelism for some vertices.
    pub(super) fn spec_with(&self, parallelism: &BTreeMap<VertexId, u32>) -> JobSpec {
        let mut spec = JobSpec::clone(&self.spec);
        spec.parallelism.extend(parallelism);
        // The submitted parallelism needs no override.
        let submitted: BTreeMap<VertexId, u32> =
            self.spec.graph.vertices.iter().map(|vertex| (vertex.id, vertex.parallelism)).collect();
        spec.parallelism.retain(|vertex, parallelism| submitted.get(vertex) != Some(parallelism));
        spec
    }

    /// Why the job cannot run with this parallelism, if it cannot.
    pub(crate) fn rescale_obstacle(
        &self,
        parallelism: &BTreeMap<VertexId, u32>,
        slots: &SlotTable,
    ) -> Option<String> {
        let (needed, held) = match self.slots_for(parallelism, slots) {
            Ok(counted) => counted,
            Err(obstacle) => return Some(obstacle),
        };
        (needed > slots.free() + held).then(|| {
            format!(
                "it would need {needed} slots; it has {held}, and {} more are free: start workers or choose a lower \
                 parallelism",
                slots.free()
            )
        })
    }

    /// The slots that the job needs with this parallelism, and those that it holds and can keep.
    pub(super) fn slots_for(
        &self,
        parallelism: &BTreeMap<VertexId, u32>,
        slots: &SlotTable,
    ) -> Result<(u32, u32), String> {
        for (vertex, parallelism) in parallelism {
            let Some(known) = self.graph.vertex(*vertex) else {
                let known: Vec<String> = self.graph.vertices.iter().map(|one| one.id.to_string()).collect();
                return Err(format!("the job has no vertex {vertex}; it has {}", known.join(", ")));
            };
            if let Err(error) = check_parallelism(&known.name, *parallelism, known.max_parallelism) {
                return Err(error.to_string());
            }
        }
        let graph = self.spec_with(parallelism).effective_graph();
        if let Err(error) = check_graph(&graph) {
            return Err(error.to_string());
        }
        let needed = regions_of(&graph).into_iter().map(|shape| {
            let members = shape.vertices.iter().map(|position| &graph.vertices[*position]);
            SlotSharing::of(members.map(|vertex| (vertex.slot_sharing_group.as_str(), vertex.parallelism)))
                .slots_needed()
        });
        let needed = needed.fold(0, u32::saturating_add);
        Ok((needed, self.regions.iter().map(|region| slots.usable(&region.slots)).sum()))
    }

    /// For each worker that would get tasks at this parallelism, the order to prepare for them.
    pub(crate) fn prepare_orders(
        &self,
        parallelism: &BTreeMap<VertexId, u32>,
        slots: &SlotTable,
        at_ms: u64,
    ) -> BTreeMap<WorkerId, PrepareOrder> {
        let Some((spec, placements)) = self.plan(parallelism, slots.clone(), at_ms) else {
            return BTreeMap::new();
        };
        let hosts: Arc<[WorkerHost]> = placements.keys().filter_map(|worker| slots.host(*worker)).collect();
        let restore = self.restore_point().map(Arc::new);
        let order = |(worker, tasks)| {
            let (spec, hosts, restore) = (spec.clone(), hosts.clone(), restore.clone());
            (worker, PrepareOrder { job: self.id, spec, tasks, hosts, restore, lease_ms: 0 })
        };
        placements.into_iter().map(order).collect()
    }

    /// The same for the workers that would take over tasks after the loss of any one of the job's workers. A restart
    /// places tasks by the same rule, so it finds them there.
    pub(crate) fn standby_orders(&self, slots: &SlotTable, at_ms: u64) -> BTreeMap<WorkerId, PrepareOrder> {
        let placed: BTreeMap<TaskId, WorkerId> =
            self.placements().map(|one| (one.attempt.task, one.slot.worker)).collect();
        let mut standbys: BTreeMap<WorkerId, BTreeMap<TaskId, Placement>> = BTreeMap::new();
        for lost in placed.values().collect::<BTreeSet<_>>() {
            let mut slots = slots.clone();
            slots.lose(*lost);
            for (worker, tasks) in
                self.plan(&BTreeMap::new(), slots, at_ms).into_iter().flat_map(|(_, plan)| plan)
            {
                if tasks.iter().any(|one| placed.get(&one.attempt.task) != Some(&worker)) {
                    standbys
                        .entry(worker)
                        .or_default()
                        .extend(tasks.into_iter().map(|one| (one.attempt.task, one)));
                }
            }
        }
        let order = |(worker, tasks): (WorkerId, BTreeMap<TaskId, Placement>)| {
            let (spec, tasks, hosts) = (self.spec.clone(), tasks.into_values().collect(), Arc::default());
            (worker, PrepareOrder { job: self.id, spec, tasks, hosts, restore: None, lease_ms: 0 })
        };
        standbys.into_iter().map(order).collect()
    }

    /// The spec at a new parallelism, and the placements if the job's slots were free now; `None` if there
    /// are too few slots.
    fn plan(
        &self,
        parallelism: &BTreeMap<VertexId, u32>,
        mut slots: SlotTable,
        at_ms: u64,
    ) -> Option<(Arc<JobSpec>, BTreeMap<WorkerId, Vec<Placement>>)> {
        let mut planned = self.clone();
        for (region, held) in self.regions.iter().enumerate() {
            held.slots.iter().for_each(|slot| slots.release(*slot, SlotOwner { job: self.id, region }));
        }
        planned.remake(self.spec_with(parallelism), at_ms);
        let mut placements: BTreeMap<WorkerId, Vec<Placement>> = BTreeMap::new();
        for (number, region) in planned.regions.iter().enumerate() {
            let chosen = assign(&region.sharing, &slots.offers(), &wishes(&planned, number)).ok()?;
            for (member, position) in region.shape.vertices.iter().enumerate() {
                for (subtask, task) in (0..).zip(&planned.vertices[*position].tasks) {
                    let slot = chosen[region.sharing.slot_of(member, subtask) as usize];
                    placements
                        .entry(slot.worker)
                        .or_default()
                        .push(Placement { attempt: task.attempt, slot });
                }
            }
            chosen.into_iter().for_each(|slot| slots.take(slot, SlotOwner { job: self.id, region: number }));
        }
        Some((planned.spec, placements))
    }

    /// Recreates all tasks for the next deployment of `spec`. No task may be live.
    pub(super) fn remake(&mut self, spec: JobSpec, at_ms: u64) {
        let fresh = JobRecord::new(self.id, Arc::new(spec), at_ms);
        let epoch = self.epoch + 1;
        let JobRecord { spec, graph, positions, mut vertices, regions, region_of_vertex, .. } = fresh;
        for (vertex, before) in vertices.iter_mut().zip(&self.vertices) {
            for (subtask, task) in vertex.tasks.iter_mut().enumerate() {
                if let Some(before) = before.tasks.get(subtask) {
                    *task = before.clone();
                    task.reset(epoch, at_ms);
                } else {
                    task.attempt.job_epoch = epoch;
                }
            }
        }
        (self.spec, self.graph, self.positions) = (spec, graph, positions);
        (self.vertices, self.regions, self.region_of_vertex) = (vertices, regions, region_of_vertex);
        self.epoch = epoch;
    }
}

impl Step<'_> {
    /// Notifies the workers that would receive tasks at the new parallelism.
    pub(super) fn prepare(&mut self, job: JobId, parallelism: &BTreeMap<VertexId, u32>) {
        let orders = self.state.jobs[&job].prepare_orders(parallelism, &self.state.slots, self.state.now_ms);
        let record = self.state.jobs.get_mut(&job).expect("its job is known");
        record.workers.extend(orders.keys());
        self.effects.extend(orders.into_iter().map(|(worker, order)| Effect::Prepare { worker, order }));
    }

    /// The job keeps its parallelism after all: releases it on workers where none of its tasks run or ran
    /// before being stopped.
    pub(super) fn release_prepared(&mut self, job: JobId) {
        let record = &self.state.jobs[&job];
        let tasks = record.vertices.iter().flat_map(|vertex| &vertex.tasks);
        let used: BTreeSet<WorkerId> =
            tasks.flat_map(|task| [task.slot, task.previous]).flatten().map(|slot| slot.worker).collect();
        // Keep the worker list: the order may be lost, and is resent when the job ends.
        let unused =
            record.workers.difference(&used).filter(|worker| self.state.slots.workers().contains_key(worker));
        self.effects.extend(unused.map(|worker| Effect::Release { worker: *worker, job }));
    }

    /// Performs a pending rescale now that all tasks have ended. Returns false if there is none.
    pub(super) fn rescale_if_due(&mut self, job: JobId) -> bool {
        let at_ms = self.state.now_ms;
        let record = self.state.jobs.get_mut(&job).expect("its job is known");
        let due = record
            .checkpoints
            .closing
            .take_if(|closing| closing.purpose == Purpose::Rescale && closing.completed);
        let (JobState::Running, Some(closing)) = (record.state, due) else { return false };
        let Closing { folder, operation, parallelism, .. } = closing;
        // If slots were lost since the request was validated, keep the old parallelism.
        let (spec, result) = match record.rescale_obstacle(&parallelism, &self.state.slots) {
            None => (record.spec_with(&parallelism), Ok(folder)),
            Some(obstacle) => (JobSpec::clone(&record.spec), Err(obstacle)),
        };
        record.remake(spec, at_ms);
        let is_refused = result.is_err();
        record.checkpoints.end_operation(operation, result);
        // Place this job first: its slots were just freed for it.
        self.place_job(job);
        if is_refused {
            self.release_prepared(job);
        }
        self.replan = true;
        self.touch(job, true);
        true
    }
}

impl Step<'_> {
    pub(super) fn set_bounds(&mut self, job: JobId, bounds: BTreeMap<VertexId, Bounds>) {
        match self.state.jobs.get_mut(&job) {
            Some(record) => record.scaling.bounds = bounds,
            None => self.state.ignored.unknown_job += 1,
        }
    }

    /// Records a decision. A job that waits for slots starts with it; a running one has its rescale requested just before.
    pub(super) fn note_decision(&mut self, job: JobId, decision: ScalingDecision) {
        let at_ms = self.state.now_ms;
        let Some(record) = self.state.jobs.get_mut(&job) else {
            self.state.ignored.unknown_job += 1;
            return;
        };
        let parallelism = decision.parallelism();
        let is_requested =
            record.checkpoints.closing().is_some_and(|closing| closing.parallelism == parallelism);
        let starts = decision.rescales() && !is_requested;
        if starts
            && (!record.can_start_rescaled()
                || record.rescale_obstacle(&parallelism, &self.state.slots).is_some())
        {
            self.state.ignored.overtaken += 1;
            return;
        }
        let decisions = &mut record.scaling.decisions;
        decisions.push_back(ScalingDecision { at_ms, ..decision });
        decisions.drain(..decisions.len().saturating_sub(DECISIONS_MAX));
        if starts {
            record.remake(record.spec_with(&parallelism), at_ms);
            self.place_job(job);
            self.release_prepared(job);
        }
    }
}
