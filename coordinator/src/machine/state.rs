//! The whole state of the machine.

use std::collections::{BTreeMap, VecDeque};

use flott_schema::ids::{JobId, WorkerId};
use flott_schema::job::ProgramDigest;

use super::job::JobRecord;
use super::launch_records::Launches;
use super::slots::{SlotTable, WorkerRecord};
use super::upgrade_records::Upgrade;

/// A stored program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredProgram {
    /// The file name of the latest upload, for display.
    pub name: String,
    /// In bytes.
    pub size: u64,
    /// When it was stored (milliseconds since 1970).
    pub stored_ms: u64,
}

/// Retention limits. Must be the same on every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Number of most recently ended jobs to keep.
    pub ended_jobs_max: usize,
    /// Number of latest exceptions to keep per job.
    pub exceptions_max: usize,
}

impl Default for Limits {
    /// A thousand jobs, and Flink's 16 exceptions.
    fn default() -> Self {
        Limits { ended_jobs_max: 1_000, exceptions_max: 16 }
    }
}

/// A timer that the leader must run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// Fires [`super::Event::SlotWaitExpired`].
    SlotWait {
        job: JobId,
        /// The number of the wait.
        wait: u32,
        /// When the wait began (milliseconds since 1970).
        since_ms: u64,
    },
    /// Fires [`super::Event::RestartDelayExpired`].
    RestartDelay {
        job: JobId,
        /// The number of the delay.
        number: u32,
        /// When the delay expires (milliseconds since 1970).
        due_ms: u64,
    },
}

/// Workers and jobs. Changed by [`super::apply`] alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterState {
    pub(super) slots: SlotTable,
    pub(super) jobs: BTreeMap<JobId, JobRecord>,
    /// Jobs that have not ended, in submission order, which is the order in which they get slots.
    pub(super) open: Vec<JobId>,
    /// Ended jobs, oldest first.
    pub(super) ended: VecDeque<JobId>,
    pub(super) limits: Limits,
    /// The highest worker id ever assigned.
    pub(super) last_worker_id: u64,
    pub(super) programs: BTreeMap<ProgramDigest, StoredProgram>,
    pub(super) launches: Launches,
    /// Those in progress and the latest ended ones, oldest first.
    pub(super) upgrades: Vec<Upgrade>,
    /// The latest timestamp seen.
    pub(super) now_ms: u64,
    pub(super) ignored: Ignored,
}

impl ClusterState {
    /// No workers, no jobs.
    pub fn new(limits: Limits) -> Self {
        ClusterState {
            slots: SlotTable::default(),
            jobs: BTreeMap::new(),
            open: Vec::new(),
            ended: VecDeque::new(),
            limits,
            last_worker_id: 0,
            programs: BTreeMap::new(),
            launches: Launches::default(),
            upgrades: Vec::new(),
            now_ms: 0,
            ignored: Ignored::default(),
        }
    }

