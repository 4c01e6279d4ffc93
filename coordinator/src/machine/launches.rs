//! Requested workers: launch requests, launcher reports and registrations.
//!
//! This state is replicated so that a new leader neither duplicates nor loses a request: its launcher
//! receives the open ones. [`super::demand`] decides how many workers are needed.

use std::collections::BTreeMap;

use flott_schema::error::ErrorKind;
use flott_schema::ids::{JobId, WorkerId};

use super::event::Effect;
use super::exception::JobException;
use super::job::{JobFailure, JobState};
use super::state::ClusterState;
use super::step::Step;

/// Maximum open launches. More indicates a misconfiguration and would waste memory.
pub const LAUNCHES_MAX: usize = 65_536;

/// The required size of a worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkerSize {
    /// Slots that the worker must offer.
    pub slots: u32,
    /// Total memory of the worker process and its executors; 0 lets the launcher choose.
    pub memory_bytes: u64,
}

/// A request for a worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkerRequest {
    /// The name the worker must register under (`worker.id`), so that the cluster can match it to this
    /// request. Unique per request. At most 40 lowercase letters, digits and hyphens, starting with a letter.
    pub name: String,
    pub size: WorkerSize,
}

/// A worker requested earlier, possibly from a launcher in another process, and not known to have ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownWorker {
    pub request: WorkerRequest,
    /// The id from [`LaunchReport::Started`]; `None` if the worker is not known to have started.
    pub id: Option<String>,
}

/// The status of a requested worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LaunchReport {
    /// No capacity yet; the launcher keeps trying. Reported when the reason changes.
    Waiting {
        /// The worker's name.
        name: String,
        /// What the launch is waiting for: one human-readable sentence without a full stop.
        reason: String,
    },
    /// The worker was started and will register itself.
    Started {
        /// The worker's name.
        name: String,
        /// Lets a launcher find the worker again, even from another process. Shown to users. At most 256
        /// bytes.
        id: String,
    },
    /// The launcher gave up without starting the worker. The cluster requests another after a backoff.
    Refused {
        /// The worker's name.
        name: String,
        /// Human-readable cause and remedy.
        reason: String,
        /// Whether all workers of this size will be refused until a setting changes. Jobs that need one then
        /// fail immediately.
        for_good: bool,
    },
    /// The worker ended, on its own or after its release, or cannot be found. Nothing of it remains.
    Lost {
        /// The worker's name.
        name: String,
        /// Human-readable description of how the worker ended.
        reason: String,
    },
}

impl LaunchReport {
    /// The worker's name.
    pub fn name(&self) -> &str {
        match self {
            LaunchReport::Waiting { name, .. }
            | LaunchReport::Started { name, .. }
            | LaunchReport::Refused { name, .. }
            | LaunchReport::Lost { name, .. } => name,
        }
    }
}

/// A requested worker that is not known to have ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Launch {
    pub(super) request: WorkerRequest,
    /// When the worker was last requested, started or lost (milliseconds since 1970).
    pub(super) since_ms: u64,
    pub(super) id: Option<String>,
    pub(super) waits_for: Option<String>,
    /// The id the worker is registered under.
    pub(super) worker: Option<WorkerId>,
    /// Whether the worker ever registered.
    pub(super) came: bool,
    pub(super) released: bool,
}

impl Launch {
    /// The original request.
    pub fn request(&self) -> &WorkerRequest {
        &self.request
    }

    /// The launcher's id for the worker, once started.
    pub fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// The id the worker is registered under.
    pub fn worker(&self) -> Option<WorkerId> {
        self.worker
    }

    /// Whether the worker is still expected to register, so that its slots count.
    pub fn is_pending(&self) -> bool {
        !self.came && !self.released
    }
}

/// All requested workers that have not ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Launches {
    /// The number of the latest launch.
    pub(super) last: u64,
    pub(super) open: BTreeMap<u64, Launch>,
    /// Failed launches since a requested worker last registered.
    pub(super) failures: u32,
    pub(super) failed_ms: u64,
    /// Why the last of these failed.
    pub(super) trouble: Option<String>,
    /// Whether the launcher will refuse all others too.
    pub(super) for_good: bool,
    /// Why no more workers can be requested although jobs are waiting.
    pub(super) limit: Option<String>,
}

impl Launches {
    /// Launches that have not ended, oldest first.
    pub fn open(&self) -> impl Iterator<Item = &Launch> {
        self.open.values()
    }

    /// The workers that a new leader passes to its launcher.
    pub fn known(&self) -> Vec<KnownWorker> {
        let open = self.open.values().filter(|launch| !launch.released);
        open.map(|launch| KnownWorker { request: launch.request.clone(), id: launch.id.clone() }).collect()
    }

    /// Released workers that have not ended; a new leader releases them again.
    pub fn to_release(&self) -> impl Iterator<Item = String> {
        self.open.values().filter(|launch| launch.released).map(|launch| launch.request.name.clone())
    }

    /// Number of workers still expected to register.
    pub fn pending(&self) -> u32 {
        self.open.values().filter(|launch| launch.is_pending()).count() as u32
    }

    /// Why needed workers are missing, if known.
    pub fn obstacle(&self) -> Option<String> {
        let waits_for =
            || self.open.values().filter(|one| one.is_pending()).find_map(|one| one.waits_for.as_ref());
        let said = self.trouble.as_ref().or_else(waits_for);
        said.map(|reason| format!("the launcher says: {reason}")).or_else(|| self.limit.clone())
    }

    fn find(&self, name: &str) -> Option<u64> {
        let number = number_of(name)?;
        self.open.get(&number).filter(|launch| launch.request.name == name).map(|_| number)
    }

