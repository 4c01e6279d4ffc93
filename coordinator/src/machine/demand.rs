//! Derives the desired number of workers from waiting jobs, free slots and pending workers.
//!
//! Only the leader decides, using its own configuration; its decisions are replicated as events. Who may call
//! it: [`crate::service`], and tests. Not allowed here: I/O, a clock.

use std::collections::BTreeMap;

use flott_schema::graph::ExecutionMode;
use flott_schema::ids::{JobId, VertexId, WorkerId};
use flott_schema::job::JobSpec;

use super::event::Event;
use super::failover::missed_results;
use super::job::{JobRecord, JobState};
use super::launch_records::{Launch, WorkerSize};
use super::region::regions_of;
use super::state::ClusterState;
use crate::scheduler::SlotSharing;

/// The maximum backoff after failed worker starts.
const PAUSE_MAX_MS: u64 = 60_000;

/// How long workers stay reserved for a rescale after it was last requested.
const RESERVATION_MS: u64 = 60_000;

/// When workers are started and stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DemandPolicy {
    /// The size of each worker.
    pub size: WorkerSize,
    /// The cluster's minimum slot count.
    pub slots_min: u32,
    /// The cluster's maximum slot count.
    pub slots_max: u32,
    /// Idle workers kept in addition to those that jobs need.
    pub spare_workers: u32,
    /// How long a worker may be idle.
    pub idle_ms: u64,
    /// How long a started worker may take to register, and a lost one to reconnect.
    pub registration_ms: u64,
    /// Consecutive start failures before backing off.
    pub failures_max: u32,
    /// The initial backoff; later ones are longer.
    pub pause_ms: u64,
}

impl Default for DemandPolicy {
    /// Single-slot workers, and Flink's limits.
    fn default() -> Self {
        DemandPolicy {
            size: WorkerSize { slots: 1, memory_bytes: 0 },
            slots_min: 0,
            slots_max: i32::MAX as u32,
            spare_workers: 0,
            idle_ms: 30_000,
            registration_ms: 300_000,
            failures_max: 10,
            pause_ms: 3_000,
        }
    }
}

/// Decides when to start and release workers.
#[derive(Clone, Debug)]
pub struct Demand {
    policy: DemandPolicy,
    /// When each worker became idle. Reset on a leader change.
    idle_since_ms: BTreeMap<WorkerId, u64>,
    /// Slots that each job needs after a rescale, and when the reservation expires.
    reserved: BTreeMap<JobId, (u32, u64)>,
    due_ms: Option<u64>,
}

/// The slot counts for one decision.
struct Balance {
    total: u32,
    free: u32,
    pending: u32,
    /// The desired number of free slots.
    wanted: u32,
}

impl Balance {
    fn of(state: &ClusterState, policy: &DemandPolicy) -> Self {
        let pending = state.launches.open().filter(|launch| launch.is_pending());
        Balance {
            total: state.slots.total(),
            free: state.slots.free(),
            pending: pending.map(|launch| launch.request.size.slots).fold(0, u32::saturating_add),
            wanted: needed(state, policy)
                .saturating_add(policy.spare_workers.saturating_mul(policy.size.slots)),
        }
    }

    /// Slots that are missing.
    fn missing(&self, slots_min: u32) -> u32 {
        let for_jobs = self.wanted.saturating_sub(self.free.saturating_add(self.pending));
        for_jobs.max(slots_min.saturating_sub(self.total.saturating_add(self.pending)))
    }

    /// Whether a worker with `slots` free slots is surplus; with `pending`, one that has yet to register.
    fn can_spare(&self, slots: u32, pending: bool, slots_min: u32) -> bool {
        let to_come = if pending { self.pending } else { 0 };
        let enough = |there: u32, wanted: u32| there.saturating_add(to_come) >= wanted.saturating_add(slots);
        enough(self.free, self.wanted) && enough(self.total, slots_min)
    }
}

impl Demand {
    /// The initial state for `policy`.
    pub fn new(policy: DemandPolicy) -> Self {
        Demand { policy, idle_since_ms: BTreeMap::new(), reserved: BTreeMap::new(), due_ms: None }
    }

    /// Resets the state, as for a new leader.
    pub fn clear(&mut self) {
        self.idle_since_ms.clear();
        self.reserved.clear();
        self.due_ms = None;
    }

    /// When the next decision is due even without events (milliseconds since 1970).
    pub fn due_ms(&self) -> Option<u64> {
        self.due_ms
    }

    /// Derives events from the state. They must be applied before the next call.
    pub fn decide(&mut self, state: &ClusterState, now_ms: u64) -> Vec<Event> {
        self.due_ms = None;
        let mut balance = Balance::of(state, &self.policy);
        balance.wanted = balance.wanted.saturating_add(self.reserved_slots(state, now_ms));
        let mut events = Vec::new();
        self.give_up(state, now_ms, &mut events);
        self.release(state, now_ms, &mut balance, &mut events);
        self.ask(state, now_ms, &balance, &mut events);
        events
    }