    /// Changes the limits, as after reconfiguring a coordinator, and evicts the excess.
    pub fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
        self.forget_oldest();
        for job in self.jobs.values_mut() {
            job.exceptions.keep(limits.exceptions_max);
        }
    }

    pub(super) fn forget_oldest(&mut self) {
        /// Configurations hold SQL plans. A thousand jobs of 128 KiB each stay below it.
        const CONFIGURATION_BYTES_MAX: usize = 128 << 20;
        let bytes_of = |job: &JobRecord| -> usize {
            let pairs = job.programs().flat_map(|program| &program.configuration);
            pairs.map(|(_, value)| value.len()).sum()
        };
        let mut bytes: usize = self.ended.iter().filter_map(|job| self.jobs.get(job)).map(bytes_of).sum();
        while self.ended.len() > self.limits.ended_jobs_max || bytes > CONFIGURATION_BYTES_MAX {
            let oldest = self.ended.pop_front().expect("it is not empty");
            bytes -= self.jobs.remove(&oldest).as_ref().map_or(0, bytes_of);
        }
    }

    /// Looks up a running job, or an ended one not yet evicted.
    pub fn job(&self, job: JobId) -> Option<&JobRecord> {
        self.jobs.get(&job)
    }

    /// All jobs, by id.
    pub fn jobs(&self) -> impl Iterator<Item = &JobRecord> {
        self.jobs.values()
    }

    /// Jobs that have not ended, in submission order.
    pub fn open_jobs(&self) -> impl Iterator<Item = JobId> {
        self.open.iter().copied()
    }

    /// The active timers, which a new leader must set.
    pub fn timers(&self) -> Vec<Timer> {
        let open = self.open.iter().map(|job| &self.jobs[job]);
        open.flat_map(|job| {
            let wait = job.wait.map(|wait| Timer::SlotWait {
                job: job.id,
                wait: wait.number,
                since_ms: wait.since_ms,
            });
            let restart = job.restart.as_ref().filter(|restart| !restart.expired);
            let delay = restart.map(|restart| Timer::RestartDelay {
                job: job.id,
                number: restart.number,
                due_ms: restart.since_ms.saturating_add(restart.delay_ms),
            });
            [wait, delay].into_iter().flatten()
        })
        .collect()
    }

    /// An id that no worker had before, as far as the state knows.
    pub fn next_worker_id(&self) -> WorkerId {
        WorkerId(self.last_worker_id.saturating_add(1))
    }

    /// The latest timestamp seen (milliseconds since 1970).
    pub fn latest_ms(&self) -> u64 {
        self.now_ms
    }

    /// The retention limits.
    pub fn limits(&self) -> Limits {
        self.limits
    }

    /// The registered workers.
    pub fn workers(&self) -> &BTreeMap<WorkerId, WorkerRecord> {
        self.slots.workers()
    }

    /// Workers and slot ownership.
    pub fn slots(&self) -> &SlotTable {
        &self.slots
    }

    /// Counts of ignored events, by reason.
    pub fn ignored(&self) -> Ignored {
        self.ignored
    }
}

/// Counts of ignored events, by reason. None indicates a bug: reports race with requests, links duplicate
/// messages, and workers declared lost reconnect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ignored {
    /// For an unknown or evicted job.
    pub unknown_job: u64,
    /// For a task that the job does not have.
    pub unknown_task: u64,
    /// For an attempt other than the current one.
    pub stale_attempt: u64,
    /// A task would leave a terminal state or go backwards.
    pub impossible_transition: u64,
    /// Sent before the worker had seen the cancel request.
    pub overtaken: u64,
    /// Duplicates: a task's current state, or a cancel of a stopping or ended job.
    pub repeated: u64,
    /// A slot wait that has already ended.
    pub stale_slot_wait: u64,
    /// A restart delay that has already ended.
    pub stale_restart_delay: u64,
    /// Loss or reconnection of an unregistered worker.
    pub unknown_worker: u64,
    /// A registration with a known id or too many slots.
    pub refused_worker: u64,
    /// A submission with a known id or an invalid graph.
    pub refused_job: u64,
    /// Removal of an unlisted program.
    pub unknown_program: u64,
    /// A snapshot that could not be started.
    pub refused_checkpoint: u64,
    /// The end of a snapshot that is not in progress.
    pub stale_checkpoint: u64,
}

impl Ignored {
    /// The sum of all counts.
    pub fn total(&self) -> u64 {
        let Ignored {
            unknown_job,
            unknown_task,
            stale_attempt,
            impossible_transition,
            overtaken,
            repeated,
            stale_slot_wait,
            stale_restart_delay,
            unknown_worker,
            refused_worker,
            refused_job,
            unknown_program,
            refused_checkpoint,
            stale_checkpoint,
        } = self;
        unknown_job
            + unknown_task
            + stale_attempt
            + impossible_transition
            + overtaken
            + repeated
            + stale_slot_wait
            + stale_restart_delay
            + unknown_worker
            + refused_worker
            + refused_job
            + unknown_program
            + refused_checkpoint
            + stale_checkpoint
    }
}