    fn note_failure(&mut self, reason: String, for_good: bool, now_ms: u64) {
        self.failures = self.failures.saturating_add(1);
        self.failed_ms = now_ms;
        self.trouble = Some(reason);
        self.for_good = for_good;
    }
}

/// Names a requested worker. The timestamp avoids collisions with names from before a loss of cluster state.
fn name_of(number: u64, at_ms: u64) -> String {
    format!("launched-{number}-{:x}", at_ms / 1_000)
}

fn number_of(name: &str) -> Option<u64> {
    name.strip_prefix("launched-")?.split('-').next()?.parse().ok()
}

impl ClusterState {
    /// The requested workers.
    pub fn launches(&self) -> &Launches {
        &self.launches
    }
}

impl Step<'_> {
    pub(super) fn ask_workers(&mut self, count: u32, size: WorkerSize, limit: Option<String>) {
        let now_ms = self.state.now_ms;
        let launches = &mut self.state.launches;
        launches.limit = limit;
        let room = LAUNCHES_MAX.saturating_sub(launches.open.len());
        let mut workers = Vec::new();
        for _ in 0..room.min(count as usize) {
            launches.last = launches.last.saturating_add(1);
            let request = WorkerRequest { name: name_of(launches.last, now_ms), size };
            workers.push(request.clone());
            let launch = Launch {
                request,
                since_ms: now_ms,
                id: None,
                waits_for: None,
                worker: None,
                came: false,
                released: false,
            };
            launches.open.insert(launches.last, launch);
        }
        if !workers.is_empty() {
            self.effects.push(Effect::StartWorkers { workers });
        }
    }

    pub(super) fn note_launch(&mut self, report: LaunchReport) {
        let now_ms = self.state.now_ms;
        let launches = &mut self.state.launches;
        let Some(number) = launches.find(report.name()) else {
            self.state.ignored.unknown_worker += 1;
            return;
        };
        let launch = launches.open.get_mut(&number).expect("it was just found");
        match report {
            LaunchReport::Waiting { reason, .. } => launch.waits_for = Some(reason),
            LaunchReport::Started { id, .. } => {
                launch.waits_for = None;
                launch.id = Some(id);
                if !launch.came {
                    launch.since_ms = now_ms;
                }
            }
            LaunchReport::Refused { reason, for_good, .. } => {
                let was_pending = launch.is_pending();
                launches.open.remove(&number);
                if was_pending {
                    launches.note_failure(reason.clone(), for_good, now_ms);
                    if for_good {
                        self.fail_waiting(&reason);
                    }
                }
            }
            LaunchReport::Lost { reason, .. } => {
                let was_pending = launch.is_pending();
                launches.open.remove(&number);
                if was_pending {
                    launches.note_failure(reason, false, now_ms);
                }
            }
        }
    }

    /// Fails unstarted jobs that wait for workers which will never register.
    fn fail_waiting(&mut self, reason: &str) {
        for job in self.state.open.clone() {
            let record = &self.state.jobs[&job];
            let Some(wait) = record.wait.filter(|_| record.state == JobState::Created) else { continue };
            let message = format!(
                "job '{}' needs {} slots, has {}, and no worker can be started: the launcher says: {reason}",
                record.graph().name,
                wait.needed,
                self.state.slots.free()
            );
            self.refuse(job, message);
        }
    }

    /// Fails a job for a reason that needs a manual fix.
    fn refuse(&mut self, job: JobId, message: String) {
        let cause = JobFailure::Job { kind: ErrorKind::Configuration, message };
        self.fail(job, JobException::of_job(self.state.now_ms, cause), Default::default());
        self.settle(job);
    }

    /// Releases a requested worker that is idle or, with `reason`, never registered.
    pub(super) fn release_worker(&mut self, name: String, reason: Option<String>) {
        let launches = &mut self.state.launches;
        let known = launches.find(&name).and_then(|number| launches.open.get_mut(&number));
        let Some(launch) = known.filter(|launch| !launch.released) else {
            self.state.ignored.unknown_worker += 1;
            return;
        };
        if let Some(worker) = launch.worker {
            if !self.state.slots.is_idle(worker) {
                // The worker has received tasks since.
                self.state.ignored.overtaken += 1;
                return;
            }
            self.state.slots.drain(worker);
        }
        let was_pending = launch.is_pending();
        launch.released = true;
        if let Some(reason) = reason.filter(|_| was_pending) {
            launches.note_failure(reason, false, self.state.now_ms);
        }
        self.effects.push(Effect::ReleaseWorker { name });
    }

    /// Matches a newly registered worker to its launch, if any.
    pub(super) fn note_arrival(&mut self, worker: WorkerId, name: &str) {
        let launches = &mut self.state.launches;
        let Some(launch) = launches.find(name).and_then(|number| launches.open.get_mut(&number)) else {
            return;
        };
        launch.worker = Some(worker);
        launch.came = true;
        launch.waits_for = None;
        if launch.released {
            // The worker disconnected before it received the release.
            self.state.slots.drain(worker);
            self.effects.push(Effect::ReleaseWorker { name: name.to_string() });
            return;
        }
        (launches.failures, launches.trouble, launches.for_good) = (0, None, false);
    }

    /// Records a lost worker. A requested one may register again under a new id, unless its launcher reports
    /// that it ended.
    pub(super) fn note_departure(&mut self, worker: WorkerId) {
        let now_ms = self.state.now_ms;
        let gone = self.state.launches.open.values_mut().find(|launch| launch.worker == Some(worker));
        if let Some(launch) = gone {
            (launch.worker, launch.since_ms) = (None, now_ms);
        }
    }
}