    /// Requests workers for a rescale that lacks only slots, while the job keeps running. Returns false if
    /// workers would not help.
    pub fn reserve(
        &mut self,
        state: &ClusterState,
        job: &JobRecord,
        parallelism: &BTreeMap<VertexId, u32>,
        now_ms: u64,
    ) -> bool {
        let (None, Ok((needed, held))) = (job.snapshot_obstacle(), job.slots_for(parallelism, &state.slots))
        else {
            return false;
        };
        let of_others = (state.slots.total() - state.slots.free()).saturating_sub(held);
        let fits = needed.saturating_add(of_others) <= most_slots(state, &self.policy);
        if fits {
            self.reserved.insert(job.id, (needed, now_ms.saturating_add(RESERVATION_MS)));
        }
        fits
    }

    /// Free slots that rescales still wait for.
    fn reserved_slots(&mut self, state: &ClusterState, now_ms: u64) -> u32 {
        let mut wanted = 0_u32;
        self.reserved.retain(|job, (needed, until_ms)| {
            let job = state.job(*job).filter(|job| job.state == JobState::Running && now_ms < *until_ms);
            // The job's current needs are already counted.
            let counted = job.map(|job| job.regions.iter().map(|region| region.sharing.slots_needed()).sum());
            let more = counted.map_or(0, |counted| needed.saturating_sub(counted));
            wanted = wanted.saturating_add(more);
            more > 0
        });
        self.reserved
            .values()
            .map(|(_, until_ms)| *until_ms)
            .min()
            .into_iter()
            .for_each(|due_ms| self.note_due(due_ms));
        wanted
    }

    /// Gives up on started workers that do not register in time.
    fn give_up(&mut self, state: &ClusterState, now_ms: u64, events: &mut Vec<Event>) {
        let missing = |launch: &&Launch| {
            !launch.released && launch.worker.is_none() && (launch.id.is_some() || launch.came)
        };
        for launch in state.launches.open().filter(missing) {
            let late_ms = launch.since_ms.saturating_add(self.policy.registration_ms);
            if now_ms < late_ms {
                self.note_due(late_ms);
                continue;
            }
            let reason = format!(
                "worker {} ({}) was started, and did not register within {} s",
                launch.request.name,
                launch.id().unwrap_or("no id"),
                self.policy.registration_ms / 1_000
            );
            events.push(Event::WorkerReleased {
                name: launch.request.name.clone(),
                reason: Some(reason),
                at_ms: now_ms,
            });
        }
    }

    /// Releases surplus workers: unstarted ones immediately, others after the idle timeout.
    fn release(&mut self, state: &ClusterState, now_ms: u64, balance: &mut Balance, events: &mut Vec<Event>) {
        let Demand { policy, idle_since_ms, .. } = self;
        let is_idle = |worker: &WorkerId| state.slots.is_idle(*worker);
        idle_since_ms.retain(|worker, _| is_idle(worker));
        let mut due_ms = None;
        // Newest first.
        for launch in state.launches.open.values().rev().filter(|launch| !launch.released) {
            let slots = match launch.worker {
                None if launch.came || launch.id.is_some() => continue,
                None => launch.request.size.slots,
                // Its slots do not count any more.
                Some(worker) if state.is_drained(worker) => {
                    events.push(Event::WorkerReleased {
                        name: launch.request.name.clone(),
                        reason: None,
                        at_ms: now_ms,
                    });
                    continue;
                }
                Some(worker) if !is_idle(&worker) || state.workers()[&worker].is_draining() => continue,
                Some(worker) => {
                    let since_ms = *idle_since_ms.entry(worker).or_insert(now_ms);
                    let over_ms = since_ms.saturating_add(policy.idle_ms);
                    if now_ms < over_ms {
                        due_ms = Some(due_ms.map_or(over_ms, |due_ms: u64| due_ms.min(over_ms)));
                        continue;
                    }
                    if keeps_results(state, worker) {
                        continue;
                    }
                    state.workers()[&worker].slots()
                }
            };
            if !balance.can_spare(slots, launch.worker.is_none(), policy.slots_min) {
                continue;
            }
            match launch.worker {
                None => balance.pending = balance.pending.saturating_sub(slots),
                Some(_) => {
                    balance.free = balance.free.saturating_sub(slots);
                    balance.total = balance.total.saturating_sub(slots);
                }
            }
            let name = launch.request.name.clone();
            events.push(Event::WorkerReleased { name, reason: None, at_ms: now_ms });
        }
        due_ms.into_iter().for_each(|due_ms| self.note_due(due_ms));
    }

    /// Requests the missing workers.
    fn ask(&mut self, state: &ClusterState, now_ms: u64, balance: &Balance, events: &mut Vec<Event>) {
        let DemandPolicy { size, slots_min, slots_max, .. } = self.policy;
        let wished = balance.missing(slots_min).div_ceil(size.slots.max(1));
        let there = balance.total.saturating_add(balance.pending);
        let allowed = slots_max.saturating_sub(there) / size.slots.max(1);
        let mut count = wished.min(allowed);
        // Missing spare workers are not reported as a shortage.
        let jobs_wait = needed(state, &self.policy) > balance.free.saturating_add(balance.pending);
        let limit = (count < wished && jobs_wait).then(|| {
            format!("no more workers are started, since slotmanager.number-of-slots.max is {slots_max}")
        });
        if count > 0
            && let Some(until_ms) = self.pause(state).filter(|until_ms| now_ms < *until_ms)
        {
            self.note_due(until_ms);
            count = 0;
        }
        if count > 0 || limit != state.launches.limit {
            events.push(Event::WorkersAsked { count, size, limit, at_ms: now_ms });
        }
    }

    /// The end of the backoff after too many start failures. A job submitted since then skips it, so that its
    /// user learns whether workers start now.
    fn pause(&self, state: &ClusterState) -> Option<u64> {
        let launches = &state.launches;
        let over = match launches.for_good {
            true => launches.failures.saturating_sub(1),
            false => launches.failures.checked_sub(self.policy.failures_max.max(1))?,
        };
        let newest = state.open.last().and_then(|job| state.jobs[job].entered_ms(JobState::Created));
        if launches.failures == 0 || newest.is_some_and(|submitted_ms| submitted_ms > launches.failed_ms) {
            return None;
        }
        let pause_ms = self.policy.pause_ms.saturating_mul(1 << over.min(16));
        Some(launches.failed_ms.saturating_add(pause_ms.min(PAUSE_MAX_MS.max(self.policy.pause_ms))))
    }

    fn note_due(&mut self, due_ms: u64) {
        self.due_ms = Some(self.due_ms.map_or(due_ms, |known| known.min(due_ms)));
    }

    /// What prevents a job from ever running here, if anything.
    pub fn obstacle(&self, state: &ClusterState, spec: &JobSpec) -> Option<String> {
        let needed = largest_region(spec);
        let most = most_slots(state, &self.policy);
        (needed > most).then(|| {
            format!(
                "job '{}' needs {needed} slots, and the cluster may have {most}: slotmanager.number-of-slots.max is {}, with {} slots a \
                 worker; raise it or lower the parallelism",
                spec.graph.name, self.policy.slots_max, self.policy.size.slots
            )
        })
    }
}

/// The maximum possible slot count; manually started workers stay.
pub(crate) fn most_slots(state: &ClusterState, policy: &DemandPolicy) -> u32 {
    let launched = state.launches.open().filter_map(|launch| state.workers().get(&launch.worker?));
    let launched = launched.filter(|worker| !worker.is_draining()).map(|worker| worker.slots());
    let total = state.slots.total();
    let others = total.saturating_sub(launched.fold(0, u32::saturating_add));
    let size = policy.size.slots.max(1);
    total.max(others.saturating_add(policy.slots_max.saturating_sub(others) / size * size))
}

/// Slots that must be free at the same time for the job to finish.
fn largest_region(spec: &JobSpec) -> u32 {
    let graph = spec.effective_graph();
    let needed = regions_of(&graph).into_iter().map(|shape| {
        let members = shape.vertices.iter().map(|position| &graph.vertices[*position]);
        SlotSharing::of(members.map(|vertex| (vertex.slot_sharing_group.as_str(), vertex.parallelism)))
            .slots_needed()
    });
    needed.max().unwrap_or(0)
}

/// Free slots that jobs need: to start everything that is ready, to replace lost slots on restart, and to
/// leave draining workers.
fn needed(state: &ClusterState, policy: &DemandPolicy) -> u32 {
    let most = most_slots(state, policy);
    let open = state.open.iter().map(|job| &state.jobs[job]);
    let going =
        open.filter(|job| matches!(job.state, JobState::Created | JobState::Running | JobState::Restarting));
    going.map(|job| needed_by(state, job, most)).fold(0, u32::saturating_add)
}

fn needed_by(state: &ClusterState, job: &JobRecord, most: u32) -> u32 {
    let of_region = |(position, region): (usize, &super::job::Region)| {
        let needed = region.sharing.slots_needed();
        let starts = !region.placed || job.is_restarting(position);
        let moves = job.graph.mode == ExecutionMode::Streaming && !region.slots.is_empty();
        if !(starts || moves) || !job.is_ready(position) || needed > most {
            return 0;
        }
        needed.saturating_sub(state.slots.usable(&region.slots))
    };
    job.regions.iter().enumerate().map(of_region).fold(0, u32::saturating_add)
}

impl ClusterState {
    /// Whether the worker can stop without harming any job.
    pub fn is_drained(&self, worker: WorkerId) -> bool {
        self.workers().get(&worker).is_some_and(|record| record.is_draining())
            && self.slots.is_idle(worker)
            && !keeps_results(self, worker)
    }
}

/// Whether a worker has results that a later stage has yet to read.
fn keeps_results(state: &ClusterState, worker: WorkerId) -> bool {
    let open = state.open.iter().map(|job| &state.jobs[job]);
    open.filter(|job| job.workers.contains(&worker)).any(|job| {
        let missed = missed_results(job);
        missed.iter().any(|position| job.vertices[*position].tasks.iter().any(|task| task.is_on(worker)))
    })
}
